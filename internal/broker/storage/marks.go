package storage

import (
	"errors"
	"path"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// A mark is a file in a log's directory that holds one offset.
const (
	// rescanMark holds the recovery point that a log had when recovery stopped at damage. The aborted transactions,
	// producers and epochs after it are incomplete. But the checkpoint files must go on to list the log's end, so that
	// the damage is found again. Once the log is repaired or restored, recovery starts at the mark.
	rescanMark = "rescan.offset"
	// compactedMark holds the offset below which compaction may have left gaps. It is written before any segment is
	// replaced, unlike the cleaner's checkpoint.
	compactedMark = "compacted.offset"
)

// readMark returns the offset of a mark. names lists the log's directory. An unreadable mark counts as missing.
func readMark(fs vfs.FS, dir string, names []string, mark string) (offset int64, ok bool) {
	if !slices.Contains(names, mark) {
		return 0, false
	}
	data, _ := vfs.ReadFile(fs, path.Join(dir, mark), 4096)
	lines, err := decodeCheckpoint(data)
	if err != nil || len(lines) != 1 {
		return 0, false
	}
	offset, err = strconv.ParseInt(lines[0], 10, 64)
	return offset, err == nil
}

func encodeMark(offset int64) []byte {
	return encodeCheckpoint([]string{strconv.FormatInt(offset, 10)})
}

// writeMark writes a mark durably.
func writeMark(fs vfs.FS, dir, mark string, offset int64) error {
	return vfs.WriteFile(fs, path.Join(dir, mark), encodeMark(offset))
}

// settleRescan writes the rescan mark of a log that recovery has found damaged, or removes that of an intact log once
// everything that recovery has rebuilt is durable.
func (r *recovery) settleRescan() error {
	l := r.log
	if r.report.Damaged && !r.rescan {
		return writeMark(l.dir.essential, l.path, rescanMark, r.durable)
	}
	if r.report.Damaged || !r.rescan {
		return nil
	}
	err := l.syncDamaged()
	l.durable.Store(l.synced.Load())
	if err == nil {
		err = vfs.WriteFile(l.dir.essential, path.Join(l.path, leaderEpochFile), l.epochs.encode())
	}
	if err == nil {
		err = errors.Join(l.dir.fs.Remove(path.Join(l.path, rescanMark)), l.dir.fs.SyncDir(l.path))
	}
	return err
}
