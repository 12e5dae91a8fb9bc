//go:build integration

package mysql_test

import (
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/transient"
	"github.com/gregorhq/gregor/test/harness/relay"
)

const oneRow = "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)"

func TestManagedConnectionsGoSilent(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, server *connecttest.MariaDB) {
		m := server.Manage(connecttest.Limits{})
		m.Run(oneRow)
		options := m.Capture()
		options["topic.prefix"], options["driver.socketTimeout"] = "m", "2000"
		plugin := mysql.Plugins()[0]
		starts := connecttest.CountStarts(plugin)
		start := func(position map[string]any, want int) *connecttest.Capture {
			c, err := connecttest.StartCapture(t, plugin, options, position)
			if err != nil || *starts != want {
				t.Fatalf("got %d starts and the error %v, want %d", *starts, err, want)
			}
			return c
		}
		c := start(nil, 1)
		m.FailOver()
		c.ExpectRetry()
		c = start(nil, 2)
		time.Sleep(3 * time.Second) // beyond the idle timeout
		c.Expect("t r {id=1} …")
		time.AfterFunc(6*time.Second, func() { _, _ = server.Query("INSERT INTO t VALUES (2)") })
		c.Expect("t c {id=2} …") // an idle stream is not dead
		m.Direct.Silence()
		m.Run("INSERT INTO t VALUES (3)")
		c.ExpectRetry()
		c = start(c.Position, 0)
		c.Expect("t c {id=3} …")

		reader, err := c.Source.(debezium.Database).OpenChunks(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		m.FailOver()
		if _, err := reader.Read(t.Context(), "test.t", debezium.Cursor{}, 1); !transient.Is(err) {
			t.Errorf("a chunk got the error %v, want a temporary one", err)
		}
	})
}

func TestManagedAdvice(t *testing.T) {
	t.Parallel()
	server := connecttest.StartMySQL(t)
	options := server.Manage(connecttest.Limits{Idle: time.Hour}).Capture()
	options["topic.prefix"], options["snapshot.mode"] = "m", "when_needed"
	t.Run("no_tables", func(t *testing.T) { scene{t, server, "test"}.resume(nil, options) })
	server.Run(oneRow)
	t.Run("lock", func(t *testing.T) {
		server.Run("REVOKE LOCK TABLES ON *.* FROM app")
		_, err := connecttest.StartCapture(t, mysql.Plugins()[0], options, nil)
		if err == nil || !strings.Contains(err.Error(), "grant the user LOCK TABLES") {
			t.Errorf("got the error %v", err)
		}
		server.Run("GRANT LOCK TABLES ON test.* TO app")
	})
	t.Run("retention", func(t *testing.T) {
		c := scene{t, server, "test"}.resume(nil, options)
		c.Expect("t r {id=1} …")
		server.Run("INSERT INTO t VALUES (2); FLUSH BINARY LOGS; PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY")
		c.Expect("t r {id=1} …")
		if len(c.Warnings) == 0 {
			t.Fatal("there is no warning")
		}
		c.ExpectWarning("…faster than a snapshot…binlog retention hours…")
	})
}

func TestPositionWithoutGTIDsBelongsToItsServer(t *testing.T) {
	t.Parallel()
	a, b := connecttest.StartMySQL(t), connecttest.StartMySQL(t)
	for _, server := range []*connecttest.MariaDB{a, b} {
		server.Run("SET GLOBAL gtid_mode = ON_PERMISSIVE; SET GLOBAL gtid_mode = OFF_PERMISSIVE; SET GLOBAL gtid_mode = OFF")
		server.Run(oneRow + "; RESET BINARY LOGS AND GTIDS")
	}
	address := relay.Start(t, fmt.Sprint("127.0.0.1:", a.Port))
	s := scene{t, a, "test"}
	options := connect.Config{
		"topic.prefix": "m", "database.hostname": "127.0.0.1", "database.port": strconv.Itoa(address.Port), "database.user": "root",
	}
	c := s.resume(nil, options)
	c.Expect("t r {id=1} …")
	afterSnapshot := maps.Clone(c.Position)
	delete(c.Position, "gregor.server") // as version 0.6 has stored it
	c = s.resume(c, options)
	const inserts = "INSERT INTO t VALUES (2); INSERT INTO t VALUES (3)"
	a.Run(inserts)
	c.Expect("t c {id=2} …", "t c {id=3} …")
	c.Source.Close()

	b.Run(inserts + "; INSERT INTO t VALUES (4)")
	address.Redirect(fmt.Sprint("127.0.0.1:", b.Port))
	var override []string
	for _, position := range []map[string]any{afterSnapshot, c.Position} {
		_, err := connecttest.StartCapture(t, mysql.Plugins()[0], options, position)
		override = regexp.MustCompile(`set (offset\S+)=(\S+)$`).FindStringSubmatch(fmt.Sprint(err))
		if override == nil || transient.Is(err) {
			t.Fatalf("got the error %v, want a refusal with an override", err)
		}
	}
	with := func(name, value string) connect.Config {
		changed := maps.Clone(options)
		changed[name] = value
		return changed
	}
	copying := s.resume(c, with("snapshot.mode", "when_needed"))
	copying.Expect("t r {id=1} …")
	copying.ExpectMismatch("test.t: another server…")
	c = s.resume(c, with(override[1], override[2]))
	c.Expect("t c {id=4} …")
	s.resume(c, options)
}
