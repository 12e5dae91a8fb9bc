package streams_test

import (
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
)

func TestInstanceHasOneCopyOfAGlobalTable(t *testing.T) {
	t.Parallel()
	for _, backend := range []streams.StoreBackend{nil, diskstore.Pebble} {
		c := startCluster(t, map[string]int32{"in": 16, "rows": 2, "out": 1})
		c.sendNow("rows", "a", "1")
		c.sendNow("rows", "d", "2")
		c.sendKeys("ad")
		var read atomic.Int64
		topic := topicOf("rows").WithTimestampExtractor(func(r streams.Record[string, string], _ time.Time) (time.Time, error) {
			read.Add(1)
			return r.Timestamp, nil
		})
		dir := t.TempDir()
		r := c.run(streams.Config{StateDir: dir}, func(b *streams.Builder) {
			rows := streams.GlobalTableFrom(b, topic, kv("rows").WithBackend(backend))
			streams.JoinStreamGlobalTable(stream(b, "in"), rows, func(k, _ string) (string, bool) { return k, true }, rowOf).To(topicOf("out"))
		})
		c.waitForTable("out", map[string]string{"a": "1", "d": "2"})
		if read.Load() != 2 {
			t.Errorf("2 rows were processed %d times", read.Load())
		}
		if _, err := os.Stat(filepath.Join(dir, "app", "global-stores")); (err == nil) != (backend != nil) {
			t.Errorf("with the backend %v, the directory has the error %v", backend, err)
		}

		c.recreate("rows")
		c.sendNow("rows", "d", "3")
		waitUntil(t, "the rows of the new topic", func() bool {
			row, _, _ := kv("rows").Query(r.app, "d")
			return row == "3"
		})
		if row, ok, err := kv("rows").Query(r.app, "a"); ok || err != nil {
			t.Errorf("got %q, %v for a row of the old topic", row, err)
		}
	}
}
