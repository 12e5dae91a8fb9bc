package tables

// What change events say beyond their rows: when they were committed, and which types they have lost.

import (
	"slices"
	"strconv"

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
