package api

import (
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// adminClient is the client id that may write to internal topics, as in Kafka.
const adminClient = "__admin_client"

// produceRequest is the state of a produce request until its response is sent. These objects are pooled, so that
// producing does not allocate.
type produceRequest struct {
	replica.Produce
	api         *API
	session     *session
	slot        server.Slot
	receipt     receipt
	version     int16
	correlation int32
	throttle    int32 // the throttle time for the response, in milliseconds
	topics      []producedTopic
	counts      batchCounts
	result      wire.ProduceResult
	endpoints   []wire.Endpoint
	delayed     bool // see mustDelay
	confirmed   bool // see mustConfirm
	oldFormat   bool // see noteOldFormat
	// transactional is set if a transactional batch targets a topic that the client may not write to.
	transactional bool
	letters       []deadLetters // the dead letters that have not been sent yet
	letterBytes   int           // see maxLetterBytes
	reserved      int64         // the slot's reservation
}

type producedTopic struct {
	replica.TopicRef // Name is a copy, in a buffer that later requests reuse
	partitions       int
	bytes            int    // of its batches
	found            string // its name, or "" if this node does not have it
	foundID          kafka.TopicID
}

var produceRequests sync.Pool

func newProduceRequest() *produceRequest {
	if r, ok := produceRequests.Get().(*produceRequest); ok {
		return r
	}
	r := new(produceRequest)
	r.Done = r.answer
	r.WantsRetries = true
	return r
}

// produce stages the batches of a produce request. They are appended once all requests received so far on the
// connection have been staged.
func (s *session) produce(h wire.Header, slot server.Slot, receipt receipt, throttle int32) error {
	parsed, err := wire.ParseProduce(h.Version, h.Body)
	if err != nil {
		return err
	}
	// A partition keeps a copy of the batches until the transaction coordinator has confirmed the transaction, so
	// reserve memory for that copy.
	reserved := int64(0)
	if parsed.TransactionalID != nil {
		reserved = int64(len(h.Body))
	}
	if reserved > 0 && !slot.Reserve(reserved) {
		receipt.answered(0, kafka.NetworkException, 0)
		slot.Abort()
		return nil
	}
	s.api.Replicas.Stats.ProduceRequests.Add(1)
	r := newProduceRequest()
	r.api, r.session, r.slot, r.version, r.correlation = s.api, s, slot, h.Version, h.Correlation
	r.topics, r.endpoints, r.confirmed = r.topics[:0], r.endpoints[:0], false
	r.transactional, r.throttle, r.letterBytes = false, throttle, 0
	r.receipt = receipt
	r.reserved = reserved
	r.oldFormat = false
	r.counts = batchCounts{}
	r.Begin(parsed.Acks, parsed.TimeoutMs, parsed.Partitions)
	if parsed.TransactionalID != nil {
		r.Transaction = replica.Transaction{ID: s.intern(parsed.TransactionalID), Add: h.Version >= 12, Abortable: h.Version >= 11}
		if !s.may(auth.Write, auth.TransactionalID, r.Transaction.ID) {
			r.Transaction.ID = "" // CheckTransaction refuses transactions without an id
		}
	}
	now := s.api.Replicas.Stamp()
	for {
		topic, ok := parsed.NextTopic()
		if !ok {
			break
		}
		r.stageTopic(&parsed, topic, h.ClientID, now)
	}
	code := r.CheckTransaction()
	if r.transactional && r.Transaction.ID == "" {
		code = kafka.TransactionalIDAuthorizationFailed
	}
	if code != kafka.None {
		r.RefuseAll(code)
	}
	if r.clientWaits() {
		s.watchBatching(r, h.ClientID)
	}
	s.records.Produce(&r.Produce)
	if r.reserved >= largeResponse { // the next request may have to wait for the memory of this one
		s.records.Flush()
	}
	return nil
}

// intern returns a transactional id as a string. A producer sends the same id with every request, so intern reuses the
// previous string instead of allocating a new one.
func (s *session) intern(transactionalID []byte) string {
	if string(transactionalID) != s.transactionalID {
		s.transactionalID = string(transactionalID)
	}
	return s.transactionalID
}

func (r *produceRequest) stageTopic(parsed *wire.Produce, named wire.ProduceTopic, clientID []byte, now int64) {
	place := r.addTopic(named)
	topic, code := r.find(named)
	if topic != nil {
		r.topics[place].found, r.topics[place].foundID = topic.Name, topic.ID
	}
	readOnly := topic != nil && kafka.IsInternal(topic.Name) && string(clientID) != adminClient
	mayWrite := r.mayWrite(topic, named)
	count, size := 0, 0
	for {
		number, records, ok := parsed.NextPartition()
		if !ok {
			break
		}
		count++
		size += len(records)
		r.counts.addBatch(records)
		if !mayWrite {
			r.transactional = r.transactional || len(records) >= record.HeaderSize && record.Batch(records).Transactional()
			r.Refuse(place, number, kafka.TopicAuthorizationFailed, "")
			continue
		}
		if topic == nil {
			r.refuseMissing(place, number, records, code)
			continue
		}
		if isOldFormat(records) {
			r.oldFormat = true
			r.session.noteOldFormat(clientID, records)
		}
		r.session.noteProducer(clientID, records)
		r.stagePartition(place, topic, number, record.TrimPadding(records), readOnly, now)
	}
	r.topics[place].partitions, r.topics[place].bytes = count, size
}

// mayWrite reports whether the client may write to topic, which is nil if the topic does not exist. It also returns
// true if the request identifies a missing topic by id: the client then gets UNKNOWN_TOPIC_ID.
func (r *produceRequest) mayWrite(topic *replica.Topic, named wire.ProduceTopic) bool {
	switch {
	case topic != nil:
		return r.session.mayUse(auth.Write, topic.Name, topic.ID)
	case r.version >= 13 || r.api.Authorizer == nil:
		return true
	}
	return r.session.may(auth.Write, auth.Topic, string(named.Name))
}

// refuseMissing refuses a batch for a partition that this node does not host, or whose disk hangs.
func (r *produceRequest) refuseMissing(place int, number int32, records []byte, code kafka.ErrorCode) {
	r.session.records.RefuseMissing(&r.Produce, place, r.topics[place].TopicRef, number, records, code)
}

// addTopic saves a topic's name for the response and returns the topic's index.
func (r *produceRequest) addTopic(named wire.ProduceTopic) int {
	if len(r.topics) < cap(r.topics) {
		r.topics = r.topics[:len(r.topics)+1]
	} else {
		r.topics = append(r.topics, producedTopic{})
	}
	t := &r.topics[len(r.topics)-1]
	t.Name = append(t.Name[:0], named.Name...)
	t.ID, t.found = named.ID, ""
	return len(r.topics) - 1
}

func (r *produceRequest) find(named wire.ProduceTopic) (*replica.Topic, kafka.ErrorCode) {
	if r.version >= 13 {
		if t := r.api.Replicas.TopicByID(named.ID); t != nil {
			return t, kafka.None
		}
		return nil, kafka.UnknownTopicID
	}
	if t := r.api.Replicas.Topic(named.Name); t != nil {
		return t, kafka.None
	}
	return nil, kafka.UnknownTopicOrPartition
}

// stagePartition stages the batch for one partition. If the request has several errors, the client gets the one that
// Kafka would return.
func (r *produceRequest) stagePartition(place int, topic *replica.Topic, number int32, records []byte, readOnly bool, now int64) {
	p := topic.Partition(number)
	hung := p.Hung()
	switch {
	case p == nil && number >= 0 && int(number) < topic.Count():
		r.refuseMissing(place, number, records, kafka.NotLeaderOrFollower)
	case p == nil:
		r.refuseMissing(place, number, records, kafka.UnknownTopicOrPartition)
	case hung != kafka.None:
		r.refuseMissing(place, number, records, hung)
	case len(records) < record.HeaderSize:
		r.Refuse(place, number, kafka.InvalidRecord, "a produce request must contain exactly one record batch for each partition")
	case record.Batch(records).Magic() < 0 || record.Batch(records).Magic() > record.Magic:
		r.Refuse(place, number, kafka.CorruptMessage, "unknown record format")
	case record.Batch(records).Magic() != record.Magic:
		r.Refuse(place, number, kafka.InvalidRecord, "produce requests of this version must contain only record batches of format v2")
	case record.Batch(records).Size() <= int64(len(records)) && record.Batch(records).Codec() == record.Zstd && r.version < 7:
		r.Refuse(place, number, kafka.UnsupportedCompressionType, "zstd requires version 7 of the produce request")
	case record.Batch(records).Size() != int64(len(records)):
		r.Refuse(place, number, kafka.InvalidRecord, "a produce request must contain exactly one record batch for each partition")
	case r.Acks < -1 || r.Acks > 1:
		r.Refuse(place, number, kafka.InvalidRequiredAcks, "")
	case readOnly:
		r.Refuse(place, number, kafka.InvalidTopicException, "")
	default:
		r.stageCounted(place, p, record.Batch(records), now)
		if r.Batches[len(r.Batches)-1].Err == kafka.InvalidRecord {
			r.divert(p, record.Batch(records), now)
		}
	}
}

// redirectDelay is how long to delay a response that redirects the client to the new leader.
const redirectDelay = 20 * time.Millisecond

// mustDelay reports whether the response has to wait for redirectDelay. The new leader may learn about the election a
// moment later than this node. If the client reaches the new leader before then, the new leader also refuses the
// request, and the client backs off for ten times as long as redirectDelay. After the delay, mustDelay returns false.
func (r *produceRequest) mustDelay() bool {
	redirects := false
	for i := range r.Batches {
		redirects = redirects || r.Batches[i].Err == kafka.NotLeaderOrFollower
	}
	r.delayed = redirects && !r.delayed
	return r.delayed
}

// mustConfirm reports whether the metadata quorum must first confirm that this node is still the leader. A leader that
// is cut off from the cluster is missing the batches that a producer has since sent to the new leader. The old leader
// would refuse the producer's next batch with a permanent error, after which librdkafka gives up.
func (r *produceRequest) mustConfirm() bool {
	if r.confirmed {
		return false
	}
	for i := range r.Batches {
		if isFinal(r.Batches[i].Err) || r.Batches[i].Conflict {
			return true
		}
	}
	return false
}

// isFinal reports whether code is one of the permanent errors that mean that a batch's sequence number or producer
// epoch contradicts the producer state in the log.
func isFinal(code kafka.ErrorCode) bool {
	return code == kafka.OutOfOrderSequenceNumber || code == kafka.InvalidProducerEpoch
}

// confirm resumes the response after the metadata barrier. A batch's permanent error (see isFinal) may be spurious if
// the barrier failed (upToDate is false), or if the leader epoch has changed since the log refused the batch. The
// client then gets NOT_LEADER_OR_FOLLOWER and retries.
func (r *produceRequest) confirm(upToDate bool) {
	r.confirmed = true
	for i := range r.Batches {
		if s := &r.Batches[i]; (isFinal(s.Err) || s.Conflict) && (!upToDate || !s.StillRefused()) {
			s.Err, s.Message, s.Records = kafka.NotLeaderOrFollower, "", nil
		}
	}
	r.answer()
}

// answer is called once every batch in the request has a result.
func (r *produceRequest) answer() {
	if len(r.letters) > 0 {
		r.sendLetters()
		return
	}
	if r.Acks == 0 {
		r.answerNothing()
		return
	}
	if r.mustConfirm() {
		r.api.ActiveController.Barrier(r.confirm)
		return
	}
	if r.mustDelay() {
		r.api.timers.After(redirectDelay, r.answer)
		return
	}
	w := wire.ProduceResponse{Version: r.version}
	b := w.Begin(r.slot.Buffer(), r.correlation, len(r.topics))
	next := 0
	for i := range r.topics {
		t := &r.topics[i]
		b = w.BeginTopic(b, bytesAsString(t.Name), t.ID, t.partitions)
		for range t.partitions {
			r.fill(&r.Batches[next])
			b = w.Partition(b, &r.result)
			next++
		}
		b = w.EndTopic(b)
	}
	b = w.End(b, r.throttle, r.endpoints)
	if r.clientWaits() {
		r.session.batching.answered()
	}
	slot := r.slot
	r.release(len(b))
	slot.Send(b, nil)
}

// answerNothing completes a request with acks=0, which has no response. After an error it closes the connection, so
// that the client refreshes its metadata.
func (r *produceRequest) answerNothing() {
	failed := false
	for i := range r.Batches {
		failed = failed || r.Batches[i].Err != kafka.None
	}
	slot := r.slot
	r.release(0)
	if failed {
		slot.Abort()
	} else {
		slot.Skip()
	}
}

// countError adds a batch's error to the metrics of its topic, if this node has that topic.
func (r *produceRequest) countError(s *replica.Staged) {
	named := &r.topics[s.Topic]
	topic := r.api.Replicas.TopicByID(named.ID)
	if r.version < 13 {
		topic = r.api.Replicas.Topic(named.Name)
	}
	if topic != nil {
		topic.Traffic.ProduceErrors.Add(s.Err)
	}
}

// release records the request's result in the metrics, and returns the object to the pool.
func (r *produceRequest) release(responseSize int) {
	code := kafka.None
	for i := range r.Batches {
		s := &r.Batches[i]
		if s.Expiring && s.Err == kafka.None {
			r.noteExpiring(s)
		}
		if s.Retry != nil {
			r.checkRetry(s)
		}
		if s.Err != kafka.None {
			r.countError(s)
			r.noteRefusal(s)
			if code == kafka.None {
				code = s.Err
			}
		}
	}
	r.api.Stats.count(wire.KeyProduce, code, r.throttle)
	r.countWrites()
	if r.receipt.wantsTopics() {
		r.countTopics()
	}
	r.receipt.answered(responseSize, code, r.throttle)
	r.session, r.slot, r.receipt = nil, nil, receipt{}
	produceRequests.Put(r)
}

// fill sets r.result from the result of a batch.
func (r *produceRequest) fill(s *replica.Staged) {
	r.result = wire.ProduceResult{Partition: s.Number, Error: s.Err, BaseOffset: s.BaseOffset, AppendTime: s.AppendTime,
		LogStart: s.LogStart, Message: s.Message, Records: r.result.Records[:0], Leader: -1, LeaderEpoch: -1}
	if s.Err == kafka.None {
		return
	}
	r.api.Replicas.Stats.FailedProduce.Add(1)
	for _, e := range s.Records {
		r.result.Records = append(r.result.Records, wire.RecordError{Index: e.Index, Message: e.Message})
	}
	if s.Err == kafka.NotLeaderOrFollower && r.version >= 10 {
		r.pointToLeader(s)
	}
}

// pointToLeader adds the current leader to the result (KIP-951). It uses the replica manager's metadata image rather
// than API.Image: while the node applies a change, API.Image returns the previous image, which may still name the old
// leader. A client that is redirected back to the old leader would back off for a quarter of a second.
func (r *produceRequest) pointToLeader(s *replica.Staged) {
	image := r.api.Replicas.Image()
	if r.api.Replicas.Hang().Withdrawn {
		image = r.api.Image() // the replicas may be unable to apply it
	}
	t := &r.topics[s.Topic]
	var topic *metadata.Topic
	if r.version >= 13 {
		topic = image.TopicByID(t.ID)
	} else {
		topic = image.Topic(string(t.Name))
	}
	p := topic.Partition(s.Number)
	if p == nil {
		return
	}
	// A client that writes by name may still have the partition count of a deleted topic. librdkafka asks for metadata only
	// if the response names no leader.
	if r.version < 13 && image.TrashHasDeleted(topic.Name) {
		return
	}
	r.result.Leader, r.result.LeaderEpoch = p.Leader, p.LeaderEpoch
	if e, ok := r.api.endpoint(image, r.session.peer, p.Leader); ok {
		r.endpoints = addEndpoint(r.endpoints, e)
	}
}
