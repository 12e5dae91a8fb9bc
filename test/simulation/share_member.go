package simulation

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// shareMember is a member of the share group. It accepts, releases and rejects records at random, lets some locks
// expire, and sometimes disconnects while it holds records.
type shareMember struct {
	*client
	queue       *queue
	epoch       int32
	assigned    []int32
	heartbeatAt time.Time // when the next heartbeat is due
	sessions    map[*host]*shareSession
}

type shareSession struct {
	conn  *conn
	epoch int32
}

func newShareMember(s *simulation, name string, q *queue) *shareMember {
	return &shareMember{client: newClient(s, name), queue: q, sessions: map[*host]*shareSession{}}
}

// idle always returns true: it is the queue, not its members, that keeps the run going until all records are done.
func (m *shareMember) idle() bool { return true }

func (m *shareMember) start() {
	switch {
	case m.queue.finished:
	case !m.queue.configured:
		m.retry(m.start)
	case len(m.assigned) == 0 || !m.sim.world.Now().Before(m.heartbeatAt):
		m.heartbeat()
	default:
		m.fetch()
	}
}

func (m *shareMember) heartbeat() {
	request := &kmsg.ShareGroupHeartbeatRequest{GroupID: shareGroup, MemberID: m.name, MemberEpoch: m.epoch}
	if m.epoch == 0 {
		request.SubscribedTopicNames = []string{sharedTopic}
	}
	m.call(m.sim.coordinator(shareGroup), request, 1, func(r kmsg.Response) {
		m.heartbeatAt = m.sim.world.Now().Add(500 * ms)
		response, ok := r.(*kmsg.ShareGroupHeartbeatResponse)
		switch {
		case !ok:
		case response.ErrorCode == kafka.UnknownMemberID.Code(), response.ErrorCode == kafka.FencedMemberEpoch.Code():
			m.epoch, m.assigned = 0, nil
		case response.ErrorCode != 0:
			m.expectError(response.ErrorCode, "ShareGroupHeartbeat")
		default:
			if m.epoch = response.MemberEpoch; response.Assignment != nil {
				m.assigned = nil
				for _, t := range response.Assignment.TopicPartitions {
					m.assigned = t.Partitions
				}
			}
		}
		m.retry(m.start)
	})
}

func (m *shareMember) fetch() {
	s := m.sim
	number := m.assigned[s.rand.IntN(len(m.assigned))]
	to := s.leader(kafka.TopicPartition{Topic: sharedTopic, Partition: number})
	conn := m.connect(to)
	if conn == nil {
		m.retry(m.start)
		return
	}
	session := m.sessions[to]
	if session == nil || session.conn != conn {
		session = &shareSession{conn: conn}
		m.sessions[to] = session
	}
	request := &kmsg.ShareFetchRequest{GroupID: kmsg.StringPtr(shareGroup), MemberID: &m.name,
		ShareSessionEpoch: session.epoch,
		MaxWaitMillis:     s.rand.Int32N(100), MaxBytes: 1 + s.rand.Int32N(20_000), MaxRecords: 1 + s.rand.Int32N(60),
		BatchSize:        10,
		ShareAcquireMode: int8(s.rand.IntN(2)),
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.model.topics[sharedTopic].id,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: number}}}}}
	sent := m.queue.sending(conn)
	m.call(to, request, 2, func(r kmsg.Response) {
		response, ok := r.(*kmsg.ShareFetchResponse)
		if !ok || !m.sessionContinues(to, response.ErrorCode) {
			m.retry(m.start)
			return
		}
		var held []*delivery
		for _, t := range response.Topics {
			for i := range t.Partitions {
				held = append(held, m.acquired(&t.Partitions[i], sent)...)
			}
		}
		m.process(to, held)
	})
}

// sessionContinues advances the epoch of a session, or forgets the session after an error.
func (m *shareMember) sessionContinues(to *host, code int16) bool {
	if code == 0 {
		m.sessions[to].epoch++
		return true
	}
	// A request that arrives late on an old connection can replace or advance the session.
	m.sim.expect(code == kafka.ShareSessionNotFound.Code() || code == kafka.InvalidShareSessionEpoch.Code() ||
		code == kafka.ShareSessionLimitReached.Code(), "%s: unexpected error %v", m.name, kafka.ErrorCode(code))
	delete(m.sessions, to)
	return false
}

