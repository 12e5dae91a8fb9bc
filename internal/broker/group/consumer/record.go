package consumer

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// This file encodes and decodes the records of consumer groups. All values are version 0 and use Kafka's flexible
// format: compact strings and arrays, and tagged fields at the end of each struct. New versions of Kafka only add tags.
// Unknown tags in group epoch and member records are preserved when the record is rewritten.

// These are the record types. As in all records of __consumer_offsets, the version field of the key holds the type.
const (
	keyConsumerGroup    = 3  // the group epoch
	keySubscribedTopics = 4  // written by Kafka before 4.1; Gregor only deletes these records
	keyConsumerMember   = 5  // the metadata of a member
	keyTarget           = 6  // the assignment epoch
	keyMemberTarget     = 7  // the target assignment of a member
	keyMemberAssignment = 8  // the current assignment of a member
	keyRegex            = 16 // the topics that match a regular expression
)

func (g *consumerGroup) epochRecord(epoch int32, metadataHash int64) member.Record {
	value := kbin.AppendInt32([]byte{0, 0}, epoch)
	return member.Record{Key: member.Key(keyConsumerGroup, g.id), Value: member.AppendTags(value, member.OptionalInt64(metadataHash), g.tags)}
}

func (g *consumerGroup) replayEpoch(r *kbin.Reader) {
	epoch := r.Int32()
	hash, tags := member.ReadTags(r)
	if r.Ok() {
		member.SetEpoch(g.Table, &g.epoch, epoch)
		g.metadataHash, g.tags = member.ReadOptionalInt64(hash), tags
	}
}

func (g *consumerGroup) targetRecord(epoch int32, assignedAt int64) member.Record {
	return member.TargetRecord(keyTarget, g.id, epoch, assignedAt)
}

func (g *consumerGroup) replayTarget(r *kbin.Reader) {
	if epoch, at := member.ReadTarget(r); r.Ok() {
		g.assignmentEpoch, g.assignedAt = epoch, at
	}
}

func (g *consumerGroup) memberRecord(m *consumerMember) member.Record {
	value := []byte{0, 0}
	value = kbin.AppendCompactNullableString(value, member.Nullable(m.instanceID))
	value = kbin.AppendCompactNullableString(value, member.Nullable(m.rackID))
	value = kbin.AppendCompactString(value, m.clientID)
	value = kbin.AppendCompactString(value, m.clientHost)
	value = member.AppendStrings(value, m.subscription.names)
	value = kbin.AppendCompactNullableString(value, &m.subscription.regex)
	value = kbin.AppendInt32(value, m.rebalanceTimeoutMs)
	value = kbin.AppendCompactNullableString(value, member.Nullable(m.assignor))
	value = member.AppendTags(value, appendClassic(nil, m.classic), m.tags)
	return member.Record{Key: member.Key(keyConsumerMember, g.id, m.id), Value: value}
}

func (g *consumerGroup) replayMetadata(m *consumerMember, r *kbin.Reader) {
	v := memberMetadata{
		instanceID: member.Optional(r.CompactNullableString()), rackID: member.Optional(r.CompactNullableString()),
		clientID: r.CompactString(), clientHost: r.CompactString(),
	}
	names, regex := member.ReadStrings(r), member.Optional(r.CompactNullableString())
	v.rebalanceTimeoutMs, v.assignor = r.Int32(), member.Optional(r.CompactNullableString())
	classic, tags := member.ReadTags(r)
	v.classic, v.tags = readClassic(classic), tags
	if r.Ok() {
		v.subscription = g.subscriptionOf(names, regex)
		g.setMetadata(m, v)
	}
}

// appendClassic appends the metadata of a classic member, or null for other members, as in Kafka.
func appendClassic(to []byte, c *classicMetadata) []byte {
	if c == nil {
		return append(to, 0)
	}
	to = kbin.AppendInt32(append(to, 1), c.sessionTimeoutMs)
	to = kbin.AppendCompactArrayLen(to, len(c.protocols))
	for _, p := range c.protocols {
		to = kbin.AppendCompactBytes(kbin.AppendCompactString(to, p.name), p.metadata)
		to = member.AppendTags(to, nil, nil)
	}
	return member.AppendTags(to, nil, nil)
}

