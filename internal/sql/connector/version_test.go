package connector

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var recordsVersion = flag.Bool("record-version", false, "write the file of a plan version that has none")

const frozenTables = `
CREATE TEMPORARY TABLE payments (id DECIMAL, account STRING, cents DECIMAL, at TIMESTAMP_LTZ) WITH ('read' = 'stream');
CREATE TEMPORARY TABLE accounts (id STRING, name STRING, most DECIMAL) WITH ('read' = 'table');
CREATE TEMPORARY TABLE orders (id STRING, n DECIMAL) WITH ('read' = 'inserts');
CREATE TEMPORARY TABLE events (id STRING, n INT) WITH ('read' = 'table');`

// Between them, these have every step and every kind of store.
var everyStep = []string{
	"SELECT * FROM payments WHERE cents > 5",
	"SELECT * FROM accounts WHERE name LIKE 'a%'",
	"SELECT account, SUM(cents) AS total FROM payments GROUP BY account HAVING COUNT(*) > 1",
	"SELECT account, COUNT(DISTINCT id) AS n FROM TUMBLE(TABLE payments, DESCRIPTOR(at), INTERVAL '1' DAY) GROUP BY account, window_start",
	"SELECT account, MAX(at) AS latest FROM SESSION(TABLE payments PARTITION BY account, DESCRIPTOR(at), INTERVAL '5' MINUTE) " +
		"GROUP BY account, window_start, window_end EMIT CHANGES",
	"SELECT account FROM HOP(TABLE payments, DESCRIPTOR(_timestamp), INTERVAL '10' SECOND, INTERVAL '1' MINUTE) " +
		"GROUP BY account, window_start HAVING COUNT(*) FILTER (WHERE cents IN (1, 2)) > 5 EMIT FIRST PER account EVERY INTERVAL '1' MINUTE",
	"SELECT p.id, a.name FROM payments p JOIN accounts a ON a.id = p.account EMIT FIRST PER a.name EVERY INTERVAL '1' HOUR",
	"SELECT p.id, a.most FROM payments p LEFT JOIN accounts FOR SYSTEM_TIME AS OF p.at AS a ON a._key = p.account",
	"SELECT a.id FROM payments a LEFT JOIN payments b ON a.account = b.account AND b.at BETWEEN a.at AND a.at + INTERVAL '30' MINUTE AND b.cents > 0",
}

// These have the steps that plan version 1 lacks.
var revisingSteps = []string{
	"SELECT a.id, b.name FROM accounts a LEFT JOIN accounts b ON b.most = a.most AND b.name <> a.name",
	"SELECT a.id, b.cents FROM payments a FULL JOIN payments b ON a.account = b.account AND b.cents > 0",
	"SELECT name, SUM(most) AS total, MIN(most) AS least, COUNT(DISTINCT most) AS n FROM accounts GROUP BY name",
	"SELECT id FROM accounts UNION ALL SELECT account FROM payments",
	"SELECT * FROM payments QUALIFY ROW_NUMBER() OVER (PARTITION BY account ORDER BY at DESC) = 1",
	"SELECT name FROM accounts QUALIFY ROW_NUMBER() OVER (ORDER BY most DESC) <= 3",
	"WITH w AS (SELECT account, window_end, COUNT(*) AS n FROM TUMBLE(TABLE payments, DESCRIPTOR(at), INTERVAL '1' DAY) GROUP BY account, window_end) " +
		"SELECT a.account, b.n FROM w a LEFT JOIN w b ON a.window_end = b.window_end AND a.n = b.n + 1",
	"SELECT id FROM TUMBLE(TABLE payments, DESCRIPTOR(at), INTERVAL '1' DAY) QUALIFY ROW_NUMBER() OVER (PARTITION BY window_end ORDER BY cents) <= 2",
}

