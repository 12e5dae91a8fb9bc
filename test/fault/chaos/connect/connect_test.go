//go:build integration

// Package connect replicates PostgreSQL tables through Gregor while nodes and the database are killed at random.
//
// A source connector captures changes to the tables, and a sink connector applies them to copies. Meanwhile, random
// transactions change the tables, nodes are killed or paused, and the database crashes. At the end, the copies must
// match the tables, and a history table must have no change twice. A second test kills processes during a snapshot. "make connect-kills" runs both tests.
package connect

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

var (
	gregor   = flag.String("gregor", "../../../../bin/gregor", "path to the gregor binary")
	duration = flag.Duration("duration", 20*time.Second, "how long to inject faults")
	seed     = flag.Uint64("seed", 0, "random seed for changes and faults; 0 picks one")
)

// cluster starts three nodes, which also run connectors.
func cluster(t *testing.T) []*connecttest.Process {
	t.Helper()
	first := connecttest.StartNode(t, *gregor)
	return []*connecttest.Process{first, connecttest.StartNode(t, *gregor, "--join", first.Address), connecttest.StartNode(t, *gregor, "--join", first.Address)}
}

var tables = []string{"orders", "customers"}

// change returns a random transaction.
func change(random *rand.Rand, number int) string {
	var statements []string
	for range 1 + random.IntN(8) {
		table, id := tables[random.IntN(len(tables))], random.IntN(2000)
		switch random.IntN(10) {
		case 0, 1, 2, 3:
			statements = append(statements, fmt.Sprintf("INSERT INTO %s (n, note) SELECT n, 'row ' || n FROM generate_series(%d, %d) n", table, number, number+random.IntN(20)))
		case 4, 5, 6:
			statements = append(statements, fmt.Sprintf("UPDATE %s SET n = %d, note = repeat('x', %d) WHERE id %% 2000 = %d", table, number, random.IntN(200), id))
		case 7:
			statements = append(statements, fmt.Sprintf("UPDATE %s SET id = nextval('%s_id_seq') WHERE id = %d", table, table, id))
		default:
			statements = append(statements, fmt.Sprintf("DELETE FROM %s WHERE id %% 2000 = %d", table, id))
		}
	}
	if random.IntN(500) == 0 {
		// The new column has no default value, because PostgreSQL emits no change events for rows that are filled in
		// with a default.
		table, column := tables[random.IntN(len(tables))], fmt.Sprint("extra", random.IntN(5))
		statements = append(statements, fmt.Sprintf("ALTER TABLE %s ADD COLUMN IF NOT EXISTS %s int; UPDATE %s SET %[2]s = %[4]d WHERE id %% 50 = 1", table, column, table, number))
	}
	return strings.Join(statements, "; ")
}

