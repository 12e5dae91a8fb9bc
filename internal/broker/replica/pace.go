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
// replica that a reassignment adds, and counts only the bytes that bring the replica closer to its leader. For each
// offset by which the high watermark advances, the replica copies one offset for free. The unit is the offset, because
// a follower does not know the size of the records that it lacks.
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
	rate       int64 // 0 while no limit applies
	nextStep   time.Time
	watermark  int64 // the highest that is known; -1 for none
	free       int64 // the number of offsets that the replica may copy for free
	offsetSize int64 // bytes per offset in the last step
}

// wait returns how long a replica whose log ends at end has to wait before it asks again, or 0 if it may copy a step.
// rate is the result of moveRate, and watermark is -1 if it is unknown.
func (p *pace) wait(budget *moveBudget, rate, end, watermark int64, now time.Time) time.Duration {
	caughtUp := watermark >= 0 && end >= watermark
	if rate == 0 || caughtUp {
		*p = pace{}
		return 0
	}
	if rate != p.rate {
		*p = pace{rate: rate, nextStep: budget.charge(now, 0, rate), watermark: watermark}
	}
	if p.watermark >= 0 {
		p.free += max(watermark-p.watermark, 0)
	}
	p.watermark = max(p.watermark, watermark)
	return min(max(p.nextStep.Sub(now), 0), throttlePause)
}

// step narrows the limits of a read to one step. A step has at least one batch, unless the response is full.
func (p *pace) step(maxBytes int, atLeastOne bool) (int, bool) {
	if p.rate == 0 {
		return maxBytes, atLeastOne
	}
	freeBytes := min(p.free, int64(maxBytes)) * p.offsetSize
	return int(min(int64(maxBytes), p.rate/stepsPerSecond+freeBytes)), atLeastOne || maxBytes > 0
}

// copied counts a step.
func (p *pace) copied(budget *moveBudget, bytes int, offsets int64, now time.Time) {
	if p.rate == 0 || bytes == 0 || offsets <= 0 {
		return
	}
	free := min(p.free, offsets)
	p.free -= free
	p.offsetSize = max(int64(bytes)/offsets, 1)
	if free < offsets {
		paidShare := float64(offsets-free) / float64(offsets)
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
