package group

// Positions in the trash
//
// Offsets belong to a topic's name, so those of a deleted topic must go at once, or a new topic with that name would
// inherit them. If the trash keeps the topic, the coordinator first copies each offset to a record of its own type: a
// saved position. Groups know nothing of these, so a group can expire while its positions wait for a restore.
//
// It is not enough to save them when the metadata reports the deletion, because a partition may have no coordinator at that
// moment. A later coordinator must be able to tell whose offsets it has loaded. So while the trash has a topic, each commit
// for its name is stored with a topic id. An offset without an id is older than all of that name's entries, and belongs to
// the first. This makes saving a function of the state, which is safe to repeat at any time.
//
// An offset in an open transaction is saved in a batch of that transaction, so the marker decides about the copy too.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Namesakes are the topics that have had one name, according to one metadata image.
type Namesakes struct {
	Trashed []kafka.TopicID // the deleted ones that the trash keeps, the oldest first
	// Current has the name now, even if it is still being restored. It is zero if there is none, or if Trashed is empty.
	Current kafka.TopicID
	// Succeeded is set while a deleted topic is being restored whose name another topic has had since.
	Succeeded bool
}

func (m *Machine) namesakes(topic string) Namesakes {
	if m.config.Namesakes == nil {
		return Namesakes{}
	}
	return m.config.Namesakes(topic)
}

func (m *Machine) inTrash(topic string) bool { return len(m.namesakes(topic).Trashed) > 0 }

// owner returns the topic for which an offset was committed.
func (n Namesakes) owner(o *offset) kafka.TopicID {
	if o.topicID.IsZero() {
		return n.Trashed[0]
	}
	return o.topicID
}

// savedPlace identifies a group's position in a partition of a deleted topic.
type savedPlace struct {
	groupPartition
	id kafka.TopicID
}

func (p savedPlace) compare(other savedPlace) int {
	return cmp.Or(cmp.Compare(p.group, other.group), p.Compare(other.TopicPartition), slices.Compare(p.id[:], other.id[:]))
}

func (p savedPlace) key() []byte {
	return kbin.AppendInt32(kbin.AppendUuid(member.Key(keySaved, p.group, p.Topic), p.id), p.Partition)
}

// record returns the record that saves an offset. The restored topic has leader epochs of its own.
func (p savedPlace) record(o *offset) member.Record {
	saved := offset{offset: o.offset, leaderEpoch: -1, metadata: o.metadata, committed: o.committed, expires: -1}
	return member.Record{Key: p.key(), Value: offsetValue(saved)}
}

// savedPositions holds either the committed saved positions, or those of one open transaction.
type savedPositions map[savedPlace]*offset

// setSaved stores a saved position, or removes it if o is nil.
func (m *Machine) setSaved(in savedPositions, place savedPlace, o *offset) {
	if old := in[place]; old != nil {
		m.Use(-place.size() - old.size())
		delete(in, place)
	}
	if o != nil {
		m.Use(place.size() + o.size())
		in[place] = o
	}
}

func (m *Machine) replaySaved(at int64, r member.Record) {
	key := kbin.Reader{Src: r.Key[2:]}
	var place savedPlace
	place.group, place.Topic, place.id, place.Partition = key.String(), key.String(), key.Uuid(), key.Int32()
	if !key.Ok() {
		return
	}
	if r.Value == nil {
		m.setSaved(m.saved, place, nil)
		for _, t := range m.transactions { // any order
			m.setSaved(t.saved, place, nil)
		}
		return
	}
	o := readOffset(r.Value)
	if o == nil {
		return
	}
	o.record = at
	if r.Producer == nil {
		m.setSaved(m.saved, place, o)
		return
	}
	t := m.openTransaction(*r.Producer)
	if t.saved == nil {
		t.saved = savedPositions{}
	}
	m.setSaved(t.saved, place, o)
}

// endSaved applies a transaction's marker to its saved positions.
func (m *Machine) endSaved(t *transaction, commit bool) {
	for place, o := range t.saved { // any order
		m.setSaved(t.saved, place, nil)
		if old := m.saved[place]; commit && (old == nil || old.record < o.record) {
			m.setSaved(m.saved, place, o)
		}
	}
}

// heldOffset is a committed offset, or one in the open transaction of a producer.
type heldOffset struct {
	*offset
	producer *kafka.Producer
}

