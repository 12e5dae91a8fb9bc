package changes

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// table keeps the last version of each key, to take its row back. A deletion stays for a while; see blocks.Deletions. The head has the
// version as a change.
type table struct{ *Task }

func (t *table) apply(j *job) (isDone bool, err error) {
	stored, exists := t.Store.Get(j.key)
	var former change
	if exists {
		r := blocks.Reader{Rest: stored}
		if former = readChange(&r, nil); r.HasFailed {
			return false, readError(&r)
		}
	}
	current := former
	for _, c := range j.changes {
		if exists && !t.replaces(&c, &current) {
			continue
		}
		if c.matches > 0 && current.weight == 0 {
			t.Fail(errNoEarlierRow(&c))
			continue
		}
		if err := t.complete(&c, &current); err != nil {
			return false, err
		}
		current, exists = c, true
	}
	if !exists {
		return true, nil
	}
	t.value = current.append(t.value[:0])
	t.Store.Put(j.key, t.value)
	if current.weight == 0 {
		t.deletions.Note(*current.mark())
	}
	return true, t.replace(&former, &current)
}

// mark returns nil unless a version is a deletion.
func (c *change) mark() *blocks.Mark {
	if c.weight != 0 {
		return nil
	}
	return &blocks.Mark{Partition: c.partition, Offset: c.offset, Time: c.time}
}

// marks implements blocks.Deletions.Entries. A corrupt entry counts as a row, which apply reports.
func (t *table) marks(from []byte) iter.Seq2[[]byte, *blocks.Mark] {
	if from == nil {
		from = []byte{entrySpace}
	}
	return func(yield func([]byte, *blocks.Mark) bool) {
		for key, stored := range t.Store.Range(from, []byte{entrySpace + 1}) {
			r := blocks.Reader{Rest: stored}
			version := readChange(&r, nil)
			if r.HasFailed {
				version.weight = 1
			}
			if !yield(key, version.mark()) {
				return
			}
		}
	}
}

// appendUnsent ends the row of an update with a byte for each slot, which is 1 if the slot keeps its value. It returns their number,
// which is 0 for a complete row. A worker that does not know these bytes fails, and does not take the slots for NULL.
func appendUnsent(row []byte, slots, unsent []int) (_ []byte, count int64) {
	if unsent == nil {
		return row, 0
	}
	for _, slot := range slots {
		var flag byte
		if slices.Contains(unsent, slot) {
			flag = 1
		}
		row = append(row, flag)
	}
	return row, int64(len(slots))
}

// complete gives an update the values that it keeps from the last row.
func (t *table) complete(c, last *change) error {
	if c.matches == 0 {
		return nil
	}
	end := int64(len(c.row)) - c.matches
	if c.matches < 0 || end < 0 {
		return value.ErrCorrupt
	}
	own, ownErr := value.DecodeAll(nil, c.row[:end])
	earlier, err := value.DecodeAll(nil, last.row)
	if ownErr != nil || err != nil || int64(len(own)) != c.matches || len(earlier) != len(own) {
		return value.ErrCorrupt
	}
	for i, flag := range c.row[end:] {
		if flag == 1 {
			own[i] = earlier[i]
		}
	}
	c.row, c.matches = value.AppendAll(nil, own), 0
	return nil
}

func errNoEarlierRow(c *change) error {
	return fmt.Errorf("the update at offset %d of partition %d has the placeholder for a large value that it did not change, and the query "+
		"has no earlier row with that value; take a new snapshot of the table, after which the query must still skip this record",
		c.offset, c.partition)
}

// replaces orders the records of one partition as they come, and others by their timestamps.
func (t *table) replaces(c, last *change) bool {
	if c.partition == last.partition {
		return true
	}
	switch t.deletions.NoteSpread(); {
	case c.time != last.time:
		return c.time > last.time
	case c.weight != last.weight || !bytes.Equal(c.row, last.row):
		t.Tie()
	}
	return c.partition > last.partition
}

// replace emits the difference between two rows of a key. One with the weight 0 is none.
func (t *Task) replace(former, current *change) error {
	if (former.weight > 0) == (current.weight > 0) && bytes.Equal(former.row, current.row) {
		return nil
	}
	if former.weight > 0 {
		if err := t.emitRow(former.row, -1, current.time); err != nil {
			return err
		}
	}
	if current.weight > 0 {
		return t.emitRow(current.row, 1, current.time)
	}
	return nil
}
