package changes

import (
	"bytes"

	"github.com/gregorhq/gregor/internal/sql/blocks"
)

// table keeps the last version of each key, to take its row back. A deletion stays too, since an older version can still be on its way
// from another partition. The head has the version as a change.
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
		if !exists || t.replaces(&c, &current) {
			current, exists = c, true
		}
	}
	t.value = current.append(t.value[:0])
	t.Store.Put(j.key, t.value)
	return true, t.replace(&former, &current)
}

// replaces orders the records of one partition as they come, and others by their timestamps.
func (t *table) replaces(c, last *change) bool {
	switch {
	case c.partition == last.partition:
		return true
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
