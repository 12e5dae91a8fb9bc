package statedir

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

// Load notes the directories that exist. One from a release without the file counts as having little.
func (s *Dirs) Load() {
	s.offsets.Clear()
	dirs, _ := os.ReadDir(s.root) // without them, the tasks go anywhere
	for _, f := range dirs {
		if id, ok := engine.ParseTaskID(f.Name()); ok && f.IsDir() {
			text, _ := os.ReadFile(filepath.Join(s.Of(id), offsetsFile))
			sum, _ := strconv.ParseInt(string(text), 10, 64)
			s.offsets.Store(id, max(sum, 0))
		}
	}
}

// Report returns the sum for each directory.
func (s *Dirs) Report() map[engine.TaskID]int64 {
	sums := map[engine.TaskID]int64{}
	for id, sum := range s.offsets.Range {
		sums[id.(engine.TaskID)] = sum.(int64)
	}
	return sums
}

// offsetsFileInterval is how often a task that runs updates its file. It does so at once for the first sum, and
// if the sum has grown by an eighth and by leastGrowth.
const offsetsFileInterval, leastGrowth = time.Minute, 1000

// SetSum changes the sum that Report returns for a task, but not its file.
func (s *Dirs) SetSum(id engine.TaskID, sum int64) { s.offsets.Store(id, sum) }

// SavedOffsets keeps the sum of one open task up to date.
type SavedOffsets struct {
	dirs      *Dirs
	id        engine.TaskID
	sum       int64
	written   int64
	writtenAt time.Time
}

// Track is called for a task that has a database.
func (s *Dirs) Track(id engine.TaskID) *SavedOffsets { return &SavedOffsets{dirs: s, id: id} }

// Note is called when the task has opened or saved its database.
func (o *SavedOffsets) Note(sum int64) {
	o.sum = sum
	o.dirs.SetSum(o.id, sum)
	hasGrown := o.written == 0 || sum > o.written+max(o.written/8, leastGrowth)
	if hasGrown || time.Since(o.writtenAt) > offsetsFileInterval {
		o.Write()
	}
}

// Write brings the file up to date. o may be nil.
func (o *SavedOffsets) Write() {
	if o == nil || o.sum == o.written {
		return
	}
	o.written, o.writtenAt = o.sum, time.Now()
	path := filepath.Join(o.dirs.Of(o.id), offsetsFile)
	_ = os.WriteFile(path, strconv.AppendInt(nil, o.sum, 10), 0o644) // only a hint
}
