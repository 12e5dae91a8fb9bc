package registry

import "github.com/tidwall/btree"

// The state keeps its B-trees behind interfaces. Otherwise, Go would compile all their methods again in each package that
// reaches a Registry.

type sortedSet[T any] interface {
	Get(T) (T, bool)
	Set(T) (T, bool)
	Delete(T) (T, bool)
	Scan(func(T) bool)
	Ascend(T, func(T) bool)
	Descend(T, func(T) bool)
	Len() int
}

type sortedMap[V any] interface {
	Get(string) (V, bool)
	Set(string, V) (V, bool)
	Delete(string) (V, bool)
	Scan(func(string, V) bool)
	Keys() []string
}

func index[T any](compare func(a, b T) int) sortedSet[T] {
	return btree.NewBTreeGOptions(func(a, b T) bool { return compare(a, b) < 0 }, btree.Options{NoLocks: true})
}

func newMap[V any]() sortedMap[V] { return new(btree.Map[string, V]) }

func copySet[T any](s sortedSet[T]) sortedSet[T] { return s.(*btree.BTreeG[T]).Copy() }

func copyMap[V any](m sortedMap[V]) sortedMap[V] { return m.(*btree.Map[string, V]).Copy() }
