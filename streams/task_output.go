package streams

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregorhq/gregor/streams/internal/destination"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

// A record within these limits is sent without a look at the limits of its topic.
const ordinarySize, ordinaryLead = 4096, destination.OrdinaryLead

// sizeOf returns the size of a record in a batch of its own.
func sizeOf(key, value []byte, headers []Header) int {
	const attributesAndDeltas = 3
	withLength := func(n int) int { return kbin.VarintLen(int32(n)) + n }
	size := attributesAndDeltas + withLength(len(key)) + withLength(len(value)) + kbin.VarintLen(int32(len(headers)))
	for _, h := range headers {
		size += withLength(len(h.Key)) + withLength(len(h.Value))
	}
	return withLength(size)
}

// rejection returns why a topic is certain to reject a record, or nil.
func (t *streamTask) rejection(topic string, size int, timestamp int64) error {
	ordinary := size <= ordinarySize && timestamp <= t.now+ordinaryLead.Milliseconds()
	if ordinary || t.config.admit == nil {
		return nil
	}
	return t.config.admit(topic, size, time.UnixMilli(max(timestamp, 0)).Sub(time.UnixMilli(t.now)))
}

// admit fails the current node if a topic would reject a record. The broker's own answer comes too late for a handler,
// and condemns a whole batch.
func (t *streamTask) admit(topic string, size int, timestamp int64) {
	if err := t.rejection(topic, size, timestamp); err != nil {
		panic(nodeError{err, producing})
	}
}

// send writes a record to an output or repartition topic.
func (t *streamTask) send(m engine.Message) {
	if t.config.hooks.Clock != nil && t.rejection(m.Topic, 0, m.Timestamp) != nil && !t.isInternal(m.Topic) {
		m.Timestamp = t.now
	}
	t.admit(m.Topic, sizeOf(m.Key, m.Value, m.Headers), m.Timestamp)
	t.out.Send(m)
}

// isInternal is false for an output that has the name of a changelog, so that it is deleted with the application.
func (t *streamTask) isInternal(topic string) bool {
	return strings.HasPrefix(topic, t.config.ApplicationID+"-") && !strings.HasSuffix(topic, "-changelog")
}

// The blocks that encodeInBlock fills grow from firstSpareBytes to spareBytes. minSpareBytes is the rest that it gives up.
const firstSpareBytes, spareBytes, minSpareBytes = 1 << 10, 16 << 10, 512

// block is an allocation that results share.
type block struct {
	rest []byte
	size int
}

// encodeOutput is like encode, but many results share one allocation. A store must not keep them.
func encodeOutput[T any](t *streamTask, s serde.Serde[T], v opt[T]) []byte {
	return encodeInBlock(&t.spare, s, v)
}

func encodeInBlock[T any](spare *block, s serde.Serde[T], v opt[T]) []byte {
	if !v.ok {
		return nil
	}
	if len(spare.rest) < minSpareBytes {
		spare.size = min(max(2*spare.size, firstSpareBytes), spareBytes)
		spare.rest = make([]byte, spare.size)
	}
	b, err := s.Encode(spare.rest[:0], v.v)
	if err != nil {
		panic(nodeError{err, producing})
	}
	if len(b) == 0 {
		return []byte{}
	}
	// The result may be any part of the block, or a new slice.
	if inBlock := &b[:cap(b)][cap(b)-1] == &spare.rest[len(spare.rest)-1]; inBlock {
		spare.rest = b[len(b):cap(b)]
		return b[:len(b):len(b)]
	}
	if spare.size < spareBytes { // the next one may be large enough
		spare.rest = nil
	}
	return append([]byte{}, b...)
}

// fixedOutputs returns the topics that the topology names as its outputs, and whether it also chooses topics per record.
func (t *Topology) fixedOutputs() (topics []string, others bool) {
	for _, n := range t.nodes {
		if n.kind != sinkNode || n.internal {
			continue
		}
		if topic, fixed := n.fixedOutput(); fixed {
			topics = append(topics, topic)
		} else {
			others = true
		}
	}
	return topics, others
}

// fixedOutput returns the external topic of a sink, unless a function chooses it.
func (n *node) fixedOutput() (topic string, isFixed bool) {
	topic, isFixed = strings.CutPrefix(n.target, "topic: ")
	return topic, isFixed && n.kind == sinkNode && !n.internal
}

// maxKnownOutputs limits how many topics a task remembers as existing.
const maxKnownOutputs = 10_000

// requireOutput returns an error if a topic that the task is about to write to does not exist.
func (t *streamTask) requireOutput(topic string) error {
	if t.config.awaitOutput == nil || t.knownOutputs[topic] {
		return nil
	}
	if err := t.config.awaitOutput(topic); err != nil {
		return notTheRecord{err}
	}
	if t.knownOutputs == nil || len(t.knownOutputs) == maxKnownOutputs {
		t.knownOutputs = map[string]bool{}
	}
	t.knownOutputs[topic] = true
	return nil
}

// Writes implements engine.Task.
func (t *streamTask) Writes(topic string) bool {
	fixed, others := t.topology.fixedOutputs()
	repartitions := slices.ContainsFunc(t.topology.repartitions, func(r repartitionTopic) bool { return t.topic(r.name, true) == topic })
	return others || repartitions || slices.Contains(fixed, topic) || topic == t.config.Errors.DeadLetterTopic
}
