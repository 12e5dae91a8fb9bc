package tables

// A table that is read as inserts has each row once, from its creation or from a snapshot. A later snapshot repeats the rows, and nothing in
// its events reliably says so: the first one can be incremental, and compaction can leave only the later event. So a reader remembers
// which keys have given a row, and forgets those that are deleted. Without keys, a snapshot is a later one if the partition has had any
// other event, or the end of a snapshot.

import (
	"context"
	"strings"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
)

// KeySet has what a reader remembers of one partition. Its methods must not keep the key.
type KeySet interface {
	Has(key []byte) bool
	Add(key []byte)
	Remove(key []byte)
}

// The first byte of an entry in a KeySet.
const (
	keyEntry  = 'k'
	liveEntry = 'l' // the first snapshot has ended
)

// SkipsSnapshots reports whether the table's readers must call Decoder.Repeats.
func (t *Table) SkipsSnapshots() bool {
	return t.Read == Inserts && (t.IsEnvelope || t.IsFormatOpen) && t.Version.Has(planversion.SingleInserts)
}

// IsSnapshot reports whether the record that was decoded last is a row of a snapshot.
func (d *Decoder) IsSnapshot() bool { return d.change.op == 'r' }

// Repeats reports whether the record that was decoded last is a snapshot's copy of an earlier row. It must get all
// records of a partition, in order.
func (d *Decoder) Repeats(ctx context.Context, r *Record, given KeySet) (repeats bool, err error) {
	if !d.table.IsEnvelope {
		return false, nil
	} else if r.Key == nil {
		return d.repeatsWithoutKey(given), nil
	}
	op := d.change.op
	if op != 'c' && op != 'r' && op != 'd' {
		return false, nil
	}
	if d.entry, err = d.AppendAnyIdentity(ctx, append(d.entry[:0], keyEntry), r.Key); err != nil {
		return false, err
	}
	switch {
	case op == 'd':
		given.Remove(d.entry)
	case op == 'r' && given.Has(d.entry):
		return true, nil
	default:
		given.Add(d.entry)
	}
	return false, nil
}

func (d *Decoder) repeatsWithoutKey(given KeySet) bool {
	d.entry = append(d.entry[:0], liveEntry)
	if given.Has(d.entry) {
		return d.IsSnapshot()
	}
	isChange := d.change.op == 'c' || d.change.op == 'u' || d.change.op == 'd'
	if isChange || strings.HasPrefix(d.snapshotMark(), `"last`) {
		given.Add(d.entry)
	}
	return false
}

func (d *Decoder) snapshotMark() string {
	return string(jsonscan.Member(d.change.source, "snapshot"))
}

// watchSnapshots notes the fault of a plan version that repeats rows.
func (d *Decoder) watchSnapshots() {
	if !d.IsSnapshot() {
		d.hasChanges = true
	} else if d.hasChanges || d.snapshotMark() == `"incremental"` {
		d.table.NoteFault("the rows of a later snapshot of " + d.table.Name + " count again")
	}
}
