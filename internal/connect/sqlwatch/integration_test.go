//go:build integration

package sqlwatch_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness/relay"
)

const limit = 2 * time.Second

// kind is a way to a database, for a user without privileges.
type kind struct {
	*connecttest.Managed
	target string
	sleep  string // a query that takes three times the limit
	open   func(w *sqlwatch.Watch, address string) *sql.DB
}

func openPostgres(w *sqlwatch.Watch, address string) *sql.DB {
	config, _ := pgx.ParseConfig(fmt.Sprintf("postgres://%s:%s@%s/postgres?sslmode=require&default_query_exec_mode=simple_protocol",
		connecttest.ManagedUser, connecttest.ManagedPassword, address))
	return sql.OpenDB(w.Postgres(config))
}

func openMySQL(w *sqlwatch.Watch, address string) *sql.DB {
	config, _ := mysql.ParseDSN(fmt.Sprintf("%s:%s@tcp(%s)/test?tls=skip-verify",
		connecttest.ManagedUser, connecttest.ManagedPassword, address))
	config.Logger = &mysql.NopLogger{}
	return sql.OpenDB(w.MySQL(config))
}

// scene has a relay and a table of its own.
type scene struct {
	*testing.T
	kind
	ctx   context.Context
	relay *relay.Relay
	lock  string // a statement that locks a row

	waits, openWaits atomic.Int32
}

func TestSilentConnections(t *testing.T) {
	limits := connecttest.Limits{Statement: time.Hour, Idle: time.Hour, PoolSize: 20}
	pg, maria, my := connecttest.StartPostgres(t).Manage(limits), connecttest.StartMariaDB(t).Manage(limits),
		connecttest.StartMySQL(t).Manage(limits)
	var all sync.WaitGroup // the scenes mostly wait
	for kindName, k := range map[string]kind{
		"postgres":  {pg, pg.Direct.Address, "SELECT pg_sleep(6)", openPostgres},
		"pgbouncer": {pg, pg.Pooled.Address, "SELECT pg_sleep(6)", openPostgres},
		"mariadb":   {maria, maria.Direct.Address, "SELECT SLEEP(6)", openMySQL},
		"mysql":     {my, my.Direct.Address, "SELECT SLEEP(6)", openMySQL},
	} {
		for name, test := range map[string]func(*scene){"slow": slow, "failover": failover, "orphan": orphan, "partition": partition} {
			name = kindName + "_" + name
			k.Run(fmt.Sprintf("CREATE TABLE %s (n int); INSERT INTO %[1]s VALUES (0)", name))
			all.Go(func() {
				t.Run(name, func(t *testing.T) {
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					test(&scene{T: t, kind: k, ctx: ctx, relay: relay.Start(t, k.target), lock: "UPDATE " + name + " SET n = n + 1"})
				})
			})
		}
	}
	all.Wait()
}

// start opens a database, as a new task would.
func (s *scene) start() *sql.DB {
	db := s.open(sqlwatch.New(host.Host{OnWait: func(what string) func() {
		if strings.Contains(what, s.relay.Address) {
			s.waits.Add(1)
		}
		s.openWaits.Add(1)
		return func() { s.openWaits.Add(-1) }
	}}, limit), s.relay.Address)
	s.Cleanup(func() { db.Close() })
	return db
}

func (s *scene) begin(db *sql.DB, statements ...string) *sql.Conn {
	s.Helper()
	conn, err := db.Conn(s.ctx)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { conn.Close() })
	begin := "BEGIN"
	_ = conn.Raw(func(raw any) error {
		if pg, ok := raw.(*stdlib.Conn); ok {
			begin += "; SET LOCAL application_name = '" + sqlwatch.LocalName(pg.Conn().PgConn()) + "'"
		}
		return nil
	})
	s.run(conn, begin)
	s.run(conn, statements...)
	return conn
}

func (s *scene) run(conn *sql.Conn, statements ...string) {
	s.Helper()
	for _, statement := range statements {
		if _, err := conn.ExecContext(s.ctx, statement); err != nil {
			s.Errorf("%s: %v", statement, err)
		}
	}
}

func (s *scene) expectDead(conn *sql.Conn) {
	s.Helper()
	if _, err := conn.ExecContext(s.ctx, "SELECT 1"); err == nil || s.ctx.Err() != nil {
		s.Fatalf("got %v, want a broken connection", err)
	}
}

// slow has a long query, a long lock wait, and a connection that is idle meanwhile.
func slow(s *scene) {
	db := s.start()
	holder, waiter, idle := s.begin(db, s.lock), s.begin(db), s.begin(db)
	s.waits.Store(0)
	var waiting sync.WaitGroup
	waiting.Go(func() { s.run(waiter, s.lock) })
	s.run(holder, s.sleep, "COMMIT")
	waiting.Wait()
	s.run(idle, "COMMIT")
	if s.waits.Load() < 2 {
		s.Error("the waits were not reported")
	}
	connecttest.Eventually(s, func() bool { return s.openWaits.Load() == 0 }, "a wait has not ended")
}

func failover(s *scene) {
	db := s.start()
	conn := s.begin(db)
	s.relay.FailOver()
	s.expectDead(conn)
	s.begin(db, s.lock)
}

// orphan has an idle session that lives on with a lock. Another session of the same user must not be ended with it.
func orphan(s *scene) {
	db := s.start()
	s.begin(db, s.lock)
	conn := s.begin(db)
	s.relay.Silence()
	bystander := s.begin(s.start())
	s.expectDead(conn)
	s.run(bystander, s.lock, "COMMIT")
}

// partition cannot end the old session until later.
func partition(s *scene) {
	conn := s.begin(s.start(), s.lock)
	s.relay.Silence()
	void := relay.Start(s, s.target)
	void.Vanish()
	s.relay.Redirect(void.Address)
	s.expectDead(conn)
	if err := s.start().PingContext(s.ctx); err == nil || !strings.Contains(err.Error(), s.relay.Address) {
		s.Errorf("got %v, want an error with the address", err)
	}
	s.relay.Redirect(s.target)
	s.begin(s.start(), s.lock)
}

func TestLongQueryOutlastsFullPool(t *testing.T) {
	m := connecttest.StartPostgres(t).Manage(connecttest.Limits{Statement: time.Hour, Idle: time.Hour, PoolSize: 1})
	s := &scene{T: t, kind: kind{open: openPostgres}, ctx: t.Context(), relay: m.Pooled}
	s.begin(s.start(), "SELECT pg_sleep(14)", "COMMIT") // the first check gives up meanwhile
}

func TestSessionWithSameIDOnAnotherServerIsLeftAlone(t *testing.T) {
	limits := connecttest.Limits{Statement: time.Hour, Idle: time.Hour}
	old, promoted := connecttest.StartMariaDB(t).Manage(limits), connecttest.StartMariaDB(t).Manage(limits)
	s := &scene{T: t, kind: kind{open: openMySQL}, ctx: t.Context(), relay: relay.Start(t, old.Direct.Address)}
	withID := func() *sql.Conn {
		for db := s.start(); ; {
			conn, id := s.begin(db), 0
			if err := conn.QueryRowContext(s.ctx, "SELECT CONNECTION_ID()").Scan(&id); err != nil {
				t.Fatal(err)
			}
			if id == 20 {
				return conn
			}
		}
	}
	conn := withID()
	s.relay.FailOver()
	s.relay.Redirect(promoted.Direct.Address)
	namesake := withID()
	s.expectDead(conn)
	s.begin(s.start())
	s.run(namesake, "COMMIT")
}
