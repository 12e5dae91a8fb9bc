package streams

import (
	"math"
	"reflect"
	"time"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/internal/store"
	"github.com/gregorhq/gregor/streams/serde"
)

// JoinWindow limits the time between two records that are joined (Java's JoinWindows). A left record with timestamp t
// is joined with the right records whose timestamps are in [t-Before, t+After]. Records that arrive late by up to Grace
// are still joined.
type JoinWindow struct{ Before, After, Grace time.Duration }

// Within returns a window that joins records whose timestamps differ by at most d
// (JoinWindows.ofTimeDifferenceWithNoGrace).
func Within(d time.Duration) JoinWindow { return JoinWindow{Before: d, After: d} }

// JoinStreams joins records from two streams that have the same key and are within the window (KStream.join). Each pair
// produces a result with the later of the two timestamps. Records with a null key or value are dropped.
func JoinStreams[K, V1, V2, R any](left *Stream[K, V1], right *Stream[K, V2], w JoinWindow, f func(k K, l V1, r V2) R, opts ...Option) *Stream[K, R] {
	return joinStreams(left, right, w, innerJoin, func(k K, l opt[V1], r opt[V2]) R { return f(k, l.v, r.v) }, opts)
}

// LeftJoinStreams is like [JoinStreams], but also produces a result for each left record that has no match
// (KStream.leftJoin). In that case f is called with a nil r, and the result is emitted when the window and its grace
// period have ended (KIP-633). A left record with a null key never matches (KIP-962).
func LeftJoinStreams[K, V1, V2, R any](left *Stream[K, V1], right *Stream[K, V2], w JoinWindow, f func(k K, l V1, r *V2) R, opts ...Option) *Stream[K, R] {
	return joinStreams(left, right, w, leftJoin, func(k K, l opt[V1], r opt[V2]) R { return f(k, l.v, r.pointer()) }, opts)
}

// OuterJoinStreams is like [LeftJoinStreams], but produces results for unmatched records from both streams
// (KStream.outerJoin).
func OuterJoinStreams[K, V1, V2, R any](left *Stream[K, V1], right *Stream[K, V2], w JoinWindow, f func(k K, l *V1, r *V2) R, opts ...Option) *Stream[K, R] {
	return joinStreams(left, right, w, outerJoin, func(k K, l opt[V1], r opt[V2]) R { return f(k, l.pointer(), r.pointer()) }, opts)
}

// streamJoin holds the state shared by both sides of a join.
type streamJoin[K, V1, V2, R any] struct {
	kind           joinKind
	before         int64
	after          int64
	grace          int64
	keys           serde.Serde[K]
	lefts          serde.Serde[V1]
	rights         serde.Serde[V2]
	unmatchedStore string // name of the store for unmatched records; "" in an inner join
	join           func(K, opt[V1], opt[V2]) R
}

