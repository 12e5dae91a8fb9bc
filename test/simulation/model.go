package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// model records what the nodes have acknowledged and returned. Its methods fail the run when a response contradicts
// that history.
//
// The value of each record contains its producer, its partition and a sequence number. This lets the model detect
// records that are lost, duplicated, reordered, changed, or in the wrong partition.
type model struct {
	sim            *simulation
	topics         map[string]*topic // the permanent topics that exist
	deletedTopics  map[kafka.TopicID]string
	hasCoordinator bool
	partitions     map[kafka.TopicPartition]*partition
	producerIDs    map[int64]string // the name of the producer that each id was assigned to
	writers        map[string]*writer
	groups         map[string]*groupModel
	transactions   []*transaction
	transactionOf  map[string]*transaction // by record
}

// topic is a permanent topic: it exists until the end of the run.
type topic struct {
	name       string
	id         kafka.TopicID
	partitions int32
}

// policy determines which of a topic's records the node may delete.
type policy uint8

const (
	keepAll      policy = iota
	deleteOldest        // retention and DeleteRecords delete the oldest records
	compact             // the node keeps the last record of each key
)

// writer describes the records of one producer.
type writer struct {
	idempotent bool
	sent       map[kafka.TopicPartition]int // number of records, including those without a response
}

// partition describes one partition.
type partition struct {
	kafka.TopicPartition
	policy policy
	// committed contains the value at each offset that was either acknowledged with acks=all or read by a consumer.
	// These values must never change.
	committed    map[int64]string
	committedEnd int64            // the highest of those offsets, plus one
	offsets      map[string]int64 // offset of each value in committed that an idempotent producer wrote
	// written contains the values that were acknowledged with acks=1. They may be lost in a power cut.
	written   map[int64]string
	logStart  int64 // the highest log start offset that a client has seen
	deletedTo int64 // the highest offset that DeleteRecords has acknowledged
}

func newModel(s *simulation) *model {
	return &model{
		sim:           s,
		topics:        map[string]*topic{},
		deletedTopics: map[kafka.TopicID]string{},
		partitions:    map[kafka.TopicPartition]*partition{},
		producerIDs:   map[int64]string{},
		writers:       map[string]*writer{},
		groups:        map[string]*groupModel{},
		transactionOf: map[string]*transaction{},
	}
}

func (m *model) partition(tp kafka.TopicPartition) *partition {
	p := m.partitions[tp]
	if p == nil {
		p = &partition{TopicPartition: tp, policy: permanentTopics[tp.Topic].policy, committed: map[int64]string{}, offsets: map[string]int64{}}
		m.partitions[tp] = p
	}
	return p
}

// topicExists reports whether a permanent topic has been created.
func (m *model) topicExists(name string) bool { return m.topics[name] != nil }

// recordValue returns the value of a producer's nth record in a partition.
func recordValue(producer string, tp kafka.TopicPartition, n int) string {
	return fmt.Sprintf("%s|%s|%d|%d|%s", producer, tp.Topic, tp.Partition, n, strings.Repeat("x", n*37%90))
}

// parseValue is the inverse of recordValue. It returns false for any other string.
func parseValue(v string) (producer string, tp kafka.TopicPartition, n int, ok bool) {
	f := strings.Split(v, "|")
	if len(f) != 5 {
		return "", tp, 0, false
	}
	partition, err1 := strconv.Atoi(f[2])
	n, err2 := strconv.Atoi(f[3])
	tp = kafka.TopicPartition{Topic: f[1], Partition: int32(partition)}
	return f[0], tp, n, err1 == nil && err2 == nil && v == recordValue(f[0], tp, n)
}

// recordKey returns the key of the record with the value v. Each producer uses five keys.
func recordKey(v string) string {
	producer, _, n, _ := parseValue(v)
	return fmt.Sprintf("%s-%d", producer, n%5)
}

// checkSent checks that a producer has sent a value to the partition.
func (m *model) checkSent(p *partition, offset int64, v string) {
	producer, tp, n, ok := parseValue(v)
	m.sim.expect(ok && tp == p.TopicPartition,
		"%s: the record at offset %d belongs to another partition: %q", p, offset, v)
	w := m.writers[producer]
	m.sim.expect(w != nil && n < w.sent[tp], "%s: the record at offset %d was never sent: %q", p, offset, v)
}

// commit records that a value is committed at an offset. source describes how the client learned this.
func (m *model) commit(p *partition, offset int64, v, source string) {
	if old, ok := p.committed[offset]; ok {
		m.sim.expect(old == v, "%s: offset %d changed from %.40q to %.40q (%s)", p, offset, old, v, source)
		return
	}
	producer, _, _, _ := parseValue(v)
	if w := m.writers[producer]; w != nil && w.idempotent {
		if other, ok := p.offsets[v]; ok {
			m.sim.expect(other == offset,
				"%s: duplicate record %.40q at offsets %d and %d (%s)", p, v, other, offset, source)
		}
		p.offsets[v] = offset
	}
	p.committed[offset] = v
	p.committedEnd = max(p.committedEnd, offset+1)
}

// acknowledge records a successful produce request.
func (m *model) acknowledge(p *partition, acksAll bool, baseOffset int64, values []string) {
	for i, v := range values {
		if acksAll {
			m.commit(p, baseOffset+int64(i), v, "acknowledged with acks=all")
			continue
		}
		if m.sim.multiNode() {
			continue // the next leader may not have the record
		}
		if p.written == nil {
			p.written = map[int64]string{}
		}
		p.written[baseOffset+int64(i)] = v
	}
}

