//go:build integration

package roundtrip

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

// TestLargeValueArrivesAfterItsCommitHasWaited changes a value and then its key, in a commit that waits for a standby. The log has
// those changes, while a query still sees the old value.
func TestLargeValueArrivesAfterItsCommitHasWaited(t *testing.T) {
	t.Parallel()
	s := startPostgres(t).(postgresServer)
	r := startPlainTrip(t, s, "shop")
	r.execute("CREATE TABLE t (id int PRIMARY KEY, doc text)", "INSERT INTO t VALUES (1, 'old' || "+largeText+")")
	r.connector("source", r.capture(r.group), intolerant, map[string]string{"topic.prefix": r.name})
	hasRecords := func(count int) func() bool {
		return func() bool { return len(r.records(r.topicOf("t"))) >= count }
	}
	r.await("source", hasRecords(1))

	setStandby := func(name string) {
		s.Script("postgres", "ALTER SYSTEM SET synchronous_standby_names = '"+name+"'", "SELECT pg_reload_conf()")
		connecttest.Eventually(t, func() bool { return r.column("SHOW synchronous_standby_names")[0] == name }, "the setting has no effect")
	}
	setStandby("absent")
	defer setStandby("")
	writer := open(t, "pgx", fmt.Sprintf("postgres://postgres@127.0.0.1:%d/%s?default_query_exec_mode=simple_protocol", s.Port, r.name))
	committed := make(chan error, 1)
	go func() {
		_, err := writer.Exec("SET synchronous_commit = on; UPDATE t SET doc = 'new' || " + largeText +
			"; UPDATE t SET id = 2; UPDATE t SET id = 1")
		committed <- err
	}()
	r.await("source", hasRecords(8))
	setStandby("")
	r.check(<-committed)
	harness.Retry(t, func() error {
		if got, want := r.fold("t", []string{"doc"}).rows, r.rowsIn(r.db, "t", "doc"); !slices.Equal(got, want) {
			return fmt.Errorf("the topic has %.40q, want %.40q", got, want)
		}
		return nil
	})
}
