package jdbc

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// rendering is a record on its way through the database.
type rendering struct {
	result *debezium.StoredRow
	params []any  // for the columns that the table has
	cells  []cell // for each field
}

func (t *comparedTable) Render(ctx context.Context, records []*connect.Record) ([]debezium.StoredRow, error) {
	results := make([]debezium.StoredRow, len(records))
	var all []rendering
	for i, record := range records {
		if r, err := t.sink.row(t.policy, record); err == nil {
			t.sink.values.record = record
			all = append(all, t.convert(r, &results[i]))
		}
	}
	if len(t.found) > 0 && len(all) > 0 {
		if err := t.spell(ctx, all); err != nil {
			return nil, err
		}
		for _, r := range all {
			t.markChanged(r)
		}
	}
	for i := range results {
		if results[i].Deleted {
			results[i].Values = results[i].Values[:t.keys]
		}
	}
	return results, nil
}

// convert returns the parameters for a row, and marks the values that the database will not see.
func (t *comparedTable) convert(r *row, result *debezium.StoredRow) rendering {
	*result = debezium.StoredRow{Values: make([]debezium.StoredValue, len(t.fields)), Deleted: r.deleted}
	converted := rendering{result: result, params: make([]any, 0, len(t.present)), cells: make([]cell, len(t.fields))}
	for i, name := range t.fields {
		var f cell
		if i < len(r.columns) && r.columns[i].name == name {
			f = r.columns[i]
		} else if at := slices.IndexFunc(r.columns, func(c cell) bool { return c.name == name }); at >= 0 {
			f = r.columns[at]
		}
		converted.cells[i] = f
		value, c := &result.Values[i], t.columns[i]
		var param any
		var err error
		switch {
		case slices.Contains(r.unsent, name):
			value.Unsent = true
		case c == nil: // as for Scan, it is null
			value.Null, value.Unwritable = f.value == nil, f.value != nil
		default:
			param, err = t.sink.values.convert(f.schema, f.value, c)
			value.Unwritable = err != nil
		}
		if value.Unwritable {
			param, value.Text = nil, convert.FormatText(f.schema, f.value) // it names the row if it is part of the key
		}
		if c != nil {
			converted.params = append(converted.params, param)
		}
	}
	return converted
}

// markChanged marks the values of a row that the database has taken, but has not kept.
func (t *comparedTable) markChanged(r rendering) {
	for i, f := range r.cells {
		value := &r.result.Values[i]
		if t.columns[i] != nil && !value.Unsent && !value.Unwritable && !t.sink.values.survives(f, t.columns[i], *value) {
			*value = debezium.StoredValue{Text: convert.FormatText(f.schema, f.value), Unwritable: true}
		}
	}
}

// spell fills in the database's text for the parameters. If the database refuses a value, spell bisects the rows to find it.
func (t *comparedTable) spell(ctx context.Context, all []rendering) error {
	err := t.roundTrip(ctx, all)
	switch {
	case err == nil || t.sink.db.classify(err) != badRecord:
		return err
	case len(all) == 1:
		return t.spellEach(ctx, all[0])
	}
	if err := t.spell(ctx, all[:len(all)/2]); err != nil {
		return err
	}
	return t.spell(ctx, all[len(all)/2:])
}

// spellEach marks the values of a row that the database refuses, and spells the others.
func (t *comparedTable) spellEach(ctx context.Context, r rendering) error {
	original := r.params
	r.params = make([]any, len(original))
	for i, param := range original {
		r.params[i] = param
		err := t.roundTrip(ctx, []rendering{r})
		if err == nil {
			continue
		}
		if t.sink.db.classify(err) != badRecord {
			return err
		}
		r.params[i] = nil
		r.result.Values[slices.Index(t.columns, t.present[i])] = debezium.StoredValue{Text: fmt.Sprint(param), Unwritable: true}
	}
	return nil
}

func (t *comparedTable) roundTrip(ctx context.Context, all []rendering) error {
	return t.withStaging(ctx, func(tx *session) error { return t.readBack(ctx, tx, all) })
}

func (t *comparedTable) readBack(ctx context.Context, tx *session, all []rendering) error {
	query, args, err := t.stage(ctx, tx, all)
	if err != nil {
		return err
	}
	read := 0
	err = t.readValues(ctx, tx, func(values []debezium.StoredValue) error {
		for i, spelled := range values {
			if own := &all[read].result.Values[i]; !own.Unsent && !own.Unwritable {
				*own = spelled
			}
		}
		read++
		return nil
	}, query, args...)
	if err == nil && read != len(all) {
		err = fmt.Errorf("the database has returned %d of %d rows", read, len(all))
	}
	return err
}

// stage returns a query for the rows, in their order.
func (t *comparedTable) stage(ctx context.Context, tx *session, all []rendering) (query string, args []any, err error) {
	db := t.sink.db
	order := " ORDER BY " + db.quote(rowNumber)
	if d, isPostgres := db.dialect.(*postgres); isPostgres {
		b := &batch{columns: t.present, update: true} // the rows of an update have numbers
		for _, r := range all {
			row := slices.Clone(r.params)
			for i := range row {
				if row[i] == nil {
					row[i] = omitted{}
				}
			}
			b.rows = append(b.rows, row)
		}
		from, values, args := d.rowSet(b)
		for i, c := range t.present {
			values[i] = t.spelled(values[i], c)
		}
		return "SELECT " + strings.Join(values, ", ") + " FROM " + from + order, args, nil
	}
	b := &batch{table: staging, columns: append([]*column{{name: rowNumber}}, t.present...)}
	for i, r := range all {
		b.rows = append(b.rows, append([]any{int64(i)}, r.params...))
	}
	_, err = db.write(ctx, tx.Conn, b)
	return t.selectFrom(staging.quoted(db)) + order, nil, err
}
