//go:build integration

package lake

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
)

type database struct {
	*sql.DB
	dialect tables.Database
}

func openDatabase(t *testing.T, dialect tables.Database, port int, name string) *database {
	driver, address := "mysql", "root@tcp(127.0.0.1:%d)/%s"
	if dialect == tables.PostgreSQL {
		driver, address = "pgx", "postgres://postgres@127.0.0.1:%d/%s?sslmode=disable&default_query_exec_mode=simple_protocol"
	}
	db, err := sql.Open(driver, fmt.Sprintf(address, port, name))
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxOpenConns(1) // keeps the session
	t.Cleanup(func() { db.Close() })
	d := &database{db, dialect}
	d.execute(t, dialect.Session()...)
	return d
}

func (d *database) execute(t testing.TB, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		if _, err := d.Exec(statement); err != nil {
			t.Fatalf("%.300s: %v", statement, err)
		}
	}
}

// maxKeys is small, so that a key often changes twice within a commit.
const maxKeys = 150

// original is the table t of a database. It has the key n, and a column of each type that the judge knows.
type original struct {
	*database
	copy    string // the name of the Iceberg table
	columns []tables.Column
	random  *rand.Rand

	quiet   sync.Mutex // its holder keeps the table from changing
	has     [maxKeys]bool
	changes int
}

func createOriginal(t *testing.T, d *database, copy string) *original {
	o := &original{database: d, copy: copy, random: rand.New(rand.NewPCG(*seed, 1))}
	definition := "n integer PRIMARY KEY"
	for i, kind := range tables.Types(d.dialect) {
		if !slices.Contains(unjudged, kind.Family) {
			kind.Values = slices.DeleteFunc(kind.Values, func(v tables.Value) bool { return slices.ContainsFunc(v.Traits, isRare) })
			o.columns = append(o.columns, tables.Column{Name: fmt.Sprint("c", i), Type: kind})
			definition += fmt.Sprintf(", c%d %s NULL", i, kind.SQL)
		}
	}
	d.execute(t, append(d.dialect.Setup(), "CREATE TABLE t ("+definition+")")...)
	for _, c := range o.columns {
		if c.Array && (c.Family == "numeric" || c.Family == "money") { // their placeholder has too many digits for Avro's decimal
			d.execute(t, "ALTER TABLE t ALTER "+c.Name+" SET STORAGE PLAIN")
		}
	}
	for range maxKeys / 3 {
		o.change(t)
	}
	return o
}

// isRare reports whether a trait needs options of the source, or makes a misfit.
func isRare(trait tables.Trait) bool {
	return trait != tables.Large && trait != tables.Unicode && trait != tables.NonFinite
}

// change runs a random statement, which changes one row.
func (o *original) change(t *testing.T) {
	o.quiet.Lock()
	defer o.quiet.Unlock()
	o.changes++
	n, other := o.random.IntN(1+o.random.IntN(maxKeys)), o.random.IntN(maxKeys)
	switch choice := o.random.IntN(10); {
	case !o.has[n]:
		values := fmt.Sprint(n)
		for _, c := range o.columns {
			values += ", " + o.value(c)
		}
		o.execute(t, "INSERT INTO t VALUES ("+values+")")
		o.has[n] = true
	case choice < 2:
		o.execute(t, fmt.Sprint("DELETE FROM t WHERE n = ", n))
		o.has[n] = false
	case choice < 4 && !o.has[other]: // a new key needs all its values
		o.execute(t, fmt.Sprintf("UPDATE t SET n = %d, %s WHERE n = %d", other, o.assignments(len(o.columns)), n))
		o.has[n], o.has[other] = false, true
	default:
		o.execute(t, fmt.Sprintf("UPDATE t SET %s WHERE n = %d", o.assignments(1+o.random.IntN(20)), n))
	}
}

func (o *original) assignments(count int) string {
	var all []string
	for _, i := range o.random.Perm(len(o.columns))[:count] {
		all = append(all, o.columns[i].Name+" = "+o.value(o.columns[i]))
	}
	return strings.Join(all, ", ")
}

func (o *original) value(c tables.Column) string {
	if o.random.IntN(3) == 0 {
		return "NULL"
	}
	return c.Values[o.random.IntN(len(c.Values))].SQL
}
