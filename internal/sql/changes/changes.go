// Package changes runs the operators of a continuous query that take rows with weights: tables, regular joins, groupings of rows that
// change, ranks, and the order of the results. It knows neither Kafka nor the streams library.
//
// An update is the old row with the weight -1, and the new one with +1. A row is always taken back by the task that has added it, on the
// same way, so no count is ever negative. Apart from that, the order between tasks cannot change the final result.
//
// A Sender puts each change into the block of its key's partition. A Task collects the blocks of one partition, and applies their
// changes once for each commit, in the order of their keys. The changes of one key on one side are a job.
//
// One change can have a million results, and these must not all be in one transaction. So a batch has a budget, and the jobs that it
// leaves go into a queue in the store. A join can also stop within a job. The task works off the queue in its turns, between which it
// commits. Meanwhile, new changes wait behind it, so the queue never alters the order of a key's changes.
//
// The store has these entries. No key is the start of another, so a key's rows follow its head at once.
//
//	0                      → the task's progress
//	1 number               → a job in the queue
//	2 [end] key            → the key's head, which spares most changes a search
//	2 [end] key part name  → a row, or some rows that came together, or a value of an aggregate
//
// Only windows have an end. When the watermark passes that, the task deletes their entries, and emits what has waited for it. Without a
// WATERMARK, nothing waits, and the entries stay until they expire; see blocks.KeptWindows.
package changes

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The first byte of a key in the store.
const (
	progressSpace = iota
	queueSpace
	entrySpace
)

// The first byte of an entry's value. The rows of a join have that of their side.
const (
	head = sides + iota
	rankedRow
)

const timeSize = 8

// errNegative is corrupt state, because no query goes on after it.
var errNegative = fmt.Errorf("a row that the query does not have is taken back: %w", value.ErrCorrupt)

// change is a row with its weight. A table's has the weight 1 for any new row, and 0 for a deletion.
type change struct {
	key, row     []byte
	side         int
	weight, time int64
	// partition and offset are those of a table's record.
	partition, offset int64
	// matches counts the rows of a join's other side that it has met so far. For a table, see appendUnsent.
	matches int64
}

// The side of a change also says whether a row of an outer join can match nothing, and so needs no state.
const (
	sides    = 2
	lonelies = sides
)

func (c *change) append(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, int64(c.side)), c.weight), c.time)
	b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, c.partition), c.offset), c.matches)
	return blocks.AppendText(b, c.row)
}

func readChange(r *blocks.Reader, key []byte) change {
	return change{key: key, side: int(r.Number()), weight: r.Number(), time: r.Number(),
		partition: r.Number(), offset: r.Number(), matches: r.Number(), row: r.Text()}
}

func appendTime(b []byte, ms int64) []byte { return binary.BigEndian.AppendUint64(b, uint64(ms)) }

func timeOf(b []byte) int64 { return int64(binary.BigEndian.Uint64(b)) }

// appendDigest appends what stands for a row or a value in the key of its entry.
func appendDigest(b, row []byte) []byte {
	const size = 16
	if len(row) < size {
		return append(append(b, byte(len(row))), row...)
	}
	sum := sha256.Sum256(row)
	return append(append(b, size), sum[:size]...)
}

// pack appends the values of some slots.
func pack(b []byte, row []value.Value, slots []int) []byte {
	for _, slot := range slots {
		b = value.Append(b, row[slot])
	}
	return b
}

func unpack(row []value.Value, slots []int, packed []byte) (err error) {
	for _, slot := range slots {
		if row[slot], packed, err = value.Decode(packed); err != nil {
			return err
		}
	}
	if len(packed) > 0 {
		return value.ErrCorrupt
	}
	return nil
}

func readError(r *blocks.Reader) error {
	if r.HasFailed {
		return value.ErrCorrupt
	}
	return nil
}
