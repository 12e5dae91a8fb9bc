package jdbc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// batch contains changes of the same kind to one table.
type batch struct {
	policy    *policy
	table     table
	ownRows   string            // for an update, a deletion or a truncation: see sink.ownRows
	fields    []string          // the names of a row's cells
	schemas   []*connect.Schema // of the first row's cells
	unsent    []string          // the fields that hold the placeholder for an unchanged value
	columns   []*column         // the columns to write
	cells     []int             // for each column, the index of its cell
	keys      int               // how many columns belong to the primary key; they come first
	nullKeys  []int             // the key columns that are null in all rows
	spelled   []int             // the key columns whose spelling a write stores, and a deletion compares
	isMoved   bool              // see row.isMoved
	upsert    bool
	update    bool
	deleted   bool
	truncate  bool  // deletes all rows of the table
	mustExist bool  // an update that stands in for an upsert
	fillsNull bool  // see values.fillNull
	refusal   error // why no row can be written
	rows      [][]any
	checked   []checkedField // for each column; see sink.followTypes
	index     map[string]int // row index by key; a later change sets the earlier row to nil
}

func (b *batch) takes(r *row) bool {
	return b.deleted == r.deleted && (b.policy == r.policy || *b.policy == *r.policy) && (b.isMoved == r.isMoved || b.spelled == nil) &&
		slices.Equal(b.unsent, r.unsent) && slices.Equal(b.nullKeys, r.nullKeys) &&
		slices.EqualFunc(b.fields, r.columns, func(name string, c cell) bool { return name == c.name })
}

func (b *batch) quotedColumns(d dialect) []string {
	names := make([]string, len(b.columns))
	for i, c := range b.columns {
		names[i] = d.quote(c.name)
	}
	return names
}

func (b *batch) add(values *values, r *row) error {
	if b.refusal != nil {
		return b.refusal
	}
	converted := make([]any, len(b.columns))
	for i, column := range b.columns {
		c := &r.columns[b.cells[i]]
		var err error
		values.inKey = i < b.keys
		converted[i], err = values.convert(c.schema, c.value, column)
		if c.value == nil && converted[i] == nil && column.required && b.fillsNull {
			converted[i], err = values.fillNull(c.schema, column)
		}
		if values.inKey = false; err != nil {
			return &fieldError{c.name, c.schema, column, err}
		}
		if column.counts && b.policy.keyMode == "none" && converted[i] == int64(0) { // see NO_AUTO_VALUE_ON_ZERO
			converted[i] = nil
		}
	}
	if b.index != nil {
		key := keyText(converted[:b.keys])
		if i, ok := b.index[key]; ok {
			b.rows[i] = nil
		}
		b.index[key] = len(b.rows)
	}
	b.rows = append(b.rows, converted)
	return nil
}

// keyText returns a string that uniquely identifies a primary key.
func keyText(values []any) string {
	var text []byte
	for _, v := range values {
		switch v.(type) {
		case string, []byte:
			text = fmt.Appendf(text, "%q ", v)
		default: // %q would turn a number into a character
			text = fmt.Appendf(text, "%v ", v)
		}
	}
	return string(text)
}

