package streams

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// This file encodes and replays the records of streams groups. These records use the same encoding as the records of
// consumer groups.

const (
	keyStreamsGroup        = 17 // the group epoch
	keyStreamsMember       = 19 // the metadata of a member
	keyStreamsTarget       = 20 // the assignment epoch
	keyStreamsMemberTarget = 21 // the target assignment of a member
	keyStreamsAssignment   = 22 // the current assignment of a member
	keyTopology            = 23
)

// configsTag is the tagged field of the group epoch record that holds streamsEpoch.configs.
const configsTag = 1

func (g *streamsGroup) epochRecord(e streamsEpoch) member.Record {
	value := kbin.AppendInt64(kbin.AppendInt32([]byte{0, 0}, e.epoch), e.metadataHash)
	var validated []byte
	if e.validatedEpoch != -1 {
		validated = kbin.AppendInt32(nil, e.validatedEpoch)
	}
	tags := new(kmsg.Tags)
	if e.tags != nil {
		e.tags.Each(tags.Set)
	}
	if e.configs != "" {
		tags.Set(configsTag, []byte(e.configs))
	}
	return member.Record{Key: member.Key(keyStreamsGroup, g.id), Value: member.AppendTags(value, validated, tags)}
}

func readStreamsEpoch(r *kbin.Reader) streamsEpoch {
	e := streamsEpoch{epoch: r.Int32(), metadataHash: r.Int64(), validatedEpoch: -1}
	validated, tags := member.ReadTags(r)
	if validated != nil {
		e.validatedEpoch = (&kbin.Reader{Src: validated}).Int32()
	}
	if e.tags = tags; tags != nil {
		tags.Each(func(tag uint32, content []byte) {
			if tag == configsTag {
				e.configs = string(content)
			}
		})
	}
	return e
}

func (g *streamsGroup) memberRecord(m *streamsMember) member.Record {
	value := kbin.AppendCompactNullableString([]byte{0, 0}, member.Nullable(m.instanceID))
	value = kbin.AppendCompactNullableString(value, member.Nullable(m.rackID))
	value = kbin.AppendCompactString(kbin.AppendCompactString(value, m.clientID), m.clientHost)
	value = kbin.AppendInt32(kbin.AppendInt32(value, m.rebalanceTimeoutMs), m.topologyEpoch)
	value = kbin.AppendCompactString(value, m.processID)
	if e := m.endpoint; e.set {
		value = member.EndStruct(kbin.AppendUint16(kbin.AppendCompactString(append(value, 1), e.host), e.port))
	} else {
		value = kbin.AppendInt8(value, -1)
	}
	return member.Record{Key: member.Key(keyStreamsMember, g.id, m.id), Value: member.EndStruct(append(value, m.clientTags...))}
}

func readStreamsMetadata(r *kbin.Reader) streamsMetadata {
	v := streamsMetadata{
		instanceID: member.Optional(r.CompactNullableString()), rackID: member.Optional(r.CompactNullableString()),
		clientID: r.CompactString(), clientHost: r.CompactString(),
		rebalanceTimeoutMs: r.Int32(), topologyEpoch: r.Int32(), processID: r.CompactString(),
	}
	if r.Int8() == 1 {
		v.endpoint = endpoint{true, r.CompactString(), r.Uint16()}
		member.ReadTags(r)
	}
	v.clientTags = encodePairs(member.ReadStructs(r, readPair))
	return v
}

func (g *streamsGroup) memberTargetRecord(memberID string, target taskSet) member.Record {
	value := appendTasks([]byte{0, 0}, target, false)
	return member.Record{Key: member.Key(keyStreamsMemberTarget, g.id, memberID), Value: member.EndStruct(value)}
}

// assignmentRecord returns the record for a current assignment. It adds 1 to the member's state, because Kafka numbers
// the states of streams group members from 1.
func (g *streamsGroup) assignmentRecord(memberID string, a taskAssignment) member.Record {
	value := kbin.AppendInt32(kbin.AppendInt32([]byte{0, 0}, a.epoch), a.previousEpoch)
	value = appendTasks(appendTasks(kbin.AppendInt8(value, int8(a.state)+1), a.assigned, true), a.revoking, true)
	return member.Record{Key: member.Key(keyStreamsAssignment, g.id, memberID), Value: member.EndStruct(value)}
}

