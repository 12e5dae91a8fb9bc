package consumer

import (
	"container/list"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/broker/group/member"
)

const (
	// maxPendingBytes limits the memory for member ids that a machine has assigned, but that no client has joined with
	// yet. Above this limit, the machine forgets the oldest ids. The affected clients get new ids when they join.
	maxPendingBytes = 1 << 20
	pendingBytes    = 500
)

// pendingID is a member id that was assigned to a client that has not joined with it yet (KIP-394).
type pendingID struct {
	group *classicGroup
	id    string
	stop  func()        // stops the timer that expires the id
	place *list.Element // its element in Machine.pending
}

func (p *pendingID) size() int { return pendingBytes + len(p.id) }

// addPendingID stores a member id until the client joins with it or the timeout expires.
func (g *classicGroup) addPendingID(d *decision, id string, timeout time.Duration) {
	m := g.machine
	p := &pendingID{group: g, id: id}
	p.stop = m.Host.After(timeout, func(d *decision) { p.forget(d) })
	p.place = m.pending.PushBack(p)
	g.pendingIDs[id] = p
	for m.pendingBytes += p.size(); m.pendingBytes > maxPendingBytes; {
		m.pending.Front().Value.(*pendingID).forget(d)
	}
}

// forget removes an id that the client has not used.
func (p *pendingID) forget(d *decision) {
	p.group.removePendingID(p.id)
	p.group.completeIfAllJoined(d)
	p.group.machine.removeIfUnused(p.group)
}

// removePendingID removes a pending member id. It returns false if the id is not pending.
func (g *classicGroup) removePendingID(id string) bool {
	p := g.pendingIDs[id]
	if p == nil {
		return false
	}
	p.stop()
	delete(g.pendingIDs, id)
	g.machine.pending.Remove(p.place)
	g.machine.pendingBytes -= p.size()
	return true
}

// newUUID returns a random UUID (RFC 9562, version 4), as in Kafka's member ids.
func newUUID(h member.Host) string {
	hi, lo := h.Uint64(), h.Uint64()
	hi = hi&^0xf000 | 0x4000
	lo = lo&^(3<<62) | 2<<62
	return fmt.Sprintf("%08x-%04x-%04x-%04x-%012x", hi>>32, hi>>16&0xffff, hi&0xffff, lo>>48, lo&0xffffffffffff)
}
