package storage

import (
	"sync/atomic"
	"time"
)

const (
	// slowWrite separates network volumes from local SSDs, by the time of a small write that bypasses the page cache.
	slowWrite = 500 * time.Microsecond
	// writesPerSync is how many writes, one after the other, the sync of a file that has grown takes.
	writesPerSync = 3
	// slowWrites is how many slow writes in a row show that a disk's latency is high.
	slowWrites = 32
)

// diskLatency knows whether a disk is slow even at its best. One fast write settles the matter for a while, because a
// disk that is slow only when it is busy gains nothing from more writes.
type diskLatency struct {
	slowInARow atomic.Int32
	assumeHigh bool // see DirectoryConfig.SlowWrites
}

func (l *diskLatency) high() bool { return l.assumeHigh || l.slowInARow.Load() >= slowWrites }

// wroteFrame notes the time of a write to the journal, without its sync. A disk that is saturated from the start may never
// get a small frame, so a medium one counts if it is as slow for its size.
func (l *diskLatency) wroteFrame(took time.Duration, bytes int) {
	slowForItsSize := took >= slowWrite*time.Duration(bytes)/journalLimit
	l.note(took, bytes <= lightLoad && slowForItsSize)
}

// syncedFiles notes the time of a sync of segments.
func (l *diskLatency) syncedFiles(took time.Duration, files int, bytes int64) {
	l.note(took/writesPerSync, files <= 2 && bytes <= lightLoad)
}

// note ignores a slow write that was not small, because any disk takes long for that.
func (l *diskLatency) note(took time.Duration, small bool) {
	if took < slowWrite {
		l.slowInARow.Store(0)
	} else if small && l.slowInARow.Load() < slowWrites {
		l.slowInARow.Add(1)
	}
}