func joinStreams[K, V1, V2, R any](left *Stream[K, V1], right *Stream[K, V2], w JoinWindow, kind joinKind, join func(K, opt[V1], opt[V2]) R, opts []Option) *Stream[K, R] {
	b, o := left.b, optionsOf(opts)
	if w.Before+w.After < 0 || w.Grace < 0 {
		b.fail("invalid join window %+v: the window must not end before it begins, and Grace must not be negative", w)
	}
	left, right = alignJoin(left, right, o.name)
	keys := left.keys
	if keys == nil {
		keys = right.keys
	}
	j := &streamJoin[K, V1, V2, R]{kind: kind, before: w.Before.Milliseconds(), after: w.After.Milliseconds(), grace: w.Grace.Milliseconds(),
		keys: requireSerde(b, keys, "the join"), lefts: requireSerde(b, left.values, "the join"), rights: requireSerde(b, right.values, "the join"), join: join}

	names := nameJoin(b, o, kind)
	retention := j.before + j.after + j.grace
	addJoinBufferStore(b, names.thisStore, j.keys, j.lefts, retention)
	addJoinBufferStore(b, names.otherStore, j.keys, j.rights, retention)
	var sharedStores []string
	if kind != innerJoin {
		j.unmatchedStore = names.shared
		addUnmatchedStore(b, names.shared)
		sharedStores = []string{names.shared}
	}
	thisWindow := addJoinWindow[K, V1](b, names.thisWindow, left.node, names.thisStore)
	otherWindow := addJoinWindow[K, V2](b, names.otherWindow, right.node, names.otherStore)
	this := addNode(b, names.this, []*node{thisWindow}, append([]string{names.otherStore}, sharedStores...), func(t *streamTask, out *forwarder[K, R]) func(*rec[K, V1]) {
		side := &joinSide[K, V1, V2, R]{task: t, left: true, outer: kind != innerJoin, before: j.before, after: j.after, grace: j.grace,
			join: func(k K, l opt[V1], r opt[V2]) R { return j.join(k, l, r) }}
		return startSide(side, out, j, j.lefts, names.otherStore)
	})
	other := addNode(b, names.other, []*node{otherWindow}, append([]string{names.thisStore}, sharedStores...), func(t *streamTask, out *forwarder[K, R]) func(*rec[K, V2]) {
		side := &joinSide[K, V2, V1, R]{task: t, outer: kind == outerJoin, before: j.after, after: j.before, grace: j.grace,
			join: func(k K, r opt[V2], l opt[V1]) R { return j.join(k, l, r) }}
		return startSide(side, out, j, j.rights, names.thisStore)
	})
	this.wantsNullKeys, other.wantsNullKeys = kind != innerJoin, kind != innerJoin
	merge := addNode(b, names.merge, []*node{this, other}, nil, func(t *streamTask, out *forwarder[K, R]) func(*rec[K, R]) { return out.forward })
	if kind != innerJoin {
		merge.delay = max(j.before, j.after) + j.grace
	}
	b.requireCopartitioning(left.node, right.node)
	return &Stream[K, R]{b: b, node: merge, keys: keys}
}

// joinNames are the names of a join's nodes and stores.
type joinNames struct {
	thisWindow, otherWindow, this, other, merge string
	thisStore, otherStore, shared               string
}

func nameJoin(b *Builder, o options, kind joinKind) (n joinNames) {
	thisPrefix, otherPrefix := "KSTREAM-JOINTHIS-", "KSTREAM-JOINOTHER-"
	thisSuffix, otherSuffix, sharedSuffix := "-this-join", "-other-join", "-left-shared-join"
	if kind != innerJoin {
		otherPrefix, otherSuffix = "KSTREAM-OUTEROTHER-", "-outer-other-join"
	}
	if kind == outerJoin {
		thisPrefix, thisSuffix, sharedSuffix = "KSTREAM-OUTERTHIS-", "-outer-this-join", "-outer-shared-join"
	}
	n.thisWindow = b.nodeNameWithSuffix(o.name, "-this-windowed", "KSTREAM-WINDOWED-")
	n.otherWindow = b.nodeNameWithSuffix(o.name, "-other-windowed", "KSTREAM-WINDOWED-")
	n.this, n.other = b.nextName(thisPrefix), b.nextName(otherPrefix)
	n.thisStore, n.otherStore, n.shared = n.this, n.other, "KSTREAM-OUTERSHARED-"+n.this[len(thisPrefix):]
	if o.name != "" {
		n.this, n.other = o.name+thisSuffix, o.name+otherSuffix
	}
	if o.storeName != "" {
		n.thisStore, n.otherStore, n.shared = o.storeName+thisSuffix, o.storeName+otherSuffix, o.storeName+sharedSuffix
	}
	n.thisStore, n.otherStore, n.shared = n.thisStore+"-store", n.otherStore+"-store", n.shared+"-store"
	n.merge = b.nodeNameWithSuffix(o.name, "-merge", "KSTREAM-MERGE-")
	return n
}

