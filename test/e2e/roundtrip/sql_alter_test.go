//go:build integration

package roundtrip

// SQL reads the topic of a table whose columns change. Each column must have the database's values once the source has
// repaired the topic. A table that only gains columns must give no warning.

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
	"github.com/gregorhq/gregor/internal/service/lookup"
	"github.com/gregorhq/gregor/internal/service/schema"
	query "github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	topics "github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var sequences = flag.Int("sequences", 100, "the number of tables whose columns change under SQL, for each database and format")

func TestSQLFollowsAlteredTables(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) server{"PostgreSQL": startPostgres, "MariaDB": startMariaDB} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			for i, c := range converters[:2] { // JSON with schemas, and Avro
				t.Run(c.class, func(t *testing.T) {
					g := &group{server: s, name: fmt.Sprint("altered", i), converter: c, zone: "UTC"}
					r := &trip{group: g, T: t, db: g.create(t, g), broker: gregortest.Start(t).Addr(), log: &errorLog{}}
					r.start()
					r.judgeAltered(r.alterTables())
				})
			}
		})
	}
}

// alteredTable generates the statements of one table.
type alteredTable struct {
	*rand.Rand
	name        string
	isPostgres  bool
	onlyAdds    bool
	columns     []alteredColumn
	names, rows int // how many it has used
	statements  []string
}

type alteredColumn struct {
	name            string
	kind            int // an index of alteredKinds
	isWide, notNull bool
	defaultValue    string // "" for none
}

var alteredKinds = []struct{ narrow, wide, format string }{
	{"int", "bigint", "%d"}, {"varchar(10)", "varchar(40)", "'v%d'"}, {"decimal(8,2)", "decimal(14,2)", "%d.25"},
}

func (a *alteredTable) literal(c alteredColumn) string {
	return fmt.Sprintf(alteredKinds[c.kind].format, 1+a.IntN(99))
}

func (a *alteredTable) newName() string {
	a.names++
	return fmt.Sprintf("col%c", 'a'+a.names)
}

func (c alteredColumn) typeName() string {
	if c.isWide {
		return alteredKinds[c.kind].wide
	}
	return alteredKinds[c.kind].narrow
}

func (c alteredColumn) definition() string {
	text := c.name + " " + c.typeName()
	if c.notNull {
		text += " NOT NULL"
	}
	if c.defaultValue != "" {
		text += " DEFAULT " + c.defaultValue
	}
	return text
}

func (a *alteredTable) alter(format string, args ...any) string {
	return "ALTER TABLE " + a.name + " " + fmt.Sprintf(format, args...)
}

func (a *alteredTable) add() string {
	c := alteredColumn{name: a.newName(), kind: a.IntN(len(alteredKinds))}
	if a.IntN(3) > 0 {
		c.defaultValue, c.notNull = a.literal(c), a.IntN(2) == 0
	}
	a.columns = append(a.columns, c)
	return a.alter("ADD COLUMN %s", c.definition())
}

func (a *alteredTable) insert() string {
	a.rows++
	names, values := []string{"id"}, []string{fmt.Sprint(a.rows)}
	for _, c := range a.columns {
		if a.IntN(2) == 0 {
			names, values = append(names, c.name), append(values, a.anyValue(c))
		}
	}
	return fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", a.name, strings.Join(names, ", "), strings.Join(values, ", "))
}

func (a *alteredTable) anyValue(c alteredColumn) string {
	if !c.notNull && a.IntN(4) == 0 {
		return "NULL"
	}
	return a.literal(c)
}

func (a *alteredTable) next() string {
	i, choice := a.IntN(len(a.columns)), a.IntN(10)
	if a.onlyAdds {
		choice %= 6
	}
	switch c := &a.columns[i]; {
	case choice < 2:
		return a.insert()
	case choice == 2:
		return fmt.Sprintf("UPDATE %s SET %s = %s WHERE id = %d", a.name, c.name, a.anyValue(*c), 1+a.IntN(a.rows))
	case choice == 3:
		return fmt.Sprintf("DELETE FROM %s WHERE id = %d", a.name, 1+a.IntN(a.rows))
	case choice < 6:
		return a.add()
	case choice == 6:
		c.defaultValue = a.literal(*c)
		return a.alter("ALTER COLUMN %s SET DEFAULT %s", c.name, c.defaultValue)
	case choice == 7:
		old := c.name
		c.name = a.newName()
		return a.alter("RENAME COLUMN %s TO %s", old, c.name)
	case choice == 8 && len(a.columns) > 1:
		dropped := c.name
		a.columns = slices.Delete(a.columns, i, i+1)
		return a.alter("DROP COLUMN %s", dropped)
	case a.isPostgres:
		c.isWide = true
		return a.alter("ALTER COLUMN %s TYPE %s", c.name, c.typeName())
	default:
		c.isWide = true
		return a.alter("MODIFY %s", c.definition())
	}
}

