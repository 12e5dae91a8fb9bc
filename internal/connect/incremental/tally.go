package incremental

// Chunks rely on a cursor: the last key, sent back to the database, must select exactly the rows after it. If the database compares keys
// in another way than it sorts them, rows are skipped or repeated, and nothing fails. So a scan has the database count the rows,
// before the first chunk and after the last.
//
// The table changes meanwhile, so the numbers need not be equal. But a row of the first count must be read unless it is deleted, and
// one of the last count unless it was inserted. Either bound would do if the stream had all changes. It may lack some kinds, such as
// truncations, so the scan fails only if it breaks both.

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// ErrMiscounted means that a scan has read more or fewer rows than the table has.
var ErrMiscounted = errors.New("the chunks do not add up to the database's own count")

// Tally is what a scan knows about the number of a table's rows.
type Tally struct {
	First    int64 `json:"first"` // the database's count before the first chunk
	Read     int64 `json:"read"`
	Inserted int64 `json:"inserted"`
	Deleted  int64 `json:"deleted"`
}

// observe takes in a batch of the stream.
func (t *Tally) observe(topic string, batch []connect.SourceRecord) {
	for i := range batch {
		change, isChange := batch[i].Value.(*connect.Struct)
		if !isChange || batch[i].Topic != topic {
			continue
		}
		switch change.Get("op") {
		case "c":
			t.Inserted++
		case "d":
			t.Deleted++
		}
	}
}

// check returns an error unless the changes explain the difference between the rows that were read and the counts.
func (t *Tally) check(table string, last int64) error {
	hasSkipped := t.Read < t.First-t.Deleted && t.Read < last-t.Inserted
	hasRepeated := t.Read > t.First+t.Inserted && t.Read > last+t.Deleted
	if !hasSkipped && !hasRepeated {
		return nil
	}
	return fmt.Errorf("%w: they have %d rows, but %s has %d; %s", ErrMiscounted, t.Read, table, last, orderRemedy)
}

const orderRemedy = "the database does not compare the keys as it sorts them, so rebuild the primary key's index, " +
	"or give the key another type or collation"

// loopFinder notices that cursors go round in a circle of any length. As in Brent's algorithm, it keeps one cursor, and replaces it
// after twice as many steps each time.
type loopFinder struct {
	kept         debezium.Cursor
	steps, limit int
}

// repeats reports whether a step from one cursor to the next is known to lead back.
func (f *loopFinder) repeats(from, to debezium.Cursor) bool {
	if sameCursor(to, from) || sameCursor(to, f.kept) {
		return true
	}
	if f.steps++; f.steps > f.limit {
		f.kept, f.steps, f.limit = to, 0, 2*f.steps
	}
	return false
}

func sameCursor(a, b debezium.Cursor) bool {
	return a.Key == b.Key && slices.EqualFunc(a.Values, b.Values, bytes.Equal)
}