// powerLost removes from the model the records that may be lost in a power cut.
func (m *model) powerLost() {
	for _, p := range m.partitions { // any order
		p.written = nil
	}
}

// read checks a record that a consumer received, and adds it to the model.
func (m *model) read(p *partition, offset int64, v string) {
	m.checkSent(p, offset, v)
	m.commit(p, offset, v, "read by a consumer")
	if old, ok := p.written[offset]; ok {
		m.sim.expect(old == v,
			"%s: offset %d has %.40q, but %.40q was acknowledged there with acks=1 since the last power cut",
			p, offset, v, old)
	}
}

// observeLogStart records a log start offset. The deletedTo argument is the value that p.deletedTo had when the client
// sent its request.
func (m *model) observeLogStart(p *partition, start, deletedTo int64) {
	if p.policy == deleteOldest {
		if start < deletedTo {
			m.sim.logPartition(p.TopicPartition)
		}
		m.sim.expect(start >= deletedTo,
			"%s: the log starts at offset %d, but the records before %d were deleted", p, start, deletedTo)
	} else {
		m.sim.expect(start == 0, "%s: the log starts at offset %d, but the topic has no retention", p, start)
	}
	p.logStart = max(p.logStart, start)
}

// assignProducerID records that a producer was assigned an id, and checks that the id is unique.
func (m *model) assignProducerID(id int64, name string) {
	other, taken := m.producerIDs[id]
	m.sim.expect(!taken, "%s got the producer id %d, which %s already has", name, id, other)
	m.producerIDs[id] = name
}

// end returns the offset after the last record that is known to be committed.
func (p *partition) end() int64 { return max(p.logStart, p.committedEnd) }

// forget forgets the committed records with offsets in [from, to).
func (p *partition) forget(from, to int64) {
	p.committedEnd = 0
	for offset := range p.committed { // any order
		if offset >= from && offset < to {
			delete(p.committed, offset)
		} else {
			p.committedEnd = max(p.committedEnd, offset+1)
		}
	}
}

// checkLog compares a partition with the model. The log spans the offsets [start, end), and records contains the values
// that were read from it, by offset. checkLog removes the values before start from records.
func (m *model) checkLog(p *partition, start, end int64, records map[int64]string) {
	offsets := make([]int64, 0, len(p.committed))
	for offset := range p.committed { // any order
		offsets = append(offsets, offset)
	}
	slices.Sort(offsets)
	for _, offset := range offsets {
		want := p.committed[offset]
		got, ok := records[offset]
		switch {
		case ok:
			m.sim.expect(got == want, "%s: offset %d changed from %.40q to %.40q", p, offset, want, got)
		case p.policy == deleteOldest && offset < start:
		case p.policy == compact && hasNewerRecord(records, offset, recordKey(want)):
		default:
			m.sim.expect(false, "%s: lost record %.40q at offset %d; the log has [%d, %d)", p, want, offset, start, end)
		}
	}
	for offset, v := range p.written { // any order
		m.sim.expect(records[offset] == v,
			"%s: lost record %.40q at offset %d, acknowledged with acks=1 since the last power cut", p, v, offset)
	}
	for _, offset := range offsets {
		if offset < start {
			delete(records, offset) // deleted by retention while the records were being read
		}
	}
	m.checkOrder(p, records)
}

// hasNewerRecord reports whether there is a record with the given key after offset.
func hasNewerRecord(records map[int64]string, offset int64, key string) bool {
	for o, v := range records { // any order
		if o > offset && recordKey(v) == key {
			return true
		}
	}
	return false
}

// checkOrder checks that the records of each idempotent producer are in the order in which it sent them, without
// duplicates, and without gaps except for compacted records.
func (m *model) checkOrder(p *partition, records map[int64]string) {
	offsets := make([]int64, 0, len(records))
	for offset := range records { // any order
		offsets = append(offsets, offset)
	}
	slices.Sort(offsets)
	last := map[string]int{}
	for _, offset := range offsets {
		producer, _, n, _ := parseValue(records[offset])
		m.checkSent(p, offset, records[offset])
		if !m.writers[producer].idempotent {
			continue
		}
		previous, seen := last[producer]
		if !seen {
			previous = n - 1
			if p.policy == keepAll {
				previous = -1
			}
		}
		m.sim.expect(n > previous,
			"%s: record %d of %s at offset %d follows its record %d", p, n, producer, offset, previous)
		m.sim.expect(n == previous+1 || p.policy == compact,
			"%s: gap between records %d and %d of %s, before offset %d", p, previous, n, producer, offset)
		last[producer] = n
	}
}

// checkTopics compares the topics that a node returned with the model. It returns a description of one difference, or
// "". The argument existing lists the permanent topics that existed when the request was sent; topics created later may
// be missing from the response.
func (m *model) checkTopics(existing []string, got map[kafka.TopicID]bool) string {
	for id, name := range m.deletedTopics { // any order
		if got[id] {
			return fmt.Sprintf("topic %s still exists after being deleted", name)
		}
	}
	for _, name := range existing {
		if !got[m.topics[name].id] {
			return fmt.Sprintf("topic %s is missing", name)
		}
	}
	return ""
}
