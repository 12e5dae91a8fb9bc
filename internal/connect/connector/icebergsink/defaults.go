package icebergsink

// A database that adds a column with a default fills its old rows without a change event. Iceberg's version 2 has no defaults, so
// these rows are null in the table until the source sends them again. A null does not reveal them, since it can be a real value.
// Their offsets do: the ledger says where the records of each partition began to have the column. The status counts the live rows
// before that, so its warning outlasts restarts, and ends by itself.

import (
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// sourceHistory is what change events have shown of their table. It is part of the ledger.
type sourceHistory struct {
	Table string `json:"table,omitempty"`
	// NullableDefault is as in host.TableStatus.
	NullableDefault string `json:"nullable_default,omitempty"`
	// Has says for each partition which columns its last row had, with a bit for each id.
	Has map[int32][]byte `json:"has,omitempty"`
	// Since has the columns in which the source's older rows have values. For each partition, it has the first offset with the column.
	Since map[int]map[int32]int64 `json:"since,omitempty"`
	// Dropped says when the source dropped such columns, in Unix milliseconds. A slower partition must not bring them back.
	Dropped map[int]int64 `json:"dropped,omitempty"`
	// HasEvents and HasDeletions are as in host.SourceFacts.
	HasEvents    bool `json:"has_events,omitempty"`
	HasDeletions bool `json:"has_deletions,omitempty"`
	// Misread has the events of the misreadings that the table has taken.
	Misread []string `json:"misread,omitempty"`
	// Mixed names two tables whose rows can replace each other.
	Mixed []string `json:"mixed,omitempty"`

	last   *tableOrigin            // of the last record
	owners map[uint64]*tableOrigin // of some live keys
}

func (h sourceHistory) clone() sourceHistory {
	c := h
	c.Has, c.Since, c.Dropped = map[int32][]byte{}, map[int]map[int32]int64{}, map[int]int64{}
	c.last, c.owners = nil, map[uint64]*tableOrigin{}
	maps.Copy(c.Has, h.Has)
	maps.Copy(c.Dropped, h.Dropped)
	for id, offsets := range h.Since {
		c.Since[id] = maps.Clone(offsets)
	}
	return c
}

// sourceTable returns the table of a change event, or of a row that a transformation has unwrapped. Other values give "".
func sourceTable(value any) string {
	row, hasSchema := value.(*connect.Struct)
	if !hasSchema || !strings.HasSuffix(row.Schema.Name, ".Value") {
		return debezium.TableOf(value)
	}
	parts := strings.Split(row.Schema.Name, ".") // PREFIX.SCHEMA.TABLE.Value
	if len(parts) < 4 {
		return ""
	}
	return strings.Join(parts[len(parts)-3:len(parts)-1], ".")
}

func hasBit(bits []byte, id int) bool { return new(big.Int).SetBytes(bits).Bit(id) == 1 }

// note compares the fields of a change event's row with those of the one before it.
func (h *sourceHistory) note(r *connect.Record, fields []connect.Field, schema *rows.Schema) {
	had, now := h.Has[*r.Partition], new(big.Int)
	h.NullableDefault = ""
	for _, f := range fields {
		i := schema.Index(rows.ColumnName(f.Name))
		if i < 0 {
			continue
		}
		if f.Schema.Optional && f.Schema.Default != nil {
			h.NullableDefault = f.Name
		}
		id := schema.Columns[i].ID
		now.SetBit(now, id, 1)
		filling, err := debezium.Filling(f.Schema)
		hasOldValues := filling != nil || err != nil || hasPredecessor(schema, i)
		if hasBit(had, id) || !hasOldValues || r.Timestamp.UnixMilli() < h.Dropped[id] {
			continue
		}
		if h.Since[id] == nil {
			h.Since[id] = map[int32]int64{}
		}
		if had != nil {
			h.Since[id][*r.Partition] = *r.Offset
		}
	}
	for id := range h.Since {
		if hasBit(had, id) && now.Bit(id) == 0 {
			delete(h.Since, id)
			h.Dropped[id] = r.Timestamp.UnixMilli()
		}
	}
	h.Table, h.Has[*r.Partition] = sourceTable(r.Value), now.Bytes()
}

// lacking returns the columns that some records lack, and for each partition the offset below which they do.
func (h sourceHistory) lacking(schema *rows.Schema) (columns []string, below map[int32]int64) {
	below = map[int32]int64{}
	for _, c := range schema.Columns {
		offsets, hasOldValues := h.Since[c.ID]
		if !hasOldValues {
			continue
		}
		for partition, has := range h.Has {
			since := offsets[partition]
			if !hasBit(has, c.ID) {
				since = math.MaxInt64
			}
			if since > 0 {
				columns, below[partition] = append(columns, c.Name), max(below[partition], since)
			}
		}
	}
	return slices.Compact(columns), below
}

// oldRows are the rows that lack the values of newer columns.
type oldRows struct {
	columns []string
	byFile  map[uint64]*rowSet
	live    int64
}

// countOldRows reads each file once for a set of columns. The contents must be current.
func (t *table) countOldRows() error {
	columns, below := t.ledger.Source.lacking(t.loaded.Schema)
	before := t.old
	t.old = oldRows{columns: columns, byFile: map[uint64]*rowSet{}}
	defer t.publish()
	if len(columns) == 0 {
		return nil
	}
	if !slices.Equal(columns, before.columns) {
		before.byFile = nil
		t.showProgress("counting the rows that lack a new column")
	}
	var mu sync.Mutex
	return inParallel(slices.Collect(maps.Values(t.contents.data)), func(f *dataFile) (err error) {
		old := before.byFile[f.id]
		if old == nil {
			if old, err = t.rowsBelow(f, below); err != nil {
				return err
			}
		}
		mu.Lock()
		defer mu.Unlock()
		t.old.byFile[f.id] = old
		t.old.live += old.countWithout(&f.deleted)
		return nil
	})
}

func (t *table) rowsBelow(f *dataFile, offsets map[int32]int64) (*rowSet, error) {
	schema, err := columnsOf(t.loaded.Schema, rows.PartitionColumn, rows.OffsetColumn)
	if err != nil {
		return nil, err
	}
	found := new(rowSet)
	return found, scanFile(t.ctx, t.loaded, &f.File, schema, func(position int64, row rows.Row) error {
		if partition, offset := row[0], row[1]; !offset.IsNull() && offset.Int64() < offsets[partition.Int32()] {
			found.add(position)
		}
		return nil
	})
}

// settleOldRows follows a commit. It forgets the offsets that no row is older than.
func (t *table) settleOldRows() error {
	err := t.countOldRows()
	if err == nil && t.old.live == 0 {
		for _, offsets := range t.source.Since {
			clear(offsets)
		}
	}
	return err
}

func (t *table) oldRowsWarning() string {
	return fmt.Sprintf("%d rows of the table %s are older than the columns %s, so they have null instead of the source's default "+
		"or value; %s", t.old.live, t.name, someOf(t.old.columns), t.resendRemedy())
}

func (t *table) resendRemedy() string {
	if t.source.Table == "" {
		return "have the source send these rows again"
	}
	return `send the rows again with "` + diagnose.Command("connector", "snapshot", host.SourceOf(t.topic), t.source.Table) + `"`
}

// describeSource adds what the records have shown of their source to the status of a table that exists.
func (t *table) describeSource(status *host.TableStatus) {
	h := t.ledger.Source
	status.NullableDefault = h.NullableDefault
	status.Source = host.SourceFacts{Table: h.Table, HasEvents: h.HasEvents, HasDeletions: h.HasDeletions}
	status.Source.IsMisread = h.Misread != nil
	status.Warnings = append(status.Warnings, t.sourceWarnings()...)
}