// alignJoin repartitions the streams whose keys may have changed.
func alignJoin[K, V1, V2 any](left *Stream[K, V1], right *Stream[K, V2], name string) (*Stream[K, V1], *Stream[K, V2]) {
	leftPrefix, rightPrefix := name+"-left", name+"-right"
	if name == "" {
		leftPrefix, rightPrefix = left.node.name, right.node.name
	}
	return left.forJoin(leftPrefix), right.forJoin(rightPrefix)
}

// joinBufferStore is a window store that holds the records from one side of a join. It can hold several records with
// the same key and timestamp. Each row holds only the record's encoded value, without a timestamp.
type joinBufferStore[K, V any] struct {
	keys   serde.Serde[K]
	values serde.Serde[V]
	rows   store.Window
	log    changelog
	seq    *int64
	// nullsCount is set if a record with a null value advances the store's time, so that older records expire. This is
	// the case in Java's in-memory stores, but not in its RocksDB stores.
	nullsCount bool
}

func addJoinBufferStore[K, V any](b *Builder, name string, keys serde.Serde[K], values serde.Serde[V], retention int64) {
	expiry := store.Expiry{Retention: retention, Exactly: !b.segmentedExpiry}
	n := &storeNode{name: name, logged: true, windowed: true, uniqueKeys: true, retention: retention, backend: b.backend, stateType: reflect.TypeFor[*joinBufferStore[K, V]]()}
	n.format = formatOf("join store", keys, values)
	n.open = func(t *streamTask) any {
		s := &joinBufferStore[K, V]{keys: keys, values: values, rows: t.openWindow(n, expiry, false), nullsCount: !b.segmentedExpiry,
			seq: t.numberOf(n, "seq", 0)}
		s.log = t.changelogOf(n, s.restore, s.rewrite)
		return s
	}
	b.addStore(n)
}

func (s *joinBufferStore[K, V]) restore(m engine.Message) error {
	key, start, seq, err := layout.ParseWindowKey(m.Key)
	if err == nil && (m.Value != nil || s.nullsCount) {
		s.rows.Put(key, start, seq, m.Value)
		*s.seq = int64(seq)
	}
	return err
}

// put adds a record. A record with a null value uses up a sequence number and is written to the changelog, as in Java,
// but is not stored.
func (s *joinBufferStore[K, V]) put(r *rec[K, V]) {
	*s.seq = (*s.seq + 1) & math.MaxInt32
	seq := int32(*s.seq)
	key, value := encode(s.keys, r.key), encode(s.values, r.value)
	logged := layout.WindowKey(key, r.time, seq)
	s.log.admit(logged, value, r.time, r.headers...)
	if value != nil || s.nullsCount {
		s.rows.Put(key, r.time, seq, value) // a null value only advances the store's time
	}
	s.log.write(logged, value, r.time, r.headers...)
}

// addJoinWindow adds the node that stores the records from one side, so that the other side can find them.
func addJoinWindow[K, V any](b *Builder, name string, parent *node, storeName string) *node {
	return addNode(b, name, []*node{parent}, []string{storeName}, func(t *streamTask, out *forwarder[K, V]) func(*rec[K, V]) {
		state := stateOf[*joinBufferStore[K, V]](t, storeName)
		return func(r *rec[K, V]) {
			if r.key.ok {
				state.put(r)
			}
			out.forward(r)
		}
	})
}

// unmatchedRecords stores the records from both sides that have not been matched yet, ordered by time, side and key.
// The two sides share one instance, which also tracks the join's stream time. The field named lowest is an estimate of
// the earliest stored timestamp.
type unmatchedRecords struct {
	rows     store.KeyValue // layout.UnmatchedKey -> layout.AppendUnmatched
	log      changelog
	observed *int64 // stream time; nil until the first side starts
	clock    *heldClock
	lowest   *int64
	scanned  bool  // false after a restart, when lowest does not reflect the rows yet
	next     int64 // wall clock time of the next check for closed windows
}

func addUnmatchedStore(b *Builder, name string) {
	n := &storeNode{name: name, logged: true, backend: b.backend, stateType: reflect.TypeFor[*unmatchedRecords]()}
	n.format.Kind = "store of unmatched records"
	n.open = func(t *streamTask) any {
		s := &unmatchedRecords{rows: t.openKeyValue(n)}
		s.log = t.changelogOf(n, s.restore, rewriteBytes(s.rows))
		return s
	}
	b.addStore(n)
}

