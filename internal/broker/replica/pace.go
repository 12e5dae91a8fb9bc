package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// Kafka's throttle (throttle.go) needs a person: it covers only listed replicas, and a move never ends if producers
// write faster than its rate. The cluster also moves replicas by itself, so replica.move.bytes.per.second covers every
// replica that a reassignment adds, and counts only the bytes that bring the replica closer to its leader. Whatever
// the leader's log grows by, the replica copies for free. The leader measures that in bytes. A follower does not know
// the size of the records that it lacks, and measures in offsets, so its limit is loose if old records are the larger.
//
// A node has one budget for sending and one for receiving. A replica copies a small step, and then waits until the debt
// that the budget had at that moment is paid. So the moves take turns, evenly spaced, and a response that also has
// records for in-sync replicas stays small. A replica that has reached the high watermark never waits, because
// producers may already be waiting for it.

const (
	// stepsPerSecond is the number of steps into which a leader divides the rate.
	stepsPerSecond = 100
	// moveBurst is how much lost time the moves may make up for.
	moveBurst = 50 * time.Millisecond
)

// moveBudget is shared by all moves of a node in one direction.
type moveBudget struct {
	mu     sync.Mutex
	bucket quota.Bucket
}

// charge counts bytes against a rate, and returns when the debt is paid.
func (b *moveBudget) charge(now time.Time, bytes, rate int64) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return now.Add(b.bucket.Charge(float64(bytes), float64(rate), moveBurst, now))
}

// pace is the state of one moving replica, on its leader or on its own node. The zero value sets no limit.
type pace struct {
	rate     int64 // 0 while no limit applies
	nextStep time.Time
	length   int64 // of the leader's log when last seen, in units: bytes or offsets; -1 if unknown
	free     int64 // the number of units that the replica may copy for free
}

// wait returns how long a replica has to wait before it asks again, or 0 if it may copy a step. rate is the result of
// moveRate, and length is that of the leader's log.
func (p *pace) wait(budget *moveBudget, rate, length int64, caughtUp bool, now time.Time) time.Duration {
	if rate == 0 || caughtUp {
		*p = pace{}
		return 0
	}
	if rate != p.rate {
		*p = pace{rate: rate, nextStep: budget.charge(now, 0, rate), length: length}
	}
	if p.length >= 0 {
		p.free += max(length-p.length, 0)
	}
	p.length = length
	return min(max(p.nextStep.Sub(now), 0), throttlePause)
}

// step narrows the limits of a leader's read to one step. A step has at least one batch, unless the response is full.
func (p *pace) step(maxBytes int, atLeastOne bool) (int, bool) {
	if p.rate == 0 {
		return maxBytes, atLeastOne
	}
	return int(min(int64(maxBytes), p.rate/stepsPerSecond+p.free)), atLeastOne || maxBytes > 0
}

// copied counts a step.
func (p *pace) copied(budget *moveBudget, bytes int, units int64, now time.Time) {
	if p.rate == 0 || bytes == 0 || units <= 0 {
		return
	}
	free := min(p.free, units)
	p.free -= free
	if free < units {
		paidShare := float64(units-free) / float64(units)
		p.nextStep = budget.charge(now, int64(float64(bytes)*paidShare), p.rate)
	}
}

// moveRate returns replica.move.bytes.per.second if it applies to a replica, or else 0. The partition's lock is held.
func (p *Partition) moveRate(replica kafka.NodeID) int64 {
	moving := p.state != nil && slices.Contains(p.state.Adding, replica) && !slices.Contains(p.state.ISR, replica)
	if !moving {
		return 0
	}
	t := &p.settings.Load().Throttle
	if t.Leader.has(p.Partition, p.leader) || t.Follower.has(p.Partition, replica) {
		return 0
	}
	return max(t.MoveRate, 0)
}
