package tables

// A query can be checked or created before its input has records, or exists. The columns then come from whatever will write the topic.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// PlannedTopic is a topic as it will be after some changes that have not been made yet.
type PlannedTopic struct {
	Table       *Table // nil unless a changed query writes it
	IsCompacted bool   // if it does not exist yet
	IsReplaced  bool   // none of its present rows will stay as it is
}

// foresee returns the table of a topic for which Topic has returned an error, or else that error.
func (c *Cluster) foresee(ctx context.Context, name syntax.Name, failure error) (*Table, error) {
	missing, isMissing := errors.AsType[*syntax.Error](failure)
	if !isMissing {
		return nil, failure
	}
	names := slices.Collect(maps.Keys(c.Planned))
	if i := name.Find(names); i >= 0 {
		name.Text = names[i]
	}
	planned, isPlanned := c.Planned[name.Text]
	var t *Table
	if planned.Table != nil {
		t = planned.Table.Copy()
	} else {
		var example wire.Example
		switch t, example = c.capturedTable(ctx, name.Text); {
		case t != nil:
			planned.IsCompacted = planned.IsCompacted || !isPlanned && example.IsCompacted
		case isPlanned:
			t = Describing(name.Text, nil, value.Of(value.String))
		case example.Problem != "":
			return nil, syntax.Errorf(missing.Span, "%s", missing.Message).Try("%s", example.Problem)
		default:
			return nil, failure
		}
	}
	if planned.IsCompacted {
		t.Read, t.isTableByEvents = CurrentRows, false
	}
	t.Hide(browse.MaskedFields(c.Masks, t.Name))
	return t, nil
}

// expect takes the table of an empty topic.
func (c *Cluster) expect(ctx context.Context, empty *Table) *Table {
	if planned := c.Planned[empty.Name].Table; planned != nil {
		return planned.Copy()
	}
	if c.Expected != nil {
		if t := c.Expected(ctx, empty.Name); t != nil {
			return t
		}
	}
	if t, _ := c.capturedTable(ctx, empty.Name); t != nil && t.Name == empty.Name {
		return t
	}
	return empty
}

// asPlanned takes the table of a topic that has records.
func (c *Cluster) asPlanned(sampled *Table) *Table {
	planned := c.Planned[sampled.Name]
	if planned.IsReplaced {
		return planned.Table.Copy()
	}
	sampled.AddColumnsOf(planned.Table)
	return sampled
}

// AddColumnsOf adds the fields that only another table has, which may be nil.
func (t *Table) AddColumnsOf(other *Table) {
	if other == nil || !t.HasFields() {
		return
	}
	for _, c := range other.Columns {
		if c.isField() && t.Column(c.Name) == nil {
			t.Columns = slices.Insert(t.Columns, slices.IndexFunc(t.Columns, func(c Column) bool { return c.IsExtra }), c)
		}
	}
}

// capturedTable returns nil unless a source has described the table that it writes to a topic.
func (c *Cluster) capturedTable(ctx context.Context, topic string) (*Table, wire.Example) {
	if c.Example == nil {
		return nil, wire.Example{}
	}
	example := c.Example(ctx, topic)
	if example.Topic == "" {
		return nil, example
	}
	schemas := func(_ context.Context, of schema.Identity) (*schema.Schema, error) {
		if of.ID < 1 || of.ID > len(example.Schemas) {
			return nil, nil
		}
		s := example.Schemas[of.ID-1]
		return schema.Parse(schema.Source{Format: schema.Format(s.Format), Text: s.Text, Lenient: true})
	}
	t, err := Infer(ctx, example.Topic, []Record{{Key: example.Key, Value: example.Value, Types: example.Types}}, schemas)
	if err != nil {
		return nil, wire.Example{Problem: fmt.Sprintf("the records of its source cannot be read: %v", err)}
	}
	t.history = history{pasts: t.history.pasts} // the ids of the schemas are not the registry's
	t.notes = nil
	for _, f := range t.Column(KeyColumn).Type.Fields { // the values cannot show which fields repeat the key, since all are zero
		if t.Column(f.Name) != nil {
			t.KeyCopies = append(t.KeyCopies, PathText([]string{f.Name}))
		}
	}
	return t, example
}
