package simulation

import (
	"bytes"
	"path"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
	"github.com/gregorhq/gregor/internal/broker/storage/journal/journaltest"
)

// Before a journal writes its first compressed frame, it marks meta.properties, so that older versions refuse the directory.
// The simulated clients write too little to saturate a disk, so the simulation says when to compress. Random faults rarely hit the
// few operations that write the mark, so this file aims some at them.

const (
	metaFile  = "meta.properties"
	metaDraft = metaFile + ".tmp"
)

var compressionMutants = []Mutant{
	{
		Name: "compressed-before-mark", Doc: "the journal compresses before the mark in meta.properties is durable",
		First: 2, Seeds: 20, Nodes: 1, Compresses: true, Disk: &DiskBug{SkipSyncOfMark: true},
	},
}

// compresses reports whether the run makes its journals compress. A third of all runs do.
func (s *simulation) compresses() bool {
	if m := s.options.Mutant; m != nil {
		return m.Compresses
	}
	return s.seed%3 == 0
}

// compressionSchedule returns node.Options.ForceCompression for a new process. It begins after a while, and has pauses.
func (s *simulation) compressionSchedule() func() bool {
	if !s.compresses() {
		return nil
	}
	const period, pause = 3 * time.Second, 500 * ms
	begins := s.world.Now().Add(s.between(0, 5*time.Second))
	return func() bool {
		passed := s.world.Now().Sub(begins)
		return passed >= 0 && passed%period < period-pause
	}
}

func hasMark(meta []byte) bool { return bytes.Contains(meta, []byte("\njournal=2")) }

func hasCompressedFrame(data []byte) bool { return len(journaltest.Decompress(data)) > 0 }

func (h *host) isMarked(dir string) bool {
	meta, _ := vfs.ReadFile(h.disk, path.Join(dir, metaFile), 1<<20)
	return hasMark(meta)
}

func (h *host) isDurablyMarked(dir string) bool {
	return hasMark(h.disk.Durable(path.Join(dir, metaFile)))
}

// watchCompression sees each write of the host's process before the disk does.
func (h *host) watchCompression(name string, data []byte) {
	switch {
	case isJournal(name):
		isSafe := h.isDurablyMarked(path.Dir(name)) || !hasCompressedFrame(data)
		h.sim.expect(isSafe, "host %d writes a compressed frame to %s before its directory is durably marked", h.number, name)
	case path.Base(name) == metaDraft && hasMark(data) != h.isMarked(path.Dir(name)):
		h.disturbMarking(path.Dir(name))
	}
}

// checkMarks checks the directories that a process has left behind.
func (h *host) checkMarks() {
	if !h.sim.compresses() || h.faults.corrupt {
		return
	}
	for _, root := range h.sim.allDirs() {
		dir := root + "/logs"
		if h.isMarked(dir) {
			continue
		}
		names, _ := h.disk.List(dir) // a new disk lacks the directory
		for _, name := range names {
			if isJournal(name) {
				data, _ := vfs.ReadFile(h.disk, path.Join(dir, name), journal.MaxSize)
				h.sim.expect(!hasCompressedFrame(data), "host %d has compressed frames in %s, but %s is not marked", h.number, name, dir)
			}
		}
	}
}

// disturbMarking sometimes injects a fault into the rewrite of a directory's meta.properties, which has just begun.
func (h *host) disturbMarking(dir string) {
	s, i := h.sim, h.sim.injector
	hasFaults := i != nil && !i.stopped && i.left > 0 && !s.healing && s.options.Mutant == nil
	if !hasFaults || i.inTrial || s.corrupted != nil || s.replacing != nil || !h.faults.hasSpace(path.Join(dir, metaDraft)) {
		return
	}
	if s.rand.IntN(1+len(s.allDirs())) > 0 {
		return
	}
	i.left--
	s.fault("disturbed marking", "host %d, %s", h.number, dir)
	steps := []string{"write", "sync", "rename", "syncdir"}
	step := steps[s.rand.IntN(len(steps))]
	switch s.rand.IntN(4) {
	case 0:
		h.faults.powerCutAt = 1 + s.rand.IntN(2*len(steps)) // or during the first compressed frames
	case 1:
		h.faults.errors = append(h.faults.errors, diskError{op: step, dir: dir, err: errDead})
	case 2:
		h.faults.errors = append(h.faults.errors, diskError{op: step, dir: dir, err: errIO})
	case 3:
		h.fillDisk(path.Join(dir, metaFile)) // the journal has its space, and must continue without compression
	}
}

// skipsSyncOfMark reports whether DiskBug.SkipSyncOfMark applies to a directory's sync.
func (fs *buggyFS) skipsSyncOfMark(dir string) bool {
	h := fs.FS.(*processFS).process.host
	return fs.bug.SkipSyncOfMark && h.isMarked(dir) && !h.isDurablyMarked(dir)
}