// newBatch returns a batch for changes like r, or nil if there is nothing to do. It creates the table, or adds columns,
// if that is necessary and allowed.
func (s *sink) newBatch(ctx context.Context, r *row) (*batch, error) {
	b := &batch{
		policy: r.policy, table: parseTable(r.table), unsent: r.unsent, keys: r.keys, nullKeys: r.nullKeys, isMoved: r.isMoved,
		upsert: r.upsert, update: r.update && !r.deleted, deleted: r.deleted,
		fillsNull: s.config["replace.null.with.default"] == "" && !r.exact && !s.mayAlter(r.policy),
	}
	changes := r.upsert || r.update || r.deleted
	if changes && s.db.name() == postgresName { // one statement cannot change a row twice
		b.index = map[string]int{}
	}
	if r.upsert && len(r.unsent) > 0 { // an INSERT would check the missing columns before it finds the existing row
		b.upsert, b.update, b.mustExist = false, true, true
	}
	columns, err := s.prepare(ctx, b.table, r)
	if columns == nil {
		return nil, err
	}
	b.spelled = spelledKeys(r, columns)
	for i, c := range r.columns {
		b.fields, b.schemas = append(b.fields, c.name), append(b.schemas, c.schema)
		if j := slices.Index(columns[:i], columns[i]); j >= 0 {
			b.refusal = fmt.Errorf("the fields %s and %s both mean the column %s; rename one with the ReplaceField transformation", b.fields[j], c.name, columns[i].name)
		}
		unsent := slices.Contains(r.unsent, c.name)
		if i >= r.keys && columns[i].generated || unsent && changes {
			continue
		}
		// In a new row of a history table, the placeholder overwrites nothing, but only text can show what it is.
		if _, text := c.value.(string); unsent && (!text || columns[i].kind != otherKind && columns[i].kind != textKind) {
			b.refusal = unsentError([]string{c.name}, "insert.mode=insert has no earlier row to take it from", skipRemedy)
		} else if unsent {
			s.db.warn("inserting the placeholder for an unchanged value; set REPLICA IDENTITY FULL on the source table", "table", r.table, "column", c.name)
		}
		b.columns, b.cells = append(b.columns, columns[i]), append(b.cells, i)
	}
	if len(b.columns) == 0 {
		b.refusal = errors.New("the record has no fields to write, because all its columns are generated")
	}
	if b.replacesNullKeys() { // the database would insert each row
		b.index = map[string]int{}
	}
	return b, nil
}

// target holds the columns of a table.
type target struct {
	folded  map[string]*column // by the result of dialect.fold
	byField map[string]*column
}

func (s *sink) target(ctx context.Context, t table) (*target, error) {
	if known := s.known[t.String()]; known != nil {
		return known, nil
	}
	found, err := s.db.columnsOf(ctx, t)
	if err != nil {
		return nil, fmt.Errorf("read the columns of the table %s: %w", t, err)
	}
	if len(found) == 0 && s.seen[t.String()] != nil {
		return nil, s.droppedError(t)
	}
	if len(found) > 0 && s.seen[t.String()] == nil {
		s.seen[t.String()] = map[string]bool{}
	}
	known := &target{map[string]*column{}, map[string]*column{}}
	for i, c := range found {
		name, err := s.db.fold(ctx, s.db, c.name)
		if err != nil {
			return nil, err
		}
		known.folded[name], known.byField[c.name] = &found[i], &found[i]
		s.seen[t.String()][name] = true
	}
	s.known[t.String()] = known
	return known, nil
}

// prepare returns the column for each of r's cells. It first makes sure that the table has all of them. It returns nil
// for a deletion from a table that has yet to be created, because a deletion tells only the key's columns.
func (s *sink) prepare(ctx context.Context, t table, r *row) ([]*column, error) {
	withDefaults := true
	for attempt := 0; ; attempt++ {
		known, err := s.target(ctx, t)
		if err != nil {
			return nil, err
		}
		columns := make([]*column, len(r.columns))
		var missing []cell
		var dropped []string
		for i, c := range r.columns {
			if columns[i] = known.byField[c.name]; columns[i] != nil {
				continue
			}
			name, err := s.db.fold(ctx, s.db, c.name)
			if err != nil {
				return nil, err
			}
			if columns[i] = known.folded[name]; columns[i] == nil {
				missing = append(missing, c)
				if s.seen[t.String()][name] {
					dropped = append(dropped, c.name)
				}
			} else {
				known.byField[c.name] = columns[i]
			}
		}
		if len(missing) == 0 {
			return columns, nil
		}
		delete(s.known, t.String())
		create := len(known.folded) == 0
		if create && r.deleted && r.creates {
			return nil, nil
		}
		statements, err := s.change(ctx, t, r, missing, create, withDefaults)
		if err != nil {
			return nil, err
		}
		if len(dropped) > 0 {
			s.db.warn("adding dropped columns again, without the values of earlier rows; "+repairRemedy, "table", r.table, "columns", dropped)
		}
		for _, statement := range statements {
			// Another task may make the same change first. This statement then fails, but the table ends up correct, so
			// errors are ignored on the first attempt.
			err := s.extend(ctx, statement, create)
			if err != nil && s.db.classify(err) == temporary {
				return nil, err
			}
			if err == nil && !withDefaults {
				s.db.warn("the database has refused a default, so new columns have none", "statement", statement)
			}
			if err == nil || attempt == 0 {
				continue
			}
			if !withDefaults {
				return nil, err
			}
			withDefaults = false // MySQL 5.7, for example, has no defaults for text
			break
		}
	}
}

