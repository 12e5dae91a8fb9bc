package storage

// This file keeps a compaction out of the way of other work.

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"
)

// Kafka's defaults for CleanerLimits. Such a map holds five million keys.
const (
	DefaultMapBytes   = 128 << 20
	DefaultLoadFactor = 0.9
)

// A compaction pauses after each piece of compactionPiece bytes. With these pauses, it uses on average 1/CompactionShare
// of the machine's total CPU capacity, but never more than one core. Without them, the latency of other requests would
// triple on a machine with two cores.
const (
	compactionPiece    = 64 << 10
	CompactionShare    = 6
	maxCompactionPause = 100 * time.Millisecond
)

var errInterrupted = errors.New("compaction was interrupted")

// CleanerLimits limits one compaction.
type CleanerLimits struct {
	MapBytes   int64   // the memory for keys
	LoadFactor float64 // the fraction of it that may be in use; above 0
	// Throttle gets the bytes that were read and written. It waits briefly, and returns how many of them that has paid
	// for: at least one. It may be nil.
	Throttle func(bytes int64) (paid int64)
	// Stopped reports whether the compaction should end early. It may be nil.
	Stopped func() bool
}

// workPiece is the work since the last pause.
type workPiece struct {
	began time.Time
	bytes int64 // read and written
}

// pause ends a piece. It returns an error if the run or its current copy has to be given up.
func (c *compaction) pause() error {
	rt := c.rewriter.dir.runtime
	// Each pause is proportional to the time that the preceding piece took. GOMAXPROCS alone does not give the number
	// of cores, because a node sets GOMAXPROCS higher than that number.
	pauses := max(float64(CompactionShare)/float64(min(runtime.NumCPU(), runtime.GOMAXPROCS(0)))-1, 0)
	rt.Sleep(min(time.Duration(pauses*float64(rt.Now().Sub(c.piece.began))), maxCompactionPause))
	return c.throttle()
}

// throttle is like pause, but waits only as long as the limit on bytes requires.
func (c *compaction) throttle() error {
	for {
		switch {
		case c.interrupted():
			return errInterrupted
		case c.rewriter.outdatedCopy() != nil:
			return errRetired
		case c.limits.Throttle == nil || c.piece.bytes == 0:
			c.piece = workPiece{began: c.rewriter.dir.runtime.Now()}
			return nil
		}
		c.piece.bytes -= c.limits.Throttle(c.piece.bytes)
	}
}

func (c *compaction) interrupted() bool {
	stopped := c.limits.Stopped != nil && c.limits.Stopped()
	return stopped || c.truncated() || c.log.usable() != nil
}

// truncated reports whether the map may name records that are gone.
func (c *compaction) truncated() bool { return c.rewriter.truncatedTo.Load() < c.sealedEnd }

// groupCopy is the copy that a compaction is making.
type groupCopy struct {
	of   []*segment
	done sync.WaitGroup // until the copy has replaced the segments, or is removed
}

// beginCopy announces the copy of a group, before any of it is read.
func (r *Rewriter) beginCopy(group []*segment) (end func()) {
	current := &groupCopy{of: group}
	current.done.Add(1)
	r.copying.Store(current)
	return func() {
		r.copying.Store(nil)
		current.done.Done()
	}
}

// outdatedCopy returns the copy in progress if it may have records that the log no longer has, and otherwise nil.
// Compaction gives up such a copy at its next pause.
func (r *Rewriter) outdatedCopy() *groupCopy {
	if current := r.copying.Load(); current != nil && !r.inLog(current.of) {
		return current
	}
	return nil
}

// inLog reports whether all segments of a group still belong to the log.
func (r *Rewriter) inLog(group []*segment) bool {
	list := r.log.list()
	list = list[findSegment(list, group[0].base):]
	return len(list) >= len(group) && slices.Equal(list[:len(group)], group)
}
