package group

import (
	"container/list"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Clients can create any number of groups, members and offsets, and the coordinator keeps all of them in memory.
// Machine therefore charges them to the Config.Memory pool. When the pool is exhausted, the coordinator rejects new
// groups, members and offsets, but existing ones keep working. The sizes are estimates.
const (
	groupBytes  = 700
	memberBytes = 700
	offsetBytes = 150
	// maxIDBytes limits the length of the ids that clients choose.
	maxIDBytes = 1 << 10
	// maxPendingBytes limits the memory for member ids that a machine has assigned, but that no client has joined with
	// yet. Above this limit, the machine forgets the oldest ids. The affected clients get new ids when they join.
	maxPendingBytes = 1 << 20
	pendingBytes    = 500
)

// use charges memory to the machine, or releases it if bytes is negative.
func (m *Machine) use(bytes int64) {
	m.used += bytes
	m.config.Memory.Add(bytes)
}

// The coordinator accepts a new group, offset or member only while the pool usage is below these limits, in percent.
// The limits for offsets and members are higher than the limit for groups, so that the consumers of existing groups can
// still restart after clients have created too many groups.
const (
	maxForGroups  = 85
	maxForOffsets = 95
	maxForMembers = 100
	maxForPending = 100 // for uncommitted transactional offsets that will replace existing offsets
)

// hasMemory reports whether pool usage is below the given share, in percent. For a new group, it ignores share and uses
// maxForGroups.
func (m *Machine) hasMemory(share int64, group string) bool { return m.hasMemoryFor(0, share, group) }

// hasMemoryFor is like hasMemory, but assumes that the given number of bytes is also in use.
func (m *Machine) hasMemoryFor(bytes, share int64, group string) bool {
	if m.config.Memory == nil {
		return true
	}
	g := m.groups[group]
	classic, ok := g.(*classicGroup)
	if (g == nil || ok && classic.generation == 0) && m.offsets[group] == nil {
		share = maxForGroups
	}
	return m.config.Memory.Used()+bytes < m.config.Memory.Limit()/100*share
}

// memberMemory tracks the memory used by a group's members, subscriptions and regular expressions.
type memberMemory struct {
	machine *Machine
	bytes   atomic.Int64 // may be read from any goroutine
}

// use charges n bytes to the group, or releases them if n is negative.
func (u *memberMemory) use(n int64) {
	u.bytes.Add(n)
	u.machine.use(n)
}

func (u *memberMemory) release()    { u.use(-u.used()) }
func (u *memberMemory) used() int64 { return u.bytes.Load() }

func (m *Machine) addGroup(g group) {
	m.mu.Lock()
	m.groups[g.name()] = g
	m.mu.Unlock()
	m.use(groupBytes + int64(len(g.name())))
	m.listed.Add(listedGroupBytes + int64(len(g.name())))
}

// dropGroup removes a group, if it exists. Clients with waiting requests have to rejoin.
func (m *Machine) dropGroup(id string) {
	g := m.groups[id]
	if g == nil {
		return
	}
	g.close(kafka.RebalanceInProgress)
	g.release()
	m.mu.Lock()
	delete(m.groups, id)
	m.mu.Unlock()
	m.use(-groupBytes - int64(len(id)))
	m.listed.Add(-listedGroupBytes - int64(len(id)))
}

// size estimates the memory for an offset. It returns 0 if o is nil.
func (o *offset) size() int64 {
	if o == nil {
		return 0
	}
	return offsetBytes + int64(len(o.metadata))
}

// size estimates the memory for the key of a pending offset.
func (p groupPartition) size() int64 { return offsetBytes + int64(len(p.group)+len(p.Topic)) }

// countMember updates the memory accounting after a member is added or changed.
func (g *classicGroup) countMember(m *member) {
	size := int64(memberBytes + len(m.id) + len(m.clientID) + len(m.assignment))
	for _, p := range m.protocols {
		size += int64(len(p.name) + len(p.metadata))
	}
	g.use(size - m.bytes)
	m.bytes = size
}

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
	p.stop = m.host.After(timeout, func(d *decision) { p.forget(d) })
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

// checkIDs rejects ids that are too long. It also rejects group ids that are not valid UTF-8, because metrics cannot
// contain them.
func checkIDs(group string, others ...string) kafka.ErrorCode {
	if len(group) > maxIDBytes || !utf8.ValidString(group) {
		return kafka.InvalidGroupID
	}
	for _, id := range others {
		if len(id) > maxIDBytes {
			return kafka.InvalidRequest
		}
	}
	return kafka.None
}
