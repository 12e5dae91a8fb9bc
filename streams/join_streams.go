package streams

import (
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/internal/order"
	"github.com/gregorhq/gregor/streams/internal/store"
	"github.com/gregorhq/gregor/streams/serde"
)

// JoinWindow limits the time between two records that are joined (Java's JoinWindows). A left record with timestamp t
// is joined with the right records whose timestamps are in [t-Before, t+After]. Records that arrive late by up to Grace
// are still joined. A later one is joined with the partners that are left, and counts as late; see [WithOnLate].
//
// A window needs a positive Grace, or a call of [JoinWindow.WithGrace].
type JoinWindow struct {
	Before, After, Grace time.Duration

	hasGrace bool // tells a chosen 0 from a missing Grace
}

// WithGrace sets Grace, which may be 0.
func (w JoinWindow) WithGrace(d time.Duration) JoinWindow {
	w.Grace, w.hasGrace = d, true
	return w
}

// Within returns a window that joins records whose timestamps differ by at most d
// (JoinWindows.ofTimeDifferenceAndGrace). It needs [JoinWindow.WithGrace].
func Within(d time.Duration) JoinWindow { return JoinWindow{Before: d, After: d} }

// JoinStreams joins records from two streams that have the same key and are within the window (KStream.join). Each pair
// produces a result with the later of the two timestamps. Records with a null key or value are dropped.
func JoinStreams[K, V1, V2, R any](left *Stream[K, V1], right *Stream[K, V2], w JoinWindow, f func(k K, l V1, r V2) R, opts ...Option) *Stream[K, R] {
	return joinStreams(left, right, w, innerJoin, func(k K, l opt[V1], r opt[V2]) R { return f(k, l.v, r.v) }, opts)
}

// LeftJoinStreams is like [JoinStreams], but also produces a result for each left record that has no match
// (KStream.leftJoin). In that case f is called with a nil r, and the result is emitted when the window and its grace
// period have ended (KIP-633). No late record is joined with it after that.
// A left record with a null key never matches (KIP-962).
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
	reportsLate    bool // see WithOnLate
	keys           serde.Serde[K]
	lefts          serde.Serde[V1]
	rights         serde.Serde[V2]
	unmatchedStore string // name of the store for unmatched records; "" in an inner join
	join           func(K, opt[V1], opt[V2]) R
}

func joinStreams[K, V1, V2, R any](left *Stream[K, V1], right *Stream[K, V2], w JoinWindow, kind joinKind, join func(K, opt[V1], opt[V2]) R, opts []Option) *Stream[K, R] {
	b, o := left.b, optionsOf(opts)
	if w.Before+w.After < 0 || w.Grace < 0 {
		b.fail("invalid join window {Before:%v After:%v Grace:%v}: "+
			"the window must not end before it begins, and Grace must not be negative", w.Before, w.After, w.Grace)
	}
	requireGrace(b, w.hasGrace || w.Grace != 0)
	left, right = alignJoin(left, right, o.name)
	keys := left.keys
	if keys == nil {
		keys = right.keys
	}
	j := &streamJoin[K, V1, V2, R]{kind: kind, before: w.Before.Milliseconds(), after: w.After.Milliseconds(), grace: w.Grace.Milliseconds(),
		keys: requireSerde(b, keys, "the join"), lefts: requireSerde(b, left.values, "the join"), rights: requireSerde(b, right.values, "the join"), join: join}
	j.reportsLate = o.onLate

	names := nameJoin(b, o, kind)
	retention := j.before + j.after + j.grace
	addJoinBufferStore(b, names.thisStore, j.keys, j.lefts, retention, j.after+j.grace+1)
	addJoinBufferStore(b, names.otherStore, j.keys, j.rights, retention, j.before+j.grace+1)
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
		return startSide(side, out, j, j.lefts, names.thisStore, names.otherStore)
	})
	other := addNode(b, names.other, []*node{otherWindow}, append([]string{names.thisStore}, sharedStores...), func(t *streamTask, out *forwarder[K, R]) func(*rec[K, V2]) {
		side := &joinSide[K, V2, V1, R]{task: t, outer: kind == outerJoin, before: j.after, after: j.before, grace: j.grace,
			join: func(k K, r opt[V2], l opt[V1]) R { return j.join(k, l, r) }}
		return startSide(side, out, j, j.rights, names.otherStore, names.thisStore)
	})
	this.wantsNullKeys, other.wantsNullKeys = kind != innerJoin, kind != innerJoin
	thisWindow.beginsJoin, otherWindow.beginsJoin = true, true
	this.acceptsLate, other.acceptsLate, this.holds = &j.grace, &j.grace, kind != innerJoin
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

