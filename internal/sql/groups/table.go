package groups

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Result is the row of a group. It is valid during one call.
type Result struct {
	Key    []byte
	Bounds plan.Bounds
	States []expr.State
	Time   int64
	// WasWritten means that the output has an earlier result of the group.
	WasWritten bool
	// IsRetraction means that it is that earlier result, which a new one follows.
	IsRetraction bool
}

// Output takes what a Table finds.
type Output interface {
	// Emit reports whether the output has a row for the group afterward.
	Emit(r *Result) (isWritten bool)
	Late(l *blocks.Late)
	// Fail takes the error of one group, which then lacks some rows or a result.
	Fail(err error)
}

// ErrNewerLayout means that another task already runs a replacement of the query.
var ErrNewerLayout = errors.New("a replacement of the query has written these rows")

// The first byte of a value in the store.
const (
	distinctValue = iota
	unwrittenGroup
	writtenGroup
	pendingGroup // it has had no result yet
)

const (
	noResult = math.MaxInt64
	idSize   = 4 // of an aggregate, in the key of a distinct value
)

// TableConfig is what a Table needs of its task.
type TableConfig struct {
	blocks.Limits
	Store blocks.Store
	Output
	// TakesLate puts late rows into the earliest open window. It is for times that are those of reading.
	TakesLate bool
	// Retention is for a group that Corrects.
	Retention blocks.Retention
}

// Table has the groups of one partition. It is not safe for concurrent use.
type Table struct {
	TableConfig
	// These must be set before the first block. Observe shows the task a time, and may call Advance.
	Buffer  blocks.Buffer
	Observe func(ms int64)
	Expiry  *blocks.Expiry // may be nil

	group   *continuous.Group
	ids     [][]byte        // of the aggregates whose values have entries; nil for the others
	layouts map[int64][]int // for each layout, the aggregate of each state, or -1
	dirty   *batch          // nil while it is empty
	leader  blocks.Progress
	windows
	kept       *blocks.KeptWindows // nil unless the group Corrects
	keepsItems bool                // in entries of their own

	key, value []byte
	sorted     []string
	result     Result
	former     []expr.State
}

// NewTable takes a store that has been restored.
func NewTable(g *continuous.Group, c TableConfig) (*Table, error) {
	t := &Table{TableConfig: c, group: g, layouts: map[int64][]int{}, ids: make([][]byte, len(g.Aggregates))}
	for i, a := range g.Aggregates {
		if g.StoresValuesApart(a) {
			t.ids[i], _ = hex.DecodeString(g.Layout.Columns[i][:2*idSize]) // it is a digest
			t.keepsItems = t.keepsItems || a.Collects()
		}
	}
	if g.Corrects {
		t.kept = blocks.NewKeptWindows(c.Store, keptSpace, c.Limits, c.Retention)
	}
	return t, t.resume()
}

// Begin gives a group without keys its first result, unless it has had one. The table must be that of the key's partition.
func (t *Table) Begin(key []byte) error {
	if _, exists := t.Store.Get(key); exists {
		return nil
	}
	return t.settle(t.write(&entry{key: string(key)}, make([]expr.State, len(t.group.Aggregates)), true))
}

// merge adds states that some layout has encoded.
func (t *Table) merge(states []expr.State, layout int64, encoded []byte) (grown int, err error) {
	aggregates, isKnown := t.layouts[layout]
	if !isKnown {
		places, width, isKnown := t.group.Layout.Places(int(layout))
		if !isKnown {
			return 0, ErrNewerLayout
		}
		aggregates = slices.Repeat([]int{-1}, width)
		for i, place := range places {
			if place >= 0 { // or else it was added later, for later records
				aggregates[place] = i
			}
		}
		t.layouts[layout] = aggregates
	}
	for _, i := range aggregates {
		var more int
		if i < 0 {
			encoded, err = expr.SkipState(encoded)
		} else {
			encoded, more, err = t.group.Aggregates[i].MergeEncoded(&states[i], encoded)
		}
		if grown += more; err != nil {
			return grown, err
		}
	}
	return grown, nil
}

// mergeStored adds the value of a group in the store, and returns its parts.
func (t *Table) mergeStored(states []expr.State, stored []byte) (latest int64, encoded []byte, err error) {
	r := blocks.Reader{Rest: stored[1:]}
	latest, layout := r.Number(), r.Number()
	_, err = t.merge(states, layout, r.Rest)
	return latest, r.Rest, err
}

// settle passes on the error of one group, and returns the others.
func (t *Table) settle(err error) error {
	if err == nil || errors.Is(err, value.ErrCorrupt) || errors.Is(err, ErrNewerLayout) {
		return err
	}
	t.Fail(err)
	return nil
}

