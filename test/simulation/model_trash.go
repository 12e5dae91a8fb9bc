package simulation

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// slipTopic is the model of a name whose topics are deleted, restored and created again. It attributes each record and each
// position to a topic id. A request by name has the zero id, unless its node had the same topic before and after it.
type slipTopic struct {
	name       string
	kind       topicKind
	partitions int
	// lineage has the ids that share one history: the first topic, and each restore of the last. It is empty until then.
	lineage   []kafka.TopicID
	starts    map[int32]int64 // the offsets before which trims have deleted
	records   []*slipRecord   // in the order in which they were sent
	byValue   map[string]*slipRecord
	positions []*slipPosition
	// frozen stops the changes of positions from the beginning of a restore until they are checked.
	frozen bool
}

type topicKind string

const (
	plainKind     topicKind = "plain"
	compactedKind topicKind = "compacted"
	timedKind     topicKind = "timed"
	indexedKind   topicKind = "indexed"
)

type slipRecord struct {
	key, value string
	topic      kafka.TopicID
	partition  int32
	offset     int64 // -1 unless it is acknowledged
	due        int64 // 0 unless it is delayed
	tx         *slipTransaction
}

type slipTransaction struct {
	outcome outcome // stays at committing if the answer is lost for good
	hidden  string  // the record that a reader has found aborted, if any
}

// slipPosition is one attempt to set a group's position in partition 0. Its offset is its index.
type slipPosition struct {
	group string
	topic kafka.TopicID
	acked bool
	tx    *slipTransaction
}

func (t *slipTopic) current() kafka.TopicID { return t.lineage[len(t.lineage)-1] }

func (t *slipTopic) mayOwn(id kafka.TopicID) bool {
	return id.IsZero() || slices.Contains(t.lineage, id)
}

// acknowledged returns the records that the lineage must have, apart from trims and compaction.
func (t *slipTopic) acknowledged(partition int32) (all []*slipRecord) {
	for _, r := range t.records {
		if r.offset >= 0 && r.partition == partition && slices.Contains(t.lineage, r.topic) {
			all = append(all, r)
		}
	}
	return all
}

// checkPosition checks the position that a group has got back.
func (t *slipTopic) checkPosition(s *simulation, group string, got int64) {
	least := int64(-1)
	for i, p := range t.positions {
		if p.group == group && p.acked && slices.Contains(t.lineage, p.topic) && (p.tx == nil || p.tx.outcome == committed) {
			least = int64(i)
		}
	}
	if got == least {
		s.count("positions restored", min(int(got+1), 1))
		return
	}
	s.expect(got >= 0 && got < int64(len(t.positions)), "%s: group %s is at %d after the restore, but was at %d", t.name, group, got, least)
	p := t.positions[got]
	s.expect(p.group == group && t.mayOwn(p.topic), "%s: group %s has got the position %d of a namesake, instead of %d", t.name, group, got, least)
	s.expect(p.tx == nil || p.tx.outcome != aborted, "%s: group %s has got the aborted position %d", t.name, group, got)
	mayBeLate := !p.acked || p.topic.IsZero()
	s.expect(got > least || mayBeLate, "%s: group %s is back at %d after the restore, but was at %d", t.name, group, got, least)
}

// span is the offsets [from, to).
type span struct{ from, to int64 }

func (s span) has(offset int64) bool { return s.from <= offset && offset < s.to }

// survey reads a partition of a restored topic as a read_committed consumer, and compares it with the model.
type survey struct {
	*client
	model   *slipTopic
	tp      kafka.TopicPartition
	id      kafka.TopicID
	must    span // the offsets that it must have
	may     span
	wanted  []*slipRecord
	next    int64
	found   map[*slipRecord]int64
	visible map[*slipRecord]bool
	done    func()

	lacksOutcomes bool // see slipper.lacksOutcomes
}

func (v *survey) start() {
	v.found, v.visible, v.next = map[*slipRecord]int64{}, map[*slipRecord]bool{}, -1
	v.wanted = slices.DeleteFunc(v.model.acknowledged(v.tp.Partition), func(r *slipRecord) bool { return !v.must.has(r.offset) })
	v.fetch()
}

