package streams

import (
	"context"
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

// warmupPatience is how long a warm-up may fail to get closer to the end of its changelogs.
const warmupPatience = time.Minute

// handoverCommitInterval applies while a task of this instance warms up elsewhere. Rows reach the changelogs only with a commit,
// and the task stands still while its next owner reads those of the last one.
const handoverCommitInterval = time.Second

// copyProgress says how far the standbys and warm-ups are. It has its own lock, because heartbeats must not wait for a disk.
type copyProgress struct {
	mu      sync.Mutex
	lags    map[taskID]int64 // the offsets that each open copy has yet to read
	warmups map[taskID]*warmup
}

type warmup struct {
	leastLag int64
	gainedAt time.Time // when leastLag last fell
	isOver   bool      // it has caught up or was abandoned
}

func newCopyProgress() *copyProgress {
	return &copyProgress{lags: map[taskID]int64{}, warmups: map[taskID]*warmup{}}
}

// setWarmups says which copies are warm-ups.
func (p *copyProgress) setWarmups(tasks []taskID, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.warmups, func(id taskID, _ *warmup) bool { return !slices.Contains(tasks, id) })
	for _, id := range tasks {
		if p.warmups[id] == nil {
			lag, isOpen := p.lags[id]
			p.warmups[id] = &warmup{leastLag: math.MaxInt64, gainedAt: now, isOver: isOpen && lag == 0}
		}
	}
}

func (p *copyProgress) setLag(id taskID, lag int64, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lags[id] = lag
	if w := p.warmups[id]; w != nil && lag < w.leastLag {
		w.leastLag, w.gainedAt = lag, now
		w.isOver = w.isOver || lag == 0
	}
}

// forgetLag is called when a copy is no longer kept up to date.
func (p *copyProgress) forgetLag(id taskID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.lags, id)
}

func (p *copyProgress) forgetWarmup(id taskID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.warmups, id)
}

// abandonStalled ends the warm-ups that have stopped gaining, and returns their tasks.
func (p *copyProgress) abandonStalled(now time.Time) (tasks []taskID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, w := range p.warmups {
		if !w.isOver && now.Sub(w.gainedAt) > warmupPatience {
			w.isOver = true
			tasks = append(tasks, id)
		}
	}
	return tasks
}

// areOver reports whether all these tasks have finished warming up.
func (p *copyProgress) areOver(tasks []taskID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !slices.ContainsFunc(tasks, func(id taskID) bool { return p.warmups[id] == nil || !p.warmups[id].isOver })
}

func (p *copyProgress) warmupTasks() []taskID {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.SortedFunc(maps.Keys(p.warmups), taskID.Compare)
}

// report returns the lags, with 0 for a warm-up that is over.
func (p *copyProgress) report() map[taskID]int64 {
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

// lags returns what the assignor needs to know for warm-ups: the lag of each copy, and of each task that has most of its restore
// ahead of it. Such a task gains nothing by staying here while another instance warms it up.
func (s *session) lags() map[taskID]int64 {
	lags := s.standbys.progress.report()
	for _, p := range s.restorer.allProgress() {
		if p.Remaining > p.Restored {
			lags[taskID(p.ID)] = p.Remaining
		}
	}
	return lags
}

// followCopies keeps the copies that the group has assigned, and asks for the tasks that have warmed up. The caller holds mu.
func (s *session) followCopies(ctx context.Context) {
	g, copies := s.group.Load(), s.standbys
	if g == nil {
		return
	}
	if copies.hasStaleCopy.Swap(false) || g != copies.followed {
		copies.followed, copies.hasAsked = g, false
		warmups := copies.warmupsIn(g)
		copies.progress.setWarmups(warmups, time.Now())
		copies.update(ctx, slices.DeleteFunc(engine.Union(g.Standbys, warmups), func(id taskID) bool { return !s.hasSubtopology(id) }))
	}
	for _, id := range copies.progress.abandonStalled(time.Now()) {
		s.counts.abandonedWarmups++
		s.logger.Warn("a warm-up does not catch up, so its task moves now and stops while it restores: "+
			"check this instance's network and disk", "task", id, "no_gain_for", warmupPatience)
	}
	if len(g.Warmups) == 0 || copies.hasAsked || !copies.progress.areOver(g.Warmups) {
		return
	}
	copies.hasAsked = true
	s.logger.Debug("warmed up", "tasks", g.Warmups)
	if s.member != nil {
		s.member.requestHeartbeat()
	} else {
		s.client.ForceRebalance()
	}
}

// hasSubtopology is false for some tasks of a leader that runs another version.
func (s *session) hasSubtopology(id taskID) bool {
	return len(s.layout.Load().topics[id.Subtopology]) > 0
}
