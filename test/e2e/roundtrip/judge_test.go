//go:build integration

package roundtrip

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
)

// reason is an accepted reason to refuse a row.
type reason struct {
	name    string // as in the table in docs/reference/connectors/jdbc.md
	message string // a part of the error
	applies func(*group, *table, tables.Column) bool
}

// captured returns a condition for values that change data capture carries only with the lossless options.
func captured(traits ...tables.Trait) func(*group, *table, tables.Column) bool {
	return func(g *group, t *table, c tables.Column) bool { return !g.polled && !g.lossless && t.has(c, traits...) }
}

var reasons = []reason{
	{"NaN or infinity in a decimal column", "mode=", captured(tables.NotANumber)},
	{"NaN or infinity in a decimal column", "numeric.mapping", func(g *group, t *table, c tables.Column) bool { return g.polled && t.has(c, tables.NotANumber) }},
	{"An interval with months or years", "interval.handling.mode", captured(tables.Months)},
	{"`BIGINT UNSIGNED` of 2^63 or more", "bigint.unsigned.handling.mode", captured(tables.HugeUnsigned)},
	{"An array with several dimensions, or whose first index is not 1", "column.text.list", captured(tables.Multidimensional, tables.LowerBound)},
	{"A `varbit` that is shorter than its column", "column.text.list", captured(tables.VaryingBits)},
	{"A timestamp after the year 294246", "column.text.list", captured(tables.LastDate)},
	{"A date whose month or day is 0", "column.text.list", captured(tables.PartialDate)},
	{"A null array or null element, with Protobuf", "use another converter", func(g *group, t *table, c tables.Column) bool {
		return !g.polled && g.converter.class == "ProtobufConverter" && c.Array && !slices.Contains(t.asText, c.Name)
	}},
	{"A column name that Avro or Protobuf does not allow", "name", func(g *group, _ *table, c tables.Column) bool {
		return g.strictNames() && !plainName.MatchString(c.Name)
	}},
	{"A date or time that Kafka Connect's types cannot hold", "time.handling.mode", func(g *group, t *table, c tables.Column) bool {
		skippedHour := g.ownZone == "Europe/Berlin" && (c.Family == "timestamp" || c.Family == "datetime")
		return g.polled && !g.lossless && (skippedHour || t.has(c, tables.Infinity, tables.EndOfDay, tables.ZeroDate, tables.PartialDate))
	}},
}

var plainName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

func TestDocumentationListsReasons(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/connectors/jdbc.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range reasons {
		if !strings.Contains(string(text), "| "+r.name+" |") {
			t.Errorf("the documentation does not list %q", r.name)
		}
	}
}

// refusal is an error about one record.
type refusal struct {
	table   string
	row     int // the value of "n"; 0 if the error does not tell
	message string
}

// errorLog collects a worker's warnings and errors as JSON lines.
type errorLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *errorLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *errorLog) tail() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines[max(len(l.lines)-5, 0):], "")
}

// rowName finds the column "n" where an error names a row.
var rowName = regexp.MustCompile(`\bn"?[=:] ?"?(\d+)`)

// refusals returns the records that the source has skipped.
func (l *errorLog) refusals() (all []refusal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		var entry struct{ Msg, Topic, Error string }
		if json.Unmarshal([]byte(line), &entry) != nil || entry.Msg != "cannot process a record" {
			continue
		}
		r := refusal{table: tableName.FindString(entry.Topic), message: entry.Error}
		if match := rowName.FindStringSubmatch(entry.Error); match != nil {
			r.row, _ = strconv.Atoi(match[1])
		}
		all = append(all, r)
	}
	return all
}

// deadLetters returns the records that the sinks have skipped.
func (r *trip) deadLetters() (all []refusal) {
	ends, _ := r.cluster.ListEndOffsets(r.Context(), deadLetters) // the topic may not exist
	client, err := kgo.NewClient(kgo.SeedBrokers(r.broker), kgo.ConsumeTopics(deadLetters))
	r.check(err)
	defer client.Close()
	options := map[string]string{"schema.registry.url": r.registry}
	maps.Copy(options, r.converter.options)
	var types convert.TypeReader
	decoder, err := convert.New(r.converter.class, options, convert.Options{})
	r.check(err)
	limit, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	for int64(len(all)) < ends[deadLetters][0].Offset {
		fetches := client.PollFetches(limit)
		r.check(fetches.Err())
		for _, letter := range fetches.Records() {
			headers := map[string]string{}
			for _, h := range letter.Headers {
				headers[strings.TrimPrefix(h.Key, "__connect.errors.")] = string(h.Value)
			}
			found := refusal{table: tableName.FindString(headers["topic"]), message: headers["exception.message"]}
			_, value, _ := decoder.Decode(letter.Value)
			if s := types.Types(headers["topic"], []byte(headers["gregor.types"]), letter.Key, letter.Value).Value; s != nil {
				_, value, _ = convert.DecodeAs(decoder, s, letter.Value)
			}
			if row, ok := debezium.Unwrap(value).(*connect.Struct); ok {
				found.row, _ = strconv.Atoi(fmt.Sprint(row.Get("n")))
			}
			all = append(all, found)
		}
	}
	return all
}