// alterTables returns once the source has captured all statements. The tables take turns, so that it mostly keeps up with each.
func (r *trip) alterTables() (all []*alteredTable) {
	run := func(a *alteredTable, statement string) {
		a.statements = append(a.statements, statement)
		r.execute(statement)
	}
	for i := range *sequences {
		a := &alteredTable{Rand: rand.New(rand.NewPCG(*seed, uint64(i))), name: fmt.Sprintf("t%05d", i), onlyAdds: i%3 == 0,
			isPostgres: r.database() == tables.PostgreSQL}
		run(a, "CREATE TABLE "+a.name+" (id int PRIMARY KEY)")
		for _, statement := range []func() string{a.add, a.add, a.insert, a.insert, a.insert} {
			run(a, statement())
		}
		all = append(all, a)
	}
	r.execute("CREATE TABLE phases (id int PRIMARY KEY)", "INSERT INTO phases VALUES (1)")
	r.connector("source", r.capture(r.group), map[string]string{"topic.prefix": r.name, "errors.tolerance": "none"})
	phases := r.topicOf("phases")
	reached := func(offset int64) func() bool {
		return func() bool {
			stable, _ := r.cluster.ListCommittedOffsets(r.Context(), phases) // the topic may not exist yet
			return stable[phases][0].Offset >= offset
		}
	}
	r.await("source", reached(2)) // a record and the end of its transaction
	const steps = 8
	for range steps {
		for _, a := range all {
			run(a, a.next())
		}
	}
	for _, a := range all {
		run(a, a.insert()) // a topic learns of a column only through a row
	}
	r.execute("INSERT INTO phases VALUES (2)")
	r.await("source", reached(4))
	return all
}

func (r *trip) topicOf(table string) string { return r.name + "." + r.schema(r.group) + "." + table }

func (r *trip) judgeAltered(all []*alteredTable) {
	for left := len(all); left >= 0; left-- { // each repair has the whole patience
		r.await("source", func() bool { return len(r.status("source").Repairs) <= left })
	}
	if mismatches := r.status("source").Mismatches; len(mismatches) > 0 {
		r.Errorf("the source warns: %+v", mismatches)
	}
	cluster := r.sqlCluster()
	for _, a := range all {
		for _, c := range a.columns {
			got, warnings := r.queryColumn(cluster, r.topicOf(a.name), c.name)
			if want := r.storedColumn(a.name, c.name); !maps.Equal(got, want) || a.onlyAdds && warnings != nil {
				r.Errorf("%s has %v, but SQL gives %v, and the warnings %q, after\n%s", c.name, want, got, warnings, strings.Join(a.statements, "\n"))
			}
		}
	}
}

func (r *trip) sqlCluster() *topics.Cluster {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.broker))
	r.check(err)
	r.Cleanup(client.Close)
	registry, err := sr.NewClient(sr.URLs(r.registry))
	r.check(err)
	return &topics.Cluster{Client: client, Timeout: time.Minute, Schemas: func(ctx context.Context, of schema.Identity) (*schema.Schema, error) {
		found, _, err := lookup.Registry{Client: registry, Explain: func(err error) error { return err }}.Schema(ctx, of)
		return found, err
	}}
}

// cells is an output for an id and one column. NULL is empty.
type cells map[string]string

func (cells) Begin([]value.Field, *time.Location) error { return nil }
func (cells) Flush() error                              { return nil }

func (c cells) Row(row []value.Value) error {
	c[row[0].Text()] = row[1].Text()
	return nil
}

// queryColumn counts an error as a warning.
func (r *trip) queryColumn(cluster *topics.Cluster, topic, column string) (got cells, warnings []string) {
	options := scan.Options{Workers: 1, Memory: 1 << 26, Progress: new(scan.Progress), Warn: func(text string) { warnings = append(warnings, text) }}
	statements, err := syntax.Parse(fmt.Sprintf("SELECT CAST(id AS STRING), CAST(%s AS STRING) FROM %s", column, topic))
	r.check(err)
	got = cells{}
	if err := query.NewSession(cluster, options).Run(r.Context(), statements[0], got); err != nil {
		warnings = append(warnings, err.Error())
	}
	return got, warnings
}

func (r *trip) storedColumn(table, column string) cells {
	rows, err := r.db.Query("SELECT id, " + column + " FROM " + table)
	r.check(err)
	defer rows.Close()
	want := cells{}
	for rows.Next() {
		var id, cell sql.NullString
		r.check(rows.Scan(&id, &cell))
		want[id.String] = cell.String
	}
	r.check(rows.Err())
	return want
}
