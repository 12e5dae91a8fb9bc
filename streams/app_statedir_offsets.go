package streams

import (
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/streams/internal/engine"
)

// An instance tells its group how much state it has on disk for each task, so that tasks go where their state is. As in Java,
// the measure is the sum of the offsets in a task's changelogs. To open each database for that would take too long, so each
// directory has the sum in a file. The file can be out of date after a crash, which at worst costs a restore.
const offsetsFile = "changelog-offsets"

// load notes the directories that exist. One from a release without the file counts as having little.
func (s *stateDirs) load() {
	s.offsets.Clear()
	dirs, _ := os.ReadDir(s.root) // without them, the tasks go anywhere
	for _, f := range dirs {
		if id, ok := engine.ParseTaskID(f.Name()); ok && f.IsDir() {
			text, _ := os.ReadFile(filepath.Join(s.of(id), offsetsFile))
			sum, _ := strconv.ParseInt(string(text), 10, 64)
			s.offsets.Store(id, max(sum, 0))
		}
	}
}

// report returns the sum for each directory.
func (s *stateDirs) report() map[taskID]int64 {
	sums := map[taskID]int64{}
	for id, sum := range s.offsets.Range {
		sums[id.(taskID)] = sum.(int64)
	}
	return sums
}

// offsetsFileInterval is how often a task that runs updates its file. It does so at once if the sum has grown by an eighth.
const offsetsFileInterval = time.Minute

// savedOffsets keeps the sum of one open task up to date.
type savedOffsets struct {
	dirs      *stateDirs // nil for a task without a database
	sum       int64
	written   int64
	writtenAt time.Time
}

// noteSaved is called when the task has opened or saved its database.
func (t *runningTask) noteSaved() {
	saved := &t.saved
	if saved.dirs == nil {
		return
	}
	saved.sum = 0
	for changelog := range t.inDatabase {
		offset, _ := t.db.Offset(changelog)
		saved.sum += offset
	}
	saved.dirs.offsets.Store(t.id, saved.sum)
	if saved.sum > saved.written+saved.written/8 || time.Since(saved.writtenAt) > offsetsFileInterval {
		t.writeOffsetsFile()
	}
}

func (t *runningTask) writeOffsetsFile() {
	if saved := &t.saved; saved.sum != saved.written {
		saved.written, saved.writtenAt = saved.sum, time.Now()
		_ = os.WriteFile(filepath.Join(t.config.StateDir, offsetsFile), strconv.AppendInt(nil, saved.sum, 10), 0o644) // only a hint
	}
}