func (s *unmatchedRecords) restore(m engine.Message) error {
	s.rows.Put(m.Key, m.Value)
	_, _, _, err := layout.ParseUnmatchedKey(m.Key)
	return err
}

func (s *unmatchedRecords) add(key []byte, left bool, value []byte, at int64) {
	row := layout.AppendUnmatched(s.rows.Get(key), left, value)
	s.log.admit(key, row, at)
	s.rows.Put(key, row)
	s.log.write(key, row, at)
}

func (s *unmatchedRecords) remove(key []byte, at int64) {
	s.rows.Put(key, nil)
	s.log.write(key, nil, at)
}

// joinSide processes one side of a join within a task. V is the type of its own values, V2 that of the other side.
type joinSide[K, V, V2, R any] struct {
	task          *streamTask
	left          bool
	outer         bool // unmatched records produce a result
	before, after int64
	grace         int64
	join          func(K, opt[V], opt[V2]) R
	other         *joinBufferStore[K, V2]
	unmatched     *unmatchedRecords // nil in an inner join
	values        serde.Serde[V]
	otherNulls    nulls[V2]
	results       nulls[R]
	keys          serde.Serde[K]
	out           *forwarder[K, R]
	// unmatchedResult returns the result for an unmatched record from either side.
	unmatchedResult func(left bool, key opt[K], value []byte) opt[R]
}

func startSide[K, V, V2, R, L, M any](s *joinSide[K, V, V2, R], out *forwarder[K, R], j *streamJoin[K, L, M, R], values serde.Serde[V], otherStore string) func(*rec[K, V]) {
	s.out, s.keys, s.values, s.otherNulls, s.results = out, j.keys, values, nullsOf[V2](), nullsOf[R]()
	s.other = stateOf[*joinBufferStore[K, V2]](s.task, otherStore)
	if j.unmatchedStore != "" {
		s.unmatched = stateOf[*unmatchedRecords](s.task, j.unmatchedStore)
	}
	if u := s.unmatched; u != nil && u.observed == nil {
		u.observed, _ = s.task.operatorTime(j.unmatchedStore, -1)
		u.lowest, _ = s.task.operatorTime(j.unmatchedStore+"/lowest", math.MaxInt64)
		s.task.deferredEmits = append(s.task.deferredEmits, func() { s.sendUnmatched(&rec[K, V]{time: s.task.streamTime}) })
		s.task.advances = append(s.task.advances, s.advance)
		u.clock = s.task.heldClock(j.unmatchedStore, s.catchUp)
	}
	ls, rs := nullsOf[L](), nullsOf[M]()
	s.unmatchedResult = func(left bool, key opt[K], value []byte) opt[R] {
		if left {
			return s.results.some(j.join(key.v, decode(j.lefts, ls, value), opt[M]{}))
		}
		return s.results.some(j.join(key.v, opt[L]{}, decode(j.rights, rs, value)))
	}
	return s.process
}

func (s *joinSide[K, V, V2, R]) process(r *rec[K, V]) {
	if s.unmatched != nil {
		*s.unmatched.observed = max(*s.unmatched.observed, s.unmatched.clock.observe(r.time))
	}
	if s.outer && !r.key.ok && r.value.ok {
		s.forward(r, r.value, opt[V2]{}, r.time)
		return
	}
	if !r.key.ok || !r.value.ok {
		s.task.drop()
		return
	}
	if s.unmatched != nil && r.time == *s.unmatched.observed { // only records that advance stream time can close windows
		s.sendUnmatched(r)
	}
	if r.time-s.before+1 < s.other.rows.Oldest() {
		s.task.countLateInJoin(r.time)
	}
	key := encoded(s.keys, r.key.v)
	partners := s.other.rows.Fetch(key, max(0, r.time-s.before), max(0, r.time+s.after))
	for _, p := range partners {
		if s.unmatched != nil {
			if k := layout.UnmatchedKey(p.Start, !s.left, key); s.unmatched.rows.Get(k) != nil {
				s.unmatched.remove(k, r.time)
			}
		}
		s.forward(r, r.value, decodeRow(&s.other.log, s.other.values, s.otherNulls, p.Value), max(r.time, p.Start))
	}
	if len(partners) > 0 || !s.outer {
		return
	}
	if r.time+s.after < *s.unmatched.observed {
		s.forward(r, r.value, opt[V2]{}, r.time) // too late for any match
		return
	}
	*s.unmatched.lowest = min(*s.unmatched.lowest, r.time)
	s.unmatched.add(layout.UnmatchedKey(r.time, s.left, key), s.left, encode(s.values, r.value), r.time)
}

