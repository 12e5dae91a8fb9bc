//go:build integration

package roundtrip

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

func TestInterruptedSnapshotRepeatsNoRowWithoutAKey(t *testing.T) {
	t.Parallel()
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		interruptSnapshot(t, startPostgres(t), "CREATE TABLE heap (v text)", "ALTER TABLE heap REPLICA IDENTITY FULL")
	})
	t.Run("mariadb", func(t *testing.T) {
		t.Parallel()
		interruptSnapshot(t, startMariaDB(t), "CREATE TABLE heap (v longtext)")
	})
}

// interruptSnapshot needs no slow snapshot and no crash. A row that is too large also makes the task commit each batch, and two later
// tables with one topic end the task halfway.
func interruptSnapshot(t *testing.T, s server, create ...string) {
	r := startPlainTrip(t, s, "shop")
	r.execute(create...)
	r.execute("INSERT INTO heap VALUES ('a'), ('b'), ('c'), (repeat('x', 2000000)), ('d')",
		"CREATE TABLE заказы (id int PRIMARY KEY)", "INSERT INTO заказы VALUES (1)",
		"CREATE TABLE товары (id int PRIMARY KEY)", "INSERT INTO товары VALUES (1)")
	r.connector("source", r.capture(r.group), map[string]string{"topic.prefix": r.name, "max.batch.size": "1"})
	hasCollided := func() bool { return strings.Contains(r.failure("source"), "would share the topic") }
	connecttest.Eventually(t, hasCollided, "the source has not failed")
	const count = 4
	heap := r.topicOf("heap")
	connecttest.Eventually(t, func() bool { return len(r.records(heap)) == count }, "the source has not committed the rows")

	r.execute("DROP TABLE товары", "DELETE FROM heap WHERE length(v) > 1")
	r.restart("source")
	harness.Retry(t, func() error {
		trace := r.failure("source")
		if got := len(r.records(heap)); got > count {
			return harness.Permanent(fmt.Errorf("the topic has %d records for %d rows", got, count))
		} else if !strings.Contains(trace, "in the topics "+heap+"; delete those topics") {
			return fmt.Errorf("the source has not stopped: %s", trace)
		}
		return nil
	})

	_, err := r.cluster.DeleteTopic(r.Context(), heap)
	r.check(err)
	r.restart("source")
	connecttest.Eventually(t, func() bool { return len(r.records(heap)) > 0 }, "the new topic stays empty")
	if got := len(r.records(heap)); got != count {
		t.Errorf("the new topic has %d records for %d rows", got, count)
	}
}