// Receive takes a block.
func (t *Table) Receive(block []byte) error {
	r := blocks.Reader{Rest: block}
	header := r.Header()
	flags, layout, sender := header.Flags, header.Layout, header.Sender
	hasTime := t.group.Window != nil
	for len(r.Rest) > 0 {
		p := readPartial(&r)
		if r.HasFailed || hasTime && len(p.key) <= timeSize {
			return value.ErrCorrupt
		}
		if hasTime && flags&blocks.HasRows != 0 && p.latest <= sender.Time {
			t.observe(blocks.Progress{Time: p.latest, Leader: blocks.Place{Source: p.from.Source, Partition: p.from.Partition, Offset: p.from.Offset}})
		}
		if err := t.settle(t.add(&p, layout)); err != nil {
			return err
		}
	}
	if r.HasFailed {
		return value.ErrCorrupt
	}
	if t.Observe != nil && flags&blocks.IsLast != 0 && sender.Time >= 0 {
		t.observe(sender)
	}
	return nil
}

func (t *Table) observe(at blocks.Progress) {
	if at.Time > t.leader.Time {
		t.leader = at
	}
	t.Observe(at.Time)
}

// add puts a partial result into its group, its slice, or each of its open windows.
func (t *Table) add(p *partial, layout int64) error {
	w := t.group.Window
	if w == nil {
		return t.change(p.key, p, layout)
	} else if t.kept != nil {
		return t.addOrCorrect(p, layout)
	}
	slice, group := timeOf(p.key), p.key[timeSize:]
	if slice <= t.watermark && t.TakesLate {
		slice = w.SliceEnd(t.watermark)
	}
	window, isOpen := w.Next(slice, t.watermark)
	if !isOpen || window.End != slice {
		t.Late(&blocks.Late{Rows: p.rows, Time: p.latest, From: p.from, IsPartly: isOpen, Leader: t.leader})
		t.isUnsaved = t.isUnsaved || isOpen // after a restart, its closed windows must not look new
	}
	for ; isOpen; window, isOpen = w.Next(slice, window.End) {
		at := window.End
		if t.group.Closes {
			at = slice
		}
		t.expect(at, window.End)
		t.key = append(appendTime(t.key[:0], at), group...)
		if err := t.change(t.key, p, layout); err != nil || t.group.Closes {
			return err
		}
	}
	return nil
}

func (t *Table) change(key []byte, p *partial, layout int64) error {
	if t.dirty == nil {
		t.dirty = batches.Get().(*batch)
	}
	e, states, grown := t.dirty.find(key, len(t.group.Aggregates))
	more, err := t.merge(states, layout, p.states)
	e.latest, t.dirty.bytes = max(e.latest, p.latest), t.dirty.bytes+grown+more
	resultTime := p.latest
	if t.group.Closes && !t.isKept(key) {
		resultTime = noResult
	}
	isFull := t.Buffer.Hold(resultTime, grown+more) && t.dirty.bytes > blocks.LeastBatchBytes || len(t.dirty.entries) >= t.Entries
	if err != nil || !isFull && !t.group.EmitsEachRow {
		return err
	}
	return t.Flush()
}

// Flush writes all changes to the store, and emits them unless the windows have final results.
func (t *Table) Flush() error {
	if b := t.dirty; b != nil {
		t.dirty = nil
		defer b.recycle()
		for _, i := range b.sorted() {
			if err := t.settle(t.write(&b.entries[i], b.statesOf(i, len(t.group.Aggregates)), true)); err != nil {
				return err
			}
		}
	}
	t.save()
	t.Expiry.Flush()
	t.kept.Flush()
	t.Buffer.Release()
	return nil
}

// write adds states to an entry, and emits its result unless it is a slice. Without isWhole, a group gets no first result yet.
func (t *Table) write(e *entry, states []expr.State, isWhole bool) (err error) {
	key := append(t.key[:0], e.key...)
	t.Expiry.Touch(key, e.latest)
	stored, exists := t.Store.Get(key)
	hasResults := !t.group.Closes || t.isKept(key)
	hadResult := exists && hasResults && stored[0] != pendingGroup
	var latest int64 // results of windows that close have the time of their window instead
	var before []byte
	if exists {
		if latest, before, err = t.mergeStored(states, stored); err != nil {
			return err
		}
	}
	retracts := hadResult && t.group.Changes == tree.Retracts
	if retracts {
		if err := t.loadFormer(key, stored); err != nil {
			return err
		}
	}
	if !t.group.Closes {
		latest = max(latest, e.latest)
	}
	key = t.writeValues(key, states, exists, hasResults)
	t.key = key
	head := binary.AppendVarint(binary.AppendVarint(append(t.value[:0], unwrittenGroup), latest), int64(t.group.Layout.Number))
	t.value = appendStates(head, states)
	isUnchanged := exists && bytes.Equal(before, t.value[len(head):])
	switch {
	case !hasResults && isUnchanged, hadResult && isUnchanged && !t.keepsItems && !t.group.EmitsEachRow:
		return nil
	case !hasResults:
	case !isWhole && !hadResult:
		t.value[0] = pendingGroup
	default:
		if retracts {
			t.emit(key, Result{States: t.former, Time: latest, IsRetraction: true})
		}
		t.loadItems(key, states)
		if t.emit(key, Result{States: states, Time: latest, WasWritten: exists && t.mayBeWritten(stored)}) {
			t.value[0] = writtenGroup
		}
	}
	t.Store.Put(key, t.value)
	return nil
}

