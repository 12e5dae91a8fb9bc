package replica

import (
	"container/list"
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// followerFetchVersion is the version of Fetch that followers send. It carries topic ids and the follower's high
	// watermark (KIP-1166).
	followerFetchVersion = 18
	// fetchRetryDelay is the delay before the fetcher retries a leader, or one of its partitions, after an error.
	fetchRetryDelay = 100 * time.Millisecond
)

// fetcher replicates the partitions of one lane, usually with one request at a time. It keeps a fetch session, so a request
// contains only the partitions that have changed (KIP-227). To find them, it checks those that were added, that were in a
// response, or that wait for a sync or a delay. The sweep checks the others.
//
// A request waits at the leader until there are new records. If a partition is added while a request is waiting, the
// fetcher immediately sends a second request, which makes the leader answer the first.
//
// Everything runs on the fetcher's loop.
type fetcher struct {
	lane
	manager  *Manager
	loop     loop.Loop
	reporter *reporter
	// answeredAt is when the leader last answered without an error. Other goroutines read it.
	answeredAt moment

	partitions sweep               // of *fetchedPartition
	active     []*fetchedPartition // the partitions that the next request checks
	checks     int                 // how many checks there have been
	steps      steps
	index      map[sessionKey]*fetchedPartition

	session   int32 // 0 for none
	epoch     int32 // the session epoch of the next request
	forgotten []sessionKey
	inSession int // the number of partitions in the session

	sent    int             // the number of requests so far
	pending []*pendingFetch // requests in flight, oldest first
	urgent  bool            // a partition was added or its delay is over: send a request even if one is in flight
	wakeAt  time.Time       // when a timer will send a request for delayed partitions; zero for never
	paused  bool
	held    bool // the next request waits for a sync; see hold.go
	closed  bool
}

// fetchedPartition is one partition of a fetcher.
type fetchedPartition struct {
	partition *Partition
	key       sessionKey
	requested logState // the log state last sent to the leader in this session
	since     int      // the number of the first request with that state; earlier responses are stale
	inSession bool
	notBefore time.Time // the partition is not fetched before this time
	watermark int64     // the high watermark that the leader last reported; -1 for none
	pace      pace
	// bytesPerOffset is the average in the last response with records.
	bytesPerOffset float64

	place     *list.Element // in fetcher.partitions; nil after its removal
	active    bool          // it is in fetcher.active
	fullTurns bool          // its short first turn is over; see backlog.go
	maxBytes  int32         // the size limit last sent to the leader
}

// pendingFetch is a request in flight.
type pendingFetch struct {
	number  int
	session int32
}

func newFetcher(m *Manager, l lane, r *reporter) *fetcher {
	return &fetcher{manager: m, lane: l, reporter: r, loop: m.rt.Loop("fetch"), index: map[sessionKey]*fetchedPartition{}}
}

// add starts fetching a partition. If the fetcher already has the partition, its next fetch is no longer delayed.
// watermark is the high watermark that the leader last reported, or -1.
func (f *fetcher) add(p *Partition, watermark int64) { f.loop.Do(func() { f.addNow(p, watermark) }) }

// remove stops fetching a partition.
func (f *fetcher) remove(p *Partition) { f.loop.Do(func() { f.removeNow(p) }) }

func (f *fetcher) addNow(p *Partition, watermark int64) {
	key := sessionKey{id: p.TopicID, number: p.Partition}
	q := f.index[key]
	if q == nil {
		q = &fetchedPartition{partition: p, key: key, watermark: watermark}
		q.place = f.partitions.PushBack(q)
		f.index[key] = q
		if len(f.index) == 1 {
			f.countLane(+1)
		}
	}
	q.notBefore = time.Time{}
	f.activate(q)
	f.urgent = true
	f.fetch()
}

func (f *fetcher) removeNow(p *Partition) {
	q := f.index[sessionKey{id: p.TopicID, number: p.Partition}]
	if q == nil || q.partition != p {
		return
	}
	f.leaveSession(q)
	delete(f.index, q.key)
	f.partitions.Remove(q.place)
	q.place = nil
	if len(f.index) == 0 {
		f.active, f.steps = nil, steps{}
		f.countLane(-1)
	}
}

