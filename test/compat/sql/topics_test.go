//go:build integration

package sql

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	partitions = 3
	keys       = 12
)

// topics all have the same columns. Only accounts is compacted, and its key is the column k.
var topics = []struct {
	name    string
	records int
}{{"events", 90}, {"clicks", 50}, {"accounts", 60}}

// declaration has the types that no sample gives. The other columns are inferred.
const declaration = "(i BIGINT, huge BIGINT, price DECIMAL(8, 2), f DOUBLE, clock TIME, raw BYTES, attrs MAP<STRING, STRING>)"

var (
	zones = []string{"UTC", "Europe/Berlin", "America/New_York", "Asia/Kolkata"}
	words = []string{"", "a", "ab", "Ab", "b,a,,c", " a b ", "a%b", "a_b", "it's", `q"\`, "x\ny", "é", "e\u0301", "Éa", "straße", "Ωμέγα",
		"Жук", "日本語", "ｚ", "😀a", "aaa"}
	// anchors are the changes of the clocks in Berlin and New York, the ends of months, and a week that belongs to the year before.
	anchors = []string{"2026-03-29T01:00:00Z", "2026-10-25T01:00:00Z", "2026-03-08T07:00:00Z", "2026-11-01T06:00:00Z",
		"2024-01-31T23:00:00Z", "2024-02-29T12:00:00Z", "2021-01-01T00:00:00Z"}
)

// dice makes the random values.
type dice struct{ *rand.Rand }

func pick[T any](d dice, among ...T) T { return among[d.IntN(len(among))] }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

func (d dice) between(least, most int) int { return least + d.IntN(most-least+1) }

func (d dice) digits(n int) string {
	text := strconv.Itoa(d.between(1, 9))
	for range n - 1 {
		text += pick(d, "0", "9", "5", strconv.Itoa(d.IntN(10)))
	}
	return text
}

func (d dice) decimal(whole, places int) string {
	text := pick(d, "", "", "-") + pick(d, "0", d.digits(d.between(1, whole)), d.digits(whole))
	if n := d.IntN(places + 1); n > 0 {
		text += "." + d.digits(n + 1)[1:]
	}
	return text
}

func (d dice) double() string { return strconv.FormatFloat(float64(d.between(-40, 40))/8, 'f', -1, 64) }

// time is mostly on a coarse grid, so that times meet the bounds of windows and joins, and each other.
func (d dice) time() time.Time {
	anchor, _ := time.Parse(time.RFC3339, anchors[min(d.IntN(len(anchors)), d.IntN(len(anchors)))])
	return anchor.Add(time.Duration(d.between(-8, 8))*15*time.Minute + pick(d, 0, 0, 0, 0, time.Millisecond, -time.Millisecond, 61500*time.Millisecond))
}

// withOffset returns a time as some producer in the world writes it.
func (d dice) withOffset(t time.Time) string {
	return t.In(time.FixedZone("", pick(d, 0, 3600, 7200, -8*3600, 20700))).Format(time.RFC3339Nano)
}

// cell is a value as JSON, and as a literal of DuckDB.
type cell struct{ json, duck string }

func plain(text string) cell { return cell{text, "'" + text + "'"} }

func quoted(text string) cell {
	return cell{string(value.AppendQuoted(nil, text)), value.QuoteText(text)}
}

func (d dice) orNull(c cell) cell {
	if d.oneIn(6) {
		return cell{"null", "NULL"}
	}
	return c
}

func (d dice) word() cell { return quoted(pick(d, words...)) }

func (d dice) list(item func() cell) cell {
	var json, duck []string
	for range d.IntN(4) {
		c := d.orNull(item())
		json, duck = append(json, c.json), append(duck, c.duck)
	}
	return cell{"[" + strings.Join(json, ",") + "]", "[" + strings.Join(duck, ",") + "]"}
}

// fields are those of each record after k.
var fields = []struct {
	name, duckType string
	isRequired     bool
	make           func(dice) cell
}{
	{"i", "BIGINT", false, func(d dice) cell { return plain(strconv.Itoa(pick(d, d.between(-3, 5), d.between(-99, 99)))) }},
	{"huge", "BIGINT", false, func(d dice) cell {
		return plain(pick(d, "9223372036854775807", "-9223372036854775808", "9007199254740993", "3037000500", "-1", "0", d.digits(18)))
	}},
	{"amount", "DECIMAL(38, 6)", false, func(d dice) cell { return plain(pick(d, d.decimal(3, 3), d.decimal(1, 1), "1e2", "25E-1")) }},
	{"price", "DECIMAL(38, 6)", false, func(d dice) cell { return plain(d.decimal(2, 2)) }},
	{"big", "DECIMAL(38, 6)", false, func(d dice) cell { return plain(d.decimal(pick(d, 13, 18, 19, 23), 6)) }},
	{"f", "DOUBLE", false, func(d dice) cell { return plain(d.double()) }},
	{"s", "VARCHAR", false, dice.word},
	{"numeral", "VARCHAR", false, func(d dice) cell {
		return quoted(pick(d, d.decimal(3, 3), " 7 ", "+1", "x", "", pick(d, "true", "FALSE", "yes", "N", "1"), "2024-02-29"))
	}},
	{"doc", "VARCHAR", false, func(d dice) cell {
		return quoted(fmt.Sprintf(`{"a": %s, "b": [%d, {"c": true}], "d": null}`, d.word().json, d.IntN(9)))
	}},
	{"ok", "BOOLEAN", false, func(d dice) cell { return plain(pick(d, "true", "false")) }},
	{"made", "TIMESTAMPTZ", true, func(d dice) cell { return quoted(d.withOffset(d.time())) }},
	{"seen", "TIMESTAMPTZ", false, func(d dice) cell { return quoted(d.withOffset(d.time().Add(pick(d, 0, 0, time.Microsecond)))) }},
	{"wall", "TIMESTAMP", true, func(d dice) cell {
		// The shift reaches the hours that the clocks of New York skip or repeat.
		return quoted(d.time().Add(pick(d, 0, -5*time.Hour)).Format("2006-01-02T15:04:05.999"))
	}},
	{"born", "DATE", false, func(d dice) cell {
		return quoted(d.time().AddDate(pick(d, 0, 0, -60), 0, d.IntN(3)).Format(time.DateOnly))
	}},
	{"clock", "TIME", false, func(d dice) cell { return quoted(d.time().Format("15:04:05.999")) }},
	{"raw", "BLOB", false, func(d dice) cell {
		word := pick(d, words...)
		return cell{quoted(base64.StdEncoding.EncodeToString([]byte(word))).json, "encode(" + value.QuoteText(word) + ")"}
	}},
	{"tags", "VARCHAR[]", false, func(d dice) cell { return d.list(d.word) }},
	{"attrs", "MAP(VARCHAR, VARCHAR)", false, func(d dice) cell {
		var json, duck []string
		for _, name := range []string{"a", "b", "é"} {
			if key, item := quoted(name), d.orNull(d.word()); d.oneIn(2) {
				json, duck = append(json, key.json+":"+item.json), append(duck, key.duck+": "+item.duck)
			}
		}
		return cell{"{" + strings.Join(json, ",") + "}", "MAP {" + strings.Join(duck, ",") + "}"}
	}},
	{"home", "STRUCT(city VARCHAR, rooms STRUCT(size DECIMAL(38, 6))[])", false, func(d dice) cell {
		city, rooms := d.orNull(d.word()), d.list(func() cell {
			size := d.decimal(2, 1)
			return cell{`{"size":` + size + "}", "{'size': " + size + "}"}
		})
		return cell{`{"city":` + city.json + `,"rooms":` + rooms.json + "}", "{'city': " + city.duck + ", 'rooms': " + rooms.duck + "}"}
	}},
}

// record returns a record, and its row for DuckDB without the offset.
func (d dice) record(topic string) (*kgo.Record, []string) {
	key := d.IntN(keys)
	r := &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(key)), Partition: int32(key % partitions), Timestamp: d.time()}
	k, isTombstone := plain(string(r.Key)+pick(d, "", "", ".0")), d.oneIn(5)
	if topic != "accounts" {
		k, isTombstone, r.Partition = d.orNull(k), d.oneIn(20), d.Int32N(partitions)
	}
	members := []string{`"k":` + k.json}
	row := []string{string(r.Key), fmt.Sprint(r.Partition), quoted(d.withOffset(r.Timestamp)).duck, fmt.Sprint(isTombstone), k.duck}
	for _, f := range fields {
		c := f.make(d)
		if !f.isRequired {
			c = d.orNull(c)
		}
		if row = append(row, "CAST("+c.duck+" AS "+f.duckType+")"); c.json != "null" || d.oneIn(2) {
			members = append(members, `"`+f.name+`":`+c.json)
		}
	}
	if !isTombstone {
		r.Value = []byte("{" + strings.Join(members, ",") + "}")
	}
	return r, row
}

// fill gives Gregor and DuckDB the same records.
func fill(t *testing.T, d dice, client *kgo.Client, duck *duckDB) {
	columns := "_key DECIMAL(38, 6), _partition BIGINT, _timestamp TIMESTAMPTZ, is_tombstone BOOLEAN, k DECIMAL(38, 6)"
	for _, f := range fields {
		columns += ", " + f.name + " " + f.duckType
	}
	for _, topic := range topics {
		configs := map[string]*string{"retention.ms": new("-1")}
		if topic.name == "accounts" {
			// AS OF needs the old versions, so the cleaner must not come in a long run.
			configs["cleanup.policy"], configs["min.compaction.lag.ms"] = new("compact"), new("3000000000000")
		}
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, 1, configs, topic.name); err != nil {
			t.Fatal(err)
		}
		duck.must(fmt.Sprintf("CREATE TABLE %s_log (%s, _offset BIGINT)", topic.name, columns))
		for range topic.records {
			r, row := d.record(topic.name)
			if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
			duck.must(fmt.Sprintf("INSERT INTO %s_log VALUES (%s, %d)", topic.name, strings.Join(row, ", "), r.Offset))
		}
	}
	duck.must(`CREATE TABLE events AS FROM events_log WHERE NOT is_tombstone;
		CREATE TABLE clicks AS FROM clicks_log WHERE NOT is_tombstone;
		CREATE TABLE accounts AS FROM accounts_log QUALIFY _offset = MAX(_offset) OVER (PARTITION BY _key) AND NOT is_tombstone;
		CREATE TABLE versions AS SELECT *, LEAD(_timestamp, 1, 'infinity') OVER (PARTITION BY _key ORDER BY _timestamp, _offset) AS replaced_at
			FROM accounts_log QUALIFY NOT is_tombstone`)
}
