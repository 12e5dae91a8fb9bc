package share

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Request is a ShareFetch or ShareAcknowledge request. The caller must not change it until it is answered.
type Request struct {
	Connection *Connection
	// Client names the sender's principal, or its address if it has not authenticated. Only a request with OpenEpoch needs it.
	Client        string
	Group, Member string
	Epoch         int32 // the share session epoch
	Partitions    []RequestPartition
	// Renews is set if the acknowledgements may renew locks (KIP-1222).
	Renews bool
	// MayRead reports whether the client may read a topic; nil for all topics. It is called from another goroutine.
	MayRead func(topic string) bool
	// Meter counts the use of the topics; it may be nil.
	Meter *usage.Meter

	// Fetch is set for ShareFetch, which adds Partitions to the session. The fields after Fetch apply only to
	// ShareFetch.
	Fetch                 bool
	Forgotten             []PartitionID
	MaxWait               time.Duration
	MinBytes, MaxBytes    int32
	MaxRecords, BatchSize int32
	Strict                bool // MaxRecords also applies within a batch (KIP-1206)
}

// RequestPartition is a partition in a request, with its acknowledgements. A partition appears at most once.
type RequestPartition struct {
	PartitionID
	Acknowledgements []Acknowledgement
}

// Response is the answer to a Request.
type Response struct {
	Failure      kafka.Error
	LockDuration time.Duration
	// Results contains every partition in the request, plus any other partition in the session that has records or an
	// error. It is sorted by topic id and partition number.
	Results []Result
}

// Result is the part of a response for one partition. The receiver must release the file ranges in Records.
type Result struct {
	PartitionID
	Fetch, Acknowledge kafka.Error
	Records            []wire.Range
	Acquired           []wire.AcquiredRecords
}

// maxFetchWait limits how long a fetch waits.
const maxFetchWait = 10 * time.Minute

// Handle applies the acknowledgements in a request and waits until they are stored. For a fetch, it then acquires
// records, and waits up to MaxWait if there are none. It calls done once, on another goroutine.
func (m *Manager) Handle(r *Request, done func(*Response)) {
	m.do(r.Group, func(g *group) {
		s, failure := g.sessionFor(r)
		switch {
		case failure.Code == kafka.ShareSessionLimitReached && r.MaxWait > time.Millisecond:
			// As in Kafka, the response is delayed, so that the client does not retry in a tight loop.
			g.loop.After(min(r.MaxWait, time.Second), func() { done(&Response{Failure: failure}) })
		case failure.Code != kafka.None:
			done(&Response{Failure: failure})
		default:
			f := &fetch{Request: r, session: s, done: done, places: make(map[PartitionID]int, len(r.Partitions))}
			f.start()
		}
	})
}

func (g *group) sessionFor(r *Request) (s *session, f kafka.Error) {
	acknowledges := func(p RequestPartition) bool { return len(p.Acknowledgements) > 0 }
	switch {
	case r.Epoch != OpenEpoch:
		s, f.Code = g.findSession(r.Member, r.Epoch)
	case !r.Fetch:
		f.Code = kafka.InvalidShareSessionEpoch
	case slices.ContainsFunc(r.Partitions, acknowledges):
		f = kafka.Error{Code: kafka.InvalidRequest, Message: "A request that opens a share session cannot contain acknowledgements."}
	default:
		s, f = g.openSession(r.Member, r.Client, r.Connection)
	}
	return s, f
}

// fetch is a request in progress. Despite the name, it may be a ShareAcknowledge request, which completes once its
// acknowledgements are stored.
type fetch struct {
	*Request
	session *session
	done    func(*Response)
	results []Result
	places  map[PartitionID]int // indexes in results

	unstored  int  // partitions whose acknowledgements are not stored yet
	waiting   bool // the request is waiting for records
	timedOut  bool
	stopTimer func()
}

func (f *fetch) result(id PartitionID) *Result {
	i, ok := f.places[id]
	if !ok {
		i = len(f.results)
		f.places[id], f.results = i, append(f.results, Result{PartitionID: id})
	}
	return &f.results[i]
}

