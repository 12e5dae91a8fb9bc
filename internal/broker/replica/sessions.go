package replica

import (
	"container/list"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// defaultSessions is the default value of max.incremental.fetch.session.cache.slots.
	defaultSessions = 1000
	// sessionEviction is how long a session must be idle before any new session may evict it. Until then, only a larger
	// session may evict it. Kafka calls this MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS.
	sessionEviction = 2 * time.Minute

	// InitialEpoch and FinalEpoch are the session epochs of full fetch requests: the former opens a session, and the
	// latter closes the session or fetches without one (KIP-227).
	InitialEpoch = 0
	FinalEpoch   = -1
)

// fetchSessions remembers which partitions each client fetches. A client with a session sends only the partitions that
// it adds, changes or removes, and the response includes only the partitions with something new (KIP-227).
type fetchSessions struct {
	rt loop.Runtime

	memory *memory.Pool // nil for no limit

	mu        sync.Mutex
	slots     int   // maximum number of consumer sessions; follower sessions do not count (there are few brokers)
	used      int64 // bytes used by consumer sessions
	byID      map[int32]*fetchSession
	consumers list.List // consumer sessions, least recently used first
}

// fetchSession is the set of partitions that one client fetches, in the order in which they are read.
type fetchSession struct {
	id       int32
	recency  *list.Element // in fetchSessions.consumers; nil for a follower. Guarded by fetchSessions.mu.
	lastUsed time.Time     // guarded by fetchSessions.mu
	bytes    int64         // its part of fetchSessions.used; guarded by fetchSessions.mu

	mu    sync.Mutex
	epoch int32 // the session epoch that the next request must have
	byID  bool  // topics are identified by id
	list  []*sessionPartition
	names int64 // total length of the topic names in list
	index map[sessionKey]*sessionPartition
}

type sessionKey struct {
	topic  string
	id     kafka.TopicID
	number int32
}

// sessionPartition is a partition of a session, with the offsets that the last response reported for it.
type sessionPartition struct {
	FetchPartition
	key       sessionKey
	watermark int64
	logStart  int64
	answered  bool // a response has included the partition, and its latest result was not an error
}

// openSession links a fetch request to its session, if it has one.
type openSession struct {
	sessions *fetchSessions
	session  *fetchSession // of an incremental request; nil for a full one
	create   bool          // a full request that asks for a session
}

func newFetchSessions(rt loop.Runtime, slots int, pool *memory.Pool) *fetchSessions {
	return &fetchSessions{rt: rt, memory: pool, slots: slots, byID: map[int32]*fetchSession{}}
}

// SetFetchSessionSlots sets how many consumer fetch sessions the node keeps.
func (m *Manager) SetFetchSessionSlots(slots int) {
	m.sessions.mu.Lock()
	m.sessions.slots = slots
	m.sessions.mu.Unlock()
}

// FetchSessions returns the number of fetch sessions.
func (m *Manager) FetchSessions() int {
	m.sessions.mu.Lock()
	defer m.sessions.mu.Unlock()
	return len(m.sessions.byID)
}

// A consumer's session needs about partitionBytes for each partition, plus the length of the topic's name. All of these
// sessions together may use 1/sessionShare of the memory for connections. Beyond that, clients fetch without a session.
const (
	partitionBytes = 500
	sessionShare   = 4
)

// resize adjusts the memory charged for consumer sessions. If there is too little memory, it changes nothing and
// returns false. The caller holds s.mu.
func (s *fetchSessions) resize(change int64) bool {
	if s.memory == nil {
		return true
	}
	if change > 0 && s.used+change > s.memory.Limit()/sessionShare {
		return false
	}
	s.used += change
	s.memory.Add(change)
	return true
}

