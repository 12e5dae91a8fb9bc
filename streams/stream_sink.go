package streams

import (
	"cmp"

	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

// To writes the stream to a topic (KStream.to).
func (s *Stream[K, V]) To(topic Topic[K, V], opts ...Option) {
	s.to(topic, "topic: "+topic.name, func(Record[K, V]) string { return topic.name }, opts)
}

// ToFunc writes each record to the topic whose name f returns (KStream.to with a TopicNameExtractor). The topics must
// exist. The topic argument provides the serdes and the partitioner; its name is not used.
func (s *Stream[K, V]) ToFunc(topic Topic[K, V], f func(Record[K, V]) string, opts ...Option) {
	s.to(topic, "extractor class: func", f, opts)
}

func (s *Stream[K, V]) to(topic Topic[K, V], target string, name func(Record[K, V]) string, opts []Option) {
	n := &node{name: s.b.nodeName(optionsOf(opts).name, "KSTREAM-SINK-"), kind: sinkNode, parents: []*node{s.node}, target: target}
	if topic.keys == nil || topic.values == nil {
		s.b.fail("topic %q has no serdes: pass them to NewTopic", topic.name)
	}
	n.start = func(t *streamTask, at *nodeInstance) {
		bound := NewTopic("", topic.keys, topic.values) // the last destination, with its serdes
		connect(s.node, at, func(r *rec[K, V]) {
			m := engine.Message{Topic: name(r.toRecord()), Timestamp: r.time, Headers: r.headers}
			if m.Topic != bound.name {
				must(t.requireOutput(m.Topic))
				bound = NewTopic(m.Topic, serde.ForTopic(topic.keys, m.Topic, true), serde.ForTopic(topic.values, m.Topic, false))
			}
			m.Key, m.Value = encodeOutput(t, bound.keys, r.key), encodeOutput(t, bound.values, r.value)
			for _, p := range topic.partitions(t, r, m.Topic) {
				m.Partition = int32(p)
				t.send(m)
			}
		})
	}
	s.b.add(n)
}

// partitionByKey lets the key of a record determine its partition; see [engine.Message].
var partitionByKey = []int{-1}

func (t Topic[K, V]) partitions(task *streamTask, r *rec[K, V], topic string) []int {
	if t.partitioner == nil {
		return partitionByKey
	}
	chosen := t.partitioner(r.toRecord(), task.partitionsOf(topic))
	if chosen == nil {
		return partitionByKey
	}
	return chosen
}

// partitionCount is the last answer that a task has got. All tasks share a lock for those.
type partitionCount struct {
	topic string
	count int
	at    int64 // the task's wall clock
}

func (t *streamTask) partitionsOf(topic string) int {
	if t.config.Partitions == nil {
		return 1
	}
	if last := &t.lastPartitions; last.topic != topic || last.at != t.now || last.count == 0 {
		*last = partitionCount{topic, t.config.Partitions(topic), t.now}
	}
	return t.lastPartitions.count
}

// repartitionSpec describes a repartition topic, which brings all records with the same key to the same task. In the
// topology, the topic is represented by two nodes: a sink that writes to it and a source that reads from it.
type repartitionSpec[K, V any] struct {
	topic      string // without the application ID
	keys       serde.Serde[K]
	values     serde.Serde[V]
	partitions int
}

// through adds the repartition topic after parent and returns its source node.
func (p repartitionSpec[K, V]) through(b *Builder, parent *node, prefix string) *node {
	sink, filter, source := b.nextName("KSTREAM-SINK-"), b.nextName("KSTREAM-FILTER-"), b.nextName("KSTREAM-SOURCE-")
	p.topic = prefix + "-repartition"
	if !deploy.IsGeneratedName(prefix) {
		sink, filter, source = p.topic+"-sink", p.topic+"-filter", p.topic+"-source"
	}
	p.keys, p.values = requireSerde(b, p.keys, "the repartition topic "+p.topic), requireSerde(b, p.values, "the repartition topic "+p.topic)
	var n *node
	n = addNode(b, filter, []*node{parent}, nil, func(t *streamTask, out *forwarder[K, V]) func(*rec[K, V]) {
		keep := t.topology.own(n).wantsNullKeys
		return func(r *rec[K, V]) {
			if r.key.ok || keep {
				out.forward(r)
			}
		}
	})
	topic := Topic[K, V]{name: p.topic, keys: p.keys, values: p.values}
	return addInternalTopic(b, []*node{n}, sink, source, topic, p.partitions, nil)
}

// addInternalTopic adds the sink and the source of an internal topic, and returns the source. The write function
// encodes a record for the topic. If it is nil, the topic's serdes do, and the key chooses the partition.
func addInternalTopic[K, V any](b *Builder, parents []*node, sink, source string, topic Topic[K, V], partitions int,
	write func(*rec[K, V]) (key, value []byte, partition int32)) *node {
	if other := b.topics[topic.name]; other != nil && other.internal {
		b.fail("duplicate internal topic %s: already used at %s; choose another name with WithName", topic.name, other.position)
	}
	n := &node{name: sink, kind: sinkNode, parents: parents, target: "topic: " + topic.name, internal: true}
	n.start = func(t *streamTask, at *nodeInstance) {
		name := t.topic(topic.name, true)
		for _, p := range parents {
			connect(p, at, func(r *rec[K, V]) {
				m := engine.Message{Topic: name, Timestamp: r.time, Headers: r.headers}
				if write != nil {
					m.Key, m.Value, m.Partition = write(r)
				} else {
					m.Key, m.Value, m.Partition = encodeOutput(t, topic.keys, r.key), encodeOutput(t, topic.values, r.value), -1
				}
				if at.node.followsProcessor && t.hasInput {
					t.trace.NoteShift(r.time)
				}
				if at.node.carriesSnapshot {
					t.snapshot.mark(&m)
				}
				t.trace.NoteWrite(m.Key, m.Value, m.Headers, at.node.reachesLookup)
				t.send(m)
				t.counts.repartitionedBytes += contentBytes(&m)
			})
		}
	}
	b.add(n)
	b.repartitions = append(b.repartitions, repartitionTopic{topic.name, partitions, formatOf("repartition topic", topic.keys, topic.values)})
	s := &node{name: source, kind: sourceNode, topics: []string{topic.name}, internal: true, writer: n}
	setKeySerde(s, topic.keys)
	b.topics[topic.name] = s
	s.start = func(t *streamTask, at *nodeInstance) { startSource(t, at, s.topics, true, topic) }
	return b.add(s)
}

// Repartition sends the stream through a repartition topic (KStream.repartition). Use it with [WithPartitions] to
// change the parallelism of later operators. Records without a key are dropped, unless a later operator is a left or
// outer join (KIP-962).
func (s *Stream[K, V]) Repartition(opts ...Option) *Stream[K, V] {
	o := optionsOf(opts)
	name := o.name
	if name == "" {
		name = s.b.nextName("KSTREAM-REPARTITION-")
	}
	p := repartitionSpec[K, V]{keys: s.keys, values: s.values, partitions: o.partitions}
	return &Stream[K, V]{b: s.b, node: p.through(s.b, s.node, name), keys: s.keys, values: s.values}
}

// repartitioned sends the stream through a new repartition topic.
func (s *Stream[K, V]) repartitioned(prefix string) *Stream[K, V] {
	p := repartitionSpec[K, V]{keys: s.keys, values: s.values}
	return &Stream[K, V]{b: s.b, node: p.through(s.b, s.node, prefix), keys: s.keys, values: s.values}
}

// forJoin repartitions the stream if its keys may have changed. As in Java, a join without a name reads the topic of the
// stream's last join, if there is one.
func (s *Stream[K, V]) forJoin(prefix string) *Stream[K, V] {
	if !s.rekeyed {
		return s
	}
	b, sources := s.b, &s.node.joinSources
	if hasName := prefix != s.node.name; hasName {
		moved := s.repartitioned(prefix)
		sources[javaWiring] = moved.node
		return moved
	}
	if sources[separateWiring] != nil {
		b.index += 3 // Java also names a sink, a filter and a source that it does not use
	} else {
		first := len(b.nodes)
		sources[separateWiring] = s.repartitioned(prefix).node
		for _, n := range b.nodes[first:] {
			n.onlySeparate = sources[javaWiring] != nil
		}
		sources[javaWiring] = cmp.Or(sources[javaWiring], sources[separateWiring])
	}
	return &Stream[K, V]{b: b, node: b.addFork(sources[javaWiring], sources[separateWiring]), keys: s.keys, values: s.values}
}