// effective returns the offsets of a place that are or can still become the committed one, in the order of their records.
func (m *Machine) effective(place groupPartition) (all []heldOffset) {
	stored := m.stored(place)
	if stored.committed != nil {
		all = append(all, heldOffset{offset: stored.committed})
	}
	if stored.pending == 0 {
		return all
	}
	for id, t := range m.transactions { // any order: sorted below
		if o := t.offsets[place]; o != nil && (stored.committed == nil || o.record > stored.committed.record) {
			all = append(all, heldOffset{o, &kafka.Producer{ID: id, Epoch: t.epoch}})
		}
	}
	slices.SortFunc(all, func(a, b heldOffset) int { return cmp.Compare(a.record, b.record) })
	return all
}

// saving collects the records that take the offsets of deleted topics from their groups.
type saving struct{ committed, pending, tombstones []member.Record }

// collect adds a group's offsets for a name, if the trash has a topic of that name and they are not the current topic's.
func (m *Machine) collect(s *saving, group, topic string) {
	names := m.namesakes(topic)
	if len(names.Trashed) == 0 {
		return
	}
	for _, number := range slices.Sorted(maps.Keys(m.offsets[group][topic])) {
		place := groupPartition{group, kafka.TopicPartition{Topic: topic, Partition: number}}
		held := m.effective(place)
		if slices.ContainsFunc(held, func(h heldOffset) bool { return names.owner(h.offset) == names.Current }) {
			continue
		}
		for _, h := range held {
			id := names.owner(h.offset)
			if !slices.Contains(names.Trashed, id) {
				continue
			}
			r := savedPlace{place, id}.record(h.offset)
			if r.Producer = h.producer; h.producer == nil {
				s.committed = append(s.committed, r)
			} else {
				s.pending = append(s.pending, r)
			}
		}
		s.tombstones = append(s.tombstones, offsetTombstone(group, place.TopicPartition))
	}
}

// write appends the records in batches of their own. The tombstones come last, so a crash in between loses nothing.
func (s *saving) write(d *decision) {
	if len(s.tombstones) == 0 {
		return
	}
	member.AppendInBatches(d, s.committed)
	for _, r := range s.pending {
		d.EndBatch()
		d.Append(r)
	}
	d.EndBatch()
	member.AppendInBatches(d, s.tombstones)
	d.EndBatch()
}

// unsaved collects the offsets of all groups for all names that are in the trash.
func (m *Machine) unsaved() *saving {
	var places []savedPlace
	for group, topics := range m.offsets { // any order: sorted below
		for topic := range topics { // any order: sorted below
			if m.inTrash(topic) {
				places = append(places, savedPlace{groupPartition: groupPartition{group, kafka.TopicPartition{Topic: topic}}})
			}
		}
	}
	slices.SortFunc(places, savedPlace.compare)
	s := new(saving)
	for _, p := range places {
		m.collect(s, p.group, p.Topic)
	}
	return s
}

func (m *Machine) savePositions(d *decision) { m.unsaved().write(d) }

// saveReplaced saves the positions that a commit for a deleted topic's namesake would overwrite.
func (m *Machine) saveReplaced(d *decision, req *kmsg.OffsetCommitRequest) {
	var topics []string
	for _, rt := range req.Topics {
		if name, _ := member.TopicName(m.Topics, req.Version >= 10, rt.Topic, rt.TopicID); m.inTrash(name) {
			topics = append(topics, name)
		}
	}
	if len(topics) == 0 {
		return
	}
	var s saving
	for _, name := range member.SortNames(topics) {
		m.collect(&s, req.Group, name)
	}
	s.write(d)
}

// forgetPositions removes the saved positions of the topics that have left the trash.
func (m *Machine) forgetPositions(d *decision) {
	places := slices.Collect(maps.Keys(m.saved))
	for _, t := range m.transactions { // any order: sorted below
		places = slices.AppendSeq(places, maps.Keys(t.saved))
	}
	places = slices.DeleteFunc(places, func(p savedPlace) bool { return slices.Contains(m.namesakes(p.Topic).Trashed, p.id) })
	slices.SortFunc(places, savedPlace.compare)
	var tombstones []member.Record
	for _, p := range slices.Compact(places) {
		tombstones = append(tombstones, member.Record{Key: p.key()})
	}
	member.AppendInBatches(d, tombstones)
}

