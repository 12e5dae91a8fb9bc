package disk

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// instance has the databases of an app, with a quarter of the default memory.
type instance struct {
	t         *testing.T
	databases []*database
	random    *rand.ChaCha8
}

func newInstance(t *testing.T, tasks int) *instance {
	in, budget := &instance{t: t, random: rand.NewChaCha8([32]byte{})}, NewBudget(DefaultMemory/4)
	for range tasks {
		d, err := budget.openDatabase(t.TempDir(), tasks)
		check(err)
		d.ShareWriteBuffer()
		t.Cleanup(func() { check(d.Close()) })
		in.databases = append(in.databases, d)
	}
	return in
}

func (in *instance) put(task, row int) {
	value, d := make([]byte, 1000), in.databases[task]
	_, _ = in.random.Read(value)
	if d.KeyValue("s").Put(fmt.Append(nil, row), value); d.Uncommitted() {
		in.t.Fatal("rows were written before their commit")
	}
	if d.WantsCommit() {
		for _, each := range in.databases {
			check(each.Commit(nil))
		}
	}
}

func TestMemoryFollowsTheBusyTask(t *testing.T) {
	t.Parallel()
	const tasks, rows = 6, 10_000
	in := newInstance(t, 32)
	for task := range tasks {
		for row := range rows {
			in.put(task, row)
		}
		if size := in.databases[task].memTableBytes; task < 2 && size <= minMemTableBytes {
			t.Errorf("task %d has a memtable of %d bytes", task, size)
		}
	}
	var memTables, cached int64
	for task, d := range in.databases[:tasks] {
		memTables, cached = memTables+min(d.written, d.memTableBytes), cached+int64(d.table("s").recentBytes)
		if n := d.KeyValue("s").Len(); n != rows {
			t.Errorf("task %d has %d rows", task, n)
		}
	}
	if budget := in.databases[0].budget; memTables > budget.writeBytes.Load()/4 || cached > 2*budget.maxDirtyBytes() {
		t.Errorf("memtables have %d bytes, and the rows of the last commits %d", memTables, cached)
	}
}
