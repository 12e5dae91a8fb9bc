package connector_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

var pairCount = flag.Int("pairs", 4, "how many generated pairs of queries replace each other")

const (
	eventPartitions = 3
	hotKeys         = 6 // the others have no live events
	oldEvents       = 120
	eventSpacing    = 700 * time.Millisecond
)

// swap is a site in which one query replaces another, while events arrive. Their times rise, so that none is late.
type swap struct {
	*site
	random *rand.Rand
	events int
}

func TestQueriesReplaceEachOther(t *testing.T) {
	t.Parallel()
	for i := range uint64(*pairCount) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			plugin, k := pluginWaiting(200*time.Millisecond), &killer{}
			w := &swap{random: rand.New(rand.NewPCG(seed, 2))}
			queries.AtPhaseEnd(plugin, w.disturbance(seed))
			w.site = newSiteOf(t, append(jdbc.Plugins("test"), plugin), k.dial)
			k.client = w.cluster.Client
			w.createInputs()
			if seed%2 == 0 {
				w.swapTables()
			} else {
				w.swapStreams()
			}
			w.awaitCleanUp("q")
		})
	}
}

// disturbance stalls the task at the end of each phase, and restarts it there at the first attempt.
func (w *swap) disturbance(seed uint64) func(context.Context, string) {
	var seen sync.Map
	return func(ctx context.Context, phase string) {
		time.Sleep(time.Duration(seed%3) * 150 * time.Millisecond)
		if _, isRepeat := seen.LoadOrStore(phase, true); !isRepeat {
			_ = w.call(ctx, http.MethodPost, "/connectors/q/tasks/0/restart", nil, nil) // it may have been restarted already
			<-ctx.Done()
		}
	}
}

func (w *swap) createInputs() {
	w.createTopic("events", eventPartitions, "delete")
	w.createTopic("labels", 2, "compact")
	for k := range 2 * hotKeys {
		w.produce(kgo.Record{Topic: "labels", Partition: int32(k % 2), Key: fmt.Append(nil, k), Value: fmt.Appendf(nil, `{"id":%d,"weight":%d}`, k, k%3)})
	}
	for range oldEvents {
		w.produce(w.event(w.random.IntN(2*hotKeys), w.random.IntN(10)))
	}
}

func (w *swap) event(k, v int) kgo.Record {
	w.events++
	at := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(w.events) * eventSpacing)
	return kgo.Record{Topic: "events", Partition: int32(w.events % eventPartitions), Timestamp: at,
		Value: fmt.Appendf(nil, `{"id":%d,"k":%d,"v":%d}`, w.events, k, v)}
}

// underLoad runs a script while events arrive, and some before and after it.
func (w *swap) underLoad(script string) {
	write := func(count int) {
		for range count {
			w.produce(w.event(w.random.IntN(hotKeys), w.random.IntN(10)))
			time.Sleep(10 * time.Millisecond)
		}
	}
	write(20)
	ended := make(chan outcome)
	go func() { ended <- w.try(script) }()
	for {
		select {
		case o := <-ended:
			if o.err != nil {
				w.Fatalf("%s\n%v", script, o.err)
			}
			write(60)
			return
		default:
			write(1)
		}
	}
}

func (w *swap) pick(all ...string) string { return all[w.random.IntN(len(all))] }

// table returns a query with the key k and the column n.
func (w *swap) table() string {
	aggregate, least := w.pick("COUNT(*)", "SUM(v)", "MAX(v)", "COUNT(DISTINCT v)"), w.random.IntN(3)*3
	from := w.pick("events", "events", "events JOIN labels l ON l.id = k AND l.weight > 0",
		"(SELECT k, v FROM events UNION ALL SELECT k, v FROM events WHERE v > 7) AS doubled", "(SELECT DISTINCT k, v FROM events) AS once")
	return fmt.Sprintf("SELECT k, CAST(%s AS BIGINT) AS n FROM %s WHERE v >= %d GROUP BY k%s", aggregate, from, least, w.pick("", "", " HAVING COUNT(*) > 6"))
}