func (v *survey) fetch() {
	to := v.sim.leader(v.tp)
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = v.tp.Partition, v.next, 1<<20
	if v.next < 0 {
		if !to.serves() {
			v.retry(v.fetch)
			return
		}
		p := to.process.node.Replicas.TopicByID(v.id).Partition(v.tp.Partition)
		if p == nil || p.Log() == nil {
			v.retry(v.fetch)
			return
		}
		part.FetchOffset = p.LogStart()
	}
	request := kmsg.NewPtrFetchRequest()
	request.SessionEpoch, request.IsolationLevel, request.MaxWaitMillis, request.MinBytes = -1, 1, 50, 1
	request.Topics = []kmsg.FetchRequestTopic{{TopicID: v.id, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	v.call(to, request, 13, func(r kmsg.Response) {
		response, ok := r.(*kmsg.FetchResponse)
		if !ok || len(response.Topics) == 0 {
			v.retry(v.fetch)
			return
		}
		result := &response.Topics[0].Partitions[0]
		if code := kafka.ErrorCode(result.ErrorCode); code != kafka.None {
			if code != kafka.OffsetOutOfRange || v.next >= 0 { // a follower's start may lag
				v.expectError(result.ErrorCode, "Fetch of the restored %s at offset %d", v.tp, part.FetchOffset)
			}
			v.retry(v.fetch)
			return
		}
		v.next = part.FetchOffset
		if !v.read(result) || !v.atEnd(v.from.process) {
			v.retry(v.fetch)
			return
		}
		v.check()
		v.done()
	})
}

// atEnd reports whether the survey has read all that the leader has, and all delayed records.
func (v *survey) atEnd(leader *process) bool {
	if leader.Dead() || !v.sim.isLeader(leader, v.tp) {
		return false
	}
	p := leader.node.Replicas.TopicByID(v.id).Partition(v.tp.Partition)
	if p == nil || p.Log() == nil {
		return false
	}
	end := p.Log().End()
	if v.may.to > end { // writers go on in a topic that has its name back
		end = min(end, v.firstOwn())
	}
	return v.next >= end && !slices.ContainsFunc(v.wanted, func(r *slipRecord) bool { return r.due > 0 && !v.visible[r] })
}

// firstOwn returns an offset that is above all wanted and all restored records, as far as that is known.
func (v *survey) firstOwn() int64 {
	first, last := v.may.to, int64(0)
	for _, r := range v.model.acknowledged(v.tp.Partition) {
		if r.topic == v.id {
			first = min(first, r.offset)
		}
	}
	for _, r := range v.wanted {
		last = max(last, r.offset+1)
	}
	return max(first, last)
}

// read takes the records of a response, and reports whether it was intact.
func (v *survey) read(result *kmsg.FetchResponseTopicPartition) bool {
	var dropped storage.AbortedTransactions
	for _, a := range result.AbortedTransactions {
		dropped = append(dropped, storage.AbortedTransaction{Producer: a.ProducerID, FirstOffset: a.FirstOffset})
	}
	slices.SortFunc(dropped, func(a, b storage.AbortedTransaction) int { return int(a.FirstOffset - b.FirstOffset) })
	err := record.Split(result.RecordBatches, func(b record.Batch) error {
		if b.CRC() != b.ComputeCRC() {
			return record.ErrCorrupt
		}
		hidden, from := dropped.Contain(b), v.next
		if v.next = max(from, b.LastOffset()+1); b.Control() {
			return nil
		}
		return b.Records(record.Decompression{MaxBytes: 1 << 20}, func(one record.Record) error {
			if one.Offset >= from {
				v.take(one.Offset, string(one.Value), hidden)
			}
			return nil
		})
	})
	v.sim.expect(err == nil || v.sim.corrupted != nil, "read the restored %s at offset %d: %v", v.tp, v.next, err)
	return err == nil
}

// take checks that a record belongs where it is.
func (v *survey) take(offset int64, value string, hidden bool) {
	s, r := v.sim, v.model.byValue[value]
	where := fmt.Sprintf("the restored %s has %.40q at offset %d", v.tp, value, offset)
	s.expect(r != nil && r.partition == v.tp.Partition, "%s, which was never sent there", where)
	s.expect(v.model.mayOwn(r.topic), "%s, which was written to a namesake", where)
	s.expect(v.may.has(offset), "%s, outside of %v", where, v.may)
	_, twice := v.found[r]
	s.expect(!twice, "%s, and also at %d", where, v.found[r])
	s.expect(r.offset < 0 || r.offset == offset || r.due > 0, "%s, but it was acknowledged at %d", where, r.offset)
	s.expect(r.due <= s.world.Now().Add(s.maxAhead).UnixMilli(), "%s before it is due", where)
	v.found[r], v.visible[r] = offset, !hidden
	switch {
	case r.tx == nil:
		s.expect(!hidden, "%s as aborted, but it had no transaction", where)
	case hidden && v.lacksOutcomes:
	case hidden:
		s.expect(r.tx.outcome != committed, "%s as aborted, but it was committed", where)
		r.tx.hidden = where
	default:
		s.expect(r.tx.outcome == committing || r.tx.outcome == committed, "%s as committed, but it was not", where)
	}
}

func (v *survey) check() {
	newest := map[string]int64{}
	for r, offset := range v.found { // any order
		if v.visible[r] {
			newest[r.key] = max(newest[r.key], offset)
		}
	}
	for _, r := range v.wanted {
		_, ok := v.found[r]
		obsolete := newest[r.key] > r.offset || r.tx != nil && r.tx.outcome != committed || v.overwrittenSince(r)
		v.sim.expect(ok || v.model.kind == compactedKind && obsolete,
			"the restored %s lacks %.40q, which was acknowledged at offset %d; it has %v", v.tp, r.value, r.offset, slices.Sorted(maps.Values(v.found)))
	}
	v.sim.count("restored records checked", len(v.wanted))
}

// overwrittenSince reports whether a record that the survey has not reached may have the same key.
func (v *survey) overwrittenSince(old *slipRecord) bool {
	return slices.ContainsFunc(v.model.records, func(r *slipRecord) bool {
		return r.key == old.key && r.topic == v.id && (r.offset >= v.next || r.offset < 0)
	})
}
