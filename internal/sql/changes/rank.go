package changes

// The entries of a partition are its rows, named by their place in the order. If the input only grows, they are just the first ones.
// Otherwise, any can move up, and a name ends with the row's digest, since a row's successor can arrive before its end.
//
// The head has the names of the first row, and of the last that passes if all places are taken. A change after that one needs no search.
// With one place and an input that only grows, the head has the row itself.

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

type rank struct {
	*Task
	node     *tree.Rank
	arriving []ranked
	found    []entry
}

// ranked is a row, or a change of one.
type ranked struct {
	name, row []byte
	count     int64
}

func compareRanked(a, b ranked) int { return bytes.Compare(a.name, b.name) }

func (o *rank) apply(j *job) (isDone bool, err error) {
	defer func() { clear(o.arriving) }()
	updates := o.plan.Sides[0].Changes == tree.Retracts
	o.arriving = o.arriving[:0]
	for _, c := range j.changes {
		r := blocks.Reader{Rest: c.row}
		name := r.Text()
		one := ranked{name, r.Rest, c.weight}
		if r.HasFailed {
			return false, value.ErrCorrupt
		} else if updates {
			one.name = appendDigest(one.name, one.row)
		}
		o.arriving = append(o.arriving, one)
	}
	stored, _ := o.Store.Get(j.key)
	r := blocks.Reader{Rest: stored[min(len(stored), 1):]}
	var first, last []byte
	if stored != nil {
		first, last = r.Text(), r.Text()
	}
	switch {
	case r.HasFailed:
		return false, value.ErrCorrupt
	case o.node.Limit == 1 && !updates:
		return true, o.keepFirst(j.key, stored != nil, ranked{name: first, row: r.Rest})
	}
	slices.SortStableFunc(o.arriving, compareRanked)
	if isBehind := len(last) > 0 && bytes.Compare(o.arriving[0].name, last) > 0; isBehind && updates {
		return true, o.countAll(j.key, true)
	} else if isBehind {
		return true, nil
	}
	return true, o.reorder(j.key, stored != nil, first)
}

func (o *rank) keepFirst(key []byte, exists bool, former ranked) error {
	best := slices.MinFunc(o.arriving, compareRanked)
	if exists && compareRanked(best, former) >= 0 {
		return nil
	}
	o.value = append(blocks.AppendText(blocks.AppendText(append(o.value[:0], head), best.name), ""), best.row...)
	o.Store.Put(key, o.value)
	if exists {
		if err := o.emitAt(0, former, -1); err != nil {
			return err
		}
	}
	return o.emitAt(0, best, 1)
}

// reorder takes the name of the partition's first row, if it exists.
func (o *rank) reorder(key []byte, exists bool, first []byte) (err error) {
	var former, current []ranked
	if exists {
		if former, err = o.readFirst(key, first); err != nil {
			return err
		}
	}
	if o.plan.Sides[0].Changes == tree.Appends {
		current = o.mergeWith(key, former)
	} else if err = o.countAll(key, exists); err == nil {
		if !exists || bytes.Compare(o.arriving[0].name, first) < 0 {
			first = o.arriving[0].name
		}
		current, err = o.readFirst(key, first)
	}
	if err != nil {
		return err
	}
	o.putHead(key, current)
	return o.emitDifference(former, current)
}

func (o *rank) putHead(key []byte, rows []ranked) {
	if len(rows) == 0 {
		o.Store.Delete(key)
		return
	}
	var last []byte
	if int64(len(rows)) == o.node.Limit {
		last = rows[len(rows)-1].name
	}
	o.value = blocks.AppendText(blocks.AppendText(append(o.value[:0], head), rows[0].name), last)
	o.Store.Put(key, o.value)
}

func rowKey(key, name []byte) []byte { return slices.Concat(key, []byte{0}, name) }

