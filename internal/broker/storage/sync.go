package storage

import (
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Every sync of an open file goes through this file. A failed write has changed nothing that counted, so it may be tried again
// once the disk has room. A failed sync means that earlier writes are lost, whatever the error, and that the next sync will
// succeed without them. So it takes the directory offline, which keeps the journal and the recovery points for the next start.

// sync makes the data of a file durable, or else takes the directory offline.
func (h *health) sync(file vfs.File) error { return h.afterSync(file.Sync()) }

// truncate durably shortens a file. It may use the reserve, because that takes space where the file system copies on write.
func (h *health) truncate(file vfs.File, size int64) error {
	if err := h.reserve.Use(func() error { return file.Truncate(size) }); err != nil {
		return err
	}
	return h.sync(file)
}

// syncAll is like sync for many files.
func (h *health) syncAll(fs vfs.FS, files []vfs.File) error { return h.afterSync(fs.SyncFiles(files)) }

func (h *health) afterSync(err error) error {
	if err != nil {
		h.fail(err)
	}
	if h.err() != nil { // another caller may have received the error of these writes
		return kafka.KafkaStorageError
	}
	return nil
}

// syncDraft syncs a file that nothing depends on yet. After an error, the caller must give up the file's contents.
func syncDraft(file vfs.File) error { return file.Sync() }