// open finds the session of a request and sets the partitions to read. An error applies to the request as a whole.
func (s *fetchSessions) open(r *FetchRequest) kafka.ErrorCode {
	r.session.sessions = s
	if r.SessionEpoch == FinalEpoch || r.SessionEpoch == InitialEpoch {
		if r.SessionID != 0 {
			s.remove(r.SessionID)
		}
		r.reading, r.session.create = r.Partitions, r.SessionEpoch == InitialEpoch
		return kafka.None
	}
	s.mu.Lock()
	session := s.byID[r.SessionID]
	if session != nil {
		session.lastUsed = s.rt.Now()
		if session.recency != nil {
			s.consumers.MoveToBack(session.recency)
		}
	}
	s.mu.Unlock()
	if session == nil {
		return kafka.FetchSessionIDNotFound
	}
	code := session.update(r)
	if code == kafka.None && len(r.Partitions)+len(r.Forgotten) > 0 && !s.account(session) {
		s.remove(session.id)
		return kafka.FetchSessionIDNotFound // makes the client send a full request
	}
	if code == kafka.None && len(r.reading) == 0 {
		s.remove(session.id)     // the response carries session id 0
		r.reading = r.Partitions // as in Kafka, read these partitions even though the request also removes them
		return kafka.None
	}
	r.session.session = session
	return code
}

// account updates the memory charged for a session after partitions were added or removed. It returns false if there is
// too little memory for the larger session.
func (s *fetchSessions) account(session *fetchSession) bool {
	size := session.size()
	s.mu.Lock()
	defer s.mu.Unlock()
	if session.recency == nil || size == session.bytes {
		return true
	}
	if !s.resize(size - session.bytes) {
		return false
	}
	session.bytes = size
	return true
}

// update applies the changes that a request makes to its session.
func (s *fetchSession) update(r *FetchRequest) kafka.ErrorCode {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.epoch != r.SessionEpoch:
		return kafka.InvalidFetchSessionEpoch
	case s.byID != r.ByTopicID:
		return kafka.FetchSessionTopicIDError
	}
	s.epoch = nextEpoch(s.epoch)
	for i := range r.Partitions {
		s.set(&r.Partitions[i])
	}
	if len(r.Forgotten) > 0 {
		s.forget(r.Forgotten)
	}
	r.reading = make([]FetchPartition, len(s.list))
	for i, p := range s.list {
		r.reading[i] = p.FetchPartition
	}
	return kafka.None
}

func (s *fetchSession) key(p *FetchPartition) sessionKey {
	if s.byID {
		return sessionKey{id: p.ID, number: p.Number}
	}
	return sessionKey{topic: p.Topic, number: p.Number}
}

// set adds or changes a partition. The session's lock is held.
func (s *fetchSession) set(want *FetchPartition) *sessionPartition {
	key := s.key(want)
	p := s.index[key]
	if p == nil {
		p = &sessionPartition{key: key, watermark: -1, logStart: -1}
		s.index[key] = p
		s.list = append(s.list, p)
		s.names += int64(len(key.topic))
	}
	p.FetchPartition = *want
	return p
}

// forget removes partitions. The session's lock is held.
func (s *fetchSession) forget(partitions []FetchPartition) {
	for i := range partitions {
		key := s.key(&partitions[i])
		if s.index[key] != nil {
			delete(s.index, key)
			s.names -= int64(len(key.topic))
		}
	}
	s.list = slices.DeleteFunc(s.list, func(p *sessionPartition) bool { return s.index[p.key] != p })
}

func nextEpoch(epoch int32) int32 {
	if epoch == 1<<31-1 {
		return 1
	}
	return epoch + 1
}

// finish sets the session id of a response. An incremental response keeps only the partitions with something new.
func (o *openSession) finish(r *FetchRequest) {
	switch {
	case o.session != nil:
		r.response.SessionID = o.session.id
		o.session.dropUnchanged(&r.response)
	case o.create:
		r.response.SessionID = o.sessions.create(r)
	}
}

// dropUnchanged drops the partitions for which the response has nothing new. Partitions with records move to the end of
// the session, so that each partition gets its turn when not all of them fit into one response.
func (s *fetchSession) dropUnchanged(r *FetchResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept := 0
	served := map[*sessionPartition]bool{}
	for i := range r.Results {
		want, result := &r.Partitions[i], &r.Results[i]
		p := s.index[s.key(want)]
		if p != nil && result.Records.Size > 0 {
			served[p] = true
		}
		if p == nil || p.update(result) || want.missedUpdate(result) {
			r.Partitions[kept], r.Results[kept] = *want, *result
			kept++
		} else {
			result.Release()
		}
	}
	r.Partitions, r.Results = r.Partitions[:kept], r.Results[:kept]
	s.rotate(served)
}

