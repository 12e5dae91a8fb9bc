package replica

import (
	"container/list"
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
	// recencyStep is how often a session's use is recorded. All other fetches only read what the sessions share.
	recencyStep = time.Second

	// InitialEpoch and FinalEpoch are the session epochs of full fetch requests: the former opens a session, and the
	// latter closes the session or fetches without one (KIP-227).
	InitialEpoch = 0
	FinalEpoch   = -1
)

// fetchSessions remembers which partitions each client fetches. A client with a session sends only the partitions that
// it adds, changes or removes, and the response includes only the partitions with something new (KIP-227).
type fetchSessions struct {
	rt             loop.Runtime
	followerPeriod time.Duration // see Manager.sweepPeriod

	memory *memory.Pool // nil for no limit

	mu        sync.RWMutex
	slots     int   // maximum number of consumer sessions; follower sessions do not count (there are few brokers)
	used      int64 // bytes used by consumer sessions
	byID      map[int32]*fetchSession
	consumers list.List // consumer sessions, least recently used first
}

// fetchSession is the set of partitions that one client fetches. See also changes.go.
type fetchSession struct {
	id       int32
	recency  *list.Element // in fetchSessions.consumers; nil for a follower. Guarded by fetchSessions.mu.
	lastUsed time.Time     // guarded by fetchSessions.mu
	bytes    int64         // its size, which for a consumer is part of fetchSessions.used; guarded by fetchSessions.mu

	mu    sync.Mutex
	epoch int32 // the session epoch that the next request must have
	byID  bool  // topics are identified by id
	all   sweep // of *sessionPartition
	names int64 // total length of their topic names
	index map[sessionKey]*sessionPartition

	active    []*sessionPartition // the partitions that the next read includes
	turns     int64               // the highest turn of a partition
	latest    *FetchRequest       // nil once it is answered
	viewpoint viewpoint           // of the latest request
	timed     bool                // FetchRequest.timed was set for one of the requests
	closed    bool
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

	session    *fetchSession
	place      *list.Element // in session.all
	turn       int64         // partitions are read in this order
	active     bool          // it is in session.active
	changed    bool          // it was activated after the last read began
	forgotten  bool
	subscribed *subscribers // the list that it has joined last, or nil
	subscription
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
	now := s.rt.Now()
	session, charged := s.use(r.SessionID, now)
	if session == nil {
		return kafka.FetchSessionIDNotFound
	}
	earlier, code := session.update(r)
	if earlier != nil {
		earlier.Cancel()
	}
	if code != kafka.None {
		return code
	}
	size := session.size()
	if size != charged && !s.account(session) {
		session.end(r)
		s.remove(session.id)
		return kafka.FetchSessionIDNotFound // makes the client send a full request
	}
	if size == 0 {
		session.end(r)
		s.remove(session.id)     // the response carries session id 0
		r.reading = r.Partitions // as in Kafka, read these partitions even though the request also removes them
		return kafka.None
	}
	r.session.session = session
	period := maxSweepPeriod
	if r.Follower != nil {
		period = s.followerPeriod
	}
	session.begin(r, now, period)
	return kafka.None
}

// use returns a session, or nil, and its size at the last call of account. It protects the session from eviction.
func (s *fetchSessions) use(id int32, now time.Time) (session *fetchSession, bytes int64) {
	s.mu.RLock()
	session = s.byID[id]
	if session == nil {
		s.mu.RUnlock()
		return nil, 0
	}
	bytes = session.bytes
	isRecorded := now.Sub(session.lastUsed).Abs() < recencyStep
	s.mu.RUnlock()
	if isRecorded {
		return session, bytes
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	session.lastUsed = now
	if session.recency != nil {
		s.consumers.MoveToBack(session.recency)
	}
	return session, bytes
}

// account updates the memory charged for a session after partitions were added or removed. It returns false if there is
// too little memory for the larger session.
func (s *fetchSessions) account(session *fetchSession) bool {
	size := session.size()
	s.mu.Lock()
	defer s.mu.Unlock()
	if session.recency != nil && !s.resize(size-session.bytes) {
		return false
	}
	session.bytes = size
	return true
}

// update applies the changes that a request makes to its session. It returns the request that is still waiting there, if any,
// which the caller must cancel.
func (s *fetchSession) update(r *FetchRequest) (earlier *FetchRequest, code kafka.ErrorCode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return nil, kafka.FetchSessionIDNotFound
	case s.epoch != r.SessionEpoch:
		return nil, kafka.InvalidFetchSessionEpoch
	case s.byID != r.ByTopicID:
		return nil, kafka.FetchSessionTopicIDError
	}
	s.epoch = nextEpoch(s.epoch)
	for i := range r.Partitions {
		s.set(&r.Partitions[i])
	}
	if len(r.Forgotten) > 0 {
		s.forget(r.Forgotten)
	}
	earlier, s.latest = s.latest, r
	return earlier, kafka.None
}

