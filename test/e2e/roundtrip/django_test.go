//go:build integration

package roundtrip

import (
	"bufio"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/test/harness"
)

// Django migrates a table under writes. The registry, the converters and the sink have their default treatment of schemas and nulls.
func TestDjangoMigrationsNeedNoPerson(t *testing.T) {
	t.Parallel()
	postgres, mariadb := startPostgres(t), startMariaDB(t)
	for engine, pair := range map[string][2]server{"postgresql": {postgres, mariadb}, "mysql": {mariadb, postgres}} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			startCrossCopy(t, "from_"+engine, pair[0], pair[1]).migrate(engine)
		})
	}
}

// crossCopy copies the table shop_item to a database of another kind.
type crossCopy struct {
	*trip
	target server
	copyDB *sql.DB
}

func startCrossCopy(t *testing.T, name string, from, to server) *crossCopy {
	g := &group{server: from, name: name, zone: "UTC", converter: converter{class: "AvroConverter"}}
	r := &trip{group: g, T: t, db: from.create(t, g), broker: gregortest.Start(t).Addr(), log: &errorLog{}}
	c := &crossCopy{trip: r, target: to, copyDB: to.create(t, g)}
	c.start()
	return c
}

func (c *crossCopy) connectSource() {
	c.connector("source", c.capture(c.group), map[string]string{"topic.prefix": c.name, "errors.tolerance": "none",
		"topic.creation.default.partitions": "3", "topic.creation.default.replication.factor": "1"})
}

func (c *crossCopy) connect() {
	c.connectSource()
	c.connector("sink", c.target.login(c.group), map[string]string{
		"connector.class": "JdbcSinkConnector", "errors.tolerance": "none", "topics": c.topicOf("shop_item"),
		"table.name.format": c.copies() + ".shop_item",
	})
}

func (c *crossCopy) eachMigration(engine string, after func(migration string)) {
	login := unmanaged(c.server).capture(c.group)
	django := exec.CommandContext(c.Context(), os.Getenv("GREGOR_DJANGO"), "testdata/migrate.py", engine, login["database.port"],
		login["database.user"], c.name)
	migrations, err := harness.StartPiped(django, c.TempDir()+"/django.log")
	c.check(err)
	defer migrations.Kill()
	for lines := bufio.NewScanner(migrations.Output); lines.Scan(); fmt.Fprintln(migrations.Input) {
		c.Log(lines.Text())
		after(lines.Text())
	}
	if err := migrations.Wait(time.Minute); err != nil {
		c.Fatal(err, migrations.Log())
	}
}

func (c *crossCopy) migrate(engine string) {
	c.eachMigration(engine, func(migration string) {
		switch migration {
		case "create":
			c.connect()
		case "allow null", "forbid null": // the schemas must come out the same from what is stored
			c.tell("source", "restart?includeTasks=true")
			c.awaitEqual()
			c.expectVerified(false)
		}
		c.awaitEqual()
	})
}

func (c *crossCopy) expectVerified(repair bool) {
	c.Helper()
	if v := c.verifyTable("shop_item", "sink", repair); !v.Equal {
		c.Fatalf("the result is %+v", v)
	}
}

func (c *crossCopy) awaitMismatch(words string) {
	c.Helper()
	c.await("source", func() bool { return strings.Contains(fmt.Sprint(c.status("source").Mismatches), words) })
}

func (c *crossCopy) sourceColumns() []string {
	return c.column(fmt.Sprintf("SELECT column_name FROM information_schema.columns WHERE table_schema = '%s' "+
		"AND table_name = 'shop_item' ORDER BY ordinal_position", c.schema(c.group)))
}

// awaitEqual waits until the databases have the same values in the source's columns, and no warning is left.
func (c *crossCopy) awaitEqual() {
	c.Helper()
	columns := c.sourceColumns()
	want, err := rowTexts(c.db, c.server, "shop_item", columns)
	c.check(err)
	harness.Retry(c, func() error {
		source := c.status("source")
		for _, task := range append(source.Tasks, c.status("sink").Tasks...) {
			if task.State == "FAILED" {
				return harness.Permanent(errors.New(task.Trace))
			}
		}
		got, err := rowTexts(c.copyDB, c.target, c.copies()+".shop_item", columns)
		if err != nil || len(got) != len(want) || len(source.Mismatches) > 0 {
			return fmt.Errorf("%d rows of %d (%v), and the mismatches %+v", len(got), len(want), err, source.Mismatches)
		}
		for i := range want {
			if got[i] != want[i] {
				return fmt.Errorf("the copy has\n%s instead of\n%s", got[i], want[i])
			}
		}
		return nil
	})
}

var (
	spellings = strings.NewReplacer("true", "1", "false", "0", "+00", "", "{}", "[]")
	fraction  = regexp.MustCompile(`\.\d+`)
)

func respell(text string) string {
	return fraction.ReplaceAllStringFunc(spellings.Replace(text), func(f string) string { return strings.TrimRight(f, ".0") })
}

// rowTexts returns the rows as their database prints them, without the differences in how the two spell equal values.
func rowTexts(db *sql.DB, s server, table string, columns []string) (texts []string, _ error) {
	var shown []string
	for _, name := range columns {
		if _, isMariaDB := s.(mariadbServer); isMariaDB {
			name = "concat(" + name + ")" // the text of a UUID, and not its bytes
		}
		shown = append(shown, "coalesce("+s.show(name)+", 'NULL')")
	}
	rows, err := db.Query(fmt.Sprintf("SELECT concat_ws('|', %s) FROM %s ORDER BY id", strings.Join(shown, ", "), table))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			return nil, err
		}
		texts = append(texts, respell(text))
	}
	return texts, rows.Err()
}