func (f *fetch) start() {
	s := f.session
	s.fetch, f.unstored = f, 1
	for _, p := range f.Partitions {
		result := f.result(p.PartitionID)
		if f.Fetch && f.Epoch != FinalEpoch && !s.subscribe(p.PartitionID) {
			// There is no memory to add the partition to this session, so the client must open a new session.
			s.close()
			f.done(&Response{Failure: kafka.Error{Code: kafka.ShareSessionNotFound}})
			return
		}
		result.Acknowledge = checkAcknowledgements(p.Acknowledgements, f.Renews, s.g.settings())
	}
	for _, p := range f.Partitions {
		if len(p.Acknowledgements) > 0 && f.result(p.PartitionID).Acknowledge.Code == kafka.None {
			f.acknowledge(p)
		}
	}
	if len(f.Forgotten) > 0 {
		slices.SortFunc(f.Forgotten, PartitionID.compare)
		s.forget(func(id PartitionID) bool {
			_, found := slices.BinarySearchFunc(f.Forgotten, id, PartitionID.compare)
			return found
		})
	}
	if f.Epoch == FinalEpoch {
		s.close()
	}
	f.stored()
}

// checkAcknowledgements checks that a partition's acknowledgements are well-formed.
func checkAcknowledgements(acks []Acknowledgement, renews bool, s *Settings) kafka.Error {
	previous := int64(-1)
	for _, a := range acks {
		switch {
		case a.First <= previous || a.Last < a.First || a.Last >= sharestate.MaxOffset:
			return kafka.Error{Code: kafka.InvalidRequest,
				Message: "Acknowledgement batches must be in ascending order and must not overlap."}
		case len(a.Types) != 1 && int64(len(a.Types)) != a.Last-a.First+1:
			return kafka.Error{Code: kafka.InvalidRequest, Message: "An acknowledgement batch must have one type, or one for each offset."}
		case slices.Min(a.Types) < ackGap, slices.Max(a.Types) > ackRenew, slices.Max(a.Types) == ackRenew && !renews:
			return kafka.Error{Code: kafka.InvalidRequest, Message: "The acknowledgement type is invalid for this request."}
		case slices.Max(a.Types) == ackRenew && !s.Renew:
			return kafka.Error{Code: kafka.InvalidRecordState,
				Message: "The group does not allow renewing locks (share.renew.acknowledge.enable)."}
		}
		previous = a.Last
	}
	return kafka.Error{}
}

func (f *fetch) acknowledge(want RequestPartition) {
	_, failure := f.replica(want.PartitionID)
	p := f.session.g.partitions[want.PartitionID]
	if failure.Code == kafka.None && (p == nil || !p.checkLeader() || !p.loaded) {
		failure = kafka.Error{Code: kafka.InvalidRecordState, Message: "The record has not been acquired from this leader."}
	}
	if failure.Code != kafka.None {
		f.result(want.PartitionID).Acknowledge = failure
		return
	}
	f.unstored++
	p.acknowledge(&f.session.member, want.Acknowledgements, func(failure kafka.Error) {
		f.result(want.PartitionID).Acknowledge = failure
		f.stored()
	})
}

// replica returns this node's replica of a partition, if the node leads it and the client may read it.
func (f *fetch) replica(id PartitionID) (*replica.Partition, kafka.Error) {
	topic := f.session.g.m.Replicas.TopicByID(id.Topic)
	switch {
	case topic == nil:
		return nil, kafka.Error{Code: kafka.UnknownTopicID}
	case f.MayRead != nil && !f.MayRead(topic.Name):
		return nil, kafka.Error{Code: kafka.TopicAuthorizationFailed}
	case id.Number < 0 || int(id.Number) >= topic.Count():
		return nil, kafka.Error{Code: kafka.UnknownTopicOrPartition}
	}
	r := topic.Partition(id.Number)
	if r == nil {
		return nil, kafka.Error{Code: kafka.NotLeaderOrFollower}
	}
	return r, kafka.Error{Code: r.CheckLeader(-1)}
}