// activate makes the next request check a partition.
func (f *fetcher) activate(q *fetchedPartition) {
	if !q.active {
		q.active = true
		f.active = append(f.active, q)
	}
}

// leaveSession removes a partition from the session. While a session contains a partition that the leader cannot serve,
// the leader answers every request immediately instead of waiting for records.
func (f *fetcher) leaveSession(q *fetchedPartition) {
	if q.inSession {
		q.inSession = false
		f.inSession--
		f.forgotten = append(f.forgotten, q.key)
	}
}

// fetch sends the next request, if it is time for one.
func (f *fetcher) fetch() {
	interrupt := f.urgent && len(f.pending) == 1 && f.session != 0 && f.pending[0].session == f.session
	if f.closed || f.paused || f.held || len(f.pending) > 0 && !interrupt {
		return
	}
	if len(f.index) == 0 {
		return
	}
	address, known := f.manager.address(f.leader)
	if !known {
		f.pause()
		return
	}
	request := f.request()
	if request == nil {
		return
	}
	sent := &pendingFetch{number: f.sent, session: f.session}
	f.urgent = false
	f.sent++
	f.epoch = nextEpoch(f.epoch)
	f.pending = append(f.pending, sent)
	f.manager.network.Call(address, f.class(), request, func(response kmsg.Response, err error) {
		loop.DoHere(f.loop, func() { // the connection has nothing else to read
			f.answered(sent, response, err)
			if recycler, ok := f.manager.network.(peer.Recycler); ok && err == nil {
				recycler.Recycle(address, f.class(), response)
			}
		})
	})
}

// request returns the next request, or nil if there is nothing to fetch.
func (f *fetcher) request() *kmsg.FetchRequest {
	m := f.manager
	r := kmsg.NewPtrFetchRequest()
	r.Version = followerFetchVersion
	r.ReplicaState.ID, r.ReplicaState.Epoch = int32(m.node), m.ownEpoch()
	r.MaxWaitMillis, r.MinBytes, r.MaxBytes = int32(m.fetching.Wait.Milliseconds()), 1, f.maxBytes()
	r.SessionID, r.SessionEpoch = f.session, f.epoch
	if f.session == 0 {
		r.SessionEpoch = InitialEpoch
		r.MaxWaitMillis = 0 // do not wait: without a session, the request could not be interrupted to add a partition
	}
	now := m.rt.Now()
	if m.servesConsumers(now) {
		r.UnknownTags.Set(wire.ServesConsumersTag, nil)
	}
	f.appendChanged(r, now)
	if f.inSession == 0 {
		return nil // f.forgotten is kept for the next request
	}
	if f.session != 0 {
		f.appendForgotten(r)
	}
	return r
}

// appendChanged checks the active partitions, and adds those to a request that have changed.
func (f *fetcher) appendChanged(r *kmsg.FetchRequest, now time.Time) {
	for range f.partitions.due(now, f.manager.sweepPeriod()) {
		f.activate(f.partitions.next().(*fetchedPartition))
	}
	slices.SortFunc(f.active, func(a, b *fetchedPartition) int { return a.partition.compare(b.partition) })
	var earliest time.Time
	for _, q := range f.active {
		q.active = q.place != nil && f.check(r, q, now)
		delayed := q.active && !q.inSession
		if delayed && (earliest.IsZero() || q.notBefore.Before(earliest)) {
			earliest = q.notBefore
		}
	}
	f.active = slices.DeleteFunc(f.active, func(q *fetchedPartition) bool { return !q.active })
	if !earliest.IsZero() {
		f.wake(earliest, now)
	}
}

// check brings a partition's place in the session up to date. It reports whether the next request must check it again.
func (f *fetcher) check(r *kmsg.FetchRequest, q *fetchedPartition, now time.Time) (again bool) {
	f.checks++
	at, ok := q.partition.logState(f.leader)
	if ok && !now.Before(q.notBefore) {
		q.notBefore = now.Add(q.throttle(at, now))
	}
	if !ok || now.Before(q.notBefore) {
		f.leaveSession(q)
		return ok
	}
	if !q.inSession {
		f.inSession++
	}
	if maxBytes := f.maxPartitionBytes(q); !q.inSession || at != q.requested || maxBytes != q.maxBytes {
		q.requested, q.since, q.inSession = at, f.sent, true
		q.maxBytes = maxBytes
		appendFetchPartition(r, q, maxBytes)
	}
	awaitsSync := at.durable < at.offset && !q.partition.Settings().Memory
	behind := at.offset < q.watermark // a throttle may begin to apply
	return awaitsSync || behind
}

