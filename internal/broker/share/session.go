package share

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Special session epochs.
const (
	OpenEpoch  = 0  // the request opens a session
	FinalEpoch = -1 // the request closes the session
)

// session is the share session of one member on this node. It remembers the partitions that the member reads, and ends
// with the connection on which it was opened.
type session struct {
	member
	g          *group
	connection *Connection
	account    *account // of the client that opened it; nil once the session is closed
	epoch      int32    // of the next request

	subscriptions []*subscription
	byID          map[PartitionID]*subscription
	fetch         *fetch // the latest request, until it is answered
}

// member is a share group member, as the holder of record locks.
type member struct {
	id    string
	holds map[PartitionID]*partition // the partitions in which it may hold records
}

// subscription is a partition in a session.
type subscription struct {
	id        PartitionID
	session   *session
	partition *partition  // nil if it is not loaded
	ready     bool        // the session may acquire records
	failure   kafka.Error // for the current fetch
}

// Connection is the state of one client connection. The zero value is a new connection.
type Connection struct {
	mu       sync.Mutex
	closed   bool
	sessions []*session
}

// maxConnectionSessions keeps one connection from taking all of the node's sessions. Clients use one session per
// connection.
const maxConnectionSessions = 32

// add binds a session to the connection, unless the connection is closed or has too many sessions.
func (c *Connection) add(s *session) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || len(c.sessions) >= maxConnectionSessions {
		return false
	}
	c.sessions = append(c.sessions, s)
	return true
}

func (c *Connection) remove(s *session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sessions = slices.DeleteFunc(c.sessions, func(other *session) bool { return other == s })
}

// Close ends the sessions that were opened on the connection, and releases their records.
func (c *Connection) Close() {
	c.mu.Lock()
	sessions := c.sessions
	c.closed, c.sessions = true, nil
	c.mu.Unlock()
	for _, s := range sessions {
		s.g.loop.Do(func() {
			if s.connection == c {
				s.close()
				s.g.forgetIfUnused(0)
			}
		})
	}
}

// openSession opens a session. If the member already has one, the new session replaces it and keeps its locks.
func (g *group) openSession(id, client string, c *Connection) (*session, kafka.Error) {
	s, a := g.sessions[id], g.m.openAccount(client)
	if (s == nil || s.account != a) && a.sessions.Load() > 0 && g.m.Sessions() < int64(g.m.MaxSessions) && !a.mayOpenSession() {
		defer a.close()
		return nil, kafka.Error{Code: kafka.ShareSessionLimitReached, Message: fmt.Sprintf("The %d share sessions of %s use all that one client may "+
			"use on this broker. Close some of them, or raise group.share.max.share.sessions or the broker's memory.",
			a.sessions.Load(), client)}
	}
	if s == nil {
		if g.m.sessions.Add(1) > int64(g.m.MaxSessions) || !a.hasMemory(maxForSessions) {
			g.m.sessions.Add(-1)
			a.close()
			return nil, kafka.Error{Code: kafka.ShareSessionLimitReached}
		}
		s = &session{g: g, member: member{strings.Clone(id), map[PartitionID]*partition{}},
			byID: map[PartitionID]*subscription{}}
		g.sessions[s.id] = s
	}
	s.interrupt()
	s.forget(func(PartitionID) bool { return true })
	s.chargeTo(a)
	if s.connection != nil {
		s.connection.remove(s)
	}
	if s.connection, s.epoch = c, 1; !c.add(s) {
		s.close()
		return nil, kafka.Error{Code: kafka.ShareSessionLimitReached}
	}
	return s, kafka.Error{}
}

func (s *session) size() int64 { return sessionBytes + int64(len(s.id)+len(s.g.id)) }

// findSession returns the session for a request that does not open one, and advances its epoch.
func (g *group) findSession(id string, epoch int32) (*session, kafka.ErrorCode) {
	s := g.sessions[id]
	switch {
	case s == nil:
		return nil, kafka.ShareSessionNotFound
	case epoch != FinalEpoch && epoch != s.epoch:
		return nil, kafka.InvalidShareSessionEpoch
	}
	s.epoch = s.epoch%math.MaxInt32 + 1
	s.interrupt()
	return s, kafka.None
}

// interrupt ends the session's previous fetch if it is still waiting for records.
func (s *session) interrupt() {
	if f := s.fetch; f != nil {
		if s.fetch = nil; f.waiting {
			f.finish()
		}
	}
}

// close ends the session and releases its records.
func (s *session) close() {
	s.interrupt()
	s.connection.remove(s)
	s.connection = nil
	delete(s.g.sessions, s.id)
	s.g.m.sessions.Add(-1)
	for _, id := range slices.SortedFunc(maps.Keys(s.holds), PartitionID.compare) {
		if p := s.holds[id]; p != nil && p.checkLeader() {
			p.release(&s.member)
		}
	}
	s.forget(func(PartitionID) bool { return true })
	s.chargeTo(nil)
}

func (id PartitionID) compare(other PartitionID) int {
	return cmp.Or(bytes.Compare(id.Topic[:], other.Topic[:]), cmp.Compare(id.Number, other.Number))
}

// subscribe adds a partition to the session, and reports whether there was memory for it.
func (s *session) subscribe(id PartitionID) bool {
	if s.byID[id] != nil {
		return true
	}
	// An unknown partition may have just been created, so it stays in the session. But unknown partitions must not
	// take the memory that other sessions need.
	if !s.account.hasMemory(maxForSessions) ||
		!s.account.hasMemory(maxForUnknown) && s.g.m.Image().TopicByID(id.Topic).Partition(id.Number) == nil {
		return false
	}
	sub := &subscription{id: id, session: s}
	s.byID[id], s.subscriptions = sub, append(s.subscriptions, sub)
	s.account.charge(subscriptionBytes)
	return true
}

// forget removes partitions from the session. The member keeps its record locks in these partitions, and can still
// acknowledge the locked records.
func (s *session) forget(selected func(PartitionID) bool) {
	s.subscriptions = slices.DeleteFunc(s.subscriptions, func(sub *subscription) bool {
		if !selected(sub.id) {
			return false
		}
		sub.detach()
		delete(s.byID, sub.id)
		s.account.charge(-subscriptionBytes)
		return true
	})
}

// attach connects the subscription to a share partition.
//
// The partition may have been loaded before an administrator reset the group's offsets. The partition would notice the
// reset only on its next write to the share coordinator. A new subscription therefore forces a write, and acquires
// records only after that write has succeeded.
func (sub *subscription) attach(p *partition) {
	sub.partition, p.subscribers = p, append(p.subscribers, sub)
	var await func(kafka.Error)
	await = func(f kafka.Error) {
		switch {
		case sub.partition != p:
		case f.Code == kafka.None:
			sub.ready = true
		default:
			p.afterWrite(await)
		}
	}
	if p.loaded {
		p.window.dirty = true
		p.wake()
	}
	p.afterWrite(await)
}

func (sub *subscription) detach() {
	if p := sub.partition; p != nil {
		p.subscribers = slices.DeleteFunc(p.subscribers, func(other *subscription) bool { return other == sub })
		sub.partition, sub.ready = nil, false
		p.wake() // the partition may no longer be needed
	}
}