func (w *swap) swapTables() {
	const head = "CREATE TABLE q WITH ('key.type' = 'row') AS "
	old, next := w.table(), w.table()
	w.run(head + old)
	w.awaitValues(old, w.run(old), func() []string { return w.values("q", true) })
	w.run("CREATE TABLE total AS SELECT COUNT(*) AS groups, SUM(n) AS n FROM q")
	copied := w.copyToSQLite()
	before, written := w.values("q", true), len(w.coldRecords())
	w.underLoad(head + next)
	want := w.run(next)
	what := old + "\nbecame\n" + next
	w.awaitValues(what, want, func() []string { return w.values("q", true) })
	w.awaitValues(what+"\nin the view", w.run("SELECT COUNT(*) AS groups, SUM(n) AS n FROM ("+next+") AS v"), func() []string { return w.values("total", true) })
	w.awaitValues(what+"\nin the sink", want, copied)

	changed := map[int]bool{}
	for _, row := range slices.Concat(before, want) {
		if k := fieldOf(row, "k"); k >= hotKeys && slices.Contains(before, row) != slices.Contains(want, row) {
			changed[k] = true
		}
	}
	if got := len(w.coldRecords()) - written; got != len(changed) {
		w.Errorf("%s\nwrote %d records for the keys without new events, of which %d have changed", what, got, len(changed))
	}
	inBoth := func(k int) bool {
		hasKey := func(row string) bool { return fieldOf(row, "k") == k }
		return slices.ContainsFunc(before, hasKey) && slices.ContainsFunc(want, hasKey)
	}
	for _, r := range w.records("q") {
		if k := fieldOf(string(r.Key), "k"); r.Value == nil && inBoth(k) && (k >= hotKeys || !strings.Contains(next, "HAVING")) {
			w.Errorf("%s\ndeleted %s, which both versions have", what, r.Key)
		}
	}
}

func (w *swap) coldRecords() []kgo.Record {
	return slices.DeleteFunc(w.records("q"), func(r kgo.Record) bool { return fieldOf(string(r.Key), "k") < hotKeys })
}

func fieldOf(row, name string) int {
	var fields map[string]any
	_ = json.Unmarshal([]byte(row), &fields) // a missing number is 0
	number, _ := fields[name].(float64)
	return int(number)
}

// copyToSQLite returns the function that reads the copy.
func (w *swap) copyToSQLite() func() []string {
	file := filepath.Join(w.TempDir(), "copy.db")
	w.must(w.call(w.Context(), http.MethodPut, "/connectors/copy/config", connect.Config{"connector.class": "JdbcSink", "topics": "q",
		"connection.url": "jdbc:sqlite:" + file, "auto.create": "true", "insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": "true",
		"key.converter": "JsonConverter", "key.converter.schemas.enable": "false",
		"value.converter": "JsonConverter", "value.converter.schemas.enable": "false"}, nil))
	db, err := sql.Open("sqlite", file)
	w.must(err)
	w.Cleanup(func() { _ = db.Close() })
	return func() []string {
		var text string
		const query = `SELECT COALESCE(GROUP_CONCAT('{"k":' || k || ',"n":' || n || '}', ' '), '') FROM q`
		if err := db.QueryRowContext(w.Context(), query).Scan(&text); err != nil && !strings.Contains(err.Error(), "no such table") {
			return []string{err.Error()}
		}
		return slices.Sorted(strings.FieldsSeq(text))
	}
}

// streamShapes have the columns id, part, place and version. In each part, the results must be cut at one place. The number is a least v.
var streamShapes = []string{
	"SELECT e.id, MOD(e.id, 3) AS part, e.id AS place, %d AS version FROM events e JOIN labels l ON l.id = MOD(e.k + %d, 12)",
	"SELECT k AS id, 0 AS part, UNIX_TIMESTAMP(window_end) AS place, %d AS version, COUNT(*) AS n " +
		"FROM TUMBLE(TABLE events, DESCRIPTOR(_timestamp), INTERVAL '10' SECOND) WHERE v >= %d GROUP BY k, window_end",
	"SELECT k AS id, 0 AS part, UNIX_TIMESTAMP(window_end) AS place, %d AS version, SUM(v) AS n " +
		"FROM HOP(TABLE events, DESCRIPTOR(_timestamp), INTERVAL '5' SECOND, INTERVAL '20' SECOND) WHERE v >= %d GROUP BY k, window_end",
	"SELECT id, 0 AS part, id AS place, %d AS version, SUM(v) OVER (PARTITION BY k ORDER BY _timestamp) AS n FROM events WHERE v >= %d",
	"SELECT 0 AS id, 0 AS part, UNIX_TIMESTAMP(window_end) AS place, %d AS version, MAX(n) AS n FROM (SELECT k, window_end, COUNT(*) AS n " +
		"FROM TUMBLE(TABLE events, DESCRIPTOR(_timestamp), INTERVAL '10' SECOND) WHERE v >= %d GROUP BY k, window_end) AS counts GROUP BY window_end",
	// Two sessions can end within a second, on either side of the cut. Their last events are in the order of their ends.
	"SELECT k AS id, 0 AS part, MAX(id) AS place, %d AS version, COUNT(*) AS n " +
		"FROM SESSION(TABLE events PARTITION BY k, DESCRIPTOR(_timestamp), INTERVAL '3' SECOND) WHERE k + %d > 0 GROUP BY k, window_start, window_end",
}

