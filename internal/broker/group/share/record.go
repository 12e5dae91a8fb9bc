package share

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file encodes and replays the records of share groups. They are encoded like the records of consumer groups.

const (
	keyShareMember       = 10 // the metadata of a member
	keyShareGroup        = 11 // the group epoch
	keyShareTarget       = 12 // the assignment epoch
	keyShareMemberTarget = 13 // the target assignment of a member
	keyShareAssignment   = 14 // the current assignment of a member
	keySharePartitions   = 15 // the partitions that have state in the share coordinator
)

func (g *shareGroup) epochRecord(epoch int32, metadataHash int64) member.Record {
	value := kbin.AppendInt64(kbin.AppendInt32([]byte{0, 0}, epoch), metadataHash)
	return member.Record{Key: member.Key(keyShareGroup, g.id), Value: member.AppendTags(value, nil, nil)}
}

func (g *shareGroup) memberRecord(m *shareMember) member.Record {
	value := kbin.AppendCompactNullableString([]byte{0, 0}, member.Nullable(m.rackID))
	value = kbin.AppendCompactString(kbin.AppendCompactString(value, m.clientID), m.clientHost)
	return member.Record{Key: member.Key(keyShareMember, g.id, m.id),
		Value: member.AppendTags(member.AppendStrings(value, m.topics), nil, nil)}
}

func (g *shareGroup) memberTargetRecord(memberID string, target []assign.Partition) member.Record {
	value := member.AppendPartitions([]byte{0, 0}, target)
	return member.Record{Key: member.Key(keyShareMemberTarget, g.id, memberID), Value: member.AppendTags(value, nil, nil)}
}

func (g *shareGroup) assignmentRecord(m *shareMember) member.Record {
	value := kbin.AppendInt32(kbin.AppendInt32([]byte{0, 0}, m.epoch), m.previousEpoch)
	value = member.AppendPartitions(kbin.AppendInt8(value, int8(member.Stable)), m.assigned)
	return member.Record{Key: member.Key(keyShareAssignment, g.id, m.id), Value: member.AppendTags(value, nil, nil)}
}

// readTag is the tagged field of the partitions record that holds sharePartitions.read. Without it, these are the names of
// the record's initialized topics. Kafka and Gregor 0.9 neither write nor read it.
const readTag = 100

// maxFormerNames is how many names of topics that are gone for good a group remembers.
const maxFormerNames = 1000

// partitionsRecord returns the record for the partitions that have state. It omits the deleted topics that are not in
// the trash, because the share coordinator deletes their state by itself.
func (g *shareGroup) partitionsRecord(p sharePartitions) member.Record {
	value, initialized := []byte{0, 0}, map[string]bool{}
	for phase, set := range []topicSet{p.initializing, p.initialized, p.deleting} {
		ids := set.existing(g.machine.nameOf)
		value = kbin.AppendCompactArrayLen(value, len(ids))
		for _, id := range ids {
			name, _ := g.machine.nameOf(id)
			value = kbin.AppendCompactString(kbin.AppendUuid(value, id), name)
			if phase == 1 {
				initialized[name] = true
			}
			if phase < 2 { // topics are deleted as a whole
				value = kbin.AppendCompactArrayLen(value, len(set[id]))
				for _, number := range set[id] {
					value = kbin.AppendInt32(value, number)
				}
			}
			value = member.AppendTags(value, nil, nil)
		}
	}
	return member.Record{Key: member.Key(keySharePartitions, g.id), Value: member.AppendTags(value, nil, readTags(p.read, initialized))}
}

// readTags returns the tagged fields for the names that a group has read, or nil if the initialized topics imply them.
func readTags(read []string, initialized map[string]bool) *kmsg.Tags {
	var kept []string
	former := 0
	for _, name := range slices.Backward(read) {
		if !initialized[name] {
			if former++; former > maxFormerNames {
				continue
			}
		}
		kept = append(kept, name)
	}
	if former == 0 && len(kept) == len(initialized) {
		return nil
	}
	slices.Reverse(kept)
	tags := new(kmsg.Tags)
	tags.Set(readTag, member.AppendStrings(nil, kept))
	return tags
}

func readSharePartitions(r *kbin.Reader) (p sharePartitions) {
	p.initializing, _ = readTopicSet(r, true)
	p.initialized, p.read = readTopicSet(r, true)
	p.deleting, _ = readTopicSet(r, false)
	if _, tags := member.ReadTags(r); tags != nil {
		tags.Each(func(tag uint32, content []byte) {
			if tag == readTag {
				p.read = member.ReadStrings(&kbin.Reader{Src: content})
			}
		})
	}
	return p
}