func readTaskAssignment(r *kbin.Reader) taskAssignment {
	a := taskAssignment{epoch: r.Int32(), previousEpoch: r.Int32(), state: member.State(r.Int8() - 1)}
	a.assigned, a.revoking = readTasks(r, a.epoch), readTasks(r, a.epoch)
	return a
}

// appendTasks appends a list of tasks for each role. If epochs is true, a tagged field holds the epoch in which each
// active task was assigned.
func appendTasks(to []byte, tasks taskSet, epochs bool) []byte {
	rest := tasks
	for role := range taskRoles {
		list := tasks.list(role)
		to = kbin.AppendCompactArrayLen(to, len(list))
		for _, ids := range list {
			n := len(ids.Partitions)
			var field []byte
			if epochs && role == active {
				field = member.AppendArray(nil, rest[:n], func(to []byte, t heldTask) []byte {
					return kbin.AppendInt32(to, t.epoch)
				})
			}
			to = member.AppendArray(kbin.AppendCompactString(to, ids.SubtopologyID), ids.Partitions, kbin.AppendInt32)
			to, rest = member.AppendTags(to, field, nil), rest[n:]
		}
	}
	return to
}

// readTasks reads a list of tasks for each role. If the record does not store an epoch for an active task, the task
// gets the given epoch.
func readTasks(r *kbin.Reader, epoch int32) taskSet {
	all := []heldTask{}
	for role := range taskRoles {
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			id, partitions := r.CompactString(), member.ReadArray(r, (*kbin.Reader).Int32)
			field, _ := member.ReadTags(r)
			epochs := member.ReadArray(&kbin.Reader{Src: field}, (*kbin.Reader).Int32)
			for i, number := range partitions {
				t := heldTask{Task: assign.Task{Subtopology: id, Partition: number}, role: role}
				if role == active {
					if t.epoch = epoch; len(epochs) == len(partitions) {
						t.epoch = epochs[i]
					}
				}
				all = append(all, t)
			}
		}
	}
	return sortTasks(all)
}

// encodeTopology returns the value of a topology's record.
func encodeTopology(epoch int32, subtopologies []subtopology) []byte {
	value := kbin.AppendInt32([]byte{0, 0}, epoch)
	return member.EndStruct(member.AppendArray(value, subtopologies, func(to []byte, s subtopology) []byte {
		to = member.AppendStrings(kbin.AppendCompactString(to, s.SubtopologyID), s.SourceTopics)
		to = member.AppendArray(member.AppendStrings(to, s.SourceTopicRegex), s.StateChangelogTopics, appendTopicInfo)
		to = member.AppendArray(member.AppendStrings(to, s.RepartitionSinkTopics), s.RepartitionSourceTopics, appendTopicInfo)
		return member.EndStruct(member.AppendArray(to, s.CopartitionGroups, func(to []byte, c copartitionGroup) []byte {
			for _, indexes := range [][]int16{c.SourceTopics, c.SourceTopicRegex, c.RepartitionSourceTopics} {
				to = member.AppendArray(to, indexes, kbin.AppendInt16)
			}
			return member.EndStruct(to)
		}))
	}))
}

func appendTopicInfo(to []byte, t kmsg.TopicInfo) []byte {
	to = kbin.AppendInt32(kbin.AppendCompactString(to, t.Topic), t.NumPartitions)
	return member.EndStruct(append(kbin.AppendInt16(to, t.ReplicationFactor), encodePairs(t.Configs)...))
}

func readSubtopology(r *kbin.Reader) subtopology {
	return subtopology{
		SubtopologyID: r.CompactString(), SourceTopics: member.ReadStrings(r), SourceTopicRegex: member.ReadStrings(r),
		StateChangelogTopics: member.ReadStructs(r, readTopicInfo), RepartitionSinkTopics: member.ReadStrings(r),
		RepartitionSourceTopics: member.ReadStructs(r, readTopicInfo),
		CopartitionGroups: member.ReadStructs(r, func(r *kbin.Reader) copartitionGroup {
			index := (*kbin.Reader).Int16
			return copartitionGroup{SourceTopics: member.ReadArray(r, index), SourceTopicRegex: member.ReadArray(r, index),
				RepartitionSourceTopics: member.ReadArray(r, index)}
		}),
	}
}