// Each of these has a step that state expiry applies to, and so is planned with and without a time to live.
var expiringSteps = []string{
	"SELECT id, AVG(cents) OVER (w RANGE INTERVAL '1' HOUR PRECEDING) AS usual, COUNT(DISTINCT id) OVER (w ROWS 9 PRECEDING) AS n, " +
		"LAG(cents, 2, 0) OVER w AS earlier FROM payments WINDOW w AS (PARTITION BY account ORDER BY at)",
	"SELECT * FROM payments MATCH_RECOGNIZE (PARTITION BY account ORDER BY at MEASURES FIRST(a.id) AS id, SUM(a.cents) AS total " +
		"AFTER MATCH SKIP PAST LAST ROW PATTERN (a{2,}? b) WITHIN INTERVAL '1' HOUR DEFINE a AS cents < PREV(cents), b AS cents > 100)",
	"SELECT * FROM payments QUALIFY ROW_NUMBER() OVER (PARTITION BY id ORDER BY _timestamp) = 1",
	"SELECT * FROM payments QUALIFY ROW_NUMBER() OVER (PARTITION BY id ORDER BY PROCTIME()) = 1",
	"SELECT account, COUNT(DISTINCT id) AS n FROM payments GROUP BY account",
	"SELECT a.id, b.cents FROM payments a JOIN payments b ON a.account = b.account",
	"SELECT id, ROW_NUMBER() OVER (PARTITION BY account ORDER BY cents DESC) AS n FROM payments QUALIFY n <= 3",
}

// These have the steps that plan version 2 lacks.
var correctingSteps = []string{
	"SELECT COUNT(*) AS n, SUM(CAST(cents AS DOUBLE)) AS total FROM payments",
	"SELECT a.name, SUM(p.cents) AS total FROM payments p JOIN accounts a ON a.id = p.account GROUP BY a.name",
	"SELECT p.id, a.most FROM payments p JOIN accounts FOR SYSTEM_TIME AS OF PROCTIME() AS a ON a._key = p.account",
	"SELECT id, SUM(n) AS total FROM orders GROUP BY id",
	"SELECT name, most FROM accounts ORDER BY most DESC LIMIT 10",
	"SELECT DISTINCT ON (account) account, cents FROM payments ORDER BY account, at DESC",
	"SELECT id FROM accounts INTERSECT SELECT account FROM payments",
	"SELECT id FROM accounts EXCEPT SELECT account FROM payments",
	"SELECT name FROM accounts a WHERE NOT EXISTS (SELECT 1 FROM payments p WHERE p.account = a.id)",
	"SELECT name FROM accounts WHERE id IN (SELECT account FROM payments)",
	"SELECT window_end, COUNT(*) AS n FROM TUMBLE(TABLE accounts, DESCRIPTOR(_timestamp), INTERVAL '1' DAY) GROUP BY window_end",
}

// These declare the table "events" as Flink does. Its two kinds of changes have steps of their own.
var flinkInputs = []string{
	"CREATE TABLE events (id STRING, n INT) WITH ('connector' = 'kafka', 'topic' = 'events', 'format' = 'debezium-json');",
	"CREATE TABLE events (id STRING, n INT, PRIMARY KEY (id) NOT ENFORCED) " +
		"WITH ('connector' = 'upsert-kafka', 'topic' = 'events', 'key.format' = 'json', 'value.format' = 'json');",
}

// watermark makes the windows of plan version 3 final, as those of earlier versions always are.
const watermark = "CREATE TEMPORARY TABLE payments (WATERMARK FOR at AS at - INTERVAL '30' SECOND); "

const timestampWatermark = "CREATE TEMPORARY TABLE payments (WATERMARK FOR _timestamp AS _timestamp - INTERVAL '1' HOUR); "

const stateExpiry = "SET 'table.exec.state.ttl' = '7 d'; "