// readTopicSet also returns the distinct names of the topics.
func readTopicSet(r *kbin.Reader, withPartitions bool) (set topicSet, names []string) {
	set = topicSet{}
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		id := kafka.TopicID(r.Uuid())
		names = append(names, r.CompactString())
		var numbers []int32
		if withPartitions {
			for range r.CompactArrayLen() {
				numbers = append(numbers, r.Int32())
			}
		}
		member.ReadTags(r)
		slices.Sort(numbers)
		set[id] = slices.Compact(numbers)
	}
	return set, member.SortNames(names)
}

// topicSet contains the sorted partition numbers of each of several topics. The slices are never changed.
type topicSet map[kafka.TopicID][]int32

func (s topicSet) contains(p assign.Partition) bool {
	_, ok := slices.BinarySearch(s[p.Topic], p.Number)
	return ok
}

// existing returns the topics of the set that have a name, sorted by id.
func (s topicSet) existing(nameOf func(kafka.TopicID) (string, bool)) []kafka.TopicID {
	ids := slices.SortedFunc(maps.Keys(s), func(a, b kafka.TopicID) int { return slices.Compare(a[:], b[:]) })
	return slices.DeleteFunc(ids, func(id kafka.TopicID) bool { _, ok := nameOf(id); return !ok })
}

// Replay applies a record if it belongs to a share group. A group's records can appear in any order, because the log
// is compacted.
func (m *Machine) Replay(r member.Record) {
	key, value := &kbin.Reader{Src: r.Key}, &kbin.Reader{Src: r.Value}
	kind, id, memberID := key.Int16(), key.String(), ""
	switch kind {
	case keyShareMember, keyShareMemberTarget, keyShareAssignment:
		memberID = key.String()
	case keyShareGroup, keyShareTarget, keySharePartitions:
	default:
		return
	}
	g, ok := m.Group(id).(*shareGroup)
	switch {
	case !key.Ok(), r.Value == nil && !ok:
	case r.Value == nil:
		g.replayTombstone(kind, memberID)
	case value.Int16() == 0 && value.Ok():
		if !ok {
			m.DropGroup(id)
			g = newShareGroup(m, id)
			m.AddGroup(g)
		}
		g.replayValue(kind, memberID, value)
	}
}

func (g *shareGroup) replayValue(kind int16, memberID string, r *kbin.Reader) {
	switch kind {
	case keyShareGroup:
		if epoch, hash := r.Int32(), r.Int64(); r.Ok() {
			member.SetEpoch(g.Table, &g.epoch, epoch)
			g.metadataHash = hash
		}
	case keyShareTarget:
		if epoch, at := member.ReadTarget(r); r.Ok() {
			g.assignmentEpoch, g.assignedAt = epoch, at
		}
	case keySharePartitions:
		if p := readSharePartitions(r); r.Ok() {
			g.setPartitions(p)
		}
	default:
		g.replayMember(kind, memberID, r)
	}
}

func (g *shareGroup) setPartitions(p sharePartitions) {
	g.Use(p.size() - g.partitions.size())
	g.partitions, g.topicsVersion = p, 0
}

func (g *shareGroup) replayMember(kind int16, id string, r *kbin.Reader) {
	m := g.members[id]
	if m == nil {
		m = &shareMember{id: strings.Clone(id), session: new(member.Deadline)}
		g.members[m.id] = m
		if g.machine.Leading() {
			g.renewSession(m)
		}
	}
	next := *m
	switch kind {
	case keyShareMember:
		next.rackID = member.Optional(r.CompactNullableString())
		next.clientID, next.clientHost, next.topics = r.CompactString(), r.CompactString(), member.SortNames(member.ReadStrings(r))
	case keyShareMemberTarget:
		next.target = member.ReadPartitions(r)
	case keyShareAssignment:
		next.epoch, next.previousEpoch, _ = r.Int32(), r.Int32(), r.Int8()
		next.assigned = member.ReadPartitions(r)
	}
	if r.Ok() {
		*m = next
	}
	g.countMember(m)
}

func (g *shareGroup) replayTombstone(kind int16, member string) {
	m := g.members[member]
	switch {
	case kind == keyShareGroup:
		g.machine.RemoveGroup(g.id)
	case kind == keySharePartitions:
		g.setPartitions(sharePartitions{})
	case m == nil:
	case kind == keyShareMember:
		m.session.Clear()
		delete(g.members, m.id)
		g.Use(-m.bytes)
	case kind == keyShareMemberTarget:
		m.target = nil
		g.countMember(m)
	case kind == keyShareAssignment:
		m.epoch, m.previousEpoch, m.assigned = 0, 0, nil
		g.countMember(m)
	}
}
