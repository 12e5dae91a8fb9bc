package tables

// The sample says whether values are change events, and whether they have a schema and a payload. An empty topic says neither, so a decoder
// takes its first value for the sample. That works where the plan is the same for events as for plain values. Elsewhere, an event does not
// fit, and its error prints the declaration. So it is for a user with masks, which have been checked without those wrappers.

import (
	"context"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// leaveFormatOpen ends a declaration.
func (t *Table) leaveFormatOpen(hasFormat bool) {
	whole := t.Column(ValueColumn).Type.Kind
	if t.Sampled > 0 || whole == value.Bytes || t.valueFormat != "" {
		return
	}
	t.IsFormatOpen = !hasFormat && !t.IsEnvelope
	if t.Version.Has(planversion.SteadyDeclarations) && !t.mayHaveMasks() {
		t.HasPayload = true
	}
}

// mayHaveMasks is also right in a worker, which knows no masks.
func (t *Table) mayHaveMasks() bool { return len(t.masks) > 0 || t.refusesRenames }

// MayReadChanges reports whether the values are change events, or may yet turn out to be.
func (d *Decoder) MayReadChanges() bool { return d.isFormatOpen || d.table.IsEnvelope }

// settleFormat takes the first value of a table whose format is open.
func (d *Decoder) settleFormat(ctx context.Context, data []byte) error {
	t, isSteady := d.table, d.table.Version.Has(planversion.SteadyDeclarations)
	c, err := d.unpacker.unpack(ctx, browse.ValuesOf(t.Name), data)
	if _, isRegistry := err.(*RegistryError); isRegistry && isSteady {
		return err
	}
	switch suitsPlan := t.Read == Inserts || t.Read == CurrentRows && !t.NeedsCommits; {
	case err != nil || !c.isChange():
	case !isSteady:
		t.NoteFault("the change events of " + t.Name + " are read as plain values, because it was empty when the query began")
	case !suitsPlan || t.mayHaveMasks():
		declaration := "CREATE TEMPORARY TABLE " + QuoteTopic(t.Name) + " WITH ('format' = 'debezium');"
		return &Misfit{Problem: "the value is a change event, but " + t.Name + " was empty when the query began",
			Remedy: "to read its rows, start with " + declaration + " for its own fields, declare the format 'json'"}
	default:
		d.table = t.Copy()
		if d.table.IsEnvelope = true; d.wanted != nil {
			d.wanted = d.table.wanting(&d.field)
		}
	}
	d.isFormatOpen = false
	return nil
}

// isChange reports whether a value would make its topic one of change events.
func (c content) isChange() bool {
	if c.schema != nil {
		_, isChange := c.rowSchema()
		return isChange
	}
	event, isChange := parseChange(jsonscan.Trim(c.text))
	return isChange && event.source != nil
}

// frozenRead is Read without what follows from the option 'format', which a declaration can take back.
func (t *Table) frozenRead() Reading {
	if t.isTableByEvents {
		return Stream
	}
	return t.Read
}
