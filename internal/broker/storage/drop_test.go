package storage

import (
	"fmt"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// modTimeHook calls a function whenever the age of a file is looked up.
type modTimeHook struct {
	vfs.FS
	lookup func(name string)
}

func (h *modTimeHook) ModTime(name string) (time.Time, error) {
	h.lookup(name)
	return time.UnixMilli(today - 8*dayMs), nil
}

func TestRetentionKeepsYoungRecordsThatCompactionMergesMeanwhile(t *testing.T) {
	useOneProcessor(t)
	o := DefaultOptions()
	o.Compact, o.SegmentBytes = true, 150 // two batches
	rt, fs := newManualRuntime(1), &modTimeHook{FS: vfs.NewMemory()}
	l, _ := openLog(t, openDirectory(t, rt, fs), o)
	for i, ms := range []int64{today - 8*dayMs, today - 8*dayMs, today} {
		mustAppend(t, l, 0, batch(ms, kv{fmt.Sprint(i), "v"}))
		if err := l.Roll(today); err != nil {
			t.Fatal(err)
		}
	}
	rt.run()
	second := l.list()[1].path + logSuffix
	compacted := make(chan error, 1)
	fs.lookup = func(name string) {
		if name != second {
			return
		}
		go func() {
			_, err := l.Rewriter().Clean(today, 2)
			compacted <- err
		}()
		letOthersRun()
	}
	if _, err := l.Retainer().DeleteExpired(today, l.End()); err != nil || l.LogStart() != 2 {
		t.Errorf("the log starts at offset %d, want 2: %v", l.LogStart(), err)
	}
	check(t, <-compacted)
}
