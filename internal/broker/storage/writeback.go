package storage

import "github.com/gregorhq/gregor/internal/base/vfs"

// When the segments' copy of journaled records is written.
//
// A local disk makes a sync wait for the writes before it. If appends start the segments' writeback, it arrives in bursts during
// rounds, and delays the journal's sync. Yet the disk is idle after a round, while producers read their responses and send the next
// requests. So a large round ends by starting the writeback of the log that has most to write. Under a steady load, that is about as
// much as a round journals. The next round does not linger: the disk has work now, during which further appends arrive.
//
// Small rounds follow each other too closely for that, and a network volume runs many writes at once. There, and for the logs that
// no round chooses, an append starts the writeback after writebackBytes.

const (
	// largeRound is the least that a round must journal to start a writeback.
	largeRound = 64 << 10
	// minWriteback is the least that is worth a request to the disk.
	minWriteback = 128 << 10
)

// writeback is a range of a segment that the disk should begin to write. The zero value is empty.
type writeback struct {
	segment  *segment
	file     vfs.File
	from, to int64
}

// largestWriteback chooses among the small jobs. The result holds a reference to its file until it is started.
func (g *flushGroup) largestWriteback() (largest writeback) {
	for i := range g.small {
		job := &g.small[i]
		s := job.log.active()
		from := s.writebackEnd.Load()
		to := job.size - job.size%vfs.DirectBlock // the next append would have to wait for the write of the last block
		if s.base == job.active && to-from > largest.to-largest.from {
			largest = writeback{s, job.file, from, to}
		}
	}
	if largest.to-largest.from < minWriteback || !largest.file.Retain() {
		return writeback{}
	}
	return largest
}

func (w writeback) start() error {
	if w.file == nil {
		return nil
	}
	if w.segment.writebackEnd.CompareAndSwap(w.from, w.to) { // or else an append has started it
		w.file.StartWriteback(w.from, w.to-w.from)
	}
	return w.file.Release()
}
