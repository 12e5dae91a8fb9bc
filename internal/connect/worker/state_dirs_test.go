package worker_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

const upsertMode = "iceberg.tables.upsert-mode-enabled"

// stateLake is a lake of upserts whose worker has a known state directory.
type stateLake struct {
	*lake
	dir string
}

func newStateLake(t *testing.T) stateLake {
	l := stateLake{newLake(t), t.TempDir()}
	l.config[upsertMode] = "true"
	l.replaceWorker(l.dir)
	return l
}

func (l stateLake) replaceWorker(dir string) {
	l.stop()
	l.testWorker = l.addWorker("", func(o *worker.Options) { o.StateDir = dir })
}

// indexes waits for a number of indexes, and returns their names, which are random.
func (l stateLake) indexes(count int) (names []string) {
	l.t.Helper()
	eventually(l.t, func() bool {
		tasks, _ := filepath.Glob(l.dir + "/task-*")
		names, _ = filepath.Glob(l.dir + "/task-*/keys-*")
		return len(names) == count && len(tasks) == count
	}, func() string { return fmt.Sprintf("want %d indexes, got %v: %s", count, names, l.status()) })
	return names
}

func TestStateStaysUntilItsTaskLeaves(t *testing.T) {
	l := newStateLake(t)
	l.must(nil, os.Mkdir(l.dir+"/mine-1", 0o700))
	l.create("u", 1)
	l.set("tasks.max", "2", "topics", "t,u")
	l.shows(`"tables":[{"topic":"t"`)
	l.shows(`"tables":[{"topic":"u"`)
	first := l.indexes(2)[0]
	survivesASweep := func() {
		t.Helper()
		task := filepath.Dir(first)
		l.must(nil, os.Mkdir(task[:len(task)-3]+"x-0", 0o700)) // as of a deleted connector
		if now := l.indexes(1)[0]; now != first {
			t.Errorf("%s has replaced %s", now, first)
		}
	}
	l.set("tasks.max", "1")
	l.shows(`},{"topic":"u"`)
	survivesASweep()
	l.until("PUT", "/connectors/sink/pause", "", "202")
	l.shows(`"id":0,"state":"PAUSED"`)
	survivesASweep()
	l.whileStopped(survivesASweep)
	l.replaceWorker(l.dir)
	survivesASweep()
	l.set(upsertMode, "false")
	l.indexes(0)
	l.set(upsertMode, "true")
	l.indexes(1)
	l.until("DELETE", "/connectors/sink", "", "204")
	l.indexes(0)
	l.must(os.Stat(l.dir + "/mine-1"))
}

func TestStateOfATaskThatMovedMeanwhileIsDeleted(t *testing.T) {
	l := newStateLake(t)
	l.begin()
	l.indexes(1)
	l.replaceWorker(t.TempDir())
	l.until("GET", "/connectors/sink/tasks", "", l.url)
	l.addWorker("", func(o *worker.Options) { o.StateDir = l.dir })
	l.indexes(0)
}

func TestStateDeletedWhileRunningIsRebuilt(t *testing.T) {
	l := newStateLake(t)
	l.begin()
	l.must(nil, os.RemoveAll(l.dir))
	l.write("t", "ab")
	l.committed(5)
	l.write("t", "acd")
	l.committed(8)
	l.shows(`"rows":4`)
	l.indexes(1)
	l.shows(`"index_bytes"`)
	l.isCalm()
}

func TestStateDirectoryIsNeededForUpserts(t *testing.T) {
	l := newStateLake(t)
	l.replaceWorker("")
	l.until("PUT", "/connectors/sink/config", l.body(), "set connector.state.dir")
	if o, _, _, err := worker.ParseOptions(map[string]string{"connector.state.dir": l.dir}); o.StateDir != l.dir {
		t.Errorf("got %q, %v", o.StateDir, err)
	}
}

type trimmedSink struct {
	host.TableSink
	kept *atomic.Value
}

func (s trimmedSink) KeepOnly(ctx context.Context, topics []string) error {
	s.kept.Store(fmt.Sprint(slices.Compact(slices.Sorted(slices.Values(topics)))))
	return s.TableSink.(host.TableCache).KeepOnly(ctx, topics)
}

func TestStateIsKeptOnlyForOwnTopics(t *testing.T) {
	l, kept := newStateLake(t), new(atomic.Value)
	l.wrap = func(s host.TableSink) host.TableSink { return trimmedSink{s, kept} }
	l.create("u", 1)
	for want, options := range map[string][]string{"[t u]": {"deleted,t,u", ""}, "[u]": {"", "u.*"}, "[]": {"deleted", ""}} {
		l.set("topics", options[0], "topics.regex", options[1])
		eventually(t, func() bool { return kept.Load() == want }, func() string { return fmt.Sprint(kept.Load(), " is not ", want) })
	}
}

func TestUpsertsIgnoreTheSchemaInAKey(t *testing.T) {
	l := newStateLake(t)
	for i, key := range []string{
		`{"schema":{"type":"string"},"payload":"k"}`, `{"schema":{"type":"string","version":2},"payload":"k"}`, "1.1", "1.10",
	} {
		l.must(l.client().ProduceSync(t.Context(), kgo.KeyStringRecord(key, fmt.Sprintf(`{"v":"%d"}`, i))).First())
	}
	l.set()
	l.committed(4)
	l.shows(`"rows":3`)
	l.set("key.converter", "ByteArrayConverter", "iceberg.tables", "raw.t")
	l.shows(`"rows":4`)
}
