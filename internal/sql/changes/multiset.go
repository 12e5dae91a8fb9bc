package changes

// A change event without a unique key takes back a row that equals the one before it; see tables/flink_keys.go. Equal rows can still differ
// in their metadata, so each has an entry, and the oldest leaves first. Their key is a digest of the stored columns.
//
// An event can arrive before the row that it takes back, if that comes from another partition. The later row is then never emitted.
// The event can also be incomplete, and match nothing. It fails once the task has all that the other partitions had at its time.

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// AddCopy takes the row of env, for a source with a WholeRow. With mayRepeat, it is added only if the table has no such row.
func (s *Sender) AddCopy(env *expr.Env, weight int64, mayRepeat bool, ms int64, from *blocks.Place) error {
	s.row = s.operator.Node.(*tree.Scan).Source.AppendWholeRow(s.row[:0], env.Row)
	s.key = appendDigest(s.key[:0], s.row)
	c := change{key: s.key, weight: weight, time: ms, partition: from.Partition, offset: from.Offset}
	if weight > 0 {
		s.row = pack(s.row[:0], env.Row, s.operator.Sides[0].Slots)
		c.row = s.row
	}
	if mayRepeat {
		c.matches = 1
	}
	return s.send(&c, from)
}

// multiset keeps the rows of such a source. A key's head counts the rows that have been added and removed. The entries are those in
// between: rows, or else the events that wait for one.
type multiset struct {
	*Task
	mayWait bool // false if no event waits
	// Once all that was written by the deadline has arrived, no row can come for the events whose numbers go up to horizon. The
	// deadline is 0 between two such waits.
	deadline, horizon int64
}

// waitingPart begins the entries that order the waiting events by a number, which they have as their matches. No digest begins with it.
var waitingPart = []byte{entrySpace, 0xfe}

type counts struct{ added, removed int64 }

func (m *multiset) apply(j *job) (isDone bool, err error) {
	var n counts
	stored, exists := m.Store.Get(j.key)
	if exists {
		r := blocks.Reader{Rest: stored}
		if n = (counts{r.Number(), r.Number()}); r.HasFailed {
			return false, value.ErrCorrupt
		}
	}
	for i := range j.changes {
		if err := m.count(j.key, &n, &j.changes[i]); err != nil {
			return false, err
		}
	}
	if n.added != n.removed {
		m.value = binary.AppendVarint(binary.AppendVarint(m.value[:0], n.added), n.removed)
		m.Store.Put(j.key, m.value)
	} else if exists {
		m.Store.Delete(j.key)
	}
	return true, nil
}

func (m *multiset) count(key []byte, n *counts, c *change) error {
	switch {
	case c.matches > 0 && n.added > n.removed:
	case c.weight > 0 && n.added < n.removed:
		n.added++
		waiting, err := m.remove(copyKey(key, n.added))
		m.Store.Delete(waitingKey(copyKey(key, n.added), waiting.matches))
		return err
	case c.weight > 0:
		n.added++
		m.Store.Put(copyKey(key, n.added), c.append(nil))
		return m.emitRow(c.row, 1, c.time)
	case n.added > n.removed:
		n.removed++
		oldest, err := m.remove(copyKey(key, n.removed))
		if err != nil {
			return err
		}
		return m.emitRow(oldest.row, -1, c.time)
	case !m.IsSpread:
		m.failUnmatched(c)
	default:
		n.removed++
		m.numbered++
		m.mayWait, c.matches = true, m.numbered
		m.Store.Put(copyKey(key, n.removed), c.append(nil))
		m.Store.Put(waitingKey(copyKey(key, n.removed), c.matches), c.append(nil))
	}
	return nil
}

func (m *multiset) remove(key []byte) (change, error) {
	stored, _ := m.Store.Get(key)
	r := blocks.Reader{Rest: slices.Clone(stored)}
	m.Store.Delete(key)
	c := readChange(&r, nil)
	return c, readError(&r)
}

// failUnmatched does nothing for a table that may lack its oldest rows.
func (m *multiset) failUnmatched(c *change) {
	if t := m.plan.Node.(*tree.Scan).Source.Table; !t.MayLackStart {
		m.Fail(fmt.Errorf("offset %d of %s/%d: %w", c.offset, t.Name, c.partition, tables.ErrUnmatched))
	}
}

// EndWaits fails some of the events of a multiset that have waited for their rows in vain.
func (t *Task) EndWaits() error {
	m, isMultiset := t.operator.(*multiset)
	if !isMultiset || !m.mayWait || m.deadline != 0 && !m.Arrivals.IsComplete(m.deadline) {
		return nil
	}
	from, before := partOf(waitingPart[:1], waitingPart[1])
	if m.deadline == 0 {
		first, _ := t.search(nil, from, before, 1)
		if m.mayWait = first != nil; m.mayWait {
			m.deadline, m.horizon = m.Arrivals.Now().Add(m.Arrivals.Wait).UnixMilli(), m.numbered
		}
		return nil
	}
	overdue, hasMore := t.search(nil, from, waitingKey(nil, m.horizon+1), chunkEntries)
	for _, waiting := range overdue {
		if err := m.endWait(waiting); err != nil {
			return err
		}
	}
	if !hasMore {
		m.deadline = 0
	}
	return nil
}

// endWait takes an entry of waitingPart, and goes on as if the event's row had come.
func (m *multiset) endWait(waiting entry) error {
	r := blocks.Reader{Rest: waiting.value}
	event := readChange(&r, nil)
	if r.HasFailed {
		return value.ErrCorrupt
	}
	m.failUnmatched(&event)
	key := waiting.key[len(waitingPart)+numberSize : len(waiting.key)-numberSize]
	_, err := m.apply(&job{key: key, changes: []change{{weight: 1}}})
	return err
}

const numberSize = 8

func copyKey(key []byte, number int64) []byte {
	return binary.BigEndian.AppendUint64(slices.Clip(key), uint64(number))
}

func waitingKey(entry []byte, number int64) []byte {
	return append(copyKey(waitingPart, number), entry...)
}
