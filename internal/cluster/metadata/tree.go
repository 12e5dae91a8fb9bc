package metadata

import "github.com/tidwall/btree"

// tree is an ordered map whose copies share their nodes until either changes one (copy-on-write). Its zero value is empty.
//
// Why not btree.Map[string, V]? Go compiles every method of a generic type again in each package that can reach it,
// also through pointers and unexported fields. Most packages reach an Image, which has 16 kinds of trees, and each
// would spend seconds on that. So the B-tree sits behind an interface value, where importers cannot see its type, and
// tree has functions instead of methods.
type tree[V any] struct{ untyped untypedTree }

func lookUp[V any](t *tree[V], key string) (V, bool) {
	value, ok := t.untyped.get(key).(V)
	return value, ok
}

// put returns whether the tree had the key before.
func put[V any](t *tree[V], key string, value V) (had bool) { return t.untyped.set(key, value) }

// drop returns the value that the key had.
func drop[V any](t *tree[V], key string) (V, bool) {
	value, ok := t.untyped.delete(key).(V)
	return value, ok
}

// ascend visits the entries in order, from a key on, until visit returns false.
func ascend[V any](t *tree[V], from string, visit func(key string, value V) bool) {
	t.untyped.ascend(from, func(key string, value any) bool { return visit(key, value.(V)) })
}

// scan is like ascend from the first key. If it called ascend, it would be too large to inline, and visit would escape to
// the heap in other packages.
func scan[V any](t *tree[V], visit func(key string, value V) bool) {
	t.untyped.ascend("", func(key string, value any) bool { return visit(key, value.(V)) })
}

func length[V any](t *tree[V]) int { return t.untyped.len() }

// copyTree also modifies the original, so calls for one tree must not overlap. Readers may go on.
func copyTree[V any](t *tree[V]) tree[V] { return tree[V]{t.untyped.copy()} }

// valueAt returns the value at an index, which must be less than the tree's length.
func valueAt[V any](t *tree[V], index int) V { return t.untyped.at(index).(V) }

// lastValue returns the value of the highest key that is not above the given one. There must be such a key.
func lastValue[V any](t *tree[V], upTo string) V { return t.untyped.last(upTo).(V) }

// untypedTree is the part of a tree that is compiled only once. Its methods return nil for a missing key. They must not be
// inlined, because that would show the B-tree's type to the package that they are inlined into.
type untypedTree struct {
	entries any // nil or *entries
}

type entries = btree.Map[string, any]

// noEntries stands in for a tree that has never been written. It is only read.
var noEntries entries

func entriesOf(t *untypedTree) *entries {
	if e, ok := t.entries.(*entries); ok {
		return e
	}
	return &noEntries
}

//go:noinline
func (t *untypedTree) get(key string) any {
	value, _ := entriesOf(t).Get(key)
	return value
}

//go:noinline
func (t *untypedTree) set(key string, value any) (had bool) {
	if t.entries == nil {
		t.entries = new(entries)
	}
	_, had = entriesOf(t).Set(key, value)
	return had
}

//go:noinline
func (t *untypedTree) delete(key string) any {
	value, _ := entriesOf(t).Delete(key)
	return value
}

//go:noinline
func (t *untypedTree) ascend(from string, visit func(string, any) bool) {
	entriesOf(t).Ascend(from, visit)
}

//go:noinline
func (t *untypedTree) at(index int) any {
	_, value, _ := entriesOf(t).GetAt(index)
	return value
}

//go:noinline
func (t *untypedTree) last(upTo string) (last any) {
	entriesOf(t).Descend(upTo, func(_ string, value any) bool {
		last = value
		return false
	})
	return last
}

//go:noinline
func (t *untypedTree) len() int { return entriesOf(t).Len() }

//go:noinline
func (t *untypedTree) copy() untypedTree {
	if t.len() == 0 {
		return untypedTree{}
	}
	return untypedTree{entriesOf(t).Copy()}
}