// explain returns the accepted reason for a refusal, or "".
func (r *trip) explain(t *table, refused refusal) string {
	for _, c := range t.Columns {
		name := regexp.QuoteMeta(c.Name) + "|" + regexp.QuoteMeta(strconv.Quote(c.Name))
		if !regexp.MustCompile(`(^|[ .])(` + name + `)([ :,.\[]|$)`).MatchString(refused.message) {
			continue
		}
		for _, reason := range reasons {
			if reason.applies(r.group, t, c) && strings.Contains(refused.message, reason.message) {
				return reason.name
			}
		}
	}
	return ""
}

// judge compares a table with its copy.
func (r *trip) judge(t *table, refusals []refusal, results *tally) {
	var problems, found []string
	excused := map[int]bool{}
	for _, refused := range refusals {
		if refused.table != t.Name {
			continue
		}
		switch name := r.explain(t, refused); {
		case name == "":
			problems = append(problems, "refused for no listed reason: "+refused.message)
		case refused.row == 0:
			problems = append(problems, "the error names no row: "+refused.message)
		default:
			found = append(found, name)
		}
		excused[refused.row] = true
		for n := refused.row % 100; slices.Contains(t.Changes, fmt.Sprintf("UPDATE %s SET n = n + 100 WHERE n = %d", t.Name, n)); n += 100 {
			excused[n], excused[n+100] = true, true // the same row with its other keys
		}
	}
	rows, differences := r.compare(t)
	for _, n := range slices.Sorted(maps.Keys(differences)) {
		if !excused[n] {
			problems = append(problems, fmt.Sprintf("row %d differs without an error: %s", n, differences[n]))
		}
	}
	if len(problems) > 0 {
		r.Errorf("%s (%s, %s): %d problems\n%.600s\n%.600s", t.Name, t.Kind, t.mode, len(problems), strings.Join(problems[:min(len(problems), 2)], "\n"), t.Create[0])
	}
	slices.Sort(found)
	results.add(rows, len(differences), slices.Compact(found), len(problems) > 0)
}

// compare returns the number of rows in a table, and what the database finds different in the copy, by row.
func (r *trip) compare(t *table) (count int, differences map[int]string) {
	copied := r.copies() + "." + t.Name
	if _, err := r.db.Exec("SELECT 1 FROM " + copied + " WHERE 1 = 0"); err != nil { // the sink has had no record to create it from
		r.execute(t.Target(copied))
	}
	var parts []string
	for _, c := range t.Columns {
		if t.mode == "create" && r.uncaptured(c) {
			continue
		}
		a, b := "a."+t.Database.Quote(c.Name), "b."+t.Database.Quote(c.Name)
		parts = append(parts, fmt.Sprintf("WHEN NOT (%s) THEN CONCAT('%s: ', COALESCE(%s, 'NULL'), ' became ', COALESCE(%s, 'NULL'))",
			r.equal(c, a, b, t.mode == "create"), strings.ReplaceAll(c.Family, "'", "''"), r.show(a), r.show(b)))
	}
	query := fmt.Sprintf(`SELECT a.n, CASE WHEN b.n IS NULL THEN 'it is missing' %s END FROM %s a LEFT JOIN %s b ON a.n = b.n
		UNION ALL SELECT n, 'the copy has too many rows' FROM %[3]s b GROUP BY n HAVING count(*) > (SELECT count(*) FROM %[2]s a WHERE a.n = b.n)`, strings.Join(parts, " "), t.Name, copied)
	rows, err := r.db.Query(query)
	if err != nil {
		r.Fatalf("%s: %v", query, err)
	}
	defer rows.Close()
	differences = map[int]string{}
	for ; rows.Next(); count++ {
		var n int
		var difference sql.NullString
		if r.check(rows.Scan(&n, &difference)); difference.Valid {
			differences[n] = cmp.Or(differences[n], fmt.Sprintf("%.200q", difference.String))
		}
	}
	r.check(rows.Err())
	if count == 0 {
		r.Errorf("the table %s is empty", t.Name)
	}
	return count, differences
}
