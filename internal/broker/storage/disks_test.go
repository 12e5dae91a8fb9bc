package storage

import (
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

func TestDirectoriesOnOneFileSystemAreOneDisk(t *testing.T) {
	a, b := t.TempDir(), t.TempDir()
	set := openSet(t, newManualRuntime(1), vfs.OS(false), a, b)
	defer set.Close()
	set.Cordon([]string{b})
	if disks := set.Disks(); len(disks) != 1 || disks[0].Cordoned || disks[0].Free == 0 {
		t.Fatalf("disks %+v, want one that takes replicas", disks)
	}
}

func TestDeletedRecordsCountUntilTheyAreRemoved(t *testing.T) {
	rt := newManualRuntime(1)
	set := openSet(t, rt, vfs.NewMemory(), "a")
	l, _, err := set.OpenLog(orders, ordersA, smallSegments())
	check(t, err)
	for range 50 {
		mustAppend(t, l, 0, batch(1, kv{"k", string(make([]byte, 300))}))
	}
	set.First().Flush(l)
	rt.run()
	size := l.Size()
	check(t, set.DeleteLog(l))
	if got := set.Disks()[0].Deleting; got < size*9/10 {
		t.Errorf("%d bytes wait for their removal, want about %d", got, size)
	}
	check(t, set.First().RemoveDeleted(1e15))
	if got := set.Disks()[0].Deleting; got != 0 {
		t.Errorf("%d bytes are left", got)
	}
}

// unevenDisks gives each directory a disk of 100 GiB, of which some are free.
type unevenDisks struct {
	vfs.FS
	free map[string]int64
}

func (u unevenDisks) Usage(dir string) (total, free int64, err error) {
	return 100 << 30, u.free[dir] << 30, nil
}

func TestNewLogAvoidsNearlyFullDisk(t *testing.T) {
	for _, free := range []map[string]int64{{"a": 15, "b": 50}, {"a": 5, "b": 15}, {"a": 1, "b": 5}} {
		set := openSet(t, newManualRuntime(1), unevenDisks{vfs.NewMemory(), free}, "a", "b")
		l, _, err := set.OpenLog(orders, ordersA, smallSegments())
		check(t, err)
		if l.Directory().Path() != "b" {
			t.Errorf("with %v GiB free, the log is on the fuller disk", free)
		}
	}
}