// stored is called whenever a partition's acknowledgements have been stored or have failed. After the last partition,
// the fetch starts reading. It does not read earlier, because the locks on the newly acquired records would already be
// running down while the response waits for the acknowledgements.
func (f *fetch) stored() {
	if f.unstored--; f.unstored > 0 {
		return
	}
	s := f.session
	if s.fetch != f || !f.Fetch || f.MaxRecords <= 0 || f.MaxBytes <= 0 || len(s.subscriptions) == 0 {
		f.finish()
		return
	}
	for _, sub := range s.subscriptions {
		r, failure := f.replica(sub.id)
		if failure.Code != kafka.None {
			sub.detach()
		} else if sub.partition == nil || !sub.partition.checkLeader() {
			var p *partition
			if p, failure = s.g.partition(sub.id, r, s.account); p != nil {
				sub.attach(p)
			}
		}
		sub.failure = failure
	}
	f.waiting, f.timedOut = true, f.MaxWait <= 0
	if f.try(); f.waiting {
		f.stopTimer = s.g.loop.After(min(f.MaxWait, maxFetchWait), func() {
			f.timedOut = true
			f.try()
		})
	}
}

// try acquires records, and answers the fetch if it has records or errors, or has waited long enough. Each request
// starts at a different partition, so that the same partition cannot use up the record and byte limits every time.
func (f *fetch) try() {
	if !f.waiting || !f.timedOut && !f.hasMinBytes() {
		return
	}
	s, complete := f.session, f.timedOut
	b := budget{records: int(f.MaxRecords), bytes: min(int(f.MaxBytes), s.g.settings().MaxBytes), empty: true,
		strict: f.Strict, batchSize: int64(f.BatchSize)}
	for i := range s.subscriptions {
		sub := s.subscriptions[(i+int(f.Epoch))%len(s.subscriptions)]
		found := Result{Fetch: sub.failure}
		if sub.ready && b.records > 0 && b.bytes > 0 {
			sub.partition.acquire(&s.member, &b, &found)
		}
		if found.Fetch.Code != kafka.None || len(found.Acquired) > 0 {
			result := f.result(sub.id)
			result.Fetch, result.Records, result.Acquired, complete = found.Fetch, found.Records, found.Acquired, true
		}
	}
	if complete {
		f.finish()
	}
}

// hasMinBytes reports whether the fetch would get MinBytes or an error. Callers must check this before they acquire
// records, because the timeout of a record's lock starts as soon as the record is acquired.
func (f *fetch) hasMinBytes() bool {
	missing := int(f.MinBytes)
	if missing <= 1 {
		return true
	}
	for _, sub := range f.session.subscriptions {
		if sub.ready {
			missing -= sub.partition.readableBytes(missing)
		}
		if missing <= 0 || sub.failure.Code != kafka.None {
			return true
		}
	}
	return false
}

func (f *fetch) finish() {
	if f.waiting = false; f.session.fetch == f {
		f.session.fetch = nil
	}
	if f.stopTimer != nil {
		f.stopTimer()
	}
	slices.SortFunc(f.results, func(a, b Result) int { return a.compare(b.PartitionID) })
	if f.Meter != nil {
		f.countUse()
	}
	f.done(&Response{LockDuration: f.session.g.settings().LockDuration, Results: f.results})
}

// countUse counts a read of each topic in the session. A member that gets nothing depends on the topic too.
func (f *fetch) countUse() {
	now, use := f.session.g.m.Runtime.Now(), usage.Use{Access: usage.Reads, Group: f.Group}
	for _, sub := range f.session.subscriptions {
		if sub.partition != nil && sub.id.Topic != use.Topic {
			use.Topic = sub.id.Topic
			f.Meter.Use(now, use, 0, 0)
		}
	}
	for _, result := range f.results {
		records, bytes := int64(0), 0
		for _, a := range result.Acquired {
			records += a.Last - a.First + 1
		}
		for _, part := range result.Records {
			bytes += part.Size
		}
		if use.Topic = result.Topic; bytes > 0 {
			f.Meter.Use(now, use, float64(records), bytes)
		}
	}
}