// A running query finds its state by these names and formats, and reads it with these encodings. If this test fails, the change
// needs a new plan version, and the files of the earlier ones must stay as they are.
func TestPlanVersionsNeverChange(t *testing.T) {
	for version := planversion.First; version <= planversion.Newest; version++ {
		var text strings.Builder
		for _, selection := range everyStep {
			describePlan(t, &text, version, "", selection)
		}
		describeEncodings(t, &text)
		if version > planversion.First {
			for _, selection := range revisingSteps {
				describePlan(t, &text, version, "", selection)
			}
			for _, selection := range expiringSteps {
				describePlan(t, &text, version, "", selection)
				describePlan(t, &text, version, stateExpiry, selection)
			}
		}
		if version.Has(planversion.Corrections) {
			describeCorrections(t, &text, version)
		}
		file := filepath.Join("testdata", fmt.Sprintf("version-%d.txt", version))
		if _, err := os.Stat(file); err != nil && *recordsVersion {
			if err := os.WriteFile(file, []byte(text.String()), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if recorded, err := os.ReadFile(file); err != nil || string(recorded) != text.String() {
			t.Errorf("the plans differ from %s (%v):\n%s", file, err, text.String())
		}
	}
}

// describeCorrections adds the plans that only a version with corrections has.
func describeCorrections(t *testing.T, text *strings.Builder, version planversion.Version) {
	for _, selection := range correctingSteps {
		describePlan(t, text, version, "", selection)
	}
	for _, selection := range slices.Concat(everyStep, revisingSteps, expiringSteps) {
		describePlan(t, text, version, watermark, selection)
	}
	for _, selection := range everyStep {
		if strings.Contains(selection, "EMIT FIRST") { // these go by the timestamp
			describePlan(t, text, version, timestampWatermark, selection)
		}
	}
	for _, selection := range expiringSteps {
		describePlan(t, text, version, watermark+stateExpiry, selection)
	}
	for _, declaration := range flinkInputs {
		describePlan(t, text, version, declaration+" ", "SELECT id, SUM(n) AS total FROM events GROUP BY id")
	}
}

func describePlan(t *testing.T, text *strings.Builder, version planversion.Version, settings, selection string) {
	p, err := continuous.Load(t.Context(), map[string]string{continuous.VersionOption: version.Stored(), wire.QueryTablesOption: frozenTables,
		wire.QueryOption: settings + "SET 'table.local-time-zone' = 'Europe/Berlin'; CREATE TABLE results AS " + selection})
	if err != nil && strings.Contains(err.Error(), "WATERMARK") {
		fmt.Fprintf(text, "%s\nrejected for its watermark, or the lack of one\n\n", settings+selection)
		return
	} else if err != nil {
		t.Fatalf("%s%s: %v", settings, selection, err)
	}
	topology, err := (&query{Plan: p, partitions: 4, format: continuous.JSON, tally: newTally()}).topology()
	if err != nil {
		t.Fatal(err)
	}
	var manifest any
	if err := json.Unmarshal(topology.Manifest(), &manifest); err != nil {
		t.Fatal(err)
	}
	compact, _ := json.Marshal(manifest)
	fmt.Fprintf(text, "%s\n%q\n%s\n", settings+selection, p.Meanings(), compact)
	for line := range strings.Lines(topology.Describe()) {
		if strings.Contains(line, "Sub-topology") || strings.Contains(line, "Source:") { // they decide which task has which state
			text.WriteString(strings.TrimSpace(line) + "\n")
		}
	}
	text.WriteString("\n")
}

func describeEncodings(t *testing.T, text *strings.Builder) {
	number, _ := value.ParseDecimal("-123456789012345678901.50")
	values := []value.Value{{}, value.NewString(`"é`), number, value.NewTime(value.TimestampLTZ, time.UnixMilli(1700000000123)), value.NewBigint(7)}
	r := newRow(len(values))
	copy(r, values)
	r.origin()[originOffset], r.origin()[originKey] = value.NewBigint(300), bytesValue([]byte("key"))
	r.setGone()
	s, g := serdesOf(continuous.Meaning{}), &group{hasPassed: true, states: make([]expr.State, 1)}
	if _, err := (&expr.Expr{Op: "SUM"}).Add(&g.states[0], number); err != nil {
		t.Fatal(err)
	}
	encodedRow, _ := s.rows.Encode(nil, r)
	encodedGroup, _ := s.groups.Encode(nil, g)
	fmt.Fprintf(text, "row %x\ngroup %x\n", encodedRow, encodedGroup)
	var all continuous.Output
	for i, v := range values {
		column := continuous.KeyColumn{Name: fmt.Sprint("c", i), Expr: expr.NewColumn("", i, value.Of(v.Kind()), struct{ Start, End int }{})}
		all.Key = append(all.Key, column)
		key, _ := (&continuous.Output{Key: []continuous.KeyColumn{column}}).KeyOf(&expr.Env{Row: values})
		fmt.Fprintf(text, "key %s\n", key)
	}
	key, _ := all.KeyOf(&expr.Env{Row: values})
	fmt.Fprintf(text, "key %s\n", key)
}
