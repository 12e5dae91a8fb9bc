package storage

import (
	"encoding/binary"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// tableDisk counts the bytes that are read from it.
type tableDisk struct {
	vfs.FS
	read int64
}

type tableFile struct {
	vfs.File
	disk *tableDisk
}

func (d *tableDisk) wrap(file vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return tableFile{file, d}, nil
}

func (d *tableDisk) Open(name string) (vfs.File, error)   { return d.wrap(d.FS.Open(name)) }
func (d *tableDisk) Create(name string) (vfs.File, error) { return d.wrap(d.FS.Create(name)) }

func (f tableFile) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(p, offset)
	f.disk.read += int64(n)
	return n, err
}

// newTable returns a log whose sealed segments have some thousands of distinct keys.
func newTable(t *testing.T, thousands uint32, segmentBytes int64) (*Log, *tableDisk) {
	o := DefaultOptions()
	o.Compact, o.SegmentBytes = true, segmentBytes
	rt, disk := newManualRuntime(1), &tableDisk{FS: vfs.NewMemory()}
	l, _ := openLog(t, openDirectory(t, rt, disk), o)
	var key []byte
	for thousand := range thousands {
		builder := record.NewBuilder(record.DefaultBatchOptions())
		for i := range uint32(1000) {
			key = binary.BigEndian.AppendUint32(key[:0], thousand*1000+i)
			builder.Add(today, key, key)
		}
		mustAppend(t, l, 0, builder.Build())
	}
	if err := l.Roll(today); err != nil {
		t.Fatal(err)
	}
	rt.run()
	disk.read = 0
	return l, disk
}

func TestGrowthOfCompactionWithKeys(t *testing.T) {
	t.Parallel()
	read := func(thousands uint32) int64 {
		l, disk := newTable(t, thousands, 4<<20)
		for l.Rewriter().CleanedTo() < l.End() {
			if stats, err := l.Rewriter().Clean(today, l.End()); err != nil || stats.Segments == 0 {
				t.Fatal(stats, err)
			}
		}
		t.Logf("%d,000 keys in %d bytes: read %d bytes", thousands, l.Size(), disk.read)
		return disk.read
	}
	if small, large := read(330), read(1320); large > 5*small {
		t.Errorf("four times the keys cost %.1f times the reads", float64(large)/float64(small))
	}
}
