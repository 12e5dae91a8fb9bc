//go:build integration

package roundtrip

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// TestMySQLTypesChangeWhileStopped widens a column and the key. With Avro, the second moves keys to other partitions.
func TestMySQLTypesChangeWhileStopped(t *testing.T) {
	t.Parallel()
	const rows = 20
	r := startCopyRun(t, startMySQL(t), "retyped", converters[1], rows, nil, nil)
	whileStopped := func(name string, f func()) {
		r.stop(name)
		f()
		r.tell(name, "resume")
	}
	whileStopped("source", func() {
		r.execute("ALTER TABLE t ADD w int NOT NULL DEFAULT 0", "INSERT INTO t (id) VALUES (100)",
			"ALTER TABLE t MODIFY w bigint NOT NULL DEFAULT 0", "INSERT INTO t (id) VALUES (101)")
	})
	r.awaitCopy(rows + 2)
	r.expectEqual(r.verifyTable("t", "sink", false))
	whileStopped("sink", func() {
		r.execute("UPDATE t SET version = 1", "ALTER TABLE t MODIFY id bigint", "UPDATE t SET version = 2")
		connecttest.Eventually(t, func() bool { return strings.Contains(r.failure("source"), "other bytes") }, "the source has not stopped")
		_, err := r.cluster.DeleteTopic(t.Context(), r.topic)
		r.check(err)
		r.execute("DROP TABLE " + r.copy)
	})
	r.restart("source")
	r.awaitCopy(rows + 2)
	r.expectSame()
	r.await("source", func() bool { return len(r.mismatches()) == 0 })
}

// TestCopyFollowsTypesThatItsColumnsWouldTake restarts the sink between the types, in plain JSON.
func TestCopyFollowsTypesThatItsColumnsWouldTake(t *testing.T) {
	t.Parallel()
	r := startCopyRun(t, startPostgres(t), "followed", converters[4], 3, nil, nil)
	awaitSameText := func() {
		const query = "SELECT string_agg(concat_ws('|', id, version, doc, raw, at), ' ' ORDER BY id) FROM "
		r.await("sink", func() bool {
			isSame := false
			_ = r.db.QueryRow("SELECT (" + query + "t) = (" + query + r.copy + ")").Scan(&isSame) // the sink adds the columns
			return isSame
		})
	}
	r.execute("ALTER TABLE t ADD doc jsonb, ADD raw bytea, ADD at timestamp",
		`UPDATE t SET version = 90 * id, doc = '{"a":1}', raw = 'abc', at = '2024-01-02 03:04:05'`)
	awaitSameText()
	r.stop("sink")
	r.execute(`ALTER TABLE t ALTER version TYPE interval USING version * interval '1s', ALTER doc TYPE text,
		ALTER raw TYPE text USING convert_from(raw, 'UTF8'), ALTER at TYPE timestamptz`,
		`INSERT INTO t (id, version, doc) VALUES (10, '1 minute', '{"b":1,   "a":2}')`)
	r.tell("sink", "resume")
	awaitSameText()
	r.expectEqual(r.verifyTable("t", "sink", false))
}