// readFirst returns the rows that pass. It begins at a name, and so does not pass the entries that were deleted before that.
func (o *rank) readFirst(key, name []byte) (rows []ranked, err error) {
	defer func() { clear(o.found) }()
	from := rowKey(key, name)
	_, before := partOf(key, 0)
	for hasMore := true; hasMore && int64(len(rows)) < o.node.Limit; {
		o.found, hasMore = o.search(o.found[:0], from, before, int(o.node.Limit)-len(rows))
		for _, e := range o.found {
			r := blocks.Reader{Rest: e.value[1:]}
			count := r.Number()
			if r.HasFailed {
				return nil, value.ErrCorrupt
			}
			rows, from = append(rows, ranked{e.key[len(key)+1:], r.Rest, count}), after(e.key)
		}
	}
	o.budget -= len(rows)
	return rows, nil
}

func (o *rank) put(key []byte, r ranked) {
	o.value = append(binary.AppendVarint(append(o.value[:0], rankedRow), r.count), r.row...)
	o.Store.Put(rowKey(key, r.name), o.value)
}

// mergeWith returns the first of the former and the arriving rows, and keeps only those.
func (o *rank) mergeWith(key []byte, former []ranked) (current []ranked) {
	arriving := o.arriving
	for int64(len(current)) < o.node.Limit && len(former)+len(arriving) > 0 {
		if len(arriving) == 0 || len(former) > 0 && compareRanked(former[0], arriving[0]) <= 0 {
			current, former = append(current, former[0]), former[1:]
			continue
		}
		o.put(key, arriving[0])
		current, arriving = append(current, arriving[0]), arriving[1:]
	}
	for _, r := range former {
		o.Store.Delete(rowKey(key, r.name))
	}
	return current
}

// countAll applies the arriving changes to their entries. A row counts twice only while it moves between two earlier tasks.
func (o *rank) countAll(key []byte, mayExist bool) error {
	for _, r := range o.arriving {
		if mayExist {
			if stored, exists := o.Store.Get(rowKey(key, r.name)); exists {
				before, _ := binary.Varint(stored[1:])
				r.count += before
			}
		}
		switch {
		case r.count < 0:
			return errNegative
		case r.count == 0:
			o.Store.Delete(rowKey(key, r.name))
		default:
			o.put(key, r)
		}
	}
	return nil
}

// emitDifference compares the rows place by place if their numbers count, and otherwise as sets.
func (o *rank) emitDifference(former, current []ranked) error {
	if !o.node.HasOwnKey() {
		skipped := int(o.node.Offset)
		former, current = former[min(skipped, len(former)):], current[min(skipped, len(current)):]
		if err := o.emitMissing(former, current, -1); err != nil {
			return err
		}
		return o.emitMissing(current, former, 1)
	}
	for i := range max(len(former), len(current)) {
		if i < min(len(former), len(current)) && bytes.Equal(former[i].row, current[i].row) {
			continue
		}
		if i < len(former) {
			if err := o.emitAt(i, former[i], -1); err != nil {
				return err
			}
		}
		if i < len(current) {
			if err := o.emitAt(i, current[i], 1); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *rank) emitMissing(rows, among []ranked, weight int64) error {
	for i, r := range rows {
		if _, isFound := slices.BinarySearchFunc(among, r, compareRanked); isFound {
			continue
		}
		if err := o.emitAt(i, r, weight); err != nil {
			return err
		}
	}
	return nil
}

// emitAt takes a place, which counts from 0. The rows of a window wait until it closes.
func (o *rank) emitAt(place int, r ranked, weight int64) error {
	if o.plan.Window != nil {
		return nil
	}
	o.Env.Row[o.node.Number.Slot] = value.NewBigint(int64(place + 1))
	return o.emitRow(r.row, weight, o.latest)
}

func (o *rank) close(e entry, ms int64) error {
	r := blocks.Reader{Rest: e.value[1:]}
	if e.value[0] != head {
		r.Number()
	} else if o.progress.rank = 0; o.node.Limit == 1 {
		r.Text()
		r.Text()
	} else {
		return nil
	}
	if o.progress.rank++; r.HasFailed {
		return value.ErrCorrupt
	}
	o.Env.Row[o.node.Number.Slot] = value.NewBigint(o.progress.rank)
	return o.emitRow(r.Rest, 1, ms)
}