func (s *joinSide[K, V, V2, R]) forward(r *rec[K, V], this opt[V], other opt[V2], time int64) {
	s.out.forward(&rec[K, R]{r.key, s.results.some(s.join(r.key.v, this, other)), time, r.headers})
}

// sendUnmatched emits results for unmatched records whose windows have closed. A record's window closes when stream
// time is more than Grace past the last possible match, which is at the record's timestamp plus After for a left
// record, or plus Before for a right record.
func (s *joinSide[K, V, V2, R]) sendUnmatched(r *rec[K, V]) {
	u := s.unmatched
	switch {
	case *u.lowest < math.MaxInt64 && *u.lowest+s.after+s.grace >= *u.observed || s.task.now < u.next:
		return
	case *u.lowest == math.MaxInt64 && (u.scanned || s.after+s.grace == 0):
		// After a scan, u.lowest == math.MaxInt64 means that the store is empty. After a restart, it means that the
		// store has not been scanned yet. In that case, Java scans the store only if after+grace is not 0, and this
		// code does the same. (In Java, adding after+grace to the maximum time overflows, which makes it look as if a
		// window had closed.)
		return
	}
	s.scanUnmatched(r, math.MaxInt64)
}

func (s *joinSide[K, V, V2, R]) advance(to int64) {
	*s.unmatched.observed = max(*s.unmatched.observed, to)
	s.scanUnmatched(&rec[K, V]{time: s.task.streamTime}, math.MaxInt64)
}

// catchUp is like advance, but is called often. So it leaves out the records whose windows cannot have closed.
func (s *joinSide[K, V, V2, R]) catchUp(to int64) {
	*s.unmatched.observed = max(*s.unmatched.observed, to)
	s.scanUnmatched(&rec[K, V]{time: s.task.streamTime}, *s.unmatched.observed-min(s.before, s.after)-s.grace)
}

// scanUnmatched emits the results of closed windows, for records before a time.
func (s *joinSide[K, V, V2, R]) scanUnmatched(r *rec[K, V], before int64) {
	u := s.unmatched
	u.scanned = true
	u.next = s.task.now + s.task.config.EmitInterval.Milliseconds()
	*u.lowest = math.MaxInt64
	leftOpen, rightOpen := false, false
	for key, row := range u.rows.Range(nil, nil, false) {
		time, left, k, err := layout.ParseUnmatchedKey(key)
		must(err)
		values, err := layout.ParseUnmatched(row)
		must(err)
		wait := s.before
		if left == s.left {
			wait = s.after
		}
		open := time+wait+s.grace >= *u.observed
		typed := decode(s.keys, nulls[K]{}, k)
		for _, v := range values {
			// u.lowest becomes the timestamp of the record at which the scan stops. The timestamp of the first
			// remaining record would be more precise, but then results would be emitted at different times than in
			// Java.
			if *u.lowest = time; leftOpen && rightOpen || time >= before {
				return // no later record can have a closed window
			}
			if open {
				leftOpen, rightOpen = leftOpen || left, rightOpen || !left
			} else {
				s.out.forward(&rec[K, R]{typed, s.unmatchedResult(left, typed, v), time, r.headers})
			}
		}
		if open {
			continue
		}
		u.remove(key, r.time)
	}
}
