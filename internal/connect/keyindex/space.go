package keyindex

import (
	"errors"
	"fmt"
	"time"

	files "github.com/cockroachdb/pebble/v2/vfs"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// disk is what tests replace.
type disk struct {
	system        vfs.FS // for the lock and the free space
	files         files.FS
	flushInterval time.Duration
}

func localDisk() disk { return disk{vfs.OS(false), files.Default, flushInterval} }

var errLowSpace = errors.New("less than a tenth of the disk is free")

// mustGiveWay reports whether indexes take space that a broker may need. On a large disk that something else has mostly filled,
// they may keep what makes little difference.
func mustGiveWay(total, free, held int64) bool {
	const plenty = 1 << 30
	return free < total/10 && (free < plenty || held > free/10)
}

func (x *Index) checkSpace() error {
	x.count(int64(x.db.Metrics().DiskSpaceUsage()))
	total, free, err := x.disk.system.Usage(x.host.StateDir)
	if err == nil && mustGiveWay(total, free, x.memory.onDisk.Load()) {
		return fmt.Errorf("%w (%d of %d MiB), and the index had %d MiB", errLowSpace, free>>20, total>>20, x.bytes>>20)
	}
	return err
}

func (x *Index) count(bytes int64) {
	x.memory.onDisk.Add(bytes - x.bytes)
	x.bytes = bytes
}

// measure updates the sizes of the tables.
func (x *Index) measure() error {
	for _, value := range x.tables.Range {
		t := value.(*Table)
		bytes, err := x.db.EstimateDiskUsage(t.prefix[:], t.end())
		if err != nil {
			return err
		}
		t.bytes.Store(int64(bytes))
	}
	return nil
}

// Bytes returns about how much of the disk the table took a few seconds ago. It does not wait.
func (t *Table) Bytes() int64 { return t.bytes.Load() }
