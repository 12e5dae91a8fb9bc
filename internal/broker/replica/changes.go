package replica

import (
	"cmp"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A fetch session keeps requests and responses small. But if each request read all partitions of its session, one write
// beside thousands of idle partitions would cost thousands of reads. So a request reads only the active partitions.
//
// A partition becomes idle only when a read proves that the client has all of it: no error, no records left, and no
// offsets to report. Records that are withheld, whether by a throttle, a size limit, a delay or the bucket, therefore keep
// it active without any further mechanism. It becomes active again when
//
//   - a request names it;
//   - its replica changes. The session subscribes before each read, and the replica notifies with its lock held. So no
//     change falls between a read and the wait, and a fetch that follows an acknowledgement finds the record;
//   - the request has another viewpoint than the one before it, such as other permissions;
//   - the sweep reaches it (sweep.go).
//
// A notification ends its subscription, so a session that its client has abandoned costs a writer nothing more.
//
// Only a session's latest request reads; it makes an earlier one respond at once. The order of the locks is partition,
// session, subscribers.

// viewpoint holds all that the result of a read depends on, apart from the partition and the client's position in it.
type viewpoint struct {
	connection    uint32
	accessVersion int64
	follower      Follower
	rack          string
	readCommitted bool
	anyReplica    bool
}

func (r *FetchRequest) viewpoint() viewpoint {
	v := viewpoint{accessVersion: r.AccessVersion, rack: r.Rack, readCommitted: r.ReadCommitted, anyReplica: r.AnyReplica}
	if r.Connection != nil {
		v.connection = r.Connection.number
	}
	if r.Follower != nil {
		v.follower = *r.Follower
	}
	return v
}

// activate makes the next read include a partition. The session's lock is held.
func (s *fetchSession) activate(p *sessionPartition) {
	p.changed = true
	if !p.active && !p.forgotten {
		p.active = true
		s.active = append(s.active, p)
	}
}

// listActive sets the partitions that a request reads. The session's lock is held.
func (s *fetchSession) listActive(r *FetchRequest) {
	slices.SortFunc(s.active, func(a, b *sessionPartition) int { return cmp.Compare(a.turn, b.turn) })
	r.reading = slices.Grow(r.reading[:0], len(s.active))
	for _, p := range s.active {
		r.reading = append(r.reading, p.FetchPartition)
	}
}

// resolved remembers the replicas that a request has found, and that its client may read.
func (s *fetchSession) resolved(r *FetchRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest != r {
		return
	}
	for i := range r.reading {
		r.reading[i].entry.FetchPartition = r.reading[i]
	}
	s.timed = s.timed || r.timed
	r.timed = s.timed
}

// beginRead sets the partitions that a request reads next, and subscribes to their changes.
func (s *fetchSession) beginRead(r *FetchRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest != r {
		r.reading = r.reading[:0]
		return
	}
	for _, p := range s.active {
		p.changed = false
		p.avoidHungDisk()
		p.subscribe(r)
	}
	s.listActive(r)
}

// endRead makes the partitions idle in which a read has found nothing to do.
func (s *fetchSession) endRead(r *FetchRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range r.reading {
		want := &r.reading[i]
		switch p := want.entry; {
		case s.latest != r:
			s.activate(p) // the read may have given the leader an outdated position of its follower
		case !p.changed && want.isCurrent(&r.response.Results[i]):
			p.active = false
		}
	}
	s.dropIdle()
}

func (s *fetchSession) dropIdle() {
	s.active = slices.DeleteFunc(s.active, func(p *sessionPartition) bool { return !p.active })
}

// isCurrent reports whether a session's client has all that the partition can give it. The session's lock is held.
func (p *FetchPartition) isCurrent(result *wire.FetchResult) bool {
	return p.atEnd && !p.entry.isNews(result) && !p.missedUpdate(result)
}

// subscribe asks the replica for a notification of its next change. The session's lock is held.
func (p *sessionPartition) subscribe(r *FetchRequest) {
	if p.partition == nil {
		p.unsubscribe()
		return
	}
	if list := p.partition.parked.sessionsLike(r); list != p.subscribed {
		p.unsubscribe()
		p.subscribed = list
	}
	p.subscribed.add(p)
}

// unsubscribe needs the session's lock.
func (p *sessionPartition) unsubscribe() {
	if p.subscribed != nil {
		p.subscribed.remove(p)
		p.subscribed = nil
	}
}

// subscribers lists the sessions that wait for a replica's next change. It has its own lock, so that a session can end
// while a hung disk holds the partition's.
type subscribers struct {
	mu    sync.Mutex
	first *sessionPartition
}

// subscription is a place among subscribers, whose lock guards it.
type subscription struct {
	listed         bool
	previous, next *sessionPartition
}

func (l *subscribers) add(p *sessionPartition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.listed {
		return
	}
	p.subscription = subscription{listed: true, next: l.first}
	if l.first != nil {
		l.first.previous = p
	}
	l.first = p
}

func (l *subscribers) remove(p *sessionPartition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.listed {
		l.unlink(p)
	}
}

// take removes and returns a subscriber, or returns nil.
func (l *subscribers) take() *sessionPartition {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.first
	if p != nil {
		l.unlink(p)
	}
	return p
}

func (l *subscribers) unlink(p *sessionPartition) {
	if p.previous == nil {
		l.first = p.next
	} else {
		p.previous.next = p.next
	}
	if p.next != nil {
		p.next.previous = p.previous
	}
	p.subscription = subscription{}
}

// notify activates the partition in all sessions, and queues a wakeup for their requests. The partition's lock is held.
func (l *subscribers) notify(done *completions) {
	for p := l.take(); p != nil; p = l.take() {
		s := p.session
		s.mu.Lock()
		s.activate(p)
		if s.latest != nil {
			done.fetches = append(done.fetches, s.latest)
		}
		s.mu.Unlock()
	}
}