// change returns the statements that create a table, or add columns to it.
func (s *sink) change(ctx context.Context, t table, r *row, missing []cell, create, withDefaults bool) ([]string, error) {
	names := make([]string, len(missing))
	for i, c := range missing {
		names[i] = c.name
	}
	switch {
	case r.isBareEnvelope():
		return nil, fmt.Errorf("the change records for the table %s have no schema; set key.converter and value.converter "+
			"to a converter with schemas, such as JsonConverter, on both the source and the sink, and copy to new topics", t)
	case create && !r.creates:
		return nil, fmt.Errorf("the table %s does not exist; create it, or set auto.create=true", t)
	case !create && !r.adds:
		return nil, fmt.Errorf("the table %s lacks the columns %s; add them, or set auto.evolve=true", t, strings.Join(names, ", "))
	}
	var parts, keys []string
	for i, c := range missing {
		key := create && i < r.keys
		if c.schema == nil {
			return nil, fmt.Errorf("the type of column %s in table %s is unknown, because the records have no schema; create the column yourself, or use a converter with schemas, for example JsonConverter with value.converter.schemas.enable=true; "+
				"a continuous query writes schemas with WITH ('format' = 'avro'), which the converter Avro reads", c.name, t)
		}
		dataType, err := s.db.typeOf(c.schema, key)
		if err == nil {
			dataType, err = withoutPadding(ctx, s.db, dataType)
		}
		if err != nil {
			return nil, fmt.Errorf("column %s in table %s: %w", c.name, t, err)
		}
		// A source of change records reports the values that existing rows lack, and a repair needs the column to send them.
		isKey := slices.ContainsFunc(r.columns[:r.keys], func(k cell) bool { return k.name == c.name })
		isRepairable := (debezium.TableOf(r.record) != "" || r.follows()) && !isKey
		filling, _ := debezium.Filling(c.schema) // defaultClause reports the error
		if !create && !c.schema.Optional && filling == nil && !isRepairable {
			return nil, fmt.Errorf("the table %s lacks the column %s, which cannot be added, because existing rows have no value for it; make the field optional, or give it a default", t, c.name)
		}
		part := s.db.quote(c.name) + " " + dataType
		followsSource := r.follows() // which may drop the column, or let it be null
		if key && !r.mayHaveNullKeys || create && !c.schema.Optional && !followsSource {
			part += " NOT NULL"
		}
		if withDefaults && !key {
			part += s.defaultClause(t, c, dataType)
		}
		if key {
			keys = append(keys, s.db.quote(c.name))
		}
		if !create {
			part = "ALTER TABLE " + t.quoted(s.db) + " ADD " + part
		}
		parts = append(parts, part)
	}
	if !create {
		return parts, nil
	}
	switch {
	case r.mayHaveNullKeys:
		parts = append(parts, "UNIQUE ("+strings.Join(keys, ", ")+")")
	case len(keys) > 0:
		parts = append(parts, "PRIMARY KEY ("+strings.Join(keys, ", ")+")")
	}
	statements := []string{"CREATE TABLE " + t.quoted(s.db) + " (" + strings.Join(parts, ", ") + ")"}
	if r.mayHaveNullKeys && s.db.name() == postgresName { // without a primary key, a published table would refuse updates
		statements = append(statements, "ALTER TABLE "+t.quoted(s.db)+" REPLICA IDENTITY FULL")
	}
	return statements, nil
}