// throttle returns how long the partition has to wait because of a rate limit.
func (q *fetchedPartition) throttle(at logState, now time.Time) time.Duration {
	p := q.partition
	if p.manager.throttles.delaysFetching(&p.Settings().Throttle, p.Partition, at.offset, q.watermark, now) {
		return throttlePause
	}
	caughtUp := q.watermark >= 0 && at.offset >= q.watermark
	return q.pace.wait(&p.manager.movesReceived, at.moveRate, q.watermark, caughtUp, now)
}

// wake sends a request at the given time, for partitions that have to wait until then.
func (f *fetcher) wake(at, now time.Time) {
	if !f.wakeAt.IsZero() && !at.Before(f.wakeAt) {
		return
	}
	f.wakeAt = at
	f.loop.After(at.Sub(now), func() {
		if f.wakeAt.Equal(at) { // otherwise, an earlier timer has replaced this one
			f.wakeAt, f.urgent = time.Time{}, true
			f.fetch()
		}
	})
}

func appendFetchPartition(r *kmsg.FetchRequest, q *fetchedPartition, maxBytes int32) {
	at := q.requested
	if n := len(r.Topics); n == 0 || r.Topics[n-1].TopicID != q.key.id {
		t := kmsg.NewFetchRequestTopic()
		t.TopicID = q.key.id
		r.Topics = append(r.Topics, t)
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.CurrentLeaderEpoch, p.FetchOffset, p.LastFetchedEpoch = q.key.number, at.epoch, at.offset, at.lastEpoch
	p.LogStartOffset, p.PartitionMaxBytes, p.HighWatermark = at.logStart, maxBytes, at.watermark
	p.UnknownTags.Set(wire.DurableOffsetTag, binary.BigEndian.AppendUint64(nil, uint64(at.durable)))
	if at.localStart > at.logStart {
		p.UnknownTags.Set(wire.LocalStartTag, binary.BigEndian.AppendUint64(nil, uint64(at.localStart)))
	}
	t := &r.Topics[len(r.Topics)-1]
	t.Partitions = append(t.Partitions, p)
}

func (f *fetcher) appendForgotten(r *kmsg.FetchRequest) {
	for _, key := range f.forgotten {
		if q := f.index[key]; q != nil && q.inSession {
			continue // it was added again
		}
		t := kmsg.NewFetchRequestForgottenTopic()
		t.TopicID, t.Partitions = key.id, []int32{key.number}
		r.ForgottenTopics = append(r.ForgottenTopics, t)
	}
	f.forgotten = f.forgotten[:0]
}

// answered handles the response to a request, or the error if no response arrived.
func (f *fetcher) answered(sent *pendingFetch, response kmsg.Response, err error) {
	f.pending = slices.DeleteFunc(f.pending, func(other *pendingFetch) bool { return other == sent })
	if f.closed {
		return
	}
	if d := f.manager.liveness; d != nil && err != nil {
		d.Suspect(f.leader)
	} else if d != nil {
		d.Alive(f.leader)
	}
	if err != nil {
		f.endSession()
		f.pause()
		return
	}
	r := response.(*kmsg.FetchResponse)
	if code := kafka.ErrorCode(r.ErrorCode); code != kafka.None {
		f.endSession()
		if code != kafka.FetchSessionIDNotFound && code != kafka.InvalidFetchSessionEpoch && code != kafka.FetchSessionTopicIDError {
			f.pause()
			return
		}
		f.fetch()
		return
	}
	if sent.session == f.session {
		f.setSession(r.SessionID)
	}
	now := f.manager.rt.Now()
	f.answeredAt.set(now)
	records, written := f.apply(sent, r, now)
	if f.session == 0 && records == 0 {
		f.pause() // without a session, the leader answers immediately, even if there is nothing new
		return
	}
	if f.backlog {
		f.tookStep(records, written, now)
	} else if records <= maxHeldBytes && len(f.pending) == 0 {
		f.held = f.reporter.holdFetch(&f.reporter.hold, written, now, f.resume)
	}
	f.fetch()
}

// apply applies a response to its partitions. It returns the size of the records, and the logs that now wait for a sync.
func (f *fetcher) apply(sent *pendingFetch, r *kmsg.FetchResponse, now time.Time) (records int, written []logEnd) {
	for _, withdraw := range f.expectTruncations(sent, r) {
		defer withdraw()
	}
	for i := range r.Topics {
		t := &r.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			q := f.index[sessionKey{id: t.TopicID, number: p.Partition}]
			if q == nil || q.since > sent.number {
				continue
			}
			f.activate(q)
			f.steps.countTurn(q, len(p.RecordBatches))
			records += len(p.RecordBatches)
			f.manager.throttles.countReceived(&q.partition.Settings().Throttle, q.partition.Partition, len(p.RecordBatches), now)
			f.steps.countGrowth(q, p.HighWatermark)
			q.watermark = p.HighWatermark
			outcome := q.partition.applyFetched(f.leader, q.requested, p)
			if outcome == fetchFailed {
				q.notBefore = now.Add(fetchRetryDelay)
			}
			if q.partition.fetcher.Load() != f {
				f.removeNow(q.partition) // it has changed lanes, and the next request must not ask for it
			}
			log := q.partition.Log()
			if log == nil || outcome != fetchApplied {
				continue
			}
			if offsets := log.End() - q.requested.offset; offsets > 0 {
				q.bytesPerOffset = float64(len(p.RecordBatches)) / float64(offsets)
				q.pace.copied(&f.manager.movesReceived, len(p.RecordBatches), offsets, now)
			}
			switch settings := q.partition.Settings(); {
			case len(p.RecordBatches) == 0:
			case !settings.Memory:
				written = append(written, logEnd{log, log.End()})
			case log.End()-log.Durable() >= settings.Storage.FlushMessages:
				log.Directory().Flush(log)
			}
		}
	}
	// Only now, so that one sync covers the response. Otherwise, a sync would begin with the first log alone.
	for _, w := range written {
		w.log.Directory().Flush(w.log)
	}
	return records, written
}

