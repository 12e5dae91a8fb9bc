package streams

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/internal/order"
	"github.com/gregorhq/gregor/streams/internal/store"
	"github.com/gregorhq/gregor/streams/serde"
)

// A Suppression holds back updates to a table, so that later operators receive fewer of them (Java's Suppressed,
// KIP-328).
type Suppression struct {
	wait   time.Duration
	closes bool // rows are held until their window closes; s.wait is ignored
	buffer BufferConfig
}

// UntilWindowCloses emits only the final result of each window, when the window and its grace period have ended
// (Suppressed.untilWindowCloses). b.EmitEarlyWhenFull must not be set.
func UntilWindowCloses(b BufferConfig) Suppression { return Suppression{closes: true, buffer: b} }

// UntilTimeLimit emits the latest value of a row once stream time has advanced by d since the first update that was
// held back (Suppressed.untilTimeLimit).
func UntilTimeLimit(d time.Duration, b BufferConfig) Suppression {
	return Suppression{wait: d, buffer: b}
}

// BufferConfig limits the buffer of a [Suppression] (Suppressed.BufferConfig). The zero value has no limit.
type BufferConfig struct {
	// MaxRecords is the maximum number of rows in the buffer. 0 means no limit.
	MaxRecords int
	// MaxBytes is the maximum size of the rows in the buffer, counted as in Java. 0 means no limit.
	MaxBytes int64
	// EmitEarlyWhenFull emits the oldest rows early when the buffer is full. Otherwise the task stops with an error
	// (Java's shutDownWhenFull).
	EmitEarlyWhenFull bool
}

// Suppress holds back updates to the table (KTable.suppress).
func (t *Table[K, V]) Suppress(s Suppression, opts ...Option) *Table[K, V] {
	name := optionsOf(opts).name
	storeName := name + "-store"
	if name == "" {
		name, storeName = t.b.nextName("KTABLE-SUPPRESS-"), t.b.nextStoreName("KTABLE-SUPPRESS-")
	}
	t.impl.sendOldValues(true) // the buffer remembers the value that downstream nodes saw last
	wait := s.wait.Milliseconds()
	if s.closes {
		wait = t.windowGrace(s)
	}
	n := &suppressedTable[K, V]{parent: t, store: storeName}
	addBuffer(t.b, storeName, t.keys, t.values)
	node := addNode(t.b, name, []*node{t.node}, []string{storeName}, func(task *streamTask, out *forwarder[K, change[V]]) func(*update[K, V]) {
		p := &suppressor[K, V]{Suppression: s, wait: wait, task: task, out: out, name: name,
			state: stateOf[*suppressBuffer[K, V]](task, storeName)}
		p.observed, _ = task.operatorTime(storeName, -1)
		p.clock = task.heldClock(timedOperator{store: storeName, advance: p.advance, catchUp: p.advance, earliestHeld: p.earliestHeld})
		if s.closes {
			p.windowSize = p.clock.node.windowSize
		}
		p.clock.longestHold = p.windowSize + wait
		return p.process
	})
	node.delay, node.waitsForWindows, node.holds = wait, s.closes, true
	node.followsWindows = s.closes
	return &Table[K, V]{t.b, node, t.keys, t.values, n}
}

// windowGrace returns the grace period of the table's windows. It records an error if UntilWindowCloses cannot be used.
func (t *Table[K, V]) windowGrace(s Suppression) int64 {
	if s.buffer.EmitEarlyWhenFull {
		t.b.fail("final results cannot be emitted early: leave EmitEarlyWhenFull unset")
	}
	if _, ok := any(*new(K)).(interface{ windowEnd() int64 }); !ok {
		t.b.fail("UntilWindowCloses needs a table with windowed keys (got %s)", reflect.TypeFor[K]())
	}
	grace, ok := t.node.upstreamGrace()
	if !ok {
		t.b.fail("UntilWindowCloses needs a table that comes from a window aggregation")
	}
	return grace
}

// upstreamGrace returns the longest grace period among the window aggregations upstream of the node, and marks them.
func (n *node) upstreamGrace() (grace int64, ok bool) {
	if n.hasGrace {
		n.isSuppressed = true
		return n.grace, true
	}
	for _, p := range n.parents {
		if g, found := p.upstreamGrace(); found {
			grace, ok = max(grace, g), true
		}
	}
	return grace, ok
}

// suppressedTable implements lookups in a suppressed table. It returns the value of a row that downstream nodes saw
// last, not an update that is still being held back.
type suppressedTable[K, V any] struct {
	parent *Table[K, V]
	store  string
}

func (s *suppressedTable[K, V]) sendOldValues(force bool) bool {
	return s.parent.impl.sendOldValues(force)
}
func (s *suppressedTable[K, V]) versioned() bool { return false }
func (s *suppressedTable[K, V]) getterSupplier() getterSupplier[K, V] {
	parent := s.parent.impl.getterSupplier()
	return getterSupplier[K, V]{append([]string{s.store}, parent.stores...), func(t *streamTask) getter[K, V] {
		state, rows := stateOf[*suppressBuffer[K, V]](t, s.store), parent.open(t)
		return getFunc[K, V](func(key K) timestamped[V] {
			if _, r := state.rows.Get(encoded(state.keys, key)); r != nil {
				return timestamped[V]{decode(state.values, state.nulls, r.Prior), -1} // its timestamp is no longer known
			}
			return rows.get(key)
		})
	}}
}

// suppressBuffer is the buffer of a suppression in a task. It writes its changelog only on commit, because most rows do
// not stay in the buffer for long.
type suppressBuffer[K, V any] struct {
	keys   serde.Serde[K]
	values serde.Serde[V]
	nulls  nulls[V]
	rows   *store.Buffer
	log    changelog
	dirty  map[string]bool // keys whose latest changes are not in the changelog yet
}

