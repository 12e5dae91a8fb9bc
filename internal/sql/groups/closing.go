package groups

// When the watermark passes a window's end, the table merges the window's slices in the order of their keys, and emits each group. It
// then deletes the slices that no later window has. One window can have millions of entries, so all this goes in small steps, between
// which the task can commit. The store therefore says which windows are done, and which group was the last of an unfinished one.

import (
	"bytes"
	"container/heap"
	"encoding/binary"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	never = math.MaxInt64
	// A step handles up to stepEntries. The cursors of a window together read about chunkEntries ahead.
	stepEntries, chunkEntries = 512, 4096
	leastChunk, chunkBytes    = 8, 1 << 20
	// promptSteps is how much a table does as soon as the watermark moves. The rest waits for the task's next turn.
	promptSteps = 8
)

var progressKey, afterAllTimes = make([]byte, timeSize), appendTime(nil, never)

// windows is how far a table has closed its windows.
type windows struct {
	watermark int64
	done      int64  // all windows that end at or before this have their results
	due       int64  // there is nothing to do before the watermark has come this far
	from      []byte // no entry with a time has a lower key
	closing   *closing
	// A window with this end has the results of all groups up to this one.
	unfinished int64
	lastGroup  []byte
	isUnsaved  bool
}

func (t *Table) resume() error {
	t.windows = windows{watermark: -1, done: -1, from: appendTime(nil, 1)}
	if t.group.Window == nil {
		t.due = never
		return nil
	}
	if saved, exists := t.Store.Get(progressKey); exists {
		r := blocks.Reader{Rest: saved}
		if t.done, t.unfinished, t.lastGroup = r.Number(), r.Number(), slices.Clone(r.Text()); r.HasFailed {
			return value.ErrCorrupt
		}
		t.watermark = max(t.done, t.unfinished)
	}
	return nil
}

func (t *Table) save() {
	if t.isUnsaved && t.group.Closes {
		t.Store.Put(progressKey, blocks.AppendText(binary.AppendVarint(binary.AppendVarint(nil, t.done), t.unfinished), t.lastGroup))
	}
	t.isUnsaved = false
}

// expect notes an entry with a time, and the end of its earliest open window.
func (t *Table) expect(at, end int64) {
	t.due = min(t.due, end)
	if at <= timeOf(t.from) {
		t.from = appendTime(t.from[:0], at)
	}
}

// Advance takes the watermark.
func (t *Table) Advance(watermark int64) error {
	t.watermark = max(t.watermark, watermark)
	steps := 0
	return t.Work(func() bool {
		steps++
		return steps > promptSteps
	})
}

// Time returns a time before which no later result is.
func (t *Table) Time() int64 {
	if t.done < 0 {
		return -1
	}
	return t.group.Window.SliceStart(t.done)
}

// EarliestHeld returns the time of the next final result, if its window has rows by then.
func (t *Table) EarliestHeld() int64 { return t.group.Window.SliceEnd(max(t.done, 0)) - 1 }

// Waiting returns the end of the earliest window that has rows and is open, or 0.
func (t *Table) Waiting() int64 {
	if t.due == never {
		return 0
	}
	return t.due
}

