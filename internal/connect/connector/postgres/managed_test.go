//go:build integration

package postgres_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/transient"
)

func startManaged(t *testing.T) (scene, *connecttest.Managed, connect.Config) {
	t.Parallel()
	s := scene{t, startDatabase(t), "postgres"}
	m := s.server.Manage(connecttest.Limits{})
	m.Run("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
	options := m.Capture()
	options["topic.prefix"], options["database.dbname"] = "p", s.name
	options["publication.autocreate.mode"], options["database.socketTimeout"] = "filtered", "2"
	return s, m, options
}

func TestManagedSessionLivesOnWithSlot(t *testing.T) {
	s, m, options := startManaged(t)
	s.run("ALTER ROLE app SET wal_sender_timeout = 0")
	c := s.start(options)
	c.Expect("t r {id=1} …")
	time.AfterFunc(6*time.Second, func() { _, _ = s.server.Query("INSERT INTO t VALUES (2)") })
	c.Expect("t c {id=2} …") // an idle stream is not dead
	m.Direct.Silence()
	s.run("INSERT INTO t VALUES (3)")
	c.ExpectRetry()
	c = s.resume(options, c.Position)
	c.Expect("t c {id=3} …")

	reader, err := c.Source.(debezium.Database).OpenChunks(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	m.FailOver()
	if _, err := reader.Read(t.Context(), "public.t", debezium.Cursor{}, 1); !transient.Is(err) {
		t.Errorf("a chunk got the error %v, want a temporary one", err)
	}
}

func TestManagedSnapshotStartsOver(t *testing.T) {
	s, m, options := startManaged(t)
	plugin := postgres.Plugin()
	starts := connecttest.CountStarts(plugin)
	start := func(want int) *connecttest.Capture {
		c, err := connecttest.StartCapture(t, plugin, options, nil)
		if err != nil || *starts != want {
			t.Fatalf("got %d starts and the error %v, want %d", *starts, err, want)
		}
		return c
	}
	c := start(1)
	m.FailOver()
	c.ExpectRetry()
	c = start(2)
	s.run("INSERT INTO t VALUES (2)")
	if c.Expect("t r {id=1} …", "t c {id=2} …"); *starts != 0 {
		t.Error("the snapshot has not finished")
	}
}

func TestManagedAdvice(t *testing.T) {
	s, m, options := startManaged(t)
	s.run("ALTER ROLE app NOREPLICATION")
	s.refused(options, nil, "rds_replication")
	options["database.port"] = strconv.Itoa(m.Pooled.Port)
	s.refused(options, nil, "connect directly")
}
