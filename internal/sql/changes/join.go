package changes

// A change of a join meets the rows that the other side has for its key, and then becomes one of its own side's. A side whose rows change
// has an entry for each, named by its digest. The other kind has one for each job, named by a number.
//
// A row of an outer side counts its matches. It has a result with NULLs while there are none. If windows close, that result waits for it.
//
// With a time to live, two rows match only if their times are nearer than that. So the results do not depend on when a row is deleted.

import (
	"encoding/binary"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

type join struct {
	*Task
	head    joinHead
	own     []value.Value // the rows of a job, one after the other
	found   []entry
	stored  []joinRow
	rowsKey []byte
}

// joinHead has the number of each side's entries. It stays at 2 for a side that only grows.
type joinHead struct {
	entries [sides]int64
	// only has the name of a side's only entry, if that is known. Reading it is much faster than a search.
	only [sides][]byte
}

// joinRow is a row in an entry.
type joinRow struct {
	count, matches, time int64
	row                  []byte
}

func (h *joinHead) append(b []byte) []byte {
	b = append(b, head)
	for side := range sides {
		b = blocks.AppendText(binary.AppendVarint(b, h.entries[side]), h.only[side])
	}
	return b
}

func (s *joinRow) append(b []byte) []byte {
	return blocks.AppendText(binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, s.count), s.matches), s.time), s.row)
}

func (o *join) readRows(stored []byte) error {
	if len(stored) == 0 {
		return value.ErrCorrupt
	}
	r := blocks.Reader{Rest: stored[1:]}
	for o.stored = o.stored[:0]; len(r.Rest) > 0; {
		o.stored = append(o.stored, joinRow{r.Number(), r.Number(), r.Number(), r.Text()})
	}
	return readError(&r)
}

func (o *join) putRows(key []byte, side int) {
	o.value = append(o.value[:0], byte(side))
	for i := range o.stored {
		o.value = o.stored[i].append(o.value)
	}
	o.Store.Put(key, o.value)
}

func (o *join) apply(j *job) (isDone bool, err error) {
	side := j.changes[0].side
	if side >= lonelies {
		return true, o.emitUnmatched(j, side-lonelies)
	}
	stored, exists := o.Store.Get(j.key)
	if o.head = (joinHead{}); exists {
		r := blocks.Reader{Rest: stored[1:]}
		for i := range sides {
			o.head.entries[i], o.head.only[i] = r.Number(), r.Text()
		}
		if r.HasFailed {
			return false, value.ErrCorrupt
		}
	}
	if o.head.entries[1-side] > 0 {
		if isDone, err := o.meetAll(j, side); !isDone {
			return false, err
		}
	}
	if o.plan.Sides[side].IsOuter && o.plan.Window == nil {
		if err := o.emitUnmatched(j, side); err != nil {
			return false, err
		}
	}
	return true, o.keep(j, side, stored)
}

// meetAll pairs a job's changes with the other side's rows, from its cursor on.
func (o *join) meetAll(j *job, side int) (isDone bool, err error) {
	defer func() {
		clear(o.own)
		clear(o.found)
	}()
	o.own = o.own[:0]
	for i := range j.changes {
		if o.own, err = value.DecodeAll(o.own, j.changes[i].row); err != nil {
			return false, err
		}
	}
	if len(o.own) != len(j.changes)*len(o.plan.Sides[side].Slots) {
		return false, value.ErrCorrupt
	}
	if name := o.head.only[1-side]; len(name) > 0 {
		o.rowsKey = append(append(append(o.rowsKey[:0], j.key...), byte(1-side)), name...)
		stored, _ := o.Store.Get(o.rowsKey)
		err := o.meetEntry(j, side, entry{o.rowsKey, stored})
		return err == nil, err
	}
	from, before := partOf(j.key, byte(1-side))
	if len(j.cursor) > 0 {
		from = j.cursor
	}
	for hasMore := true; hasMore; {
		o.found, hasMore = o.search(o.found[:0], from, before, min(chunkEntries, o.Entries))
		for i, e := range o.found {
			if err := o.meetEntry(j, side, e); err != nil {
				return false, err
			}
			if isLast := i == len(o.found)-1; isLast || o.budget <= 0 {
				from = after(e.key)
				if o.budget <= 0 && (hasMore || !isLast) {
					j.cursor = from
					return false, nil
				}
			}
		}
	}
	return true, nil
}

func (o *join) meetEntry(j *job, side int, e entry) error {
	if err := o.readRows(e.value); err != nil {
		return err
	}
	other, hasChanged := o.plan.Sides[1-side], false
	for i := range o.stored {
		s := &o.stored[i]
		if err := unpack(o.Env.Row, other.Slots, s.row); err != nil {
			return err
		}
		gained := o.meetRow(j, o.plan.Sides[side], s)
		if gained == 0 || !other.IsOuter {
			continue
		}
		hadNone := s.matches == 0
		if s.matches, hasChanged = s.matches+gained, true; s.matches < 0 {
			return errNegative
		}
		if o.plan.Window == nil && hadNone {
			o.emitAlone(1-side, -s.count, s.time)
		} else if s.matches == 0 {
			o.emitAlone(1-side, s.count, s.time)
		}
	}
	if hasChanged {
		o.putRows(e.key, 1-side)
	}
	return nil
}

