package tables

// What change events say beyond their rows: when they were committed, and whether they come from a snapshot.

import (
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"strconv"
	"sync"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// CommitColumn is an extra column of change events: the time of their commit, or else the record's timestamp.
const CommitColumn = "_commit_timestamp"

// commitPath is where an event has that time, in milliseconds.
var commitPath = []string{"source", "ts_ms"}

// AddCommitColumn must be called after any declaration, which can say whether the values are change events.
func (t *Table) AddCommitColumn() {
	if t.IsEnvelope && t.Version.Has(planversion.CommitTimes) && t.Column(CommitColumn) == nil {
		t.Columns = append(t.Columns, Column{Name: CommitColumn, Type: value.Of(value.TimestampLTZ), IsExtra: true})
	}
}

// CommitMillis returns the time of the commit of the change event that has just been decoded, or else that of its record.
func (d *Decoder) CommitMillis(r *Record) int64 { return commitMillis(d.change.source, r) }

// commitMillis returns the time in the field source of an event, or that of its record.
func commitMillis(source []byte, r *Record) int64 {
	if source == nil {
		return r.Timestamp
	}
	ms, err := strconv.ParseInt(string(jsonscan.Member(source, commitPath[1])), 10, 64)
	if err != nil || ms <= 0 { // MySQL's snapshots can have 0
		return r.Timestamp
	}
	return ms
}

// SnapshotWatch looks for snapshots that repeat rows, in a table that is read as inserts. Remembering every key would take too much
// memory, but a snapshot has all rows. So it shows by following an insert, or by having one of the first rows of an earlier one.
//
// It takes records in any order, and any number of times. The zero value is ready, and is safe for concurrent use.
type SnapshotWatch struct {
	mu         sync.Mutex
	partitions map[int32]*snapshotMarks
}

// WatchedRows is how many rows of a partition a SnapshotWatch remembers.
const WatchedRows = 64

type snapshotMarks struct {
	firstInsert int64
	offsets     map[uint64]int64 // of snapshots' rows, by the hash of their keys
}

var keySeed = maphash.MakeSeed()

func (w *SnapshotWatch) marksOf(partition int32) *snapshotMarks {
	if w.partitions == nil {
		w.partitions = map[int32]*snapshotMarks{}
	}
	if w.partitions[partition] == nil {
		w.partitions[partition] = &snapshotMarks{firstInsert: math.MaxInt64, offsets: map[uint64]int64{}}
	}
	return w.partitions[partition]
}

// Repeats takes the record that a decoder has just given a row for. It reports whether that row may have been read before.
func (w *SnapshotWatch) Repeats(d *Decoder, r *Record) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	marks := w.marksOf(r.Partition)
	if d.change.op != 'r' {
		marks.firstInsert = min(marks.firstInsert, r.Offset)
		return false
	}
	if r.Key == nil {
		return r.Offset > marks.firstInsert
	}
	hash := maphash.Bytes(keySeed, r.Key)
	offset, isKnown := marks.offsets[hash]
	if !isKnown && len(marks.offsets) < WatchedRows {
		marks.offsets[hash] = r.Offset
	}
	return r.Offset > marks.firstInsert || isKnown && offset != r.Offset
}

// NoteEarlierRows says that rows of a partition have been read, whose records are gone.
func (w *SnapshotWatch) NoteEarlierRows(partition int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.marksOf(partition).firstInsert = -1
}

// SnapshotWarning says that a SnapshotWatch has found a repeated row.
func SnapshotWarning(topic string) string {
	return fmt.Sprintf("%s has a snapshot after earlier rows, and 'read' = 'inserts' gives its rows again, so they may count twice; "+
		"to leave out all snapshots, declare 'read' = 'changes', and add WHERE %s = 'c'", topic, OpColumn)
}

// LostType says what a column of change events without schemas may really be, and how it gets that type. It returns "" for others.
func (t *Table) LostType(path []string, of value.Type) string {
	const remedy = "; for its type, capture the table under a new topic.prefix, with value.converter.schemas.enable=true or with AvroConverter"
	if c := t.Column(path[0]); !t.IsEnvelope || t.HasPayload || t.SchemaFormat != "" || t.hasTypes || c.IsExtra || c.IsDeclared {
		return ""
	}
	isVariableDecimal := slices.Equal(value.Names(of.Fields), []string{"scale", "value"})
	switch {
	case t.Note(path).IsBase64 || isVariableDecimal:
		return "the change events have no schemas, and " + PathText(path) + " looks like a decimal in base64" + remedy
	case of.Kind.IsNumber():
		return "the change events have no schemas, so a time is a number of days, milliseconds or microseconds; " +
			"TO_TIMESTAMP_LTZ(x, 3) reads milliseconds, and with 6 microseconds" + remedy
	}
	return ""
}