// begin sets the partitions that a request has to resolve.
func (s *fetchSession) begin(r *FetchRequest, now time.Time, sweepPeriod time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest != r {
		return
	}
	due := s.all.due(now, sweepPeriod)
	if v := r.viewpoint(); v != s.viewpoint {
		s.viewpoint, due = v, s.all.Len()
	}
	for range due {
		s.activate(s.all.next().(*sessionPartition))
	}
	s.listActive(r)
}

// end is called when a request no longer uses the session.
func (s *fetchSession) end(r *FetchRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == r {
		s.latest = nil
		s.releaseIfUnused()
	}
}

// close ends the subscriptions, as soon as no request waits for them.
func (s *fetchSession) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.releaseIfUnused()
}

func (s *fetchSession) releaseIfUnused() {
	if !s.closed || s.latest != nil {
		return
	}
	for range s.all.Len() {
		s.all.next().(*sessionPartition).unsubscribe()
	}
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
		p = &sessionPartition{key: key, watermark: -1, logStart: -1, session: s}
		s.index[key] = p
		p.place = s.all.PushBack(p)
		s.readLast(p)
		s.names += int64(len(key.topic))
	}
	p.FetchPartition = *want
	p.entry, p.atEnd = p, false
	s.activate(p)
	return p
}

// forget removes partitions. The session's lock is held.
func (s *fetchSession) forget(partitions []FetchPartition) {
	for i := range partitions {
		key := s.key(&partitions[i])
		if p := s.index[key]; p != nil {
			p.active, p.forgotten = false, true
			p.unsubscribe()
			s.all.Remove(p.place)
			delete(s.index, key)
			s.names -= int64(len(key.topic))
		}
	}
	s.dropIdle()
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
		o.session.end(r)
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
	for i := range r.Results {
		want, result := &r.Partitions[i], &r.Results[i]
		p := want.entry
		if result.Records.Size > 0 {
			s.readLast(p)
		}
		if p.forgotten || p.update(result) || want.missedUpdate(result) {
			r.Partitions[kept], r.Results[kept] = *want, *result
			kept++
		} else {
			result.Release()
		}
	}
	r.Partitions, r.Results = r.Partitions[:kept], r.Results[:kept]
}

// missedUpdate reports whether a follower has an older high watermark or log start than the response. An earlier
// response may have contained the new values, but the follower may have discarded that response.
func (p *FetchPartition) missedUpdate(r *wire.FetchResult) bool {
	return p.Follows && (r.HighWatermark > p.Watermark || r.LogStart > p.LogStart)
}

// readLast moves a partition to the end of the order of reading.
func (s *fetchSession) readLast(p *sessionPartition) {
	s.turns++
	p.turn = s.turns
}

// isNews reports whether a result has anything new for the client.
func (p *sessionPartition) isNews(r *wire.FetchResult) bool {
	return r.Records.Size > 0 || !p.answered || r.Error != kafka.None || r.DivergingEpoch >= 0 || r.PreferredReplica >= 0 ||
		p.watermark != r.HighWatermark || p.logStart != r.LogStart
}

// update remembers the offsets that a response reports for the partition, and reports whether the response has anything
// new for the client.
func (p *sessionPartition) update(r *wire.FetchResult) (changed bool) {
	changed = p.isNews(r)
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
	return int64(s.all.Len())*partitionBytes + s.names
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
	session.close()
	if session.recency != nil {
		s.consumers.Remove(session.recency)
		session.recency = nil
		s.resize(-session.bytes)
	}
}
