package icebergsink

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

const (
	// maxChangeBytes is the memory at which a table's changes are committed before their time.
	maxChangeBytes = 24 << 20
	// changeOverhead is about the memory of a change without its row: itself, its places in the set, and its entry in a lookup.
	changeOverhead = 208
)

// change is what the records of one key have done since the last commit.
type change struct {
	key       keyindex.Hash
	row       []byte   // packed; nil if the key is deleted
	unsent    []string // the columns that keep the value of the table's row
	offset    int64    // of the last record
	partition int32    // of the last record
}

func (c *change) size() int { return changeOverhead + cap(c.row) + 16*cap(c.unsent) }

// changeSet has the changes of the next commit.
type changeSet struct {
	byKey     map[keyindex.Hash]*change
	inOrder   []*change
	held      int
	truncates bool // they follow a truncation
}

func (t *table) clearChanges() {
	t.sink.charge(int64(-t.changes.held))
	t.changes = changeSet{}
}

func (t *table) setChange(key keyindex.Hash, next change) {
	s := &t.changes
	if s.byKey == nil {
		s.byKey = map[keyindex.Hash]*change{}
	}
	growth, c := next.size(), s.byKey[key]
	if c == nil {
		c = new(change)
		s.byKey[key], s.inOrder = c, append(s.inOrder, c)
	} else {
		growth -= c.size()
	}
	*c = next
	s.held += growth
	t.sink.charge(int64(growth))
}

// upsertRow adds a record to the changes.
func (t *table) upsertRow(r *connect.Record) error {
	r, err := t.sink.withUpsertKey(r)
	if err != nil {
		return err
	}
	if debezium.IsTruncation(r) {
		return t.truncate(r)
	}
	if err := checkEnvelope(r.Value); err != nil {
		return badRecord{err}
	}
	if err := t.checkForm(r); err != nil {
		return err
	}
	key, err := t.keyOf(r)
	if err != nil {
		return err
	}
	next, err := t.changeOf(r)
	if err != nil {
		return err
	}
	next.key = key
	t.source.noteOrigin(r, &next)
	t.noteCompleteness(&next)
	earlier := t.changes.byKey[key]
	if earlier != nil && earlier.partition != next.partition {
		if err := t.allowMove(earlier.partition, next.partition); err != nil {
			return err
		}
	}
	if earlier != nil && len(next.unsent) > 0 {
		if earlier.row == nil {
			t.skipIncomplete(&next)
			return nil
		}
		t.inherit(&next, earlier)
	}
	t.setChange(key, next)
	return nil
}

func (t *table) changeOf(r *connect.Record) (change, error) {
	next := change{offset: *r.Offset, partition: *r.Partition}
	plain := *r
	plain.Value, next.unsent = withoutPlaceholders(debezium.Unwrap(r.Value), t.sink.placeholder)
	if plain.Value == nil {
		return next, nil
	}
	row, err := t.mapChange(r, &plain)
	if err != nil {
		return next, err
	}
	if _, err := t.partitioner.Of(row); err != nil {
		return next, badRecord{err}
	}
	next.row = t.pack(row)
	return next, nil
}

func (t *table) pack(row rows.Row) []byte {
	t.packed = rows.Pack(t.packed[:0], row)
	return bytes.Clone(t.packed)
}

// checkEnvelope returns an error for a change event that has lost the names of its types, and would be stored as if it were a row.
func checkEnvelope(value any) error {
	const refill = "; the old records stay unusable, so also give the source a new topic.prefix, and the sink those topics" +
		"; to keep the events as they are, set " + upsertOption + "=false"
	switch v := value.(type) {
	case map[string]any:
		if source, _ := v["source"].(map[string]any); v["op"] != nil && source["connector"] != nil {
			return errors.New("it is a change event without a schema; set value.converter=Avro on the source and the sink" + refill)
		}
	case *connect.Struct:
		source, hasSource := v.Get("source").(*connect.Struct)
		if hasSource && v.Get("op") != nil && source.Get("connector") != nil && debezium.Unwrap(v) == value {
			return errors.New("it is a change event without the names of its types; " +
				"set value.converter.connect.meta.data=true on the source, " +
				"and remove any transformation that renames the envelope" + refill)
		}
	}
	return nil
}

// withoutPlaceholders returns a value with null in place of each placeholder, and the columns of those fields.
func withoutPlaceholders(value any, placeholder debezium.Placeholder) (_ any, unsent []string) {
	switch v := value.(type) {
	case *connect.Struct:
		if !slices.ContainsFunc(v.Values, placeholder.Is) {
			break
		}
		rest := &connect.Struct{Schema: v.Schema, Values: slices.Clone(v.Values)}
		for i, field := range v.Schema.Fields {
			if placeholder.Is(v.Values[i]) {
				rest.Values[i], unsent = nil, append(unsent, rows.ColumnName(field.Name))
			}
		}
		return rest, unsent
	case map[string]any:
		for name, item := range v {
			if placeholder.Is(item) {
				unsent = append(unsent, rows.ColumnName(name))
			}
		}
		if len(unsent) > 0 {
			rest := maps.Clone(v)
			maps.DeleteFunc(rest, func(_ string, item any) bool { return placeholder.Is(item) })
			return rest, unsent
		}
	}
	return value, nil
}

func (t *table) truncate(r *connect.Record) error {
	obstacle, err := debezium.TruncationOff, error(nil)
	if t.sink.config.Bool(truncateOption) {
		obstacle, err = debezium.TruncationObstacle(t.ctx, t.sink.host, r)
	}
	if err != nil {
		return err
	}
	if obstacle != "" {
		return badRecord{fmt.Errorf("%w (the table then keeps its old rows)", debezium.RefuseTruncation(t.name.String(), obstacle))}
	}
	t.clearChanges()
	t.changes.truncates = true
	clear(t.incomplete)
	clear(t.source.owners)
	return nil
}

// convertChanges gives the changes another version of the schema.
func (t *table) convertChanges(to *rows.Schema) error {
	if t.schema == nil || len(t.changes.byKey) == 0 {
		return nil
	}
	projection, err := rows.NewProjection(t.schema, to)
	if err != nil {
		return err
	}
	var old, converted rows.Row
	for key, c := range t.changes.byKey {
		if next := *c; next.row != nil {
			old, _ = rows.Unpack(old, next.row)
			converted = projection.Apply(converted, old)
			next.row = t.pack(converted)
			t.setChange(key, next)
		}
	}
	return nil
}
