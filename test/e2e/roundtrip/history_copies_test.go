//go:build integration

package roundtrip

import (
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	topics "github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/test/harness"
)

// copies are the readers of an era's topics.
type copies struct {
	early, late copyDatabase
	views       map[string]bool // by table
	cluster     *topics.Cluster

	judge       *icebergtest.PyIceberg
	warehouse   string
	lakeOptions map[string]string // those that remedies have set
}

type copyDatabase struct {
	*group
	db *sql.DB
}

func (e *era) newCopies(judge *icebergtest.PyIceberg) copies {
	create := func(suffix string) copyDatabase {
		g := &group{server: e.server, name: e.name + suffix, zone: "UTC"}
		return copyDatabase{g, e.create(e.T, g)}
	}
	return copies{early: create("early"), late: create("late"), views: map[string]bool{}, cluster: e.sqlCluster(),
		judge: judge, warehouse: e.TempDir(), lakeOptions: map[string]string{}}
}

// topicsOf returns the option with the topics of some tables.
func (e *era) topicsOf(isRead func(*history) bool) map[string]string {
	var names []string
	for _, table := range e.tables() {
		if isRead(e.histories[table]) {
			names = append(names, e.topicOf(table))
		}
	}
	return map[string]string{"topics": strings.Join(names, ","), "errors.tolerance": "none"}
}

func always(*history) bool { return true }

var jdbcSink = map[string]string{"connector.class": "JdbcSinkConnector"}

// totals uses the columns that no history alters.
const totals = "SELECT part, COUNT(*) AS n, COUNT(flag) AS flags, SUM(price) AS total, SUM(CHAR_LENGTH(doc)) AS size FROM %s GROUP BY part"

func (e *era) startCopies() {
	for _, sink := range []string{"sink", "rekeyed"} {
		e.connector(sink, jdbcSink, e.login(e.copies.early.group), e.topicsOf(func(h *history) bool { return sinkOf(h) == sink }))
	}
	e.connector("lake", e.topicsOf(always), map[string]string{"connector.class": "IcebergSink",
		"iceberg.catalog.warehouse": e.copies.warehouse, "iceberg.control.commit.interval-ms": "1000"})
	for i, table := range e.tables() {
		if i%4 == 2 && len(e.rowsIn(e.db, table, "id")) > 0 { // a query takes its columns from records
			e.copies.views[table] = true
			statement := "CREATE MATERIALIZED VIEW view_" + table + " AS " + fmt.Sprintf(totals, topics.QuoteTopic(e.topicOf(table)))
			e.createConnector("view_"+table, map[string]string{"connector.class": "SQL", "sql": statement})
		}
	}
}

// startLateCopy starts a sink at the end. In an era that ages, it first waits until retention would have deleted the oldest records.
func (e *era) startLateCopy() {
	if e.ages {
		time.Sleep(3 * time.Second)
	}
	e.connector("late", jdbcSink, e.login(e.copies.late.group), e.topicsOf(always))
}

func (e *era) expectEqualCopies() {
	for _, table := range e.tables() {
		err := harness.Await(e.Context(), harness.Patience, func() error {
			if err := errors.Join(e.helpSource(), e.helpSinks()); err != nil {
				return err
			}
			return e.compareCopies(e.histories[table])
		})
		if err != nil {
			e.blame(table, "%.3000s\nthe source has %+v", err, e.status("source"))
			e.FailNow()
		}
	}
}

func (e *era) compareTopic(h *history) error {
	names := h.columnNames()
	want, folded := e.rowsIn(e.db, h.name, names...), e.fold(h.name, names)
	if err := compareRows("the topic", folded.rows, want); err != nil {
		return err
	}
	if keepsCount := !e.ages && !h.hidesDeletions; keepsCount && folded.balance != len(want) {
		return fmt.Errorf("the topic has %d more creations than deletions, and the table has %d rows", folded.balance, len(want))
	}
	return nil
}

func (e *era) compareCopies(h *history) error {
	if err := e.compareTopic(h); err != nil {
		return err
	}
	names := h.columnNames()
	want := e.rowsIn(e.db, h.name, names...)
	for name, copied := range map[string]copyDatabase{"the JDBC copy": e.copies.early, "the late JDBC copy": e.copies.late} {
		got, err := e.textsIn(copied.db, h.name, names)
		if err := errors.Join(err, compareRows(name, got, want)); err != nil {
			return err
		}
	}
	if e.copies.views[h.name] {
		want := e.rowsIn(e.db, "("+fmt.Sprintf(totals, h.name)+") totals", "part", "n", "flags", "total", "size")
		got, err := e.totalsIn("view_" + h.name)
		if err := errors.Join(err, compareRows("the view", got, want)); err != nil {
			return fmt.Errorf("%w; its status is %+v", err, e.status("view_"+h.name))
		}
	}
	return e.compareLake(h, want)
}

var longValue = regexp.MustCompile(`([^|]{20})[^|]+`)

func compareRows(name string, got, want []string) error {
	if slices.Equal(got, want) {
		return nil
	}
	abridge := func(rows, others []string) (only []string) {
		for _, row := range slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(others, row) }) {
			only = append(only, longValue.ReplaceAllString(row, "$1…"))
		}
		return only
	}
	return fmt.Errorf("%s has %d rows, such as\n%q, and the table has %d, such as\n%q", name, len(got), abridge(got, want), len(want),
		abridge(want, got))
}

const printSortedRows = `
words = {None: "NULL", True: "1", False: "0"}
text = lambda v: words[v] if v is None or isinstance(v, bool) else str(v)
result = "\n".join("|".join(text(row.get(name)) for name in %q.split()) for row in table.scan().to_arrow().to_pylist())
`

func (e *era) compareLake(h *history, want []string) error {
	status := e.status("lake")
	for _, task := range status.Tasks {
		for _, t := range task.Tables {
			if t.Topic != e.topicOf(h.name) || t.Rows != int64(len(want)) || t.Stopped {
				continue
			}
			code := fmt.Sprintf(printSortedRows, strings.Join(h.columnNames(), " "))
			text := e.copies.judge.Run(e, icebergtest.InDirectory(e.copies.warehouse, t.Table), code).(string)
			return compareRows("the Iceberg table", slices.Sorted(strings.SplitSeq(respell(text), "\n")), want)
		}
	}
	return fmt.Errorf("no Iceberg table has the %d rows: %+v", len(want), status)
}

// textRows is an output for a query's rows, in the form of textsIn.
type textRows struct{ rows *[]string }

func (textRows) Begin([]value.Field, *time.Location) error { return nil }
func (textRows) Flush() error                              { return nil }

func (o textRows) Row(row []value.Value) error {
	texts := make([]string, len(row))
	for i, v := range row {
		if texts[i] = "NULL"; !v.IsNull() {
			texts[i] = v.Text()
		}
	}
	*o.rows = append(*o.rows, respell(strings.Join(texts, "|")))
	return nil
}

func (e *era) totalsIn(view string) (rows []string, err error) {
	return e.selectTexts(e.copies.cluster, "SELECT CAST(part AS STRING), CAST(n AS STRING), CAST(flags AS STRING), CAST(total AS STRING), "+
		"CAST(size AS STRING) FROM "+view)
}
