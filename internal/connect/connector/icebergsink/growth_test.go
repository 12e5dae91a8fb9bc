package icebergsink

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
)

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// It is not parallel, because it measures the heap. Each step touches all days, which is the worst order.
func TestGrowthOfMemoryInABackfill(t *testing.T) {
	const days, steps, budget = 3 * 365, 40, 8 << 20
	l := newLake(t)
	l.pool = memory.NewPool(budget)
	for i := range days * steps {
		l.produce(nil, object{"text": strings.Repeat(fmt.Sprintf("%08d", i), 80)}).Timestamp = epoch.AddDate(0, 0, -i%days)
	}
	k := l.start()
	before, most := liveHeap(), int64(0)
	for step := range steps {
		ok(k.put(days))
		if l.pool.Used() > budget {
			t.Fatalf("the sink holds %d bytes", l.pool.Used())
		}
		if step%4 == 3 {
			most = max(most, liveHeap()-before)
		}
		if k.Due(topic) {
			ok(k.commit())
		}
	}
	ok(k.commit())
	if t.Logf("the heap grew by %d KiB for %d files", most>>10, k.status().Files); most > budget*3/2 {
		t.Error("that is far beyond the budget")
	}
	l.wantEachRecordOnce()
}

// age makes a commit each virtual minute, and returns the mean of the bytes that each has written.
func (k *task) age(commits int, produce func()) int64 {
	before := k.lake.written.Load()
	for range commits {
		k.lake.pass(time.Minute)
		produce()
		ok(k.catchUp())
	}
	return (k.lake.written.Load() - before) / int64(commits)
}

func TestSnapshotAgeOverridesTheDefaults(t *testing.T) {
	t.Parallel()
	for option, want := range map[string]int64{snapshotAgeOption + "=3600000": 100, maintenanceOption + "=false": 120} {
		l := newLake(t, option)
		k := l.start()
		k.age(120, func() { l.produceSome(1) })
		if got := k.status().Snapshots; got < want || got > want+10 {
			t.Errorf("%s: %d snapshots, want about %d", option, got, want)
		}
	}
}
