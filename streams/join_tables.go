package streams

import (
	"math"
)

// JoinTables joins the rows of two tables that have the same key (KTable.join). A joined row exists as long as both
// input rows exist, and is updated when either of them changes. Its timestamp is the later of their two timestamps.
func JoinTables[K, V1, V2, R any](left *Table[K, V1], right *Table[K, V2], f func(k K, l V1, r V2) R, opts ...Option) *Table[K, R] {
	return joinTables(left, right, innerJoin, func(k K, l opt[V1], r opt[V2]) R { return f(k, l.v, r.v) }, opts)
}

// LeftJoinTables is like [JoinTables], but produces a result for every row of the left table (KTable.leftJoin). r is
// nil if there is no matching row.
func LeftJoinTables[K, V1, V2, R any](left *Table[K, V1], right *Table[K, V2], f func(k K, l V1, r *V2) R, opts ...Option) *Table[K, R] {
	return joinTables(left, right, leftJoin, func(k K, l opt[V1], r opt[V2]) R { return f(k, l.v, r.pointer()) }, opts)
}

// OuterJoinTables is like [JoinTables], but produces a result for every row of either table (KTable.outerJoin). The
// value of a missing row is nil.
func OuterJoinTables[K, V1, V2, R any](left *Table[K, V1], right *Table[K, V2], f func(k K, l *V1, r *V2) R, opts ...Option) *Table[K, R] {
	return joinTables(left, right, outerJoin, func(k K, l opt[V1], r opt[V2]) R { return f(k, l.pointer(), r.pointer()) }, opts)
}

type joinKind int

const (
	innerJoin joinKind = iota
	leftJoin
	outerJoin
)

// tableJoin is the table that results from a join.
type tableJoin[K, V1, V2, R any] struct {
	left        *Table[K, V1]
	right       *Table[K, V2]
	kind        joinKind
	join        func(K, opt[V1], opt[V2]) R
	nulls       nulls[R]
	store       string // "" if rows are computed on demand
	isVersioned bool
	old         bool // downstream nodes need old values
}

func (j *tableJoin[K, V1, V2, R]) sendOldValues(bool) bool {
	j.left.impl.sendOldValues(true)
	j.right.impl.sendOldValues(true)
	j.old = true
	return true
}

func (j *tableJoin[K, V1, V2, R]) versioned() bool { return j.store != "" && j.isVersioned }

// result returns the joined row, or null if the join produces no result for these rows.
func (j *tableJoin[K, V1, V2, R]) result(k K, l opt[V1], r opt[V2]) opt[R] {
	switch {
	case j.kind == innerJoin && !(l.ok && r.ok), j.kind == leftJoin && !l.ok, !l.ok && !r.ok:
		return opt[R]{}
	}
	return j.nulls.some(j.join(k, l, r))
}

func (j *tableJoin[K, V1, V2, R]) getterSupplier() getterSupplier[K, R] {
	if j.store != "" {
		return getterSupplier[K, R]{[]string{j.store}, func(t *streamTask) getter[K, R] { return stateOf[*typedKV[K, R]](t, j.store) }}
	}
	l, r := j.left.impl.getterSupplier(), j.right.impl.getterSupplier()
	return getterSupplier[K, R]{append(l.stores[:len(l.stores):len(l.stores)], r.stores...), func(t *streamTask) getter[K, R] {
		lefts, rights := l.open(t), r.open(t)
		return getFunc[K, R](func(k K) timestamped[R] {
			a, b := lefts.get(k), rights.get(k)
			return timestamped[R]{j.result(k, a.opt, b.opt), max(timeOf(a), timeOf(b))}
		})
	}}
}

func timeOf[V any](s timestamped[V]) int64 {
	if !s.ok {
		return math.MinInt64
	}
	return s.time
}

func joinTables[K, V1, V2, R any](left *Table[K, V1], right *Table[K, V2], kind joinKind, join func(K, opt[V1], opt[V2]) R, opts []Option) *Table[K, R] {
	b, o := left.b, optionsOf(opts)
	j := &tableJoin[K, V1, V2, R]{left: left, right: right, kind: kind, join: join, nulls: nullsOf[R]()}
	handle, kept := storeOption[K, R](b, o)
	if kept {
		if handle.keys == nil {
			handle.keys = left.keys
		}
		if handle.name == "" {
			handle.name = b.nextStoreName("KTABLE-MERGE-")
		}
		j.store, j.isVersioned = handle.name, handle.storeOptions.versioned
	}
	mergeName := b.nodeName(o.name, "KTABLE-MERGE-")
	thisName := b.nodeNameWithSuffix(o.name, "-join-this", "KTABLE-JOINTHIS-")
	otherName := b.nodeNameWithSuffix(o.name, "-join-other", "KTABLE-JOINOTHER-")
	lefts, rights := left.impl.getterSupplier(), right.impl.getterSupplier()
	b.requireCopartitioning(left.node, right.node)
	if kind != innerJoin { // the old row shows whether an earlier join result exists and has to be deleted
		left.impl.sendOldValues(true)
	}
	if kind == outerJoin {
		right.impl.sendOldValues(true)
	}

	fromLeft := func(k K, l opt[V1], r opt[V2]) opt[R] { return j.result(k, l, r) }
	fromRight := func(k K, r opt[V2], l opt[V1]) opt[R] { return j.result(k, l, r) }
	this := addTableJoinSide(b, thisName, left, rights, kind == innerJoin, &j.old, fromLeft)
	other := addTableJoinSide(b, otherName, right, lefts, kind != outerJoin, &j.old, fromRight)
	if kept {
		handle.addTo(b, j.store, "")
	}
	merge := addNode(b, mergeName, []*node{this, other}, nil, func(t *streamTask, out *forwarder[K, change[R]]) func(*update[K, R]) {
		if j.store == "" {
			return out.forward
		}
		state := stateOf[*typedKV[K, R]](t, j.store)
		state.cache.setForwarder(out, &j.old)
		return func(r *update[K, R]) {
			c := r.value.v
			kept, latest := state.put(r.key.v, c.new, r.time, r.time)
			if kept && !state.cache.deferred(r.headers) {
				out.send(updateOf(r, c.new, c.old, latest, r.time))
			}
		}
	})
	if kept {
		merge.connect(j.store)
	}
	return &Table[K, R]{b, merge, left.keys, handle.values, j}
}

// addTableJoinSide adds the node that processes the updates to one side. needOther is set if the join produces a result
// only when the other side has a matching row. *old reports whether downstream nodes need old values.
func addTableJoinSide[K, V, V2, R any](b *Builder, name string, side *Table[K, V], others getterSupplier[K, V2], needOther bool, old *bool,
	result func(K, opt[V], opt[V2]) opt[R]) *node {
	history := side.impl.versioned()
	return addNode(b, name, []*node{side.node}, others.stores, func(t *streamTask, out *forwarder[K, change[R]]) func(*update[K, V]) {
		rows := others.open(t)
		return func(r *update[K, V]) {
			c := r.value.v
			if !r.key.ok || history && !c.latest {
				t.drop() // out-of-order updates to versioned tables produce no join result (KIP-914)
				return
			}
			other := rows.get(r.key.v)
			if !other.ok && (needOther || !c.new.ok && !c.old.ok) {
				return
			}
			now, time := result(r.key.v, c.new, other.opt), r.time
			if other.ok {
				time = max(time, other.time)
			}
			var was opt[R]
			if *old {
				was = result(r.key.v, c.old, other.opt)
			}
			out.send(updateOf(r, now, was, c.latest, time))
		}
	})
}