func readClassic(field []byte) *classicMetadata {
	r := &kbin.Reader{Src: field}
	if r.Int8() != 1 {
		return nil
	}
	c := &classicMetadata{sessionTimeoutMs: r.Int32()}
	for range r.CompactArrayLen() {
		c.protocols = append(c.protocols, protocol{r.CompactString(), append([]byte{}, r.CompactBytes()...)})
		member.ReadTags(r)
	}
	if !r.Ok() || len(c.protocols) == 0 {
		return nil
	}
	return c
}

func (g *consumerGroup) memberTargetRecord(memberID string, target []assign.Partition) member.Record {
	value := member.AppendPartitions([]byte{0, 0}, target)
	return member.Record{Key: member.Key(keyMemberTarget, g.id, memberID), Value: member.AppendTags(value, nil, nil)}
}

func (g *consumerGroup) replayMemberTarget(m *consumerMember, r *kbin.Reader) {
	if target := member.ReadPartitions(r); r.Ok() {
		m.target = target
		g.countMember(m)
	}
}

func (g *consumerGroup) assignmentRecord(memberID string, a memberAssignment) member.Record {
	value := kbin.AppendInt32([]byte{0, 0}, a.epoch)
	value = kbin.AppendInt32(value, a.previousEpoch)
	value = kbin.AppendInt8(value, int8(a.state))
	value = appendOwned(appendOwned(value, a.assigned), a.revoking)
	return member.Record{Key: member.Key(keyMemberAssignment, g.id, memberID), Value: member.AppendTags(value, nil, nil)}
}

func (g *consumerGroup) replayMemberAssignment(m *consumerMember, r *kbin.Reader) {
	a := memberAssignment{epoch: r.Int32(), previousEpoch: r.Int32(), state: member.State(r.Int8())}
	a.assigned, a.revoking = readOwned(r, a.epoch), readOwned(r, a.epoch)
	if r.Ok() {
		g.setAssignment(m, a)
	}
}

// appendOwned appends a member's partitions. A tagged field holds the epoch in which each partition was assigned.
func appendOwned(to []byte, owned []ownedPartition) []byte {
	topics := member.ByTopic(withoutEpochs(owned))
	to = kbin.AppendCompactArrayLen(to, len(topics))
	for _, t := range topics {
		epochs := kbin.AppendCompactArrayLen(nil, len(t))
		for _, p := range owned[:len(t)] {
			epochs = kbin.AppendInt32(epochs, p.epoch)
		}
		owned = owned[len(t):]
		to = member.AppendTags(member.AppendTopic(to, t), epochs, nil)
	}
	return to
}

// readOwned reads a member's partitions. Older versions of Kafka did not store the epoch in which each partition was
// assigned. In that case, readOwned uses the member's current epoch, which is an upper bound.
func readOwned(r *kbin.Reader, memberEpoch int32) []ownedPartition {
	var owned []ownedPartition
	for range r.CompactArrayLen() {
		partitions := member.ReadTopic(r, nil)
		field, _ := member.ReadTags(r)
		epochs := &kbin.Reader{Src: field}
		known := int(epochs.CompactArrayLen()) == len(partitions)
		for _, p := range partitions {
			epoch := memberEpoch
			if known {
				epoch = epochs.Int32()
			}
			owned = append(owned, ownedPartition{p, epoch})
		}
	}
	return sortOwned(owned)
}

func (g *consumerGroup) regexRecord(expression string, topics []string, version, at int64) member.Record {
	value := member.AppendStrings([]byte{0, 0}, topics)
	value = kbin.AppendInt64(kbin.AppendInt64(value, version), at)
	return member.Record{Key: member.Key(keyRegex, g.id, expression), Value: member.AppendTags(value, nil, nil)}
}

func (g *consumerGroup) replayRegex(expression string, r *kbin.Reader) {
	resolved := &resolvedRegex{topics: member.SortNames(member.ReadStrings(r)), version: r.Int64(), at: r.Int64()}
	if r.Ok() {
		g.setRegex(expression, resolved)
	}
}