func addBuffer[K, V any](b *Builder, name string, keys serde.Serde[K], values serde.Serde[V]) {
	keys, values = requireSerde(b, keys, "the buffer "+name), requireSerde(b, values, "the buffer "+name)
	n := &storeNode{name: name, logged: true, stateType: reflect.TypeFor[*suppressBuffer[K, V]]()}
	n.format = formatOf("suppression buffer", keys, values)
	n.open = func(t *streamTask) any {
		s := &suppressBuffer[K, V]{keys: keys, values: values, nulls: nullsOf[V](), rows: store.NewBuffer(), dirty: map[string]bool{}}
		t.noteInMemory(n, s.rows)
		s.log = t.changelogOf(n, s.restore, s.rewrite)
		t.flushes = append(t.flushes, s.flush)
		return s
	}
	b.addStore(n)
}

func (s *suppressBuffer[K, V]) restore(m engine.Message) error {
	if m.Value == nil {
		s.rows.Remove(m.Key)
		return nil
	}
	record, time, err := layout.ParseBuffered(m.Value)
	if err == nil {
		s.rows.Restore(time, m.Key, &record)
	}
	return err
}

// admit fails the current node if the changelog would reject a row at the next commit.
func (s *suppressBuffer[K, V]) admit(key []byte, row *layout.Buffered) {
	if len(row.Old)+len(row.New) <= ordinarySize {
		return
	}
	logged := *row
	logged.Prior = row.Old
	if _, waiting := s.rows.Get(key); waiting != nil {
		logged.Prior = waiting.Prior
	}
	s.log.admit(key, logged.Append(nil, 0), engine.NoTimestamp)
}

// bufferVersion is the header that gives the format version of the buffer's changelog records.
var bufferVersion = Header{Key: "v", Value: []byte{3}}

func (s *suppressBuffer[K, V]) flush() {
	for _, key := range slices.Sorted(maps.Keys(s.dirty)) {
		s.rewrite(s.log, []byte(key), nil)
	}
	clear(s.dirty)
}

// suppressor runs a suppression within a task.
type suppressor[K, V any] struct {
	Suppression
	wait     int64
	task     *streamTask
	out      *forwarder[K, change[V]]
	state    *suppressBuffer[K, V]
	observed *int64
	clock    *heldClock
	name     string

	windowSize int64 // how much earlier than its place in the buffer the timestamp of a row can be
}

func (p *suppressor[K, V]) earliestHeld() int64 {
	neverCloses := p.windowSize >= maxRetention
	if p.state.rows.Len() == 0 || neverCloses {
		return order.NothingHeld
	}
	return max(p.state.rows.FirstTime()-p.windowSize, 0)
}

func (p *suppressor[K, V]) process(r *update[K, V]) {
	key := encoded(p.state.keys, r.key.v)
	place := r.time
	if p.closes {
		place = any(r.key.v).(interface{ windowEnd() int64 }).windowEnd()
	}
	in := p.task.origin()
	row := &layout.Buffered{Time: r.time, Offset: in.Offset, Partition: in.Partition, Topic: in.Topic,
		Headers: r.headers, Old: encode(p.state.values, r.value.v.old), New: encode(p.state.values, r.value.v.new)}
	p.state.admit(key, row)
	p.state.rows.Put(place, key, row)
	p.state.dirty[string(key)] = true
	p.advance(p.clock.observe(r.time))
	for p.full() && !p.waitsForGate() {
		if !p.buffer.EmitEarlyWhenFull {
			problem := fmt.Errorf("%s: suppression buffer is full: %d records, %d bytes", p.name, p.state.rows.Len(), p.state.rows.Bytes())
			must(streamhook.Advise(problem, "raise the limits in BufferConfig or set EmitEarlyWhenFull"))
		}
		p.emit()
	}
}

// advance moves the operator's time, and emits the rows that have waited long enough.
func (p *suppressor[K, V]) advance(to int64) {
	*p.observed = max(*p.observed, to)
	for p.state.rows.FirstTime() <= *p.observed-p.wait {
		p.emit()
	}
}

// waitsForGate reports whether the first row is due but for earlier records in this task. It must not stop the task then.
func (p *suppressor[K, V]) waitsForGate() bool {
	isDue := p.state.rows.FirstTime() <= *p.clock.seen-p.wait
	return isDue && p.task.config.horizon == nil && !p.buffer.EmitEarlyWhenFull
}

func (p *suppressor[K, V]) full() bool {
	b := p.buffer
	return b.MaxRecords > 0 && p.state.rows.Len() > b.MaxRecords || b.MaxBytes > 0 && p.state.rows.Bytes() > b.MaxBytes
}

// emit forwards the first row in the buffer.
func (p *suppressor[K, V]) emit() {
	w, _ := p.state.rows.First()
	r := w.Record
	if r.New != nil || !p.closes { // skip a deletion if it is the final result: downstream never saw the row
		u := &update[K, V]{decode(p.state.keys, nullsOf[K](), []byte(w.Key)), opt[change[V]]{change[V]{
			new: decodeRow(&p.state.log, p.state.values, p.state.nulls, r.New),
			old: decodeRow(&p.state.log, p.state.values, p.state.nulls, r.Old), latest: true}, true},
			r.Time, r.Headers}
		p.task.passOn(r, func() { p.out.forward(u) })
	}
	p.state.rows.Remove([]byte(w.Key))
	p.state.dirty[w.Key] = true
}
