package blocks

// An agenda is a priority queue in a store. An entry for each item would cost a write and a deletion for each. So the items of one commit
// are sorted, and stored in runs, each under the name of its first item. To take items, the agenda merges the first few runs. All their
// items up to the name of the next run are certain to be the earliest. It stores the others again, in runs that no longer overlap.
//
//	space time order suffix → items, each with its time, its order and its data

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// Never is later than all times.
const Never = math.MaxInt64

const timeSize, suffixSize = 8, 8

// Item is an entry of an Agenda. Its time is not negative. No order may be the start of another.
type Item struct {
	Time        int64
	Order, Data []byte
}

func compareItems(a, b Item) int {
	if a.Time != b.Time {
		return cmp.Compare(a.Time, b.Time)
	}
	return bytes.Compare(a.Order, b.Order)
}

// CompareData orders items whose data are keys, so that a store reads each of its blocks once for them.
func CompareData(a, b Item) int { return bytes.Compare(a.Data, b.Data) }

// Agenda keeps items until their time has come. It is not safe for concurrent use.
type Agenda struct {
	Limits
	store Store
	space byte

	added []Item
	next  int64
	from  []byte // the name of the first run, or nil. A search from there passes no deleted entries.
}

// NewAgenda takes a store that has been restored, and the first byte of its keys there.
func NewAgenda(store Store, space byte, limits Limits) *Agenda {
	a := &Agenda{Limits: limits, store: store, space: space, next: Never}
	for key := range store.Range([]byte{space}, a.end()) {
		a.from, a.next = key, firstOf(key).Time
		break
	}
	return a
}

func (a *Agenda) end() []byte { return binary.BigEndian.AppendUint64([]byte{a.space}, Never) }

// firstOf returns the first item of a run, without its data.
func firstOf(name []byte) Item {
	if len(name) < 1+timeSize+suffixSize {
		return Item{} // the next Take finds its value corrupt
	}
	return Item{Time: int64(binary.BigEndian.Uint64(name[1:])), Order: name[1+timeSize : len(name)-suffixSize]}
}

// Next returns the time of the earliest item, or Never.
func (a *Agenda) Next() int64 { return a.next }

// Add keeps the item's slices until the next Flush. It returns how many items wait for that.
func (a *Agenda) Add(item Item) (unsaved int) {
	a.added, a.next = append(a.added, item), min(a.next, item.Time)
	return len(a.added)
}

// Flush stores the items that have been added.
func (a *Agenda) Flush() {
	slices.SortFunc(a.added, compareItems)
	a.save(a.added)
	a.added = nil
}

func (a *Agenda) save(sorted []Item) {
	var run []byte
	for len(sorted) > 0 {
		first := sorted[0]
		for run = run[:0]; len(sorted) > 0 && len(run) < a.BlockBytes; sorted = sorted[1:] {
			run = AppendText(AppendText(binary.AppendVarint(run, sorted[0].Time-first.Time), sorted[0].Order), sorted[0].Data)
		}
		name := append(binary.BigEndian.AppendUint64([]byte{a.space}, uint64(first.Time)), first.Order...)
		name = binary.BigEndian.AppendUint64(name, rand.Uint64()) // runs can begin with equal items
		a.store.Put(name, run)
		if a.from == nil || bytes.Compare(name, a.from) < 0 {
			a.from = name
		}
	}
}

// Take removes some of the earliest items before a time, and returns them in their order. If there are any, it returns at least one.
func (a *Agenda) Take(before int64) ([]Item, error) {
	const mostBytes = 1 << 20
	if a.next >= before {
		return nil, nil
	}
	a.Flush()
	var items []Item
	var names [][]byte
	size, from, bound := 0, a.from, Item{Time: Never}
	a.from = nil
	for name, run := range a.store.Range(from, a.end()) {
		first := firstOf(name)
		if isEnough := len(names) > 1 && (size >= mostBytes || len(items) >= a.Entries); isEnough || first.Time >= before {
			a.from, bound = name, first
			break
		}
		r := Reader{Rest: run}
		for len(r.Rest) > 0 {
			items = append(items, Item{first.Time + r.Number(), r.Text(), r.Text()})
		}
		if r.HasFailed {
			return nil, value.ErrCorrupt
		}
		names, size = append(names, name), size+len(run)
	}
	for _, name := range names {
		a.store.Delete(name)
	}
	slices.SortFunc(items, compareItems)
	taken := slices.IndexFunc(items, func(item Item) bool { return item.Time >= before || compareItems(item, bound) > 0 })
	if a.next = bound.Time; taken < 0 {
		return items, nil
	}
	a.save(items[taken:])
	a.next = min(a.next, items[taken].Time)
	return items[:taken], nil
}
