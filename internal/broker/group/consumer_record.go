package group

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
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

// consumerKey returns the key of a record. kind is one of the types above. names contains the group id and, for some
// types, a member id or a regular expression.
func consumerKey(kind int16, names ...string) []byte {
	key := kbin.AppendInt16(nil, kind)
	for _, name := range names {
		key = kbin.AppendString(key, name)
	}
	return key
}

func consumerTombstone(kind int16, names ...string) Record {
	return Record{Key: consumerKey(kind, names...)}
}

func (g *consumerGroup) epochRecord(epoch int32, metadataHash int64) Record {
	value := kbin.AppendInt32([]byte{0, 0}, epoch)
	return Record{Key: consumerKey(keyConsumerGroup, g.id), Value: appendTags(value, optionalInt64(metadataHash), g.tags)}
}

func (g *consumerGroup) replayEpoch(r *kbin.Reader) {
	epoch := r.Int32()
	hash, tags := readTags(r)
	if r.Ok() {
		setEpoch(g.machine, &g.epoch, epoch)
		g.metadataHash, g.tags = readOptionalInt64(hash), tags
	}
}

// targetRecord returns the record for the epoch of the target assignment. assignedAt is when the assignment was
// computed, in Unix milliseconds, or 0 if the next assignment does not have to wait for the assignment interval.
func targetRecord(kind int16, group string, epoch int32, assignedAt int64) Record {
	value := kbin.AppendInt32([]byte{0, 0}, epoch)
	return Record{Key: consumerKey(kind, group), Value: appendTags(value, optionalInt64(assignedAt), nil)}
}

func readTarget(r *kbin.Reader) (epoch int32, assignedAt int64) {
	epoch = r.Int32()
	at, _ := readTags(r)
	return epoch, readOptionalInt64(at)
}

func (g *consumerGroup) targetRecord(epoch int32, assignedAt int64) Record {
	return targetRecord(keyTarget, g.id, epoch, assignedAt)
}

func (g *consumerGroup) replayTarget(r *kbin.Reader) {
	if epoch, at := readTarget(r); r.Ok() {
		g.assignmentEpoch, g.assignedAt = epoch, at
	}
}

func (g *consumerGroup) memberRecord(m *consumerMember) Record {
	value := []byte{0, 0}
	value = kbin.AppendCompactNullableString(value, nullable(m.instanceID))
	value = kbin.AppendCompactNullableString(value, nullable(m.rackID))
	value = kbin.AppendCompactString(value, m.clientID)
	value = kbin.AppendCompactString(value, m.clientHost)
	value = appendStrings(value, m.subscription.names)
	value = kbin.AppendCompactNullableString(value, &m.subscription.regex)
	value = kbin.AppendInt32(value, m.rebalanceTimeoutMs)
	value = kbin.AppendCompactNullableString(value, nullable(m.assignor))
	value = appendTags(value, appendClassic(nil, m.classic), m.tags)
	return Record{Key: consumerKey(keyConsumerMember, g.id, m.id), Value: value}
}

func (g *consumerGroup) replayMetadata(m *consumerMember, r *kbin.Reader) {
	v := memberMetadata{
		instanceID: optional(r.CompactNullableString()), rackID: optional(r.CompactNullableString()),
		clientID: r.CompactString(), clientHost: r.CompactString(),
	}
	names, regex := readStrings(r), optional(r.CompactNullableString())
	v.rebalanceTimeoutMs, v.assignor = r.Int32(), optional(r.CompactNullableString())
	classic, tags := readTags(r)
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
		to = appendTags(to, nil, nil)
	}
	return appendTags(to, nil, nil)
}

func readClassic(field []byte) *classicMetadata {
	r := &kbin.Reader{Src: field}
	if r.Int8() != 1 {
		return nil
	}
	c := &classicMetadata{sessionTimeoutMs: r.Int32()}
	for range r.CompactArrayLen() {
		c.protocols = append(c.protocols, protocol{r.CompactString(), append([]byte{}, r.CompactBytes()...)})
		readTags(r)
	}
	if !r.Ok() || len(c.protocols) == 0 {
		return nil
	}
	return c
}

func (g *consumerGroup) memberTargetRecord(member string, target []assign.Partition) Record {
	value := appendPartitions([]byte{0, 0}, target)
	return Record{Key: consumerKey(keyMemberTarget, g.id, member), Value: appendTags(value, nil, nil)}
}

func (g *consumerGroup) replayMemberTarget(m *consumerMember, r *kbin.Reader) {
	if target := readPartitions(r); r.Ok() {
		m.target = target
		g.countMember(m)
	}
}

// appendPartitions appends sorted partitions, grouped by topic.
func appendPartitions(to []byte, partitions []assign.Partition) []byte {
	topics := byTopic(partitions)
	to = kbin.AppendCompactArrayLen(to, len(topics))
	for _, t := range topics {
		to = appendTags(appendTopic(to, t), nil, nil)
	}
	return to
}

func readPartitions(r *kbin.Reader) []assign.Partition {
	partitions := []assign.Partition{}
	for range r.CompactArrayLen() {
		partitions = readTopic(r, partitions)
		readTags(r)
	}
	return sortPartitions(partitions)
}

