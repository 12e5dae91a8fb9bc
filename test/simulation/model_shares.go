package simulation

import (
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// sharedOffset identifies a record of the shared topic.
type sharedOffset struct {
	partition int32
	offset    int64
}

// sharedRecord is what the members of the share group know about one record.
type sharedRecord struct {
	deliveries []*delivery
	accepting  bool      // a member has tried to accept the record, successfully or not
	doneAt     time.Time // when an acceptance or rejection was confirmed; zero if none was
	released   *delivery // the latest delivery whose release was confirmed
}

// term identifies one leader epoch in one run of a node's process. Locks are valid only within a term.
type term struct {
	process *process
	epoch   int32
}

// sentFetch describes the moment at which a member sent a fetch request.
type sentFetch struct {
	at    time.Time
	conn  *conn
	terms map[int32]term // the terms of the partitions that the receiving node leads
}

// delivery is one delivery of a record.
type delivery struct {
	sharedOffset
	sentFetch
	term        term // zero if the node may have been deposed
	count       int16
	kind        int8      // the type of the acknowledgement; 0 until it is sent
	ackedAt     time.Time // when the acknowledgement was sent
	confirmedAt time.Time
}

func (q *queue) termOf(p *process, partition int32) term {
	tp := kafka.TopicPartition{Topic: sharedTopic, Partition: partition}
	if p.Dead() || !q.sim.isLeader(p, tp) {
		return term{}
	}
	return term{p, p.node.Image().Partition(tp.Topic, tp.Partition).LeaderEpoch}
}

func (q *queue) sending(to *conn) sentFetch {
	sent := sentFetch{q.sim.world.Now(), to, map[int32]term{}}
	for number := range q.sim.model.topics[sharedTopic].partitions {
		sent.terms[number] = q.termOf(to.process, number)
	}
	return sent
}

// deliver checks a delivery against everything that the members knew when the fetch was sent. A deposed leader does not
// know what its successor has done, so most checks apply only if the node has led the partition continuously since the
// fetch was sent.
func (q *queue) deliver(sent sentFetch, at sharedOffset, count int16, value string) *delivery {
	s, d := q.sim, &delivery{sharedOffset: at, sentFetch: sent, count: count}
	p := s.model.partition(kafka.TopicPartition{Topic: sharedTopic, Partition: at.partition})
	s.model.checkSent(p, at.offset, value)
	s.model.commit(p, at.offset, value, "acquired")
	s.expect(count >= 1 && count <= q.limit, "shared record %v: delivery count %d, but the limit is %d", at, count,
		q.limit)
	s.count("shared records delivered", 1)
	r := q.record(at)
	if current := q.termOf(sent.conn.process, at.partition); current == sent.terms[at.partition] &&
		current.process != nil {
		d.term = current
		q.checkDelivery(r, d)
		q.checkOrder(d, recordKey(value))
	}
	r.deliveries = append(r.deliveries, d)
	return d
}

func (q *queue) record(at sharedOffset) *sharedRecord {
	if q.records[at] == nil {
		q.records[at] = new(sharedRecord)
	}
	return q.records[at]
}

func (q *queue) checkDelivery(r *sharedRecord, d *delivery) {
	s, now := q.sim, q.sim.world.Now()
	s.expect(r.doneAt.IsZero() || !r.doneAt.Before(d.at), "shared record %v is delivered after it was acknowledged",
		d.sharedOffset)
	if old := r.released; old != nil && old.confirmedAt.Before(d.at) {
		s.expect(d.count > old.count, "shared record %v: delivery count %d after delivery %d was released",
			d.sharedOffset, d.count, old.count)
		s.expect(now.Sub(old.ackedAt) >= q.delay, "shared record %v is delivered again too early", d.sharedOffset)
	}
	for _, old := range r.deliveries {
		if old.term != d.term {
			continue
		}
		s.expect(old.count != d.count, "shared record %v: one leader has used delivery count %d twice", d.sharedOffset,
			d.count)
		holds := old.count < d.count && old.kind == 0 && !old.conn.Broken() && now.Sub(old.at) < q.lock
		s.expect(!holds, "shared record %v is delivered while %s holds it", d.sharedOffset, old.conn.client.name)
	}
}

type sharedKey struct {
	partition int32
	key       string
}

// keyProgress holds the highest offset that has been delivered for one key, and the time of its first delivery.
type keyProgress struct {
	offset int64
	since  time.Time
}

// checkOrder checks that a record is not delivered after a later record with the same key.
func (q *queue) checkOrder(d *delivery, key string) {
	if !q.ordered {
		return
	}
	k := sharedKey{d.partition, key}
	latest, known := q.keys[k]
	q.sim.expect(d.offset >= latest.offset || latest.since.After(d.at),
		"shared record %v is delivered after offset %d, which has the same key", d.sharedOffset, latest.offset)
	if !known || d.offset > latest.offset {
		q.keys[k] = keyProgress{d.offset, q.sim.world.Now()}
	}
}

func (q *queue) acknowledging(d *delivery, kind int8) {
	d.kind, d.ackedAt = kind, q.sim.world.Now()
	if kind == acceptRecord {
		q.record(d.sharedOffset).accepting = true
	}
}

func (q *queue) acknowledged(d *delivery) {
	r := q.record(d.sharedOffset)
	if d.confirmedAt = q.sim.world.Now(); d.kind == releaseRecord {
		r.released = d
	} else if r.doneAt.IsZero() {
		r.doneAt = d.confirmedAt
		q.sim.count(sharedFinished, 1)
	}
	q.sim.count("shared records acknowledged", 1)
}
