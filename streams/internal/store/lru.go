package store

import (
	"container/list"
	"iter"
)

// NewLRU returns an in-memory store that holds at most max rows. It calls evicted for each row that it evicts.
//
//go:noinline
func NewLRU(max int, evicted func(key []byte)) KeyValue {
	return &lru{max: max, evicted: evicted, order: list.New(), places: map[string]*list.Element{}}
}

// lru keeps its keys ordered by last use, the most recently used first.
type lru struct {
	memory
	max     int
	evicted func(key []byte)
	order   *list.List
	places  map[string]*list.Element
}

func (l *lru) Get(key []byte) []byte {
	v := l.memory.Get(key)
	if v != nil {
		l.order.MoveToFront(l.places[string(key)])
	}
	return v
}

func (l *lru) Put(key, value []byte) {
	place, there := l.places[string(key)]
	l.memory.Put(key, value)
	switch {
	case value == nil && there:
		l.order.Remove(place)
		delete(l.places, string(key))
	case value == nil:
	case there:
		l.order.MoveToFront(place)
	default:
		l.places[string(key)] = l.order.PushFront(string(key))
		for l.order.Len() > l.max {
			oldest := l.order.Remove(l.order.Back()).(string)
			delete(l.places, oldest)
			l.memory.Put([]byte(oldest), nil)
			l.evicted([]byte(oldest))
		}
	}
}

// Range does not count as a use of the rows.
func (l *lru) Range(from, to []byte, backwards bool) iter.Seq2[[]byte, []byte] {
	return l.memory.Range(from, to, backwards)
}
