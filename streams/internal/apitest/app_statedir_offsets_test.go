package streams_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
)

// fleet is four instances with 16 tasks, each with a directory of its own.
type fleet struct {
	*cluster
	config    streams.Config
	dirs      []string
	instances [4]*instance
	restored  atomic.Int64
}

func (f *fleet) start(i int) {
	config := f.config
	config.StateDir, config.SessionTimeout = f.dirs[i], 4*time.Second
	config.OnRestoreEnd = func(_ streams.TaskID, rows int, _ time.Duration) { f.restored.Add(int64(rows)) }
	f.instances[i] = f.run(config, countOnDisk)
}

func (f *fleet) settle(running int) {
	f.t.Helper()
	waitUntil(f.t, "a balanced assignment", func() bool {
		tasks, busy := 0, 0
		for _, r := range f.instances {
			if n := len(r.app.Tasks()); n >= 16/running {
				tasks, busy = tasks+n, busy+1
			}
		}
		return tasks == 16 && busy == running
	})
}

// restartAll returns the number of rows that were restored.
func (f *fleet) restartAll() int64 {
	var stopping sync.WaitGroup
	for _, r := range f.instances {
		if r != nil {
			stopping.Go(r.close)
		}
	}
	stopping.Wait()
	f.restored.Store(0)
	for i := range f.instances {
		f.start(i)
	}
	f.settle(4)
	return f.restored.Load()
}

func TestTasksGoWhereTheirStateIs(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		const rows = 16_000
		f := &fleet{config: config, dirs: []string{t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()}}
		f.cluster = startCluster(t, map[string]int32{"in": 16, "out": 1}, gregortest.With("group.min.session.timeout.ms", "1000"),
			gregortest.With("group.initial.rebalance.delay.ms", "2000"), gregortest.With("group.streams.initial.rebalance.delay.ms", "3000"))
		for i := range rows {
			f.send("in", fmt.Sprint(i), "v", 1)
		}
		f.flush()
		f.restartAll()
		waitUntil(t, "all rows", func() bool { return f.recordsIn("app-n-changelog") >= rows })
		for i := range f.instances {
			f.instances[i].close()
			f.settle(3)
			f.restored.Store(0)
			f.start(i)
			if f.settle(4); f.restored.Load() > 0 {
				t.Errorf("when instance %d came back, %d rows were restored", i, f.restored.Load())
			}
		}
		if restored := f.restartAll(); restored > 0 {
			t.Errorf("after all had stopped, %d rows were restored", restored)
		}
	})
}

func TestRestoreResumes(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "app-n-changelog")
	for i := range 20 {
		c.sendNow("app-n-changelog", fmt.Sprint(i), "\x00\x00\x00\x00\x00\x00\x00\x01") // one batch for each record
	}
	c.setOffset("in", 0)
	config := streams.Config{StateDir: t.TempDir(), ClientOptions: []kgo.Opt{kgo.FetchMaxPartitionBytes(1)}}
	started := make(chan *instance, 1)
	config.OnRestoreProgress = func(_ streams.TaskID, rows int) {
		if rows == 12 {
			(<-started).stop()
		}
	}
	r := c.run(config, countOnDisk)
	started <- r
	waitUntil(t, "the stop", func() bool { return r.app.State() == streams.StateStopped })
	config.OnRestoreProgress = nil
	r = c.run(config, countOnDisk)
	c.waitUntilCommitted(r)
	rows, err := rowsIn(r, counts("n"), func(int64) string { return "" })
	if restored := r.app.Metrics().Tasks[0].Restored; restored != 8 || len(rows) != 20 {
		t.Errorf("restored %d records, and has %d rows: %v", restored, len(rows), err)
	}
}

func TestDiskStoresOfManyTasksSurviveAKill(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 20}, gregortest.With("group.min.session.timeout.ms", "1000"))
	const rows = 3000
	dir, value := t.TempDir(), strings.Repeat("x", 10_000)
	for i := range rows {
		c.send("in", fmt.Sprint(i), value, 1)
	}
	c.flush()
	victim := startProcess(t, brokerEnv+"="+c.addr, stateDirEnv+"="+dir, keepRowsEnv+"=once")
	waitUntil(t, "all rows", func() bool { return c.recordsIn("app-rows-changelog") >= rows })
	victim.Kill()
	var log deployLog
	r := c.run(streams.Config{StateDir: dir, Logger: log.logger(t)}, keepRows)
	waitUntil(t, "all tasks", func() bool { return len(r.app.Tasks()) == 20 })
	c.waitUntilCommitted(r)
	if got, err := rowsIn(r, kv("rows"), same); len(got) != rows || log.has("discarding") {
		t.Errorf("a directory was discarded, or rows are missing: %d, %v", len(got), err)
	}
}
