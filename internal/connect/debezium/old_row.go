package debezium

import (
	"encoding/json"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// OldRows gives records that the log has not caused the field "before", from the row that the topic has. Consumers such as Flink
// subtract that row from their results. The table may have had other columns then. It is not safe for concurrent use.
type OldRows struct {
	// IsPlain is set if records carry no schema. Their readers took a missing column for null, even if it is NOT NULL now.
	IsPlain bool

	lenient map[*connect.Schema]*connect.Schema // by envelope: one in which each column of "before" is optional
}

// Update returns the update from an old row, which is JSON or nil, to the row of a record with the operation "r".
func (o *OldRows) Update(t *Template, row connect.SourceRecord, old []byte) connect.SourceRecord {
	event := row.Value.(*connect.Struct)
	envelope, before := o.restore(event.Schema, old)
	update := &connect.Struct{Schema: envelope, Values: slices.Clone(event.Values)}
	if before != nil {
		for _, r := range t.table.rewrites {
			if r.hides { // the old value may be older than its mask
				before.Values[r.column] = Unwrap(event).(*connect.Struct).Values[r.column]
			}
		}
		update.Set("before", before)
	}
	row.ValueSchema, row.Value = envelope, update.Set("op", "u")
	return row
}

// Deletion returns the records that delete an old row, or nil if that is not known or lacks the key.
func (o *OldRows) Deletion(t *Template, old []byte) []connect.SourceRecord {
	envelope, before := o.restore(t.table.envelope, old)
	key, hasKey := t.table.Key(before).(*connect.Struct)
	if !hasKey {
		return nil
	}
	records := t.Deletion(key)
	event := records[0].Value.(*connect.Struct)
	event.Schema, records[0].ValueSchema = envelope, envelope
	event.Set("before", before)
	return records
}

// restore returns an old row with today's columns, and an envelope that allows it.
func (o *OldRows) restore(envelope *connect.Schema, old []byte) (_ *connect.Schema, row *connect.Struct) {
	if old == nil {
		return envelope, nil
	}
	columns := envelope.Fields[envelope.Field("before")].Schema
	if whole, err := convert.ParseValue(columns, string(old)); err == nil {
		row, _ = whole.(*connect.Struct)
		if o.IsPlain || row == nil || !slices.Contains(row.Values, nil) {
			return envelope, row
		}
	}
	var texts map[string]json.RawMessage
	if json.Unmarshal(old, &texts) != nil {
		return envelope, nil
	}
	row = connect.NewStruct(columns)
	for i, f := range columns.Fields {
		text, isPresent := texts[f.Name]
		if isPresent {
			row.Values[i], _ = convert.ParseValue(f.Schema, string(text)) // a value of an earlier type is left out
		} else if !o.IsPlain {
			row.Values[i] = f.Schema.Default
		}
		switch {
		case row.Values[i] != nil || f.Schema.Optional:
		case o.IsPlain:
			envelope = o.lenientOf(envelope)
		default:
			row.Values[i] = Zero(f.Schema)
		}
	}
	row.Schema = envelope.Fields[envelope.Field("before")].Schema
	return envelope, row
}

func (o *OldRows) lenientOf(envelope *connect.Schema) *connect.Schema {
	if known := o.lenient[envelope]; known != nil {
		return known
	}
	at := envelope.Field("before")
	lenient, columns := *envelope, *envelope.Fields[at].Schema
	lenient.Fields, columns.Fields = slices.Clone(lenient.Fields), slices.Clone(columns.Fields)
	for i, f := range columns.Fields {
		optional := *f.Schema
		optional.Optional, optional.Default = true, nil
		columns.Fields[i].Schema = &optional
	}
	lenient.Fields[at].Schema = &columns
	o.lenient = map[*connect.Schema]*connect.Schema{envelope: &lenient, &lenient: &lenient}
	return &lenient
}
