package storage

import (
	"fmt"
	"path"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

const progressFile = "metadata-progress-checkpoint"

// Progress is how far the cluster's metadata had got when a log directory was in use. If a later process finds less,
// metadata has been lost.
type Progress struct {
	Offset         int64 // of the metadata log
	NextProducerID int64
}

// Progress returns what SaveProgress has saved, or zeros.
func (d *Directory) Progress() (p Progress) {
	data, _ := vfs.ReadFile(d.fs, path.Join(d.path, progressFile), 4096)
	if lines, err := decodeCheckpoint(data); err == nil && len(lines) == 1 {
		_, _ = fmt.Sscan(lines[0], &p.Offset, &p.NextProducerID)
	}
	return p
}

// SaveProgress saves the progress. It is only a lower bound, so the file is not synced, and errors do not matter.
func (d *Directory) SaveProgress(p Progress) {
	d.checkpoints.writing.Lock()
	defer d.checkpoints.writing.Unlock()
	if !d.checkpoints.closed && d.Failed() == nil {
		line := fmt.Sprintf("%d %d", p.Offset, p.NextProducerID)
		_ = vfs.ReplaceFile(d.fs, path.Join(d.path, progressFile), encodeCheckpoint([]string{line}), false)
	}
}
