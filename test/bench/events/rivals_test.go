package events

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

// startPostgres creates a table with the events of some keys, in the order in which Gregor gets them.
func (b bench) startPostgres(writers, keys int) *system {
	ctx, db := b.Context(), connecttest.StartPostgres(b)
	for _, setting := range []string{"fsync=on", "synchronous_commit=on", "shared_buffers='3GB'", "max_wal_size='8GB'", "maintenance_work_mem='1GB'",
		"random_page_cost=1.1", fmt.Sprint("max_connections=", writers+10)} {
		db.Run("ALTER SYSTEM SET " + setting)
	}
	db.Kill()
	db.Start()
	db.Run(fmt.Sprintf(`CREATE TABLE events (key text COLLATE "C" NOT NULL, version bigint NOT NULL, value bytea NOT NULL);
		INSERT INTO events SELECT 'account-' || i %% %[1]d, i / %[1]d + 1, int4send(i %% %[1]d) || int4send(i / %[1]d) || decode(repeat('00', %d), 'hex')
			FROM (SELECT generate_series(0, %d) AS i) AS numbers;
		CREATE UNIQUE INDEX events_key ON events (key, version);
		VACUUM ANALYZE events;
		CREATE EXTENSION pg_prewarm;
		SELECT pg_prewarm('events'), pg_prewarm('events_key');
		CHECKPOINT`, keys, valueBytes-8, keys*eventsPerKey-1))
	conns := make([]*pgx.Conn, writers)
	for i := range conns {
		conn, err := pgx.Connect(ctx, fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", db.Port))
		b.check(err)
		b.Cleanup(func() { _ = conn.Close(ctx) })
		_, err = conn.Prepare(ctx, "append", "INSERT INTO events VALUES ($1, $2, $3)")
		b.check(err)
		_, err = conn.Prepare(ctx, "load", "SELECT value FROM events WHERE key = $1 ORDER BY version")
		b.check(err)
		conns[i] = conn
	}
	return &system{
		name: "PostgreSQL " + strings.Fields(conns[0].PgConn().ParameterStatus("server_version"))[0], target: 3,
		append: func(writer int, key string, version int64, value []byte) (int64, error) {
			_, err := conns[writer].Exec(ctx, "append", key, version+1, value)
			return version + 1, err
		},
		load: func(key string) ([][]byte, error) {
			rows, _ := conns[0].Query(ctx, "load", key) // the rows have the error too
			return pgx.CollectRows(rows, pgx.RowTo[[]byte])
		},
	}
}

func (b bench) startNATS() *system {
	ctx, dir, address := b.Context(), b.TempDir(), harness.Address()
	config := filepath.Join(dir, "nats.conf")
	b.check(os.WriteFile(config, fmt.Appendf(nil, "listen: %q\njetstream { store_dir: %q, sync_interval: always }\n", address, dir), 0o644))
	harness.Launch(b, exec.Command("nats-server", "-c", config))
	var conn *nats.Conn
	connecttest.Eventually(b, func() bool {
		conn, _ = nats.Connect(address)
		return conn != nil
	}, "NATS does not start")
	b.Cleanup(conn.Close)
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(30*time.Second))
	b.check(err)
	_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "events", Subjects: []string{"events.*"}, Storage: jetstream.FileStorage})
	b.check(err)
	return &system{
		name: "NATS " + conn.ConnectedServerVersion(), target: 1,
		append: func(_ int, key string, version int64, value []byte) (int64, error) {
			ack, err := js.Publish(ctx, "events."+key, value, jetstream.WithExpectLastSequencePerSubject(uint64(version)))
			if err != nil {
				return 0, err
			}
			return int64(ack.Sequence), nil
		},
	}
}
