package streams

import (
	"fmt"
	"slices"
	"time"
)

// A Processor processes records one at a time and can forward any number of records (Java's Processor). Each task has
// its own Processor, which is never called concurrently. If it implements io.Closer, it is closed with the task.
type Processor[K, V, K2, V2 any] interface {
	// Init is called once, before the first record. Open stores and schedule punctuations here.
	Init(c *ProcessorContext[K2, V2]) error
	// Process is called for each record.
	Process(r Record[K, V]) error
}

// A ProcessorContext lets a [Processor] forward records, schedule punctuations and open stores (Java's
// ProcessorContext).
type ProcessorContext[K, V any] struct {
	at       *nodeInstance
	forward  func(*rec[K, V])
	child    func(string, *rec[K, V]) error
	keys     nulls[K]
	values   nulls[V]
	spare    spareRec[K, V]
	fixedKey bool
	// current is the key of the current record, for processors that cannot change it. Such processors can forward
	// records only while the "processing" field is true.
	current    *opt[K]
	processing bool
}

// Process sends the stream through a [Processor] (KStream.process). supplier is called once for each task. Because the
// processor may change keys, a later operator that groups or joins by key repartitions the stream. Use [ProcessValues]
// if the keys stay the same. To give the processor access to stores, use the [WithStores] option.
func Process[K, V, K2, V2 any](s *Stream[K, V], supplier func() Processor[K, V, K2, V2], opts ...Option) *Stream[K2, V2] {
	o := optionsOf(opts)
	name := s.b.nodeName(o.name, "KSTREAM-PROCESSOR-")
	n := addProcessor(s, name, supplier, false, o.stores)
	return &Stream[K2, V2]{b: s.b, node: n, rekeyed: true}
}

// ProcessValues is like [Process] for a processor that does not change keys (KStream.processValues, KIP-820). Records
// that the processor forwards take the key of the current input record; their own Key is ignored. The processor cannot
// forward records from a punctuation, because a punctuation has no input record.
func ProcessValues[K, V, V2 any](s *Stream[K, V], supplier func() Processor[K, V, K, V2], opts ...Option) *Stream[K, V2] {
	o := optionsOf(opts)
	name := s.b.nodeName(o.name, "KSTREAM-PROCESSVALUES-")
	n := addProcessor(s, name, supplier, true, o.stores)
	return &Stream[K, V2]{b: s.b, node: n, keys: s.keys, rekeyed: s.rekeyed}
}

func addProcessor[K, V, K2, V2 any](s *Stream[K, V], name string, supplier func() Processor[K, V, K2, V2], fixed bool, stores []StateStore) *node {
	n := &node{name: name, kind: processorNode, parents: []*node{s.node}, position: callerPosition(), sharesStores: true}
	n.choosesKeys = true
	for _, h := range stores {
		n.connect(h.define(s.b, n.position))
	}
	n.start = func(t *streamTask, at *nodeInstance) {
		out := forwarderOf[K2, V2](t, n)
		var key opt[K2]
		c := &ProcessorContext[K2, V2]{at: at, forward: out.forward, child: out.forwardTo, keys: nullsOf[K2](), values: nullsOf[V2](),
			fixedKey: fixed, current: &key}
		p := supplier()
		if err := p.Init(c); err != nil {
			must(fmt.Errorf("streams: initialize processor %s: %w", name, err))
		}
		if closer, ok := p.(interface{ Close() error }); ok {
			t.closes = append(t.closes, closer.Close)
		}
		connect(s.node, at, func(r *rec[K, V]) {
			if fixed {
				key = any(r.key).(opt[K2])
			}
			t.time = r.time
			c.processing = true
			err := p.Process(r.toRecord())
			c.processing = false
			must(err)
		})
	}
	return s.b.add(n)
}

// Forward sends a record to all child nodes.
func (c *ProcessorContext[K, V]) Forward(r Record[K, V]) error {
	out, err := c.record(&r)
	if err == nil {
		before := c.at.task.time
		c.forward(out)
		c.spare.giveBack(out)
		c.at.task.time = before
	}
	return err
}

// ForwardTo sends a record to the child node with the given name.
func (c *ProcessorContext[K, V]) ForwardTo(node string, r Record[K, V]) error {
	out, err := c.record(&r)
	if err == nil {
		before := c.at.task.time
		err = c.child(node, out)
		c.spare.giveBack(out)
		c.at.task.time = before
	}
	return err
}

func (c *ProcessorContext[K, V]) record(r *Record[K, V]) (*rec[K, V], error) {
	out := c.spare.take()
	fromRecord(out, r, c.keys, c.values)
	if !c.fixedKey {
		return out, nil
	}
	if !c.processing {
		return nil, fmt.Errorf("streams: processor %s was added with ProcessValues and cannot forward records from a punctuation", c.at.node.name)
	}
	out.key = *c.current
	return out, nil
}

// Schedule calls f periodically (Java's schedule). The clock is either stream time or the wall clock. The calls stop
// when cancel is called or the task ends.
func (c *ProcessorContext[K, V]) Schedule(interval time.Duration, clock PunctuationType, f func(now time.Time) error) (cancel func()) {
	if interval < time.Millisecond {
		must(fmt.Errorf("streams: punctuation interval must be at least 1ms (got %v)", interval))
	}
	return c.at.task.schedule(clock, &punctuation{interval: interval.Milliseconds(), at: c.at, run: f})
}

// ApplicationID returns the application ID.
func (c *ProcessorContext[K, V]) ApplicationID() string { return c.at.task.config.ApplicationID }

// TaskID returns the ID of the task that the processor runs in.
func (c *ProcessorContext[K, V]) TaskID() TaskID { return TaskID(c.at.task.id) }

// StreamTime returns the highest timestamp of the records that the task has processed, or the zero Time before the
// first record.
func (c *ProcessorContext[K, V]) StreamTime() time.Time {
	if c.at.task.streamTime < 0 {
		return time.Time{}
	}
	return time.UnixMilli(c.at.task.streamTime)
}

// WallClockTime returns the wall clock time that the task uses.
func (c *ProcessorContext[K, V]) WallClockTime() time.Time { return time.UnixMilli(c.at.task.now) }

// RequestCommit asks for a commit as soon as possible.
func (c *ProcessorContext[K, V]) RequestCommit() { c.at.task.commit = true }

// RecordMetadata is the position of a record in Kafka.
type RecordMetadata struct {
	Topic     string
	Partition int32
	Offset    int64
}

// RecordMetadata returns the position of the record that the task is processing. ok is false in a punctuation, and when
// a cached store forwards its changes during a commit.
func (c *ProcessorContext[K, V]) RecordMetadata() (m RecordMetadata, ok bool) {
	in := c.at.task.input
	return RecordMetadata{in.Topic, in.Partition, in.Offset}, c.at.task.hasInput
}

// A StoreContext gives access to stores. It is either a [ProcessorContext] or a test driver.
type StoreContext interface {
	state(name string) (s any, t *streamTask, err error)
}

// state returns a store that is connected to the processor.
func (c *ProcessorContext[K, V]) state(name string) (any, *streamTask, error) {
	t := c.at.task
	if !slices.Contains(c.at.node.stores, name) {
		if n := t.topology.stores[name]; n == nil || !n.global {
			return nil, nil, fmt.Errorf("streams: processor %s is not connected to store %q: pass the store to WithStores", c.at.node.name, name)
		}
	}
	return t.open(name), t, nil
}