// acquired checks the response for one partition, and returns the deliveries in it.
func (m *shareMember) acquired(p *kmsg.ShareFetchResponseTopicPartition, sent sentFetch) (held []*delivery) {
	if p.ErrorCode != 0 {
		m.expectError(p.ErrorCode, "ShareFetch")
		return nil
	}
	values := map[int64]string{}
	err := record.Split(p.Records, func(b record.Batch) error {
		return b.Records(record.Decompression{MaxBytes: 1 << 20}, func(r record.Record) error {
			values[r.Offset] = string(r.Value)
			return nil
		})
	})
	m.sim.expect(err == nil, "%s: invalid records: %v", m.name, err)
	for _, a := range p.AcquiredRecords {
		for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
			held = append(held, m.queue.deliver(sent, sharedOffset{p.Partition, offset}, a.DeliveryCount,
				values[offset]))
		}
	}
	return held
}

func (m *shareMember) process(from *host, held []*delivery) {
	s, work := m.sim, m.sim.between(0, 10*ms)
	switch n := s.rand.IntN(60); {
	case len(held) == 0:
		s.after(work, m.start)
		return
	case s.healing:
	case n == 0:
		m.disconnect()
		m.retry(m.start)
		return
	case n == 1:
		work = s.between(0, 2*m.queue.lock)
	}
	s.after(work, func() { m.acknowledge(from, held) })
}

// The types of acknowledgements.
const acceptRecord, releaseRecord, rejectRecord int8 = 1, 2, 3

// acknowledge acknowledges records, which are sorted by partition and offset.
func (m *shareMember) acknowledge(to *host, held []*delivery) {
	s, session := m.sim, m.sessions[to]
	if session.conn.Broken() {
		m.start()
		return
	}
	topic := kmsg.ShareAcknowledgeRequestTopic{TopicID: s.model.topics[sharedTopic].id}
	for i, d := range held {
		kind := acceptRecord
		if n := s.rand.IntN(20); n < 5 && !s.healing {
			kind = []int8{rejectRecord, releaseRecord}[min(n, 1)]
		}
		m.queue.acknowledging(d, kind)
		if i == 0 || held[i-1].partition != d.partition {
			topic.Partitions = append(topic.Partitions,
				kmsg.ShareAcknowledgeRequestTopicPartition{Partition: d.partition})
		}
		p := &topic.Partitions[len(topic.Partitions)-1]
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
				FirstOffset: d.offset, LastOffset: d.offset, AcknowledgeTypes: []int8{kind}})
	}
	request := &kmsg.ShareAcknowledgeRequest{GroupID: kmsg.StringPtr(shareGroup), MemberID: &m.name,
		ShareSessionEpoch: session.epoch, Topics: []kmsg.ShareAcknowledgeRequestTopic{topic}}
	if mutant := s.bug(); mutant != nil && mutant.Acknowledge != nil {
		mutant.Acknowledge(request)
	}
	m.call(to, request, int16(1+s.rand.IntN(2)), func(r kmsg.Response) {
		if response, ok := r.(*kmsg.ShareAcknowledgeResponse); ok && m.sessionContinues(to, response.ErrorCode) {
			for _, p := range response.Topics[0].Partitions {
				m.acknowledged(p.Partition, kafka.ErrorCode(p.ErrorCode), held)
			}
		}
		m.start()
	})
}

func (m *shareMember) acknowledged(partition int32, code kafka.ErrorCode, held []*delivery) {
	switch code {
	case kafka.None:
		for _, d := range held {
			if d.partition == partition {
				m.queue.acknowledged(d)
			}
		}
	case kafka.InvalidRecordState, kafka.InvalidRequest: // the lock has expired, or the leader has changed
		m.sim.count("share acknowledgements refused", 1)
	default:
		m.expectError(code.Code(), "ShareAcknowledge")
	}
}