func TestCopiesEqualTablesAfterFaults(t *testing.T) {
	if *seed == 0 {
		*seed = rand.Uint64N(1_000_000_000)
	}
	t.Logf("seed %d, %v", *seed, *duration)
	random := rand.New(rand.NewPCG(*seed, 0))
	database := connecttest.StartPostgres(t)
	database.Run("CREATE SCHEMA copy")
	database.Run("CREATE TABLE copy.history (topic text, part int, place bigint, id int, n int, note text)")
	for _, table := range tables {
		database.Run("CREATE TABLE " + table + " (id serial PRIMARY KEY, n int, note text)")
		database.Run("INSERT INTO " + table + " (n, note) SELECT n, 'old' FROM generate_series(1, 20000) n")
	}
	nodes := cluster(t)
	login := map[string]string{"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(database.Port), "database.user": "postgres", "database.password": "x", "database.dbname": "postgres"}
	converters := map[string]string{"key.converter": "JsonConverter", "value.converter": "JsonConverter"}
	for name, config := range map[string]map[string]string{
		"source": merge(converters, login, map[string]string{
			"connector.class": "PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": "shop", "table.include.list": `public\..*`, "publication.autocreate.mode": "filtered",
		}),
		"sink": merge(converters, map[string]string{
			"connector.class": "JdbcSinkConnector", "tasks.max": "2", "topics": "shop.public.orders,shop.public.customers",
			"connection.url": fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/postgres", database.Port), "connection.user": "postgres", "connection.password": "x",
			"insert.mode": "upsert", "pk.mode": "record_key", "delete.enabled": "true", "auto.create": "true", "auto.evolve": "true", "table.name.format": "copy.${topic}",
			"transforms": "name", "transforms.name.type": "org.apache.kafka.connect.transforms.RegexRouter", "transforms.name.regex": `shop\.public\.(.*)`, "transforms.name.replacement": "$1",
		}),
		"history": merge(converters, map[string]string{
			"connector.class": "JdbcSinkConnector", "tasks.max": "2", "topics": "shop.public.orders,shop.public.customers",
			"connection.url": fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/postgres", database.Port), "connection.user": "postgres",
			"table.name.format": "copy.history", "pk.mode": "kafka", "pk.fields": "topic,part,place", "fields.whitelist": "id,n,note",
			"errors.tolerance": "all", // for the deletions
		}),
	} {
		connecttest.Create(t, nodes[0].URL, name, config)
	}

	// The database cannot be changed while it is down, so a single goroutine makes the changes and injects the faults.
	changes, faults := 0, map[string]int{}
	work := func(d time.Duration) {
		for until := time.Now().Add(d); time.Now().Before(until); changes++ {
			if _, err := database.Query(change(random, changes)); err != nil {
				t.Fatal(err)
			}
		}
	}
	pause := func(most time.Duration) time.Duration { return time.Duration(random.Int64N(int64(most))) }
	for until := time.Now().Add(*duration); time.Now().Before(until); {
		work(pause(10 * time.Second))
		n := nodes[random.IntN(len(nodes))]
		switch fault := []string{"killed a node", "killed a node", "paused a node", "killed the database", "restarted a connector",
			"killed a connector process", "killed a connector process"}[random.IntN(7)]; fault {
		case "killed a node":
			children := n.Children()
			n.Kill()
			work(pause(10 * time.Second))
			for _, pid := range children {
				connecttest.Eventually(t, func() bool { return !runs(pid) }, "a connector process has outlived its node")
			}
			n.Start()
			faults[fault]++
		case "killed a connector process":
			var all []int
			for _, n := range nodes {
				all = append(all, n.Children()...)
			}
			if len(all) > 0 && syscall.Kill(all[random.IntN(len(all))], syscall.SIGKILL) == nil {
				faults[fault]++
			}
		case "paused a node":
			n.Signal(syscall.SIGSTOP)
			work(pause(15 * time.Second))
			n.Signal(syscall.SIGCONT)
			faults[fault]++
		case "killed the database":
			database.Kill()
			time.Sleep(pause(5 * time.Second))
			database.Start()
			faults[fault]++
		default:
			connector := []string{"source", "sink", "history"}[random.IntN(3)]
			if connecttest.Call("POST", n.URL+"/connectors/"+connector+"/restart?includeTasks=true", nil) == nil {
				faults[fault]++
			}
		}
	}

	t.Logf("%d transactions, faults: %v", changes, faults)
	for _, table := range tables {
		compare(t, database, table)
		checkHistory(t, database, table)
	}
}

// checkHistory waits until the history has the last version of each row of a table, and checks that it has no record twice.
func checkHistory(t *testing.T, database *connecttest.Postgres, table string) {
	t.Helper()
	history := fmt.Sprintf("FROM copy.history WHERE topic = 'shop.public.%s'", table)
	err := harness.AwaitEvery(t.Context(), time.Second, 3*time.Minute, func() error {
		missing, err := database.Query(fmt.Sprintf("SELECT id, n, note FROM public.%s EXCEPT SELECT id, n, note %s LIMIT 5", table, history))
		if len(missing) > 0 {
			return errors.New(strings.Join(missing, "\n"))
		}
		return err
	})
	if err != nil {
		t.Errorf("the history lacks rows of %s: %v", table, err)
	}
	repeated, err := database.Query("SELECT part, place " + history + " GROUP BY part, place HAVING count(*) > 1 LIMIT 5")
	if err != nil || len(repeated) > 0 {
		t.Errorf("the history repeats records of %s: %v, %v", table, repeated, err)
	}
}

// runs reports whether a process exists and has not exited.
func runs(pid int) bool {
	command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	return len(command) > 0
}

func merge(maps ...map[string]string) map[string]string {
	all := map[string]string{}
	for _, m := range maps {
		for key, value := range m {
			all[key] = value
		}
	}
	return all
}

// compare waits until a copy has the same rows as its table.
func compare(t *testing.T, database *connecttest.Postgres, table string) {
	t.Helper()
	rows := func(table string) string {
		return "SELECT jsonb_strip_nulls(to_jsonb(t)) FROM " + table + " t"
	}
	difference := fmt.Sprintf("(SELECT 'missing', * FROM (%[1]s EXCEPT %[2]s) a LIMIT 5) UNION ALL "+
		"(SELECT 'extra', * FROM (%[2]s EXCEPT %[1]s) b LIMIT 5)", rows("public."+table), rows("copy."+table))
	err := harness.AwaitEvery(t.Context(), time.Second, 3*time.Minute, func() error {
		found, err := database.Query(difference)
		if len(found) > 0 {
			return errors.New(strings.Join(found, "\n"))
		}
		return err
	})
	if err != nil {
		t.Errorf("the copy of %s differs: %v", table, err)
		return
	}
	count, err := database.Query("SELECT count(*) FROM copy." + table)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s: all %s rows are equal", table, count[0])
}