// meetRow takes the row of the other side that Env has, and returns by how many its matches change.
func (o *join) meetRow(j *job, own *continuous.Side, s *joinRow) (gained int64) {
	ttl := o.plan.TTL.Milliseconds()
	for i := range j.changes {
		if apart := j.changes[i].time - s.time; ttl > 0 && max(apart, -apart) >= ttl {
			o.budget--
			continue
		}
		for place, slot := range own.Slots {
			o.Env.Row[slot] = o.own[i*len(own.Slots)+place]
		}
		o.Env.NextRow()
		isMatch, err := o.plan.Matches(o.Env)
		if err != nil {
			o.Fail(err)
		}
		if !isMatch {
			o.budget--
			continue
		}
		c := &j.changes[i]
		c.matches, gained = c.matches+s.count, gained+c.weight
		o.emit(c.weight*s.count, max(c.time, s.time))
	}
	return gained
}

// emitAlone takes the row of one side that Env has.
func (o *join) emitAlone(side int, weight, ms int64) {
	for _, slot := range o.plan.Sides[1-side].Slots {
		o.Env.Row[slot] = value.Value{}
	}
	o.emit(weight, ms)
}

func (o *join) emitUnmatched(j *job, side int) error {
	for _, c := range j.changes {
		if c.matches > 0 {
			continue
		}
		if err := unpack(o.Env.Row, o.plan.Sides[side].Slots, c.row); err != nil {
			return err
		}
		o.emitAlone(side, c.weight, c.time)
	}
	return nil
}

// keep adds a job's changes to the rows of their side. formerHead is nil if the key has none.
func (o *join) keep(j *job, side int, formerHead []byte) error {
	o.rowsKey = append(append(o.rowsKey[:0], j.key...), byte(side))
	if o.plan.Sides[side].Changes == tree.Retracts {
		for i := range j.changes {
			if err := o.keepOne(&j.changes[i], len(j.key)+1); err != nil {
				return err
			}
		}
	} else {
		o.stored = o.stored[:0]
		for _, c := range j.changes {
			o.stored = append(o.stored, joinRow{c.weight, c.matches, c.time, c.row})
		}
		o.numbered++
		o.rowsKey = binary.BigEndian.AppendUint64(o.rowsKey, uint64(o.numbered))
		o.putRows(o.rowsKey, side)
		o.countEntry(side, o.rowsKey[len(j.key)+1:])
		o.head.entries[side] = min(o.head.entries[side], 2)
	}
	clear(o.stored)
	o.putHead(j.key, formerHead)
	return nil
}

func (o *join) putHead(key, former []byte) {
	if o.head.entries == [sides]int64{} {
		o.Store.Delete(key)
	} else if o.value = o.head.append(o.value[:0]); !slices.Equal(o.value, former) {
		o.Store.Put(key, o.value)
	}
}

// trim implements blocks.Expiry.Trim. Both sides only grow, since others have no time to live.
func (o *join) trim(key []byte, upTo int64) error {
	formerHead, _ := o.Store.Get(key)
	o.head = joinHead{}
	for side := range sides {
		from, before := partOf(key, byte(side))
		for hasMore := true; hasMore; {
			o.found, hasMore = o.search(o.found[:0], from, before, chunkEntries)
			for _, e := range o.found {
				if err := o.readRows(e.value); err != nil {
					return err
				}
				if slices.ContainsFunc(o.stored, func(s joinRow) bool { return s.time > upTo }) {
					o.countEntry(side, e.key[len(key)+1:])
				} else {
					o.Store.Delete(e.key)
				}
				from = after(e.key)
			}
			clear(o.found)
		}
		o.head.entries[side] = min(o.head.entries[side], 2)
	}
	clear(o.stored)
	o.putHead(key, formerHead)
	return nil
}

// countEntry takes the name of a new one.
func (o *join) countEntry(side int, name []byte) {
	if o.head.entries[side], o.head.only[side] = o.head.entries[side]+1, nil; o.head.entries[side] == 1 {
		o.head.only[side] = slices.Clone(name)
	}
}

// keepOne takes the length of the keys before their names.
func (o *join) keepOne(c *change, prefix int) error {
	o.rowsKey = appendDigest(o.rowsKey[:prefix], c.row)
	name, only := o.rowsKey[prefix:], o.head.only[c.side]
	count, exists := c.weight, false
	if mayExist := o.head.entries[c.side] > 0 && (len(only) == 0 || slices.Equal(only, name)); mayExist {
		var stored []byte
		if stored, exists = o.Store.Get(o.rowsKey); exists {
			if err := o.readRows(stored); err != nil || len(o.stored) != 1 {
				return value.ErrCorrupt
			}
			count += o.stored[0].count
		}
	}
	switch {
	case count < 0:
		return errNegative
	case count == 0:
		o.Store.Delete(o.rowsKey)
		o.head.entries[c.side], o.head.only[c.side] = o.head.entries[c.side]-1, nil
		return nil
	case !exists:
		o.countEntry(c.side, name)
	}
	o.stored = append(o.stored[:0], joinRow{count, c.matches, c.time, c.row})
	o.putRows(o.rowsKey, c.side)
	return nil
}

func (o *join) close(e entry, ms int64) error {
	side := int(e.value[0])
	if side >= sides || !o.plan.Sides[side].IsOuter {
		return nil
	}
	if err := o.readRows(e.value); err != nil {
		return err
	}
	for _, s := range o.stored {
		if s.matches > 0 {
			continue
		}
		if err := unpack(o.Env.Row, o.plan.Sides[side].Slots, s.row); err != nil {
			return err
		}
		o.emitAlone(side, s.count, ms)
	}
	return nil
}
