package replica

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/broker/isr"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// FollowerWaits says how long a sample of records has waited for one follower alone, in all partitions that this node has led.
type FollowerWaits struct {
	Follower kafka.NodeID
	Count    int64
	Time     time.Duration
}

// followerNews sums up the news of followers for the metrics and the log. A slow node leaves thousands of ISRs at once,
// which makes one line.
type followerNews struct {
	mu     sync.Mutex
	waits  map[kafka.NodeID]FollowerWaits
	events []followerEvent // not logged yet
}

type followerEvent struct {
	follower   kafka.NodeID
	event      isr.Event
	first      kafka.TopicPartition
	partitions int
}

// collect takes the news of a partition's followers. The partition's lock is held.
func (n *followerNews) collect(p *Partition) {
	if p.lead == nil {
		return
	}
	for i := range p.lead.Followers {
		f := &p.lead.Followers[i]
		if news := f.TakeNews(); news != (isr.News{}) {
			n.add(f.ID, p.TopicPartition, news)
		}
	}
}

func (n *followerNews) add(follower kafka.NodeID, partition kafka.TopicPartition, news isr.News) {
	n.mu.Lock()
	defer n.mu.Unlock()
	sum := n.waits[follower]
	n.waits[follower] = FollowerWaits{Follower: follower, Count: sum.Count + news.Waits, Time: sum.Time + news.Waited}
	if news.Event == isr.NoEvent {
		return
	}
	for i := range n.events {
		if e := &n.events[i]; e.follower == follower && e.event == news.Event {
			e.partitions++
			return
		}
	}
	n.events = append(n.events, followerEvent{follower: follower, event: news.Event, first: partition, partitions: 1})
}

// log logs the events since its last call.
func (n *followerNews) log(logger *slog.Logger, limits isr.Limits) {
	n.mu.Lock()
	events := n.events
	n.events = nil
	n.mu.Unlock()
	const left = "follower left the ISR"
	for _, e := range events {
		logger := logger.With("follower", int(e.follower), "partitions", e.partitions, "first", e.first.String())
		switch e.event {
		case isr.LeftSlow:
			logger.Warn(left, "reason", "a record waited for it alone for replica.slow.evict.ms", "limit", limits.Slow)
		case isr.LeftLagging:
			logger.Warn(left, "reason", "it lacked records for replica.lag.time.max.ms", "limit", limits.Max)
		case isr.LeftUnasked:
			logger.Info(left, "reason", "the controller removed it, because its node stopped or was fenced")
		case isr.MissedAdmission:
			logger.Info("producers waited for a follower that did not join the ISR", "limit", limits.Slow)
		}
	}
}

// FollowerWaits returns the waits for each follower, sorted by its id.
func (m *Manager) FollowerWaits() (all []FollowerWaits) {
	n := &m.followerNews
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(n.waits)) {
		all = append(all, n.waits[id])
	}
	return all
}