// Restore describes a deleted topic that comes back from the trash under its own name.
type Restore struct {
	Topic    string
	From, To kafka.TopicID
	// Ends has the offset at which each partition ends now. A group that was beyond it would skip new records. It may be nil.
	Ends []int64
	// Running reports whether clients are still kept from the topic. After that, a late call must not touch their commits.
	// It may be called from any goroutine.
	Running func() bool
}

// RestorePositions gives the groups that this node coordinates their positions in a restored topic. It is safe to repeat, and
// the caller does so until all partitions of __consumer_offsets are covered. It calls done once, from any goroutine.
func (s *Service) RestorePositions(r Restore, done func(wire.RestoredPositions)) {
	count := s.topics.PartitionCount(kafka.GroupMetadataTopic)
	statemachine.Gather(int(count), func(i int, done func(*wire.RestoredPositions)) {
		s.restorePartition(int32(i), r, done)
	}, func(results []*wire.RestoredPositions) {
		all := wire.RestoredPositions{Covered: map[string][]int32{}}
		for i, result := range results {
			if result == nil {
				continue
			}
			all.Pending = append(all.Pending, result.Pending...)
			all.Groups = append(all.Groups, result.Groups...)
			all.Notes = append(all.Notes, result.Notes...)
			if len(result.Pending) == 0 {
				all.Covered[kafka.GroupMetadataTopic] = append(all.Covered[kafka.GroupMetadataTopic], int32(i))
			}
		}
		done(all)
	})
}

// restorePartition passes nil to done if this node does not lead the partition.
func (s *Service) restorePartition(number int32, r Restore, done func(*wire.RestoredPositions)) {
	p := s.PartitionNumber(number)
	if p == nil {
		done(nil)
		return
	}
	fail := func(code kafka.ErrorCode) {
		phrase := fmt.Sprintf("the coordinator of %s-%d is not ready: %v", kafka.GroupMetadataTopic, number, code)
		done(&wire.RestoredPositions{Pending: []string{phrase}})
	}
	whenCommitted := func(d *decision, next func()) {
		member.WhenCommitted(d, next, func(err error) { fail(kafka.AsErrorCode(err)) })
	}
	restore := func(m *Machine, d *decision) {
		result := m.restorePositions(d, r)
		whenCommitted(d, func() { done(result) })
	}
	p.Decide(func(m *Machine, d *decision) {
		m.savePositions(d)
		whenCommitted(d, func() { p.Decide(restore, fail) })
	}, fail)
}

func (m *Machine) restorePositions(d *decision, r Restore) *wire.RestoredPositions {
	if !r.Running() {
		return &wire.RestoredPositions{Pending: []string{"the restore has ended"}}
	}
	result := new(wire.RestoredPositions)
	result.Groups, result.Pending = m.shares.RestoreStates(d, r.From, r.To, r.Ends)
	for _, id := range slices.Sorted(maps.Keys(m.transactions)) {
		if places := m.transactions[id].saved.of(r.From); len(places) > 0 {
			phrase := fmt.Sprintf("the transaction of producer %d has offsets of the group %s, and has not ended yet", id, places[0].group)
			result.Pending = append(result.Pending, phrase)
		}
	}
	for _, id := range m.releaseSuccessor(d, r) {
		result.Pending = append(result.Pending, fmt.Sprintf("a member of the group %s still has its position in the topic that is replaced", id))
	}
	var records []member.Record
	for _, p := range m.saved.of(r.From) {
		if g := m.Group(p.group); g != nil && g.Listing().Kind == "share" {
			result.Notes = append(result.Notes, fmt.Sprintf("Group %s is a share group now, and does not get its offsets back.", p.group))
			continue
		}
		result.Groups = append(result.Groups, p.group)
		o := *m.saved[p]
		o.committed, o.topicID = m.NowMs(), r.To
		if int(p.Partition) < len(r.Ends) {
			o.offset = min(o.offset, r.Ends[p.Partition])
		}
		if has := m.stored(p.groupPartition).committed; has == nil || has.topicID != r.To || has.offset != o.offset {
			records = append(records, offsetRecord(p.group, p.TopicPartition, o))
		}
	}
	d.EndBatch()
	member.AppendInBatches(d, records)
	result.Groups, result.Notes = slices.Compact(result.Groups), slices.Compact(result.Notes)
	return result
}

// of returns the places of one topic, sorted.
func (s savedPositions) of(id kafka.TopicID) (places []savedPlace) {
	for p := range s { // any order: sorted below
		if p.id == id {
			places = append(places, p)
		}
	}
	slices.SortFunc(places, savedPlace.compare)
	return places
}
