package tables

// A table of Flink's has formats, and so needs no guess at a record's. Their readers rewrite a key or a value as JSON with the declared types.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// ElementColumn is the part of a record that Record.Element has; see Use.IsOfRecord.
const ElementColumn = "_element"

// IsElement reports whether a use is that of ElementColumn, which is no column of the table.
func (u Use) IsElement() bool { return u.IsOfRecord && u.Path[0] == ElementColumn }

// flinkReaders are nil for the parts of a record that have no format of Flink's.
type flinkReaders struct {
	keys, values *flink.Reader
	wantedKey    *node // for the keys of change events, which need no format
	rows         int   // of the record that was decoded last
}

func (t *Table) hasFlinkFormats() bool {
	return t.Flink != nil && t.Version.Has(planversion.FlinkFormats)
}

// HasElements reports whether a record can have several rows, as a JSON array does for Flink.
func (t *Table) HasElements() bool {
	return t.hasFlinkFormats() && t.Flink.Value.Format == flink.JSON && t.Read == Stream
}

// HasElement reports whether the record that was decoded last has a row for a value of Record.Element.
func (d *Decoder) HasElement(i int) bool { return i < d.flink.rows }

func (d *Decoder) newFlinkReaders() (readers flinkReaders) {
	t := d.table
	if !t.hasFlinkFormats() {
		return readers
	}
	readers.wantedKey, d.key.wantsStored = &d.key, true
	for _, field := range d.key.children {
		field.wantsStored = true
	}
	isUsed := func(path []string) bool {
		return slices.ContainsFunc(d.uses, func(u Use) bool {
			common := min(len(path), len(u.Path))
			return slices.Equal(path[:common], u.Path[:common])
		})
	}
	var fields []value.Field // the script's declaration of the topic itself can add some, and change types
	for _, c := range t.Columns {
		if c.isField() {
			fields = append(fields, value.Field{Name: c.Name, Type: c.Type})
		}
	}
	readers.values = t.Flink.Value.With(fields).NewReader(isUsed, t.mayHaveMasks())
	if mayBeMasked := t.mayHaveMasks() && t.Read != CurrentRows && !d.key.isUsed(); t.Flink.Key.Format != "" && !mayBeMasked {
		readers.keys = t.Flink.Key.NewReader(func([]string) bool { return true }, t.mayHaveMasks())
	}
	return readers
}

func (d *Decoder) readFlink(ctx context.Context, reader *flink.Reader, of browse.Part, data []byte) (err error) {
	if data == nil || !reader.IsAvro() {
		err = reader.Read(data)
	} else {
		err = d.readFlinkAvro(ctx, reader, of, data)
	}
	if misfit, isMisfit := errors.AsType[*flink.Misfit](err); isMisfit {
		return (*Misfit)(misfit)
	}
	return err
}

func (d *Decoder) readFlinkAvro(ctx context.Context, reader *flink.Reader, of browse.Part, data []byte) (err error) {
	if len(data) == 0 && d.table.IsEnvelope && !of.Key {
		return reader.Read(nil)
	}
	var writer *schema.Schema
	id, encoded, hasID := schema.CutID(data)
	if hasID && d.unpacker.registry.Schemas != nil {
		if writer, err = d.unpacker.registry.Schema(ctx, of, id); err != nil {
			return &RegistryError{err}
		}
	}
	if writer == nil || writer.Avro() == nil {
		return &Misfit{Problem: "the " + columnOf(of)[1:] + " does not begin with the id of a registered Avro schema"}
	}
	return reader.ReadAvro(encoded, writer.Avro())
}

// flinkKey returns the JSON of a key, or nil if Flink leaves out its record.
func (d *Decoder) flinkKey(ctx context.Context, key []byte) ([]byte, error) {
	keys := d.flink.keys
	switch err := d.readFlink(ctx, keys, browse.KeysOf(d.table.Name), key); {
	case err != nil:
		return nil, err
	case keys.EndsInNull() && !d.flink.values.IgnoresErrors:
		return nil, &Misfit{Problem: "the key is no valid JSON object, which Flink ignores only if it also ignores such values"}
	case keys.Rows() == 0:
		return nil, nil
	case keys.Rows() > 1:
		return nil, severalRows("key", keys.Rows())
	}
	return keys.Row(0), nil
}

func severalRows(part string, rows int) error {
	return &Misfit{Problem: fmt.Sprintf("the %s is an array of %d rows, which only the values of the connector 'kafka' can be", part, rows)}
}

// decodeFlinkValue takes the place of decodeValue.
func (d *Decoder) decodeFlinkValue(ctx context.Context, r *Record, row []value.Value) (_ Event, op byte, err error) {
	t, values := d.table, d.flink.values
	if r.Element == 0 {
		if d.flink.rows, err = d.countRows(ctx, r); err != nil {
			return Row, 0, err
		}
	}
	isTombstone := r.Value == nil && (values.Format != flink.Raw || t.Read != Stream)
	switch {
	case isTombstone && (d.flink.rows > 0 || t.Read == Stream):
		return d.decodeValue(ctx, r, row)
	case d.flink.rows == 0:
		return Nothing, 0, nil
	case values.Format == flink.Raw && d.whole.use != nil && d.whole.use.Type.Kind.IsNumber():
		return Row, 'u', d.decodeWhole(&d.whole, values.Row(0), row)
	case r.Value != nil && d.whole.use != nil && d.whole.use.Type.Kind == value.Bytes:
		row[d.whole.use.Slot] = value.NewBytes(string(r.Value))
	case r.Value != nil && d.whole.isUsed():
		text, err := d.text(ctx, browse.ValuesOf(t.Name), r.Value, nil)
		if err == nil {
			err = d.decodeWhole(&d.whole, text, row)
		}
		if d.mapping = nil; err != nil {
			return Row, 0, err
		}
	}
	if t.IsEnvelope {
		return d.decodeChange(values.Row(0), t.KeyOfRow(r) != nil, row)
	} else if d.field.isUsed() && values.Format != flink.Raw {
		err = d.decodeFields(values.Row(r.Element), row)
	}
	return Row, 'u', err
}

// countRows reads a record with Flink's formats. A tombstone counts as one row, and a record that Flink takes for one loses its value.
func (d *Decoder) countRows(ctx context.Context, r *Record) (int, error) {
	hasKey, values := true, d.flink.values
	if d.flink.keys != nil {
		key, err := d.flinkKey(ctx, r.Key)
		if err != nil {
			return 0, err
		}
		hasKey = key != nil
	}
	if err := d.readFlink(ctx, values, browse.ValuesOf(d.table.Name), r.Value); err != nil || !hasKey {
		return 0, err
	}
	rows := values.Rows()
	if values.EndsInNull() && d.table.Flink.IsUpsert {
		rows++
	}
	if rows > 1 && !d.table.HasElements() {
		return 0, severalRows("value", rows)
	} else if r.Value == nil || rows > values.Rows() {
		r.Value = nil
		return 1, nil
	}
	return rows, nil
}

// storedNumber returns the number that stands for a time. Kafka Connect's own types have been decoded further.
func storedNumber(s *connect.Schema, v any) any {
	t, isTime := v.(time.Time)
	switch {
	case !isTime:
		return v
	case s.Name == connect.DateName:
		return t.Unix() / int64(24*time.Hour/time.Second)
	}
	return t.UnixMilli()
}
