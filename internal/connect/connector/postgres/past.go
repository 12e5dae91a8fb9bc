package postgres

import (
	"context"
	"reflect"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"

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

// carriesFilling reports whether a column's schema has the value of the rows that are older than the column.
func (s *source) carriesFilling(ctx context.Context, d *description, a attribute) (bool, error) {
	if a.Filling == nil {
		return true, nil
	}
	converted, filling, err := s.fieldType(ctx, d.relation, a.definition, a.Past)
	if err != nil {
		return false, err
	}
	value, err := converted.decode(string(*a.Filling))
	return err == nil && (filling != nil || reflect.DeepEqual(value, converted.schema.Default)), nil
}

// fillFromRows finds the fillings of the new columns whose default is gone, if a rewrite has also removed them from the catalog.
// That is a guess from a sample, so the table must have a mismatch.
func (d *drift) fillFromRows(ctx context.Context) error {
	for i := range d.now.Columns {
		a := &d.now.Columns[i]
		if !a.inRecords() || d.old.column(a.Number) != nil || a.missing != nil || a.computed {
			continue
		}
		values := d.sample
		values.column = a.Name
		text, isShared, err := values.sharedValue(ctx, d.now.listed, fromRewrite(d.rewritten(), []uint32{a.Xid}))
		if err != nil {
			return err
		}
		if isShared {
			a.fill(text)
			a.Filled = true
		}
	}
	return nil
}

// numberRanks orders the exact types of numbers, the narrowest first.
var numberRanks = []uint32{pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID, pgtype.NumericOID}

func isWider(from, to uint32) bool {
	rank := slices.Index(numberRanks, from)
	return rank >= 0 && rank <= slices.Index(numberRanks, to)
}

// hasWidened reports whether the table was rewritten because a column of numbers got more room. That usually keeps all values, but
// the catalog does not show a USING clause that has changed them.
func (d *drift) hasWidened() bool {
	return d.old.ID == d.now.ID && len(d.rewritten()) > 0 && slices.ContainsFunc(d.now.Columns, func(a attribute) bool {
		old := d.old.column(a.Number)
		return old != nil && isWider(old.Type, a.Type) && (old.Type != a.Type || old.Modifier != a.Modifier)
	})
}

// judge is like find, but asks for a verification where that will probably find the copies equal.
func (d *drift) judge(ctx context.Context) (finding, error) {
	f, err := d.find(ctx)
	if err != nil || f.reason == "" || f.rebuild || !d.hasWidened() {
		return f, err
	}
	f.verify = len(d.now.Key) > 0
	return f, d.fillFromRows(ctx)
}
