//go:build integration

package sqlwatch_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness/relay"
)

func TestSeveralServersBehindOneAddress(t *testing.T) {
	limits := connecttest.Limits{Statement: time.Hour, Idle: time.Hour, PoolSize: 20}
	pg, otherPG := connecttest.StartPostgres(t).Manage(limits), connecttest.StartPostgres(t).Manage(limits)
	my, maria := connecttest.StartMySQL(t).Manage(limits), connecttest.StartMariaDB(t).Manage(limits)
	var all sync.WaitGroup
	// The queries outlast the time for which checks may reach only other servers.
	for kindName, k := range map[string]struct {
		kind
		other string
	}{
		"postgres":  {kind{pg, pg.Direct.Address, "SELECT pg_sleep(14)", openPostgres}, otherPG.Direct.Address},
		"pgbouncer": {kind{pg, pg.Pooled.Address, "SELECT pg_sleep(14)", openPostgres}, otherPG.Pooled.Address},
		"mysql":     {kind{my, my.Direct.Address, "SELECT SLEEP(14)", openMySQL}, maria.Direct.Address},
		"mariadb":   {kind{maria, maria.Direct.Address, "SELECT SLEEP(14)", openMySQL}, my.Direct.Address},
	} {
		for name, test := range map[string]func(*scene, string){"balanced": balanced, "promoted": promoted, "orphan": balancedOrphan} {
			name = kindName + "_" + name
			k.Run(fmt.Sprintf("CREATE TABLE %s (n int); INSERT INTO %[1]s VALUES (0)", name))
			all.Go(func() {
				t.Run(name, func(t *testing.T) {
					ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
					defer cancel()
					lock := "UPDATE " + name + " SET n = n + 1"
					test(&scene{T: t, kind: k.kind, ctx: ctx, relay: relay.Start(t, k.target), lock: lock}, k.other)
				})
			})
		}
	}
	all.Wait()
}

// balanced has a long query behind a balancer, which also tries a server that is down.
func balanced(s *scene, other string) {
	conn := s.begin(s.start())
	down := relay.Start(s, "")
	s.relay.Balance(other, down.Address, s.target)
	s.run(conn, s.sleep, "COMMIT")
}

// promoted has a failover, after which the address leads only to another server.
func promoted(s *scene, other string) {
	watch := sqlwatch.New(host.Host{}, limit)
	db := s.open(watch, s.relay.Address)
	defer db.Close()
	conn := s.begin(db)
	s.relay.FailOver()
	s.relay.Redirect(other)
	_, err := conn.ExecContext(s.ctx, "SELECT 1")
	text := fmt.Sprint(watch.Explain(err))
	if !strings.Contains(text, "only to other servers for 6s") || !strings.Contains(text, "socketTimeout") {
		s.Errorf("got the error %s", text)
	}
	s.begin(db, "COMMIT")
}

// balancedOrphan has a session that lives on with a lock, while the next connection reaches another server.
func balancedOrphan(s *scene, other string) {
	conn := s.begin(s.start(), s.lock)
	s.relay.Silence()
	s.relay.Redirect(other)
	s.expectDead(conn)
	s.begin(s.start(), "COMMIT")
	s.relay.Redirect(s.target)
	s.begin(s.start(), s.lock)
}

// Citus's coordinator is active in ClientRead while it waits for its workers. So is a COPY that waits for its rows.
func TestClientReadProvesNothingOnCitus(t *testing.T) {
	pg := connecttest.StartPostgres(t)
	pg.Run("CREATE TABLE t (n int)")
	config, _ := pgconn.ParseConfig(fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", pg.Port))
	waitInClientRead := func(d time.Duration) error {
		watch := sqlwatch.New(host.Host{}, limit)
		conn, err := watch.ConnectPostgres(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(t.Context())
		ctx, cancel := context.WithTimeout(t.Context(), d)
		defer cancel()
		_, err = conn.Exec(ctx, "COPY t FROM STDIN").ReadAll()
		return watch.Explain(err)
	}
	if err := waitInClientRead(time.Minute); !strings.Contains(fmt.Sprint(err), "has not answered") {
		t.Errorf("without Citus, got %v", err)
	}
	pg.Run("UPDATE pg_extension SET extname = 'citus' WHERE extname = 'plpgsql'")
	if err := waitInClientRead(3 * limit); err == nil || strings.Contains(err.Error(), "has not answered") {
		t.Errorf("with Citus, got %v", err)
	}
}
