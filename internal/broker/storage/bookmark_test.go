package storage

import (
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// recoveryReads counts the bytes that are read from segments.
type recoveryReads struct {
	vfs.FS
	bytes int
}

func (r *recoveryReads) Open(name string) (vfs.File, error) {
	f, err := r.FS.Open(name)
	if err != nil || !strings.HasSuffix(name, logSuffix) {
		return f, err
	}
	return recoveryReadsFile{f, r}, nil
}

type recoveryReadsFile struct {
	vfs.File
	reads *recoveryReads
}

func (f recoveryReadsFile) ReadAt(p []byte, at int64) (int, error) {
	f.reads.bytes += len(p)
	return f.File.ReadAt(p, at)
}

func writeBookmarks(d *Directory) {
	for _, b := range d.TakeBookmarks() {
		b.Write()
		b.Sync()
	}
}

// The log gets three more bookmarks after its checkpoint, which must not push out the one that recovery needs.
func TestGrowthOfRecoveryWithCheckpointedData(t *testing.T) {
	t.Parallel()
	const burst = 110 // batches of 5 KB, which make a bookmark due
	measure := func(checkpointed int) int {
		rt, fs, d, l := newLog(t, DefaultOptions())
		options := record.DefaultBatchOptions()
		for i := range checkpointed + 3 {
			options.Producer = kafka.Producer{ID: int64(i)}
			for options.Sequence = range int32(burst) {
				mustAppend(t, l, 0, batchOf(options, 1, kv{"key", strings.Repeat("v", 5000)}))
			}
			rt.run()
			writeBookmarks(d)
			if i < checkpointed {
				check(t, d.Checkpoint())
			}
		}
		reads := &recoveryReads{FS: fs.Clone()}
		recovered, _ := openLog(t, openDirectory(t, rt, reads), DefaultOptions())
		if recovered.End() != l.End() || !slices.Equal(recovered.Producers(), l.Producers()) {
			t.Fatalf("recovered %d records and %v", recovered.End(), recovered.Producers())
		}
		return reads.bytes
	}
	small, large := measure(2), measure(20)
	t.Logf("read %d and %d bytes", small, large)
	if large > small*5/4 {
		t.Fatal("recovery reads what lies below the recovery point")
	}
}
