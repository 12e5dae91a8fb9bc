package disk

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/gregorhq/gregor/test/harness"
)

func TestFullVolumeIsReportedUntilThereIsRoom(t *testing.T) {
	t.Parallel()
	var isFull atomic.Bool
	var log bytes.Buffer
	budget := NewBudget(DefaultMemory)
	budget.trouble.Logger = slog.New(slog.NewTextHandler(&log, nil))
	budget.fs = errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if isFull.Load() && op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, ".sst") {
			return syscall.ENOSPC
		}
		return nil
	}))
	d, err := budget.openDatabase("state", 1)
	if err != nil {
		t.Fatal(err)
	}
	d.table("counts").Put([]byte("key"), []byte("value"))
	if err := d.Commit(map[string]int64{"changelog": 1}); err != nil {
		t.Fatal(err)
	}

	isFull.Store(true)
	flushed, err := d.db.AsyncFlush()
	if err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the failure is reported", func() bool { return errors.Is(budget.trouble.Err(), syscall.ENOSPC) })
	isFull.Store(false)
	<-flushed
	harness.Eventually(t, "the report has ended", func() bool { return budget.trouble.Err() == nil })
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(log.String(), "no space left on device") {
		t.Errorf("the log has %q", log.String())
	}

	if d, err = budget.openDatabase("state", 1); err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if offset, _ := d.Offset("changelog"); offset != 1 {
		t.Errorf("the commit is lost: the offset is %d", offset)
	}
}
