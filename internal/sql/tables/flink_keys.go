package tables

// Flink never compares the keys of records. An upsert replaces the row with its primary key, which only a tombstone takes from the record's
// key. A change event takes back the row in its field before, and adds the one in after.
//
// For change events, that is wrong after compaction or a repeated delivery, and it needs the whole old row. So their keys still decide if
// those identify the rows. The sample says whether they seem to, and each later record is checked; see unique_keys.go.

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// uniqueKeysOption says whether the keys of Flink's change events identify their rows, instead of the sample.
const uniqueKeysOption = "unique-keys"

const wholeRowsRemedy = "capture the table under a new topic.prefix, with whole old rows, as by REPLICA IDENTITY FULL in PostgreSQL"

var errNoBefore = &Misfit{Remedy: wholeRowsRemedy,
	Problem: "the change event has no row in its field before, and the topic's keys do not say which row it changes"}

// ErrUnmatched is the error of an event that takes back a row which the table does not have.
var ErrUnmatched = &Misfit{Remedy: wholeRowsRemedy,
	Problem: "the field before of the change event matches no row, so it is incomplete, or an earlier event is missing"}

// readsUpsertsByColumns is false if the only column is a raw value, which a tombstone's key cannot stand for.
func (t *Table) readsUpsertsByColumns(f *flink.Table) bool {
	return t.Version.Has(planversion.FlinkKeys) && f.IsUpsert && (f.Value.Format != flink.Raw || len(f.Fields) > 1)
}

// identifyEvents follows the declaration of one of Flink's tables.
func (t *Table) identifyEvents(isCompacted bool) {
	if !t.Version.Has(planversion.FlinkKeys) || !t.Flink.HasChangeEvents() || t.Read != CurrentRows || t.uniqueKeys == "true" {
		return
	}
	if t.uniqueKeys == "" && t.keysSeemUnique() {
		t.DoubtsKeys = true
		return
	}
	if isCompacted {
		panic(syntax.Errorf(t.Flink.Written.Table.Span, "the keys of %s do not identify its rows, so its compaction can remove some", t.Name).
			Try("capture the table into a topic that is not compacted; or if each key has only one row, start with "+
				"CREATE TEMPORARY TABLE %s WITH ('%s' = 'true');", QuoteTopic(t.Name), uniqueKeysOption))
	}
	t.UsesBefore, t.IgnoresKeys, t.IsKeyless = true, true, true
}

func (t *Table) keysSeemUnique() bool {
	if t.PrimaryKey == nil || t.KeyCopies == nil {
		return !t.sampleSharesKeys()
	}
	return !slices.ContainsFunc(t.PrimaryKey, func(name string) bool {
		isCopy := func(path string) bool { return strings.EqualFold(path, value.QuoteName(name)) }
		return !t.Column(name).IsAlias && !slices.ContainsFunc(t.KeyCopies, isCopy)
	})
}

// KeyOfRow returns the record's key, or nil if that says nothing about its row. A deletion then has the columns that identify the row.
func (t *Table) KeyOfRow(r *Record) []byte {
	if t.IgnoresKeys {
		return nil
	}
	return r.Key
}

// newTombstoneDecoder returns what reads the columns of an upsert's primary key from the record's key. It returns nil if no use needs that.
func (t *Table) newTombstoneDecoder(uses []Use, schemas browse.Schemas) *Decoder {
	if !t.IgnoresKeys || t.UsesBefore {
		return nil
	}
	var fromKey []Use
	for _, f := range t.Flink.Key.Fields {
		path := []string{KeyColumn, f.Name}
		if t.Flink.Key.Format == flink.Raw {
			path = path[:1]
		}
		for _, u := range uses {
			if u.Path[0] == t.Flink.Fields[f.Column].Name.Text {
				fromKey = append(fromKey, Use{Path: path, Type: u.Type, Slot: u.Slot})
			}
		}
	}
	if fromKey == nil {
		return nil
	}
	return NewDecoder(t, fromKey, false, schemas, time.UTC)
}

// decodeTombstone takes any record.
func (d *Decoder) decodeTombstone(ctx context.Context, r *Record, row []value.Value) error {
	if d.tombstones == nil || r.Value != nil || r.Key == nil {
		return nil
	}
	d.tombstones.reader.items = 0
	d.tombstones.typing.begin(r)
	return d.tombstones.decodeKey(ctx, r.Key, row)
}
