package tables

// This file has what package scan must know to keep the last record of each key for later statements.

import (
	"bytes"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// HasPlainKeys reports whether the key of a record names a row of a sampled topic, which the record replaces or deletes.
func (t *Table) HasPlainKeys() bool {
	return t.Read == CurrentRows && t.TopicID != "" && t.Flink == nil && !t.IsKeyless && !t.IsFormatOpen && t.unreadKeys == nil
}

// RecordForm is equal for two tables of a topic if they give its records the same identities and events. Both must have plain keys.
type RecordForm struct {
	comparison             Comparison
	keyFormat              numberFormat
	hasBinaryKeys          bool
	hasPayload, isEnvelope bool
}

// RecordForm returns that of the table.
func (t *Table) RecordForm() RecordForm {
	return RecordForm{t.KeyComparison(), t.keyFormat, t.Column(KeyColumn).Type.Kind == value.Bytes, t.HasPayload, t.IsEnvelope}
}

// KeyCandidates returns the lists of columns that have each identified a row in the sample. Unlike for KeyChoices, nothing proves that.
func (t *Table) KeyCandidates() [][]Use {
	parts := t.keyParts()
	if parts == nil {
		return nil
	}
	return append([][]Use{parts}, t.copiesOf(value.Names(t.Column(KeyColumn).Type.Fields))...)
}

var placeholders = [...][]byte{[]byte(debezium.DefaultPlaceholder), []byte(binaryPlaceholder)}

// MayLackValues reports whether the row of a record may depend on an earlier record; see unsent.go.
func (r *Record) MayLackValues() bool {
	return r.IsSuperseded || bytes.Contains(r.Value, placeholders[0]) || bytes.Contains(r.Value, placeholders[1])
}
