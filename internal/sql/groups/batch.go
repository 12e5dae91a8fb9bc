// Package groups runs the GROUP BY and DISTINCT of a continuous query in batches. It knows neither Kafka nor the streams library.
//
// A Sender is where the rows are read. It combines those of each group and slice of time into a partial result, and sends these in
// blocks to the partition of their group, once for each commit. A Table is in that partition's task. It combines the partial results
// again, and changes its store once for each commit, in the order of the keys. So a busy group costs one record and one write for each
// commit, however many rows it gets.
//
// No entry of the store grows without a limit, because each distinct value has an entry of its own. So has each item of an aggregate that
// collects, if windows have one final result. Otherwise, each result needs all items anyway, and their limit is small.
//
//	[time] group                  → flags, the highest time, layout, the states of the aggregates
//	[time] group aggregate value  → 0
//	[time] group aggregate item   → 0, its count
//	0                             → how far windows have been closed; see closing.go
//	0x80 end group …              → like the first three, for a window that is kept; see corrections.go
//
// The time is the end of the slice if windows have one final result, and that of the window if they have a result for each change.
// Groups without a window have none. No group's key begins with another's, so a group's values follow it at once.
package groups

import (
	"encoding/binary"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/expr"
)

const (
	// maxEntryBytes keeps the distinct values of one partial result within what a topic takes in a record.
	maxEntryBytes = 128 << 10
	entrySize     = 200
	timeSize      = 8
)

// entry is a group in a batch.
type entry struct {
	key    string // as in the store
	rows   int64
	latest int64        // the highest time of its rows
	from   blocks.Place // the last of them
	bytes  int
}

// batch has the groups that have changed since the last commit, and what has been added to them.
type batch struct {
	index   map[string]int32
	entries []entry
	states  []expr.State // one entry's after the other's
	order   []int32
	bytes   int
}

// batches lets the tasks of a process share their memory, since few have rows at the same time.
var batches = sync.Pool{New: func() any { return &batch{index: map[string]int32{}} }}

// find returns the entry of a key, and by how many bytes the batch has grown for it.
func (b *batch) find(key []byte, width int) (_ *entry, states []expr.State, grown int) {
	i, exists := b.index[string(key)]
	if !exists {
		i, grown = int32(len(b.entries)), entrySize+len(key)+width*expr.StateSize
		b.entries = append(b.entries, entry{key: string(key)})
		b.index[b.entries[i].key] = i
		b.states = append(b.states, make([]expr.State, width)...)
	}
	return &b.entries[i], b.statesOf(i, width), grown
}

func (b *batch) statesOf(i int32, width int) []expr.State { return b.states[int(i)*width:][:width] }

// sorted returns the entries' numbers in the order of their keys.
func (b *batch) sorted() []int32 {
	for i := range b.entries {
		b.order = append(b.order, int32(i))
	}
	slices.SortFunc(b.order, func(x, y int32) int { return strings.Compare(b.entries[x].key, b.entries[y].key) })
	return b.order
}

func (b *batch) recycle() {
	if isSparse := len(b.entries) < cap(b.entries)/16; isSparse { // clear would visit all the room that the map has had
		for _, e := range b.entries {
			delete(b.index, e.key)
		}
	} else {
		clear(b.index)
	}
	clear(b.entries)
	clear(b.states)
	b.entries, b.states, b.order, b.bytes = b.entries[:0], b.states[:0], b.order[:0], 0
	batches.Put(b)
}

func appendTime(b []byte, ms int64) []byte { return binary.BigEndian.AppendUint64(b, uint64(ms)) }

func timeOf[T string | []byte](key T) int64 {
	return int64(binary.BigEndian.Uint64([]byte(key[:timeSize])))
}
