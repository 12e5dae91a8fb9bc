// Package warmup knows how far an instance's standbys are, and decides when a warm-up is over. It has no clock and no client.
package warmup

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/streams/internal/engine"
)

// A warm-up is a standby for a task that will move here (see package affinity). The instance decides when it is over.
//
// A fixed number of records would be a poor measure, because they can take any time to read, and a busy changelog is always some
// records ahead. So a copy has caught up once a fetch has brought all that the broker had. What remains was written during that
// fetch. A warm-up may take any time while it gains on its changelogs. If it stops gaining, the instance takes the task anyway,
// because only that stops the writes.

// TaskID identifies a task.
type TaskID = engine.TaskID

// Patience is how long a warm-up may fail to get closer to the end of its changelogs.
const Patience = time.Minute

// Progress says how far the standbys and warm-ups are. It has its own lock, because heartbeats must not wait for a disk.
type Progress struct {
	mu      sync.Mutex
	lags    map[TaskID]int64 // the offsets that each open copy has yet to read
	warmups map[TaskID]*warmup
}

type warmup struct {
	leastLag int64
	gainedAt time.Time // when leastLag last fell
	isOver   bool      // it has caught up or was abandoned
}

// NewProgress returns the progress of an instance without copies.
func NewProgress() *Progress {
	return &Progress{lags: map[TaskID]int64{}, warmups: map[TaskID]*warmup{}}
}

// SetWarmups says which copies are warm-ups.
func (p *Progress) SetWarmups(tasks []TaskID, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.warmups, func(id TaskID, _ *warmup) bool { return !slices.Contains(tasks, id) })
	for _, id := range tasks {
		if p.warmups[id] == nil {
			lag, isOpen := p.lags[id]
			p.warmups[id] = &warmup{leastLag: math.MaxInt64, gainedAt: now, isOver: isOpen && lag == 0}
		}
	}
}

// SetLag notes how many offsets an open copy has yet to read.
func (p *Progress) SetLag(id TaskID, lag int64, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lags[id] = lag
	if w := p.warmups[id]; w != nil && lag < w.leastLag {
		w.leastLag, w.gainedAt = lag, now
		w.isOver = w.isOver || lag == 0
	}
}

// ForgetLag is called when a copy is no longer kept up to date.
func (p *Progress) ForgetLag(id TaskID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.lags, id)
}

// ForgetWarmup is called when a copy is closed, or its task takes it over.
func (p *Progress) ForgetWarmup(id TaskID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.warmups, id)
}

// AbandonStalled ends the warm-ups that have stopped gaining, and returns their tasks.
func (p *Progress) AbandonStalled(now time.Time) (tasks []TaskID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, w := range p.warmups {
		if !w.isOver && now.Sub(w.gainedAt) > Patience {
			w.isOver = true
			tasks = append(tasks, id)
		}
	}
	return tasks
}

// AreOver reports whether all these tasks have finished warming up.
func (p *Progress) AreOver(tasks []TaskID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !slices.ContainsFunc(tasks, func(id TaskID) bool { return p.warmups[id] == nil || !p.warmups[id].isOver })
}

// WarmupTasks returns the sorted tasks that warm up, or have done so.
func (p *Progress) WarmupTasks() []TaskID {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.SortedFunc(maps.Keys(p.warmups), TaskID.Compare)
}

// Report returns the lags, with 0 for a warm-up that is over.
func (p *Progress) Report() map[TaskID]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	lags := maps.Clone(p.lags)
	for id, w := range p.warmups {
		if w.isOver {
			lags[id] = 0
		}
	}
	return lags
}
