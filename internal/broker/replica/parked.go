package replica

import (
	"slices"

	"github.com/gregorhq/gregor/internal/base/loop"
)

// waiter is a fetch request or a watcher that a partition wakes when there may be something new to read.
// It leaves that reading to the workers, unless they are nil.
type waiter interface{ wake(workers *loop.Pool) }

// parked has the waiters of a partition, whose lock guards it. Consumers wait for the high watermark to advance, and
// followers also wait for the log to grow.
type parked struct {
	consumers, followers waiters
	// Incremental requests wait through their sessions; see changes.go.
	consumerSessions, followerSessions subscribers
}

// like returns the list in which a request waits.
func (p *parked) like(r *FetchRequest) *waiters {
	if r.Follower != nil {
		return &p.followers
	}
	return &p.consumers
}

// sessionsLike returns the list in which a request's session waits. It needs no lock.
func (p *parked) sessionsLike(r *FetchRequest) *subscribers {
	if r.Follower != nil {
		return &p.followerSessions
	}
	return &p.consumerSessions
}

// wakeAll queues a wakeup for all waiters, so that they read again.
func (p *parked) wakeAll(done *completions) {
	p.wakeConsumers(done)
	p.wakeFollowers(done)
}

// wakeConsumers is like wakeAll, for a change that does not concern followers.
func (p *parked) wakeConsumers(done *completions) {
	done.fetches = append(done.fetches, p.consumers...)
	p.consumerSessions.notify(done)
}

// wakeFollowers is like wakeAll, for records that are not committed yet.
func (p *parked) wakeFollowers(done *completions) {
	done.fetches = append(done.fetches, p.followers...)
	p.followerSessions.notify(done)
}

// wakeSessions is like wakeAll, for a change that a request without a session finds in its last read.
func (p *parked) wakeSessions(done *completions) {
	p.consumerSessions.notify(done)
	p.followerSessions.notify(done)
}

type waiters []waiter

func (list *waiters) add(w waiter) { *list = append(*list, w) }

// remove may change the order of the others.
func (list *waiters) remove(w waiter) {
	if i := slices.Index(*list, w); i >= 0 {
		last := len(*list) - 1
		(*list)[i], (*list)[last] = (*list)[last], nil
		*list = (*list)[:last]
	}
}
