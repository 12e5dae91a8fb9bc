package postgres

import (
	"context"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// This file keeps the debezium.Past of each column in the table's description.

// described returns the description of a table, or nil. A chunk reader has no watch, and gets the one that is committed.
func (s *source) described(r relation) *description {
	var d *description
	if s.watch != nil {
		d = s.watch.tables[r.String()]
	} else if stored, found := debezium.Stored[description](s.config, s.positions, r.String()); found {
		d = &stored
	}
	if d == nil || d.ID != r.id || d.Member == "" {
		return nil
	}
	return d
}

// pastOf returns the past of a column. It reports false if there is a description, and that lacks the column.
func (d *description) pastOf(name string) (_ debezium.Past, isKnown bool) {
	if d == nil {
		return debezium.Past{}, true
	}
	if a := d.named(name); a != nil {
		return a.Past, true
	}
	return debezium.Past{}, false
}

// continuePasts gives the columns of a description from the catalog their pasts.
func (d *description) continuePasts(old *description) {
	for i := 0; i < len(d.Columns) && d.ID == old.ID && len(old.Columns) > 0; i++ {
		a := &d.Columns[i]
		switch earlier := old.column(a.Number); {
		case a.Dropped:
		case earlier != nil:
			a.Optional, a.Filling = a.Optional || earlier.Optional, earlier.Filling
		case a.missing != nil:
			a.fill(*a.missing)
		case a.definition.ifUnset == "": // the earlier records could not be read otherwise
			a.Optional = true
		}
	}
}

func (a *attribute) fill(text string) { a.Filling = new([]byte(text)) }

// noteOptional stores which fields a record has had as optional ones. The catalog may never have shown that.
func (w *watch) noteOptional(t *table) {
	d := w.source.described(t.relation)
	if d == nil {
		return
	}
	for _, c := range t.columns {
		if a := d.named(c.name); a != nil && c.schema.Optional {
			a.Optional = true
		}
	}
	w.store(t.String(), d)
}

// fieldType is columnType for a column with a past. It also returns the result of Past.Apply.
func (s *source) fieldType(ctx context.Context, r relation, d definition, past debezium.Past) (_ dataType, filling any, _ error) {
	if _, isConstant := constantDefault(d); !isConstant && (past.Optional || past.Filling != nil) {
		d.ifUnset = "" // it would become a zero
	}
	converted, err := s.columnType(ctx, r, d)
	if err != nil {
		return converted, nil, err
	}
	return converted, past.Apply(converted.schema, func(text []byte) (any, error) { return converted.decode(string(text)) }), nil
}
