package replica

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// maxFetchers is the highest num.replica.fetchers that has an effect. Each has two lanes.
const maxFetchers = peer.RecordClasses / 2

// lane identifies a fetcher, which has its own connection, fetch session and loop.
type lane struct {
	leader  kafka.NodeID
	number  int  // see spread.go
	backlog bool // see backlog.go
}

func (l lane) class() peer.Class {
	if l.backlog {
		return peer.RecordClass(maxFetchers + l.number)
	}
	return peer.RecordClass(l.number)
}

func (l lane) compare(other lane) int {
	return cmp.Or(cmp.Compare(l.leader, other.leader), cmp.Compare(l.class(), other.class()))
}

// lane returns the lane in which a follower belongs. The partition's lock is held.
func (p *Partition) lane() lane {
	backlog := p.hasBacklog()
	return lane{leader: p.leader, number: p.fetcherNumber(backlog), backlog: backlog}
}

// link connects this node with a leader in one lane. The two lanes with the same number share their reporter.
type link struct {
	fetcher  *fetcher
	reporter *reporter
}

// link finds or creates the link of a lane.
func (m *Manager) link(in lane) *link {
	m.linking.Lock()
	defer m.linking.Unlock()
	if m.links[in] == nil {
		r := newReporter(m, in.leader)
		for _, backlog := range []bool{false, true} {
			l := lane{leader: in.leader, number: in.number, backlog: backlog}
			m.links[l] = &link{fetcher: newFetcher(m, l, r), reporter: r}
		}
	}
	return m.links[in]
}

// follow moves a partition to the fetcher of its lane, and makes that look at it. If this node is not a follower of the
// partition, follow only removes the partition from its previous fetcher.
func (m *Manager) follow(p *Partition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m.followLocked(p)
}

// followLocked is follow for callers that hold the partition's lock, which keeps the fetchers' queues in the order of the moves.
func (m *Manager) followLocked(p *Partition) {
	if m.network == nil || m.stopped.Load() {
		return
	}
	before := p.fetcher.Load()
	if before == nil || before.leader != p.leader {
		p.leaderWatermark = -1
	}
	var next *fetcher
	if p.leader != kafka.NoNode && p.follows(p.leader) {
		next = m.link(p.lane()).fetcher
	} else {
		m.ranks.release(p)
	}
	p.fetcher.Store(next)
	if before != nil && before != next {
		before.remove(p)
	}
	if next != nil {
		next.add(p, p.leaderWatermark)
	}
}

// checkLane moves a follower that belongs in another lane by now. The partition's lock is held.
func (p *Partition) checkLane() {
	if f := p.fetcher.Load(); f != nil && f.lane != p.lane() {
		p.manager.followLocked(p)
	}
}

// allLinks returns the links to all leaders that this node follows or has followed, in a fixed order.
func (m *Manager) allLinks() (all []*link) {
	m.linking.Lock()
	defer m.linking.Unlock()
	for _, l := range slices.SortedFunc(maps.Keys(m.links), lane.compare) {
		all = append(all, m.links[l])
	}
	return all
}