// maxExtraRetention limits how much longer a join keeps records for streamhook.Settings.MatchesHeld. A record that is late by no more
// than that, or than the window, is then known to have met all its partners.
const maxExtraRetention = int64(time.Hour / time.Millisecond)

// addJoinBufferStore takes Java's retention, and the one that the other side's records need within their grace period. That
// is longer if the window ends at or before a record's own time.
func addJoinBufferStore[K, V any](b *Builder, name string, keys serde.Serde[K], values serde.Serde[V], retention, needed int64) {
	expiry := store.Expiry{Retention: retention, Exactly: !b.segmentedExpiry}
	if !b.segmentedExpiry {
		expiry.Retention = max(retention, needed)
	}
	n := &storeNode{name: name, logged: true, windowed: true, uniqueKeys: true, retention: retention, backend: b.backend, stateType: reflect.TypeFor[*joinBufferStore[K, V]]()}
	n.format = formatOf("join store", keys, values)
	n.open = func(t *streamTask) any {
		expiry := expiry
		if t.config.hooks.MatchesHeld {
			expiry.Retention += min(expiry.Retention, maxExtraRetention)
		}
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

// admit returns the encoded key and value of a record, or fails the current node if the changelog would reject them.
func (s *joinBufferStore[K, V]) admit(r *rec[K, V]) (key, value []byte) {
	key, value = encode(s.keys, r.key), encode(s.values, r.value)
	if isOrdinary := len(key)+len(value) <= ordinarySize/2 && len(r.headers) == 0; isOrdinary {
		s.log.admit(nil, nil, r.time)
	} else {
		s.log.admit(layout.WindowKey(key, r.time, 0), value, r.time, r.headers...)
	}
	return key, value
}

// put adds a record. A record with a null value uses up a sequence number and is written to the changelog, as in Java,
// but is not stored.
func (s *joinBufferStore[K, V]) put(r *rec[K, V], key, value []byte) {
	*s.seq = (*s.seq + 1) & math.MaxInt32
	seq := int32(*s.seq)
	if value != nil || s.nullsCount {
		s.rows.Put(key, r.time, seq, value) // a null value only advances the store's time
	}
	s.log.write(layout.WindowKey(key, r.time, seq), value, r.time, r.headers...)
}

// addJoinWindow adds the node with which Java stores the records from one side. Here, that is left to the side, which may
// find a record too late.
func addJoinWindow[K, V any](b *Builder, name string, parent *node, storeName string) *node {
	return addNode(b, name, []*node{parent}, []string{storeName}, func(t *streamTask, out *forwarder[K, V]) func(*rec[K, V]) {
		return out.forward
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

func (s *unmatchedRecords) earliestHeld() int64 {
	for key := range s.rows.Range(nil, nil, false) {
		time, _, _, err := layout.ParseUnmatchedKey(key)
		must(err)
		return time
	}
	return order.NothingHeld
}

// joinSide processes one side of a join within a task. V is the type of its own values, V2 that of the other side.
type joinSide[K, V, V2, R any] struct {
	task          *streamTask
	left          bool
	outer         bool // unmatched records produce a result
	before, after int64
	grace         int64
	otherIsOuter  bool
	reportsLate   bool
	join          func(K, opt[V], opt[V2]) R
	own           *joinBufferStore[K, V]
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

func startSide[K, V, V2, R, L, M any](s *joinSide[K, V, V2, R], out *forwarder[K, R], j *streamJoin[K, L, M, R], values serde.Serde[V], ownStore, otherStore string) func(*rec[K, V]) {
	s.out, s.keys, s.values, s.otherNulls, s.results = out, j.keys, values, nullsOf[V2](), nullsOf[R]()
	s.own, s.other = stateOf[*joinBufferStore[K, V]](s.task, ownStore), stateOf[*joinBufferStore[K, V2]](s.task, otherStore)
	s.otherIsOuter, s.reportsLate = j.kind == outerJoin || j.kind == leftJoin && !s.left, j.reportsLate
	if j.unmatchedStore != "" {
		s.unmatched = stateOf[*unmatchedRecords](s.task, j.unmatchedStore)
	}
	if u := s.unmatched; u != nil && u.observed == nil {
		u.observed, _ = s.task.operatorTime(j.unmatchedStore, -1)
		u.lowest, _ = s.task.operatorTime(j.unmatchedStore+"/lowest", math.MaxInt64)
		s.task.deferredEmits = append(s.task.deferredEmits, func() { s.sendUnmatched(&rec[K, V]{time: s.task.streamTime}) })
		u.clock = s.task.heldClock(timedOperator{store: j.unmatchedStore, advance: s.advance, catchUp: s.catchUp,
			earliestHeld: u.earliestHeld, longestHold: max(s.before, s.after) + s.grace + 1})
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
	if !r.key.ok {
		s.observe(r)
		if s.outer && r.value.ok {
			s.forward(r, r.value, opt[V2]{}, r.time)
		} else {
			s.task.drop()
		}
		return
	}
	key, value := s.own.admit(r)
	s.observe(r)
	if !r.value.ok {
		s.own.put(r, key, nil)
		s.task.drop()
		return
	}
	partners := s.other.rows.Fetch(key, max(0, r.time-s.before), max(0, r.time+s.after))
	found := len(partners)
	partners = slices.DeleteFunc(partners, func(p store.WindowRow) bool { return s.wasEmittedAlone(key, p.Start) })
	comesAfterPartner := len(partners) < found
	partnersMayHaveExpired := max(0, r.time-s.before) < s.other.rows.Oldest()
	isLate := comesAfterPartner || partnersMayHaveExpired
	isReported := isLate && s.reportsLate
	if meetsTheRest := s.task.config.hooks.MatchesHeld && len(partners) > 0; isReported && !meetsTheRest {
		s.task.drop()
		s.task.late()
		return
	} else if isLate && !isReported {
		s.task.countLateInJoin(r.time)
	}
	if !comesAfterPartner {
		s.own.put(r, key, value)
	}
	if s.unmatched != nil && r.time == *s.unmatched.observed { // only records that advance stream time can close windows
		s.sendUnmatched(r)
	}
	for _, p := range partners {
		if s.unmatched != nil {
			if k := layout.UnmatchedKey(p.Start, !s.left, key); s.unmatched.rows.Get(k) != nil {
				s.unmatched.remove(k, r.time)
			}
		}
		s.forward(r, r.value, decodeRow(&s.other.log, s.other.values, s.otherNulls, p.Value), max(r.time, p.Start))
	}
	if isReported {
		s.task.drop()
		s.task.late()
	}
	if len(partners) > 0 || !s.outer {
		return
	}
	if isClosed := r.time+s.after+s.grace < *s.unmatched.observed; isClosed || comesAfterPartner {
		s.forward(r, r.value, opt[V2]{}, r.time) // too late for any match
		return
	}
	*s.unmatched.lowest = min(*s.unmatched.lowest, r.time)
	s.unmatched.add(layout.UnmatchedKey(r.time, s.left, key), s.left, value, r.time)
}

func (s *joinSide[K, V, V2, R]) observe(r *rec[K, V]) {
	if u := s.unmatched; u != nil {
		*u.observed = max(*u.observed, u.clock.observe(r.time))
	}
}

// wasEmittedAlone reports whether a record of the other side may have been emitted as unmatched. It must not get a match
// after that. A record that finds such a partner is not stored, so two stored records within the window have been joined.
func (s *joinSide[K, V, V2, R]) wasEmittedAlone(key []byte, at int64) bool {
	if isClosed := s.otherIsOuter && at+s.before+s.grace < *s.unmatched.observed; !isClosed {
		return false
	}
	isStillHeld := s.unmatched.rows.Get(layout.UnmatchedKey(at, !s.left, key)) != nil
	hasMatch := len(s.own.rows.Fetch(key, max(0, at-s.after), at+s.before)) > 0
	return !isStillHeld && !hasMatch
}

func (s *joinSide[K, V, V2, R]) forward(r *rec[K, V], this opt[V], other opt[V2], time int64) {
	s.out.send(rec[K, R]{r.key, s.results.some(s.join(r.key.v, this, other)), time, r.headers})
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
				s.out.send(rec[K, R]{typed, s.unmatchedResult(left, typed, v), time, r.headers})
			}
		}
		if open {
			continue
		}
		u.remove(key, r.time)
	}
}
