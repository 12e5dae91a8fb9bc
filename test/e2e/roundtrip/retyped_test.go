//go:build integration

package roundtrip

import (
	"testing"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// TestMySQLTypesChangeWhileStopped widens a column and the key. With Avro, the second moves keys to other partitions.
func TestMySQLTypesChangeWhileStopped(t *testing.T) {
	t.Parallel()
	const rows = 20
	r := startCopyRun(t, startMySQL(t), "retyped", converters[1], rows, nil, nil)
	status := func(name string) (s struct {
		Tasks      []any
		Mismatches []host.Mismatch
	}) {
		r.check(workertest.Call("GET", r.url+"/connectors/"+name+"/status", nil, &s))
		return s
	}
	whileStopped := func(name string, f func()) {
		r.check(workertest.Call("PUT", r.url+"/connectors/"+name+"/stop", nil, nil))
		r.await(name, func() bool { return len(status(name).Tasks) == 0 })
		f()
		r.check(workertest.Call("PUT", r.url+"/connectors/"+name+"/resume", nil, nil))
	}
	whileStopped("source", func() {
		r.execute("ALTER TABLE t ADD w int NOT NULL DEFAULT 0", "INSERT INTO t (id) VALUES (100)",
			"ALTER TABLE t MODIFY w bigint NOT NULL DEFAULT 0", "INSERT INTO t (id) VALUES (101)")
	})
	r.awaitCopy(rows + 2)
	if got := status("source").Mismatches; len(got) > 0 {
		t.Errorf("got the mismatches %v", got)
	}
	whileStopped("sink", func() {
		r.execute("UPDATE t SET version = 1", "ALTER TABLE t MODIFY id bigint", "UPDATE t SET version = 2")
		r.await("source", func() bool { return len(status("source").Mismatches) == 1 })
	})
	if got := status("source").Mismatches[0]; !got.Rebuild {
		t.Errorf("the mismatch is %+v", got)
	}
	if v := r.verifyTable("t", "sink", true); v.Equal || v.Copies[0].Undecided == 0 || v.Copies[1].Unequal() > 0 {
		t.Errorf("before the topic is deleted, the result of a repair is %+v", v)
	}
	_, err := r.cluster.DeleteTopic(t.Context(), r.topic)
	r.check(err)
	r.expectEqual(r.verifyTable("t", "sink", true))
	r.expectSame()
	r.await("source", func() bool { return len(status("source").Mismatches) == 0 })
}
