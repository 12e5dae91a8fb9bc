package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A consumer that states its rack reads from the replica in that rack (KIP-392). It asks the leader, which names the follower.
//
// The consumer then stays with the follower for minutes. If the follower fell behind or lost touch with the leader, it would
// go on answering that there is nothing new. An error does not help, because some clients only refresh their metadata, find
// the same leader, and ask the same follower again. So the follower names the leader as the preferred replica, which all
// clients obey. For each reason to do so, the leader has a matching reason not to name the follower. Otherwise, the two would
// pass the consumer back and forth.

const (
	// A follower is cut off if its fetch is overdue by this long. The leader gives up on it first.
	overdueForLeader   = 2 * time.Second
	overdueForFollower = 3 * time.Second
	// consumerMemory is how long a follower assumes that consumers read from it after it has answered one.
	consumerMemory = time.Minute
)

// replicaInRack returns a follower in the client's rack that can serve the offset. It returns NoNode if there is none, or if the
// leader is in that rack, too. The partition's lock is held.
func (p *Partition) replicaInRack(rack string, offset int64) kafka.NodeID {
	m := p.manager
	if !p.settings.Load().FetchFromFollower || m.ownRack() == rack || offset < p.log.Load().LogStart() {
		return kafka.NoNode
	}
	image, now := m.image.Load(), m.rt.Now()
	best, end := kafka.NodeID(kafka.NoNode), int64(-1)
	for i := range p.lead.Followers {
		f := &p.lead.Followers[i]
		b := image.Broker(f.ID)
		isNear := b.Active() && b.Rack == rack
		keepsUp := f.Fetched && slices.Contains(p.lead.ISR, f.ID) && now.Sub(f.LastFetch) < m.fetching.Wait+overdueForLeader
		hasOffset := max(f.LogStart, f.LocalStart) <= offset && offset <= f.Validated
		if isNear && keepsUp && hasOffset && f.Validated > end {
			best, end = f.ID, f.Validated
		}
	}
	return best
}

// servesRack reports whether this follower should go on serving a consumer that the leader has sent to it. The partition's lock
// is held, and the log is open.
func (p *Partition) servesRack(offset int64) bool {
	m, log, f := p.manager, p.log.Load(), p.fetcher.Load()
	inTouch := f != nil && f.answeredAt.isWithin(m.fetching.Wait+overdueForFollower, m.rt.Now())
	keepsUp := inTouch && slices.Contains(p.state.ISR, m.node)
	return keepsUp && log.LogStart() <= offset && offset <= log.End()
}

// servesConsumers reports whether consumers in this node's rack read from its follower replicas.
func (m *Manager) servesConsumers(now time.Time) bool {
	return m.servedAsFollowerAt.isWithin(consumerMemory, now)
}

// moment is a time that any goroutine may set and read. Its zero value is long ago.
type moment struct{ unixMs atomic.Int64 }

func (m *moment) set(now time.Time) { m.unixMs.Store(now.UnixMilli()) }

func (m *moment) isWithin(d time.Duration, now time.Time) bool {
	return now.UnixMilli()-m.unixMs.Load() < d.Milliseconds()
}

func (m *Manager) ownRack() string { return m.rackOf(m.node) }

func (m *Manager) rackOf(id kafka.NodeID) string {
	if b := m.image.Load().Broker(id); b != nil {
		return b.Rack
	}
	return ""
}

// RackBytes counts the bytes of the record batches that a node has sent, by where the receiver is.
type RackBytes struct{ same, other, unknown atomic.Int64 }

func (b *RackBytes) add(from, to string, bytes int) {
	switch {
	case from == "" || to == "":
		b.unknown.Add(int64(bytes))
	case from == to:
		b.same.Add(int64(bytes))
	default:
		b.other.Add(int64(bytes))
	}
}

// Load returns the counts.
func (b *RackBytes) Load() wire.RackBytes {
	return wire.RackBytes{SameRack: b.same.Load(), OtherRack: b.other.Load(), Unknown: b.unknown.Load()}
}

// countByRack counts the bytes of a response.
func (r *FetchRequest) countByRack(bytes int) {
	m := r.manager
	switch {
	case bytes == 0:
	case r.Follower != nil:
		m.Stats.ToFollowers.add(m.ownRack(), m.rackOf(r.Follower.ID), bytes)
	default:
		m.Stats.ToConsumers.add(m.ownRack(), r.Rack, bytes)
	}
}

// CountSharedByRack counts bytes that a share consumer has read. Its requests state no rack.
func (m *Manager) CountSharedByRack(bytes int) { m.Stats.ToConsumers.unknown.Add(int64(bytes)) }