func readTopicInfo(r *kbin.Reader) kmsg.TopicInfo {
	return kmsg.TopicInfo{Topic: r.CompactString(), NumPartitions: r.Int32(), ReplicationFactor: r.Int16(),
		Configs: member.ReadStructs(r, readPair)}
}

// pair is a config or a client tag.
type pair = kmsg.TopicInfoConfig

func encodePairs(pairs []pair) string {
	return string(member.AppendArray(nil, pairs, func(to []byte, p pair) []byte {
		return member.EndStruct(kbin.AppendCompactString(kbin.AppendCompactString(to, p.Key), p.Value))
	}))
}

func decodePairs(encoded string) []pair {
	return member.ReadStructs(&kbin.Reader{Src: []byte(encoded)}, readPair)
}

func readPair(r *kbin.Reader) pair { return pair{Key: r.CompactString(), Value: r.CompactString()} }

// Replay applies a record if it belongs to a streams group. A group's records can appear in any order, because the log
// is compacted.
func (m *Machine) Replay(r member.Record) {
	key, value := &kbin.Reader{Src: r.Key}, &kbin.Reader{Src: r.Value}
	kind, id, memberID := key.Int16(), key.String(), ""
	switch kind {
	case keyStreamsMember, keyStreamsMemberTarget, keyStreamsAssignment:
		memberID = key.String()
	case keyStreamsGroup, keyStreamsTarget, keyTopology:
	default:
		return
	}
	g, ok := m.Group(id).(*streamsGroup)
	switch {
	case !key.Ok(), r.Value == nil && !ok:
	case r.Value == nil:
		g.replayTombstone(kind, g.members[memberID])
	case value.Int16() == 0 && value.Ok():
		if !ok {
			m.DropGroup(id)
			g = newStreamsGroup(m, id)
			m.AddGroup(g)
		}
		g.replayValue(kind, memberID, value)
	}
}

func (g *streamsGroup) replayValue(kind int16, memberID string, r *kbin.Reader) {
	switch kind {
	case keyStreamsGroup:
		if e := readStreamsEpoch(r); r.Ok() {
			if e.metadataHash != g.metadataHash && len(g.endpoints) > 0 { // the tasks may have new input partitions
				g.endpointsChanged()
			}
			member.SetEpoch(g.Table, &g.streamsEpoch, e)
		}
	case keyStreamsTarget:
		if epoch, at := member.ReadTarget(r); r.Ok() {
			g.assignmentEpoch, g.assignedAt = epoch, at
		}
	case keyTopology:
		if t := newTopology(r.Int32(), member.ReadStructs(r, readSubtopology)); r.Ok() && t.check() == nil {
			g.setTopology(t)
		}
	default:
		g.replayMember(kind, memberID, r)
	}
}

func (g *streamsGroup) replayMember(kind int16, id string, r *kbin.Reader) {
	m, known := g.members[id]
	if !known {
		m = newStreamsMember(id)
		g.members[m.id] = m
	}
	switch kind {
	case keyStreamsMember:
		if v := readStreamsMetadata(r); r.Ok() {
			g.setMetadata(m, v)
		}
	case keyStreamsMemberTarget:
		if target := readTasks(r, 0); r.Ok() {
			m.target = slices.Clip(target)
		}
	case keyStreamsAssignment:
		if a := readTaskAssignment(r); r.Ok() {
			g.setAssignment(m, a)
		}
	}
	g.countMember(m)
	if g.machine.Leading() && (!known || kind == keyStreamsMember) { // the metadata may contain the session timeout
		g.renewSession(m)
	}
	if g.machine.Leading() && kind == keyStreamsAssignment {
		g.limitRevocation(m)
	}
}

func (g *streamsGroup) replayTombstone(kind int16, m *streamsMember) {
	switch {
	case kind == keyStreamsGroup:
		g.machine.RemoveGroup(g.id)
	case kind == keyTopology:
		g.setTopology(nil)
	case m == nil:
	case kind == keyStreamsMember:
		g.removeMember(m)
	case kind == keyStreamsMemberTarget:
		m.target = nil
		g.countMember(m)
	case kind == keyStreamsAssignment:
		g.setAssignment(m, taskAssignment{})
	}
}