func (g *consumerGroup) assignmentRecord(member string, a memberAssignment) Record {
	value := kbin.AppendInt32([]byte{0, 0}, a.epoch)
	value = kbin.AppendInt32(value, a.previousEpoch)
	value = kbin.AppendInt8(value, int8(a.state))
	value = appendOwned(appendOwned(value, a.assigned), a.revoking)
	return Record{Key: consumerKey(keyMemberAssignment, g.id, member), Value: appendTags(value, nil, nil)}
}

func (g *consumerGroup) replayMemberAssignment(m *consumerMember, r *kbin.Reader) {
	a := memberAssignment{epoch: r.Int32(), previousEpoch: r.Int32(), state: memberState(r.Int8())}
	a.assigned, a.revoking = readOwned(r, a.epoch), readOwned(r, a.epoch)
	if r.Ok() {
		g.setAssignment(m, a)
	}
}

// appendOwned appends a member's partitions. A tagged field holds the epoch in which each partition was assigned.
func appendOwned(to []byte, owned []ownedPartition) []byte {
	topics := byTopic(withoutEpochs(owned))
	to = kbin.AppendCompactArrayLen(to, len(topics))
	for _, t := range topics {
		epochs := kbin.AppendCompactArrayLen(nil, len(t))
		for _, p := range owned[:len(t)] {
			epochs = kbin.AppendInt32(epochs, p.epoch)
		}
		owned = owned[len(t):]
		to = appendTags(appendTopic(to, t), epochs, nil)
	}
	return to
}

// readOwned reads a member's partitions. Older versions of Kafka did not store the epoch in which each partition was
// assigned. In that case, readOwned uses the member's current epoch, which is an upper bound.
func readOwned(r *kbin.Reader, memberEpoch int32) []ownedPartition {
	var owned []ownedPartition
	for range r.CompactArrayLen() {
		partitions := readTopic(r, nil)
		field, _ := readTags(r)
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

func (g *consumerGroup) regexRecord(expression string, topics []string, version, at int64) Record {
	value := appendStrings([]byte{0, 0}, topics)
	value = kbin.AppendInt64(kbin.AppendInt64(value, version), at)
	return Record{Key: consumerKey(keyRegex, g.id, expression), Value: appendTags(value, nil, nil)}
}

func (g *consumerGroup) replayRegex(expression string, r *kbin.Reader) {
	resolved := &resolvedRegex{topics: sortNames(readStrings(r)), version: r.Int64(), at: r.Int64()}
	if r.Ok() {
		g.setRegex(expression, resolved)
	}
}

// appendTopic appends the partitions of one topic.
func appendTopic(to []byte, partitions []assign.Partition) []byte {
	to = kbin.AppendUuid(to, partitions[0].Topic)
	to = kbin.AppendCompactArrayLen(to, len(partitions))
	for _, p := range partitions {
		to = kbin.AppendInt32(to, p.Number)
	}
	return to
}

func readTopic(r *kbin.Reader, to []assign.Partition) []assign.Partition {
	id := kafka.TopicID(r.Uuid())
	for range r.CompactArrayLen() {
		to = append(to, assign.Partition{Topic: id, Number: r.Int32()})
	}
	return to
}

func appendArray[T any](to []byte, all []T, appendOne func([]byte, T) []byte) []byte {
	to = kbin.AppendCompactArrayLen(to, len(all))
	for _, element := range all {
		to = appendOne(to, element)
	}
	return to
}

func readArray[T any](r *kbin.Reader, readOne func(*kbin.Reader) T) (all []T) {
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		all = append(all, readOne(r))
	}
	return all
}

// readStructs reads an array of structs, and skips their tagged fields.
func readStructs[T any](r *kbin.Reader, readOne func(*kbin.Reader) T) []T {
	return readArray(r, func(r *kbin.Reader) T {
		defer readTags(r)
		return readOne(r)
	})
}

func appendStrings(to []byte, all []string) []byte {
	return appendArray(to, all, kbin.AppendCompactString)
}

func readStrings(r *kbin.Reader) []string { return readArray(r, (*kbin.Reader).CompactString) }

// endStruct ends a struct that has no tagged fields.
func endStruct(to []byte) []byte { return append(to, 0) }

// appendTags appends the tagged fields, which end a struct. field is the content of tag 0, or nil to omit the tag.
func appendTags(to, field []byte, unknown *kmsg.Tags) []byte {
	if unknown == nil {
		unknown = new(kmsg.Tags)
	}
	if field == nil {
		return unknown.AppendEach(kbin.AppendUvarint(to, uint32(unknown.Len())))
	}
	to = kbin.AppendUvarint(to, uint32(unknown.Len()+1))
	to = append(kbin.AppendUvarint(append(to, 0), uint32(len(field))), field...)
	return unknown.AppendEach(to)
}

// readTags reads the tagged fields at the end of a struct. It returns the content of tag 0, and the other tags.
func readTags(r *kbin.Reader) (field []byte, unknown *kmsg.Tags) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		tag, size := r.Uvarint(), r.Uvarint()
		content := bytes.Clone(r.Span(int(size)))
		switch {
		case tag == 0:
			field = content
		case unknown == nil:
			unknown = new(kmsg.Tags)
			fallthrough
		default:
			unknown.Set(tag, content)
		}
	}
	return field, unknown
}

func optionalInt64(n int64) []byte {
	if n == 0 {
		return nil
	}
	return kbin.AppendInt64(nil, n)
}

func readOptionalInt64(field []byte) int64 { return (&kbin.Reader{Src: field}).Int64() }

// optional returns the string that its argument points to, or "" for nil.
func optional(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// nullable returns nil for an empty string.
func nullable(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
