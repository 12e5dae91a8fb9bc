package journal

import (
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

// Log is a log whose records go through the journal. Its values must be comparable.
type Log interface {
	// The journal calls these three with its mutex held, so they must take no lock.

	// Generation changes when the log is truncated or compacted. The journal skips the jobs of another generation.
	Generation() uint64
	// Submitted tells the log that a frame has taken a job. If the journal's breaks grow beyond these, that frame may be lost.
	Submitted(job *Job, breaks uint64)
	// NeedsFrames reports whether any submitted records are not yet synced in the log's own files.
	NeedsFrames() bool

	// NeedsSync reports whether the log is in use, and its own files are not yet synced up to an offset.
	NeedsSync(end int64) bool
}

// Directory is the log directory that a journal serves. It syncs the files, and decides what a disk error means.
type Directory interface {
	// SyncLogs syncs the logs' own files, for at most groupSize logs at once. It returns the logs that must be tried again.
	// After an error, the directory is offline.
	SyncLogs(logs []Log, groupSize int) (left []Log, err error)
	// Checkpoint records on disk how far each log is durable.
	Checkpoint() error
	// SyncFile syncs a file, or else takes the directory offline.
	SyncFile(vfs.File) error
	// SyncDraft syncs a file that nothing depends on yet.
	SyncDraft(vfs.File) error
	// Remove removes a file that recovery does not need. If that is not possible yet, the directory does it later.
	Remove(name string) error
	// AllowCompressed durably shuts out the versions that cannot read compressed records, and reports whether it could.
	AllowCompressed() bool

	// Usage returns the disk's capacity and its free space, in bytes.
	Usage() (total, free int64, err error)
	// Stuck reports whether a call to the disk would hang.
	Stuck() bool
	// DiskError takes the directory offline unless the error is temporary, and returns the error to report.
	DiskError(error) error
	// Fail takes the directory offline.
	Fail(error)
	// Failed returns the error that took the directory offline, or nil.
	Failed() error
}

// Config is what a journal works with. It must not change while the journal is in use.
type Config struct {
	Runtime   loop.Runtime
	FS        vfs.FS
	Path      string // of the log directory, which has a subdirectory for each partition
	Directory Directory
	Reserve   *vfs.Reserve // gives space for the frames that lead out of a full disk; may be nil
	FirstSize int64        // size of the smallest files, usually FirstFileSize
}