// Work closes the windows that are due, or lets groups expire, until it is told to stop.
func (t *Table) Work(isOver func() bool) error {
	if t.Expiry.IsDue() {
		if err := t.Flush(); err != nil {
			return err
		}
		return t.Expiry.Work(isOver)
	}
	if t.due > t.watermark {
		t.done = t.watermark
		return t.expireKept(isOver)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	defer t.save()
	defer t.kept.Flush()
	for t.due <= t.watermark && !isOver() {
		if t.closing == nil {
			t.plan()
		} else if err := t.emitSome(); err != nil {
			return err
		}
	}
	return nil
}

func (t *Table) expireKept(isOver func() bool) error {
	if !t.kept.IsDue() {
		return nil
	}
	if err := t.Flush(); err != nil {
		return err
	}
	return t.kept.Work(isOver)
}

// plan deletes some entries that no window needs, or begins to close a window, or finds that nothing is due.
func (t *Table) plan() {
	first, exists := t.timeFrom(t.from)
	switch {
	case !exists:
		t.rest(never)
	case t.isOver(first):
		t.deleteSome(first)
	case !t.group.Closes:
		t.rest(first)
	default:
		if window, parts := t.nextWindow(first); window.End > t.watermark {
			t.rest(window.End)
		} else {
			t.begin(window, parts)
		}
	}
}

func (t *Table) rest(until int64) { t.due, t.done = until, t.watermark }

// timeFrom returns the time of the first entry from a key on.
func (t *Table) timeFrom(from []byte) (ms int64, exists bool) {
	for key := range t.Store.Range(from, afterAllTimes) {
		return timeOf(key), true
	}
	return 0, false
}

// isOver reports whether all windows are done that the entries with a time belong to.
func (t *Table) isOver(at int64) bool {
	if !t.group.Closes {
		return at <= t.watermark
	}
	_, hasWindow := t.group.Window.Next(at, t.done)
	return !hasWindow
}

func (t *Table) deleteSome(at int64) {
	var keys [][]byte
	for key := range t.Store.Range(t.from, appendTime(nil, at+1)) {
		if keys = append(keys, key); len(keys) == stepEntries {
			break
		}
	}
	for _, key := range keys {
		t.Store.Delete(key)
	}
	t.from = append(append(t.from[:0], keys[len(keys)-1]...), 0)
}

// nextWindow returns the earliest window with rows that is not done, and its slices. first is the earliest slice, and has such a window.
func (t *Table) nextWindow(first int64) (next plan.Bounds, parts []int64) {
	next.End = never
	for slice, exists := first, true; exists && slice <= next.End; slice, exists = t.timeFrom(appendTime(nil, slice+1)) {
		switch window, hasWindow := t.group.Window.Next(slice, t.done); {
		case hasWindow && window.End < next.End:
			next, parts = window, append(parts[:0], slice)
		case hasWindow && window.End == next.End:
			parts = append(parts, slice)
		}
	}
	return next, parts
}

// closing is a window whose groups are being emitted. Its cursors are a heap, with the lowest key on top.
type closing struct {
	bounds  plan.Bounds
	cursors []*cursor

	group, distinct []byte // the keys of the last entries of these kinds
	states          []expr.State
	hasFailed       bool
}

// cursor reads one slice, in chunks.
type cursor struct {
	from, to []byte // from is nil after the last chunk
	limit    int    // of a chunk
	chunk    []stored
	next     int
}

// stored is an entry, without the time of its key.
type stored struct{ key, value []byte }

// fill reports whether the cursor has an entry.
func (c *cursor) fill(store blocks.Store) bool {
	if c.next < len(c.chunk) || c.from == nil {
		return c.next < len(c.chunk)
	}
	from, size := c.from, 0
	c.chunk, c.next, c.from = c.chunk[:0], 0, nil
	for key, value := range store.Range(from, c.to) {
		c.chunk, size = append(c.chunk, stored{key[timeSize:], value}), size+len(key)+len(value)
		if len(c.chunk) == c.limit || size > chunkBytes/chunkEntries*c.limit {
			c.from = append(slices.Clip(key), 0)
			break
		}
	}
	return len(c.chunk) > 0
}

func (t *Table) begin(window plan.Bounds, parts []int64) {
	var first []byte
	if t.unfinished == window.End {
		first = append(slices.Clip(t.lastGroup), bytes.Repeat([]byte{0xff}, idSize+1)...) // after all its distinct values
	}
	w := &closing{bounds: window, states: make([]expr.State, len(t.group.Aggregates))}
	for _, slice := range parts {
		c := &cursor{from: append(appendTime(nil, slice), first...), to: appendTime(nil, slice+1), limit: max(chunkEntries/len(parts), leastChunk)}
		if c.fill(t.Store) {
			w.cursors = append(w.cursors, c)
		}
	}
	heap.Init(w)
	t.closing = w
}

func (t *Table) emitSome() error {
	w := t.closing
	for range min(stepEntries, t.Entries) {
		if len(w.cursors) == 0 {
			err := t.emitGroup()
			t.closing, t.done, t.unfinished, t.lastGroup, t.isUnsaved = nil, w.bounds.End, 0, t.lastGroup[:0], true
			return err
		}
		c := w.cursors[0]
		if err := t.take(c.chunk[c.next]); err != nil {
			return err
		}
		if c.next++; !c.fill(t.Store) {
			heap.Pop(w)
		} else if len(w.cursors) > 1 {
			heap.Fix(w, 0)
		}
	}
	if t.kept != nil {
		return t.keepDistinct(w)
	}
	return nil
}

// take adds the next entry of a window to its group.
func (t *Table) take(e stored) error {
	w := t.closing
	if e.value[0] == distinctValue {
		// Rows that are too late for this window can bring a group to a slice behind its cursor.
		if rest, isOwn := bytes.CutPrefix(e.key, w.group); isOwn && w.group != nil {
			t.takeValue(rest, e.value, !bytes.Equal(e.key, w.distinct))
			w.distinct = e.key
		}
		return nil
	}
	if !bytes.Equal(e.key, w.group) {
		if err := t.emitGroup(); err != nil {
			return err
		}
		clear(w.states)
		w.group, w.hasFailed = e.key, false
	}
	_, _, err := t.mergeStored(w.states, e.value)
	w.hasFailed = w.hasFailed || err != nil
	return t.settle(err)
}

// takeValue takes what follows the group in a key. It is new unless another slice has had it. A replacement may have dropped the aggregate.
func (t *Table) takeValue(rest, stored []byte, isNew bool) {
	for i, id := range t.ids {
		switch a, state := t.group.Aggregates[i], &t.closing.states[i]; {
		case id == nil || !bytes.HasPrefix(rest, id):
		case a.Collects():
			a.Collect(state, string(rest[idSize:]), countOfItem(stored))
		case t.kept != nil:
			state.AddDistinct(rest[idSize:])
		case isNew:
			state.CountDistinct()
		}
	}
}

func (t *Table) emitGroup() (err error) {
	w := t.closing
	switch {
	case w.group == nil:
		return nil
	case w.hasFailed:
	case t.kept != nil:
		err = t.keepGroup(w)
	default:
		t.result = Result{Key: w.group, Bounds: w.bounds, States: w.states, Time: w.bounds.End - 1}
		t.Emit(&t.result)
	}
	t.unfinished, t.lastGroup, t.isUnsaved = w.bounds.End, append(t.lastGroup[:0], w.group...), true
	return err
}

// These methods implement heap.Interface.

func (w *closing) Len() int      { return len(w.cursors) }
func (w *closing) Swap(i, j int) { w.cursors[i], w.cursors[j] = w.cursors[j], w.cursors[i] }
func (w *closing) Push(any)      { panic("a window gains no slices while it closes") }

func (w *closing) Less(i, j int) bool {
	a, b := w.cursors[i], w.cursors[j]
	return bytes.Compare(a.chunk[a.next].key, b.chunk[b.next].key) < 0
}

func (w *closing) Pop() any {
	w.cursors = w.cursors[:len(w.cursors)-1]
	return nil
}