// mayBeWritten reports whether the output can have a row for a stored group.
func (t *Table) mayBeWritten(stored []byte) bool {
	if stored[0] == writtenGroup || t.group.Layout.Refilled == 0 {
		return stored[0] == writtenGroup
	}
	r := blocks.Reader{Rest: stored[1:]}
	_, layout := r.Number(), r.Number()
	return layout < int64(t.group.Layout.Refilled)
}

// NewStateReader returns a function that decodes an entry of the store of a group without a window. Other entries give nil.
func NewStateReader(g *continuous.Group) func(key, stored []byte) (*Result, error) {
	t := &Table{group: g, layouts: map[int64][]int{}}
	return func(key, stored []byte) (_ *Result, err error) {
		if len(stored) == 0 || stored[0] == distinctValue {
			return nil, nil
		}
		r := &Result{Key: key, States: make([]expr.State, len(g.Aggregates))}
		r.Time, _, err = t.mergeStored(r.States, stored)
		return r, err
	}
}

// emit completes a result from the key of its entry.
func (t *Table) emit(key []byte, r Result) (isWritten bool) {
	if t.isKept(key) {
		key = key[1:]
	}
	if r.Key = key; t.group.Window != nil {
		r.Key, r.Bounds = key[timeSize:], t.group.Window.Ending(timeOf(key))
	}
	if t.group.Closes {
		r.Time = r.Bounds.End - 1
	}
	t.result = r
	return t.Emit(&t.result)
}

// loadFormer reads the states that have given a group's last result.
func (t *Table) loadFormer(key, stored []byte) error {
	t.former = append(t.former[:0], make([]expr.State, len(t.group.Aggregates))...)
	_, _, err := t.mergeStored(t.former, stored)
	t.loadItems(key, t.former)
	return err
}

// writeValues moves the values of the aggregates that store them apart into entries of their own. It returns the key in a larger buffer.
func (t *Table) writeValues(key []byte, states []expr.State, groupExists, hasResults bool) []byte {
	length := len(key)
	for i, id := range t.ids {
		if id != nil && t.group.Aggregates[i].Collects() {
			key = t.writeItems(append(key, id...), &states[i], groupExists)[:length]
		} else if id != nil {
			key = t.writeDistinct(append(key, id...), &states[i], groupExists, hasResults)[:length]
		}
	}
	return key
}

// writeItems moves the items of a state into entries of their own.
func (t *Table) writeItems(prefix []byte, state *expr.State, groupExists bool) (buffer []byte) {
	buffer = prefix
	for item, count := range state.TakeItems() {
		buffer = append(buffer[:len(prefix)], item...)
		if groupExists {
			stored, _ := t.Store.Get(buffer)
			count += countOfItem(stored)
		}
		t.value = binary.AppendVarint(append(t.value[:0], distinctValue), count)
		t.Store.Put(buffer, t.value)
	}
	return buffer
}

// countOfItem takes the value of its entry, which may be nil.
func countOfItem(stored []byte) int64 {
	count, _ := binary.Varint(stored[min(len(stored), 1):])
	return count
}

// writeDistinct moves the values of a state into entries of their own. An entry with results counts the new ones.
func (t *Table) writeDistinct(prefix []byte, state *expr.State, groupExists, hasResults bool) (buffer []byte) {
	t.sorted = state.TakeDistinct(t.sorted[:0])
	slices.Sort(t.sorted)
	buffer = prefix
	for _, v := range t.sorted {
		buffer = append(buffer[:len(prefix)], v...)
		if hasResults {
			if groupExists {
				if _, isKnown := t.Store.Get(buffer); isKnown {
					continue
				}
			}
			state.CountDistinct()
		}
		t.Store.Put(buffer, []byte{distinctValue})
	}
	clear(t.sorted)
	return buffer
}