func (w *swap) swapStreams() {
	shape, least := w.pick(streamShapes...), w.random.Perm(6)
	var statements, selections [2]string
	for i := range statements {
		selections[i] = fmt.Sprintf(shape, i+1, least[i])
		statements[i] = fmt.Sprintf("SET 'table.exec.source.idle-timeout' = '0';\n"+
			"CREATE TEMPORARY TABLE events (WATERMARK FOR _timestamp AS _timestamp - INTERVAL '%s' SECOND);\nCREATE TABLE q AS %s",
			w.pick("20", "40"), selections[i])
	}
	w.run(statements[0])
	w.awaitEnd("q")
	w.underLoad(statements[1])
	results := [2][]string{w.run(selections[0]), w.run(selections[1])}
	w.events += 1000
	for k := range 2 * hotKeys { // these close all windows
		w.produce(w.event(k, 9))
	}
	harness.Retry(w, func() error {
		if err := findCuts(w.values("q", false), results); err != nil {
			return fmt.Errorf("%s\nbecame\n%s\n%w", statements[0], statements[1], err)
		}
		return nil
	})
}

// findCuts requires the first version's results up to the last one that has been written in each part, and then the second one's.
func findCuts(got []string, results [2][]string) error {
	cuts, ends := map[int]int{}, map[int]int{}
	for _, row := range slices.Concat(results[0], results[1]) {
		ends[fieldOf(row, "part")] = max(ends[fieldOf(row, "part")], fieldOf(row, "place"))
	}
	got = slices.DeleteFunc(got, func(row string) bool { return fieldOf(row, "place") > ends[fieldOf(row, "part")] })
	firsts := maps.Clone(ends)
	for _, row := range got {
		if part, place := fieldOf(row, "part"), fieldOf(row, "place"); fieldOf(row, "version") == 1 {
			cuts[part] = max(cuts[part], place)
		} else {
			firsts[part] = min(firsts[part], place)
		}
	}
	var want []string
	for _, row := range results[0] {
		if fieldOf(row, "place") <= cuts[fieldOf(row, "part")] {
			want = append(want, row)
		}
	}
	for _, row := range results[1] {
		part, place := fieldOf(row, "part"), fieldOf(row, "place")
		isOldToo := func(old string) bool {
			return fieldOf(old, "part") == part && fieldOf(old, "place") > cuts[part] && fieldOf(old, "place") <= place
		}
		if mayPrecedeCut := place < firsts[part] && !slices.ContainsFunc(results[0], isOldToo); place > cuts[part] && !mayPrecedeCut {
			want = append(want, row)
		}
	}
	if len(cuts) == 0 || maps.Equal(firsts, ends) {
		return fmt.Errorf("one version has written nothing: %s", got)
	}
	return compareValues("the results around the cut", got, slices.Sorted(slices.Values(want)))
}

// awaitCleanUp waits until a query has only the topics of the generation that serves.
func (s *site) awaitCleanUp(name string) {
	harness.Retry(s, func() error {
		config := s.configOf(name)
		topics, err := s.cluster.Admin().FreshTopics(s.Context())
		isLeft := func(t admin.Topic) bool {
			isOwn := strings.HasPrefix(t.Name, host.ServingGeneration(config)[wire.QueryApplicationOption]) && !strings.Contains(t.Name, "-staging-")
			return strings.HasPrefix(t.Name, "sql-"+name+"-") && !isOwn
		}
		if i := slices.IndexFunc(topics, isLeft); i >= 0 {
			return fmt.Errorf("the topic %s is left", topics[i].Name)
		}
		return err
	})
}
