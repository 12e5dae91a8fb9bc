package streams

import (
	"bytes"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

// StreamFrom reads a topic as a stream (StreamsBuilder.stream). All streams of the same topic share one source, so they
// must have the same settings. If they have timestamp extractors, the first stream's extractor applies to all of them.
func StreamFrom[K, V any](b *Builder, topic Topic[K, V], opts ...Option) *Stream[K, V] {
	return StreamFromTopics(b, []Topic[K, V]{topic}, opts...)
}

// StreamFromTopics reads several topics as one stream, in no particular order. The serdes and settings of the first
// topic apply to all of them.
func StreamFromTopics[K, V any](b *Builder, topics []Topic[K, V], opts ...Option) *Stream[K, V] {
	o := optionsOf(opts)
	if len(topics) == 0 {
		b.fail("StreamFromTopics needs at least one topic")
		topics = []Topic[K, V]{{}}
	}
	var names []string
	for _, t := range topics {
		names = append(names, t.name)
	}
	s := &Stream[K, V]{b: b, keys: topics[0].keys, values: topics[0].values}
	name := b.nodeName(o.name, "KSTREAM-SOURCE-")
	if n := b.topics[names[0]]; n != nil && n.shared && slices.Equal(n.topics, slices.Sorted(slices.Values(names))) {
		if carries := reflect.TypeFor[rec[K, V]](); n.recordType != carries {
			b.fail("topic %s is already read with different types at %s", names[0], n.position)
		}
		if n.reset != topics[0].reset {
			b.fail("topic %s is already read with a different offset reset policy at %s", names[0], n.position)
		}
		if n.eventTime != (topics[0].eventTime != nil) || n.wallClock != topics[0].wallClock {
			b.fail("topic %s is already read with different timestamps at %s", names[0], n.position)
		}
		s.node = n // reading the same topics twice shares one source, as in Java
		return s
	}
	s.node = addSource(b, name, names, topics[0])
	s.node.shared = true
	return s
}

// StreamFromPattern reads all topics whose names match a pattern, including topics that are created later
// (StreamsBuilder.stream with a Pattern). The topic argument provides the serdes and settings; its name is not used.
func StreamFromPattern[K, V any](b *Builder, pattern *regexp.Regexp, topic Topic[K, V], opts ...Option) *Stream[K, V] {
	n := addSource(b, b.nodeName(optionsOf(opts).name, "KSTREAM-SOURCE-"), nil, topic)
	n.pattern = pattern
	return &Stream[K, V]{b: b, node: n, keys: topic.keys, values: topic.values}
}

func addSource[K, V any](b *Builder, name string, topics []string, topic Topic[K, V]) *node {
	n := &node{name: name, kind: sourceNode, topics: slices.Sorted(slices.Values(topics)), reset: topic.reset,
		eventTime: topic.eventTime != nil, wallClock: topic.wallClock, recordType: reflect.TypeFor[rec[K, V]]()}
	for _, t := range topics {
		if other := b.topics[t]; other != nil {
			b.fail("topic %s is already read at %s", t, other.position)
			continue
		}
		b.topics[t] = n
	}
	if topic.keys == nil || topic.values == nil {
		b.fail("topic %q has no serdes: pass them to NewTopic", topic.name)
	}
	setKeySerde(n, topic.keys)
	n.readsChanges = reflect.TypeFor[V]().Implements(reflect.TypeFor[changeEvent]())
	n.continuesSnapshot = snapshotTest(topic.values)
	n.start = func(t *streamTask, at *nodeInstance) { startSource(t, at, topics, false, topic) }
	return b.add(n)
}

// startSource makes a task pass the records of the given topics to a source node.
func startSource[K, V any](t *streamTask, at *nodeInstance, topics []string, internal bool, topic Topic[K, V]) {
	out := forwarderOf[K, V](t, at.node)
	keys, values := nullsOf[K](), nullsOf[V]()
	_, remoteKeys := topic.keys.(serde.Remote[K])
	s := &source{node: at.node, ready: readiness(topic), receive: func(m engine.Message) {
		defer at.recoverNode()
		at.processed++
		r := out.spare.take()
		defer out.spare.giveBack(r)
		r.time, r.headers = m.Timestamp, m.Headers
		r.key = decode(topic.keys, keys, m.Key)
		r.value = decode(topic.values, values, m.Value)
		if remoteKeys && at.node.joinsRepartitioned && !internal {
			requireSameKey(t, m, encode(topic.keys, r.key))
		}
		if !at.node.leavesTime && !setTimestamp(t, topic, r, m, at.node) {
			return
		}
		t.time = r.time
		out.forward(r)
	}}
	if at.node.carriesSnapshot {
		t.watchSnapshot()
	}
	marksSnapshot := at.node.carriesSnapshot && !internal
	if topic.eventTime != nil || topic.wallClock || marksSnapshot {
		s.time = func(m engine.Message) (at int64) {
			defer func() {
				if recover() != nil { // the error is reported when the record is processed
					at = m.Timestamp
				}
			}()
			r := &rec[K, V]{decode(topic.keys, keys, m.Key), decode(topic.values, values, m.Value), m.Timestamp, m.Headers}
			if marksSnapshot && isSnapshotRow(r.value) {
				return t.snapshotTurn(m.Topic)
			}
			return timestampOf(t, topic, r, m.Topic)
		}
	}
	for _, name := range topics {
		t.sources[t.topic(name, internal)] = s
		t.watchAhead(t.topic(name, internal))
	}
	if s.pattern = at.node.pattern; s.pattern != nil {
		t.patterns = append(t.patterns, s)
	}
}

// readiness returns a function that reports whether a record can be decoded without waiting, or nil if all can.
func readiness[K, V any](topic Topic[K, V]) func(key, value []byte) bool {
	keys, _ := topic.keys.(serde.Remote[K])
	values, _ := topic.values.(serde.Remote[V])
	if keys == nil && values == nil {
		return nil
	}
	return func(key, value []byte) bool {
		keyReady := keys == nil || key == nil || keys.Ready(key)
		valueReady := values == nil || value == nil || values.Ready(value)
		return keyReady && valueReady
	}
}

// requireSameKey stops the task if the app writes a key differently from the input's producer. The bytes choose the
// partition, so records with equal keys would be in different tasks, and never be joined.
func requireSameKey(t *streamTask, m engine.Message, own []byte) {
	if !bytes.Equal(m.Key, own) && t.config.Partitions != nil && t.config.Partitions(m.Topic) > 1 {
		must(notTheRecord{fmt.Errorf("the keys of %s have another schema than their serde writes, so a join with a "+
			"repartitioned stream would miss rows: give the serde that schema, or select a plain key on both sides", m.Topic)})
	}
}

// timestampOf returns a record's timestamp according to the topic's settings.
func timestampOf[K, V any](t *streamTask, topic Topic[K, V], r *rec[K, V], name string) int64 {
	at := r.time
	if topic.wallClock {
		at = t.now
	}
	if topic.eventTime == nil {
		return at
	}
	var partitionTime time.Time
	if seen, ok := t.partition[name]; ok {
		partitionTime = time.UnixMilli(seen)
	}
	extracted, err := topic.eventTime((&rec[K, V]{r.key, r.value, at, r.headers}).toRecord(), partitionTime)
	must(err)
	return extracted.UnixMilli()
}

// setTimestamp sets the timestamp of a record and advances stream time. It returns false if the record must be dropped.
func setTimestamp[K, V any](t *streamTask, topic Topic[K, V], r *rec[K, V], m engine.Message, source *node) bool {
	if r.time = timestampOf(t, topic, r, m.Topic); r.time < 0 && topic.eventTime != nil {
		t.drop()
		return false
	}
	if r.time < 0 {
		must(streamhook.Advise(fmt.Errorf("invalid timestamp %d", r.time), "use a timestamp extractor such as SkipOnInvalidTimestamp"))
	}
	if !source.global && t.isFarAhead(r.time) {
		problem := fmt.Errorf("%w: %v, with a limit of %v", ErrTimestampAhead, time.UnixMilli(r.time).UTC(), t.config.MaxTimestampAhead)
		must(streamhook.Advise(problem, "correct the producer's clock, or raise Config.MaxTimestampAhead"))
	}
	turn := r.time
	if source.carriesSnapshot {
		turn = noteSnapshotRow(t, r, source, m.Topic)
	}
	t.noteTime(source, m.Topic, turn)
	return true
}

// noteTime advances stream time for the current record.
func (t *streamTask) noteTime(source *node, topic string, at int64) {
	// A table that loads first is ahead of the other inputs, and its partition time would be the stream time after a restart.
	if source.loadsFirst || t.postpones(at) {
		return
	}
	if seen, ok := t.partition[topic]; !ok || at > seen {
		t.partition[topic] = at
	}
	if !source.global { // global tables do not advance stream time
		t.streamTime = max(t.streamTime, at)
		t.trace.NoteInput(at)
	}
}

func decode[T any](s serde.Serde[T], n nulls[T], b []byte) opt[T] {
	if b == nil {
		return opt[T]{}
	}
	v, err := s.Decode(b)
	if err != nil {
		panic(nodeError{err, decoding})
	}
	return n.some(v)
}

// encode encodes v. It returns nil only if v is null. A value that encodes to zero bytes yields an empty, non-nil
// slice.
func encode[T any](s serde.Serde[T], v opt[T]) []byte {
	if !v.ok {
		return nil
	}
	return encoded(s, v.v)
}

func encoded[T any](s serde.Serde[T], v T) []byte { return encodedIn(nil, s, v) }

// encodedIn uses the memory of an empty buffer, if that is enough.
func encodedIn[T any](buffer []byte, s serde.Serde[T], v T) []byte {
	b, err := s.Encode(buffer, v)
	if err != nil {
		panic(nodeError{err, producing})
	}
	if b == nil {
		b = []byte{}
	}
	return b
}