// expectTruncations announces the truncations that a response asks for, so that they share a checkpoint.
func (f *fetcher) expectTruncations(sent *pendingFetch, r *kmsg.FetchResponse) (withdrawals []func()) {
	for i := range r.Topics {
		t := &r.Topics[i]
		for j := range t.Partitions {
			diverging := &t.Partitions[j].DivergingEpoch
			if diverging.Epoch < 0 {
				continue
			}
			q := f.index[sessionKey{id: t.TopicID, number: t.Partitions[j].Partition}]
			if q == nil || q.since > sent.number {
				continue
			}
			if log := q.partition.Log(); log != nil {
				withdrawals = append(withdrawals, log.ExpectTruncation(commonEnd(log, diverging.Epoch, diverging.EndOffset)))
			}
		}
	}
	return withdrawals
}

// resume sends the request that was held. Any goroutine may call it.
func (f *fetcher) resume() {
	f.loop.Do(func() {
		f.held = false
		f.fetch()
	})
}

// setSession sets the session id from a response; 0 means that the leader has no session for this node.
func (f *fetcher) setSession(id int32) {
	switch {
	case id == 0:
		f.endSession()
	case f.session == 0:
		f.session, f.epoch = id, 1
	}
}

func (f *fetcher) endSession() {
	f.session, f.epoch, f.forgotten = 0, 0, nil
	f.inSession = 0
	for range f.partitions.Len() {
		q := f.partitions.next().(*fetchedPartition)
		q.inSession = false
		f.activate(q)
	}
}

// pause delays the next request by fetchRetryDelay.
func (f *fetcher) pause() {
	if f.paused {
		return
	}
	f.paused = true
	f.loop.After(fetchRetryDelay, func() {
		f.paused = false
		f.fetch()
	})
}

func (f *fetcher) close() { f.loop.Do(func() { f.closed = true }) }