// missedUpdate reports whether a follower has an older high watermark or log start than the response. An earlier
// response may have contained the new values, but the follower may have discarded that response.
func (p *FetchPartition) missedUpdate(r *wire.FetchResult) bool {
	return p.Follows && (r.HighWatermark > p.Watermark || r.LogStart > p.LogStart)
}

func (s *fetchSession) rotate(served map[*sessionPartition]bool) {
	if len(served) == 0 || len(served) == len(s.list) {
		return
	}
	front, back := make([]*sessionPartition, 0, len(s.list)), make([]*sessionPartition, 0, len(served))
	for _, p := range s.list {
		if served[p] {
			back = append(back, p)
		} else {
			front = append(front, p)
		}
	}
	s.list = append(front, back...)
}

// update remembers the offsets that a response reports for the partition, and reports whether the response has anything
// new for the client.
func (p *sessionPartition) update(r *wire.FetchResult) (changed bool) {
	changed = r.Records.Size > 0 || !p.answered || r.Error != kafka.None || r.DivergingEpoch >= 0 || r.PreferredReplica >= 0 ||
		p.watermark != r.HighWatermark || p.logStart != r.LogStart
	// After an error, the next response has to tell the client that the error has cleared.
	p.watermark, p.logStart, p.answered = r.HighWatermark, r.LogStart, r.Error == kafka.None
	return changed
}

// create opens a session for a full request and returns its id. To make space, it may evict an older consumer session.
// If there is still no free slot or too little memory, or if the request has no partitions, create returns 0, and the
// client continues without a session.
func (s *fetchSessions) create(r *FetchRequest) int32 {
	if len(r.reading) == 0 {
		return 0
	}
	session := &fetchSession{epoch: 1, byID: r.ByTopicID, index: make(map[sessionKey]*sessionPartition, len(r.reading)), lastUsed: s.rt.Now()}
	for i := range r.reading {
		session.set(&r.reading[i]).update(&r.response.Results[i])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Follower == nil {
		for s.consumers.Len() >= s.slots || !s.resize(session.size()) {
			if !s.evict(session) {
				return 0
			}
		}
		session.bytes = session.size()
		session.recency = s.consumers.PushBack(session)
	} else {
		s.removeAbandoned()
	}
	for session.id == 0 || s.byID[session.id] != nil {
		session.id = 1 + s.rt.Rand().Int32N(1<<31-1)
	}
	s.byID[session.id] = session
	return session.id
}

// removeAbandoned removes the sessions that followers no longer use, for example after a broken connection. Followers
// fetch continuously, so an idle session is an abandoned one. The caller holds s.mu.
func (s *fetchSessions) removeAbandoned() {
	now := s.rt.Now()
	for _, session := range s.byID { // any order
		if session.recency == nil && now.Sub(session.lastUsed) >= sessionEviction {
			s.removeLocked(session)
		}
	}
}

// evict removes the least recently used consumer session, if it has been idle for sessionEviction or is smaller than
// its replacement. It reports whether it removed one. The caller holds s.mu.
func (s *fetchSessions) evict(replacement *fetchSession) bool {
	oldest := s.consumers.Front()
	if oldest == nil {
		return false
	}
	session := oldest.Value.(*fetchSession)
	if replacement.lastUsed.Sub(session.lastUsed) < sessionEviction && session.size() >= replacement.size() {
		return false
	}
	s.removeLocked(session)
	return true
}

// size estimates how many bytes the session uses.
func (s *fetchSession) size() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(len(s.list))*partitionBytes + s.names
}

func (s *fetchSessions) remove(id int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if session := s.byID[id]; session != nil {
		s.removeLocked(session)
	}
}

func (s *fetchSessions) removeLocked(session *fetchSession) {
	delete(s.byID, session.id)
	if session.recency != nil {
		s.consumers.Remove(session.recency)
		session.recency = nil
		s.resize(-session.bytes)
	}
}
