//go:build integration

package postgres_test

import (
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

func failoverOnOldServer(s scene) {
	if old, _ := s.server.Query("SELECT 1 WHERE current_setting('server_version_num')::int < 170000"); len(old) > 0 {
		s.refused(connect.Config{"slot.failover": "true"}, nil, "needs PostgreSQL 17 or later")
	} else {
		s.copyAndStop(connect.Config{"slot.failover": "true"})
	}
}

func TestContinuesOnPromotedStandby(t *testing.T) {
	primary := scene{t, &database{connecttest.StartNewPostgres(t), t}, "postgres"}
	primary.run("ALTER SYSTEM SET hot_standby_feedback = on")
	standby := scene{t, &database{primary.server.StartStandby("standby"), t}, "postgres"}
	standby.server.waitFor("SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'")
	options := connect.Config{"slot.failover": "true"}
	primary.start(options).Source.Close()
	primary.start(connect.Config{"slot.name": "older"}).Source.Close()
	primary.start(connect.Config{"slot.name": "older", "slot.failover": "true"}).Source.Close()
	primary.released()
	connecttest.Eventually(t, func() bool { // a standby keeps a slot only once that has moved
		primary.run("SELECT pg_log_standby_snapshot()",
			"SELECT pg_replication_slot_advance(slot_name, pg_current_wal_lsn()) FROM pg_replication_slots WHERE failover")
		_, _ = standby.server.Query("SELECT pg_sync_replication_slots()")
		slots, _ := standby.server.Query("SELECT 1 FROM pg_replication_slots WHERE synced AND NOT temporary")
		return len(slots) == 2
	}, "the standby has not got the slots")
	position := primary.copyAndStop(options)

	c := primary.resume(options, position)
	primary.run("INSERT INTO t VALUES (2, 'b')")
	c.Expect("t c {id=2} …")
	c.Source.Close()
	position = c.Position
	primary.run("INSERT INTO t VALUES (3, 'c')")
	standby.server.waitFor("SELECT 1 FROM t WHERE id = 3")
	standby.refused(options, position, "slot.failover needs the primary")
	standby.server.waitFor("SELECT pg_sync_replication_slots()")
	standby.run("SELECT pg_promote()")

	// The old primary goes on for a moment, with a change that the new one lacks.
	c = primary.resume(options, position)
	primary.run("INSERT INTO t VALUES (4, 'lost')")
	c.Expect("t c {id=3} …", "t c {id=4} …")
	c.Source.Close()
	standby.run("INSERT INTO t VALUES (5, 'e')", "SELECT pg_switch_wal()")
	standby.refused(options, c.Position, "promoted or restored without them")

	c = standby.resume(options, position)
	c.Expect("t c {id=3} …", "t c {id=5} …")
	standby.expectMismatches(c)
}
