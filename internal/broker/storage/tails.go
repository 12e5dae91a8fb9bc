package storage

import (
	"fmt"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

// A small append goes to the journal before it is acknowledged, so the segment's file does not need it yet. It stays in
// the memory of the file's vfs.Tail, from where the journal, followers and consumers copy it. The tail is written when it
// is full, when the file is synced, sealed or closed, and at the latest after tailDelay.
//
// A killed process loses the tails, and the next one restores their durable part from the journal, as after a power
// cut. An append that may be acknowledged before its sync must survive a kill, and is therefore never held.
const (
	tailDelay = time.Second
	// maxTails limits the memory for the tails of a directory to 16 MiB.
	maxTails = 256
	// maxHeldAppend is the size of the largest append that is held. Larger ones gain too little for the extra copy.
	maxHeldAppend = vfs.MaxTail / 4
)

// tails lends memory to the tails of a directory's logs.
type tails struct {
	loop    loop.Loop
	health  *health
	reserve *vfs.Reserve
	memory  *memory.Pool // nil means no limit other than maxTails

	mu      sync.Mutex
	holding []*vfs.Tail // while there are any, dropAll is scheduled
}

// Admit leaves half of the pool to its other users.
func (t *tails) Admit(tail *vfs.Tail) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.holding) == maxTails || t.memory != nil && t.memory.Free() < t.memory.Limit()/2 {
		return false
	}
	t.memory.Add(vfs.MaxTail)
	if t.holding = append(t.holding, tail); len(t.holding) == 1 {
		t.loop.After(tailDelay, t.dropAll)
	}
	return true
}

// WriteHeld takes the directory offline if the write fails, because the records may have been acknowledged. The journal
// then keeps them for the next start. The reserve is for a block that the file shares with a copy.
func (t *tails) WriteHeld(write func() error) error {
	err := t.reserve.Use(write)
	if err != nil {
		t.health.fail(fmt.Errorf("write the end of a log: %w", err))
	}
	return err
}

func (t *tails) dropAll() {
	t.mu.Lock()
	holding := t.holding
	t.holding = nil
	t.mu.Unlock()
	for _, tail := range holding {
		tail.Drop()
		t.memory.Add(-vfs.MaxTail)
	}
}

// hold appends the staged batches to the tail of the segment's file, if they may wait there.
func (w *appender) hold(file vfs.File) bool {
	tail, ok := file.(*vfs.Tail)
	return ok && w.deferred && w.bytes <= maxHeldAppend &&
		tail.Hold(w.log.buffers, w.position, int(min(w.options.SegmentBytes/4, vfs.MaxTail)), &w.log.dir.tails)
}

// openByName opens the segment's file anew, after its tail has been written.
func (s *segment) openByName() (vfs.File, error) {
	if err := s.flushTail(); err != nil {
		return nil, err
	}
	return s.fs.Open(s.path + logSuffix)
}

// flushTail makes the segment's file complete.
func (s *segment) flushTail() error {
	f := s.file.Load()
	if f == nil || !f.Retain() {
		return nil
	}
	defer f.Release()
	_, err := withoutTail(f.File)
	return err
}

// withoutTail returns the file behind a tail, after the tail has been written. Both share their references.
func withoutTail(file vfs.File) (vfs.File, error) {
	if tail, ok := file.(*vfs.Tail); ok {
		return tail.File, tail.Flush()
	}
	return file, nil
}
