package usage

// A full table could ignore new keys, but would then miss a heavy client that comes late. It could replace its lightest
// key, but a client that sends a little on each of many connections would then be replaced again and again. The table
// therefore uses the Space-Saving algorithm: a new key replaces the one with the lowest priority, and inherits that priority.
// The priorities add up to the total weight, so the lowest is at most total/capacity. Each heavier key is in the table, and
// has lost at most that much.

import (
	"cmp"
	"container/heap"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// table sums up the traffic of the heaviest keys. A row has only its own key's traffic, so it is never too high.
type table struct {
	capacity int
	byKey    map[wire.UsageKey]*entry
	queue    queue
	rest     wire.Usage // the traffic that is in no row
	slack    int64      // the most weight that any one key has in rest
}

type entry struct {
	wire.UsageRow
	priority int64
	place    int // in the queue
}

func newTable(capacity int) *table {
	return &table{capacity: capacity, byKey: map[wire.UsageKey]*entry{}}
}

func (t *table) add(key wire.UsageKey, u wire.Usage, weight int64) {
	e := t.byKey[key]
	switch {
	case e != nil:
	case len(t.queue) < t.capacity:
		e = &entry{UsageRow: wire.UsageRow{Key: key}}
		t.byKey[key] = e
		heap.Push(&t.queue, e)
	case weight == 0:
		t.rest.Add(u)
		return
	default:
		e = t.replaceLowest(key)
	}
	e.Usage.Add(u)
	e.priority += weight
	heap.Fix(&t.queue, e.place)
}

func (t *table) replaceLowest(key wire.UsageKey) *entry {
	e := t.queue[0]
	t.rest.Add(e.Usage)
	t.slack = e.priority
	delete(t.byKey, e.Key)
	e.UsageRow = wire.UsageRow{Key: key}
	t.byKey[key] = e
	return e
}

// rows returns all rows, the heaviest first.
func (t *table) rows(weight func(wire.Usage) int64) []wire.UsageRow {
	rows := make([]wire.UsageRow, len(t.queue))
	for i, e := range t.queue {
		rows[i] = e.UsageRow
	}
	slices.SortFunc(rows, func(a, b wire.UsageRow) int { return cmp.Compare(weight(b.Usage), weight(a.Usage)) })
	return rows
}

// queue is a heap.Interface with the lowest priority first.
type queue []*entry

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].priority < q[j].priority }

func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].place, q[j].place = i, j
}

func (q *queue) Push(x any) {
	e := x.(*entry)
	e.place = len(*q)
	*q = append(*q, e)
}

func (q *queue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
