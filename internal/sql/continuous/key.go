package continuous

// A tombstone has only the record's key. So the columns by which a query knows a table's rows must follow from that key: they are
// _key or its fields, or fields of the value that repeat them. The latter is checked for each record.

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Key identifies the rows of a table.
type Key struct {
	Source *plan.Source
	Exprs  []*expr.Expr
	// fromKey reads the columns of Exprs from a record's key. It is nil if the key says nothing about them.
	fromKey []tables.Use
}

// storedColumn returns the use of a column, also within a cast, or nil.
func storedColumn(s *plan.Source, e *expr.Expr) *tables.Use {
	if e.Op == "CAST" {
		e = e.Args[0]
	}
	if i := slices.IndexFunc(s.Uses, func(u tables.Use) bool { return e.Op == expr.Column && u.Slot == e.Slot }); i >= 0 {
		return &s.Uses[i]
	}
	return nil
}

// keyFields returns the fields of a table's record keys, or nil if those are no objects.
func keyFields(t *tables.Table) []string { return value.Names(t.Column(tables.KeyColumn).Type.Fields) }

// keyColumns says which equalities of a lookup make up the table's key. It panics unless they cover it.
func keyColumns(s *plan.Source) (isKey []bool) {
	right, t := s.Join.Right, s.Table
	isKey = make([]bool, len(right))
	cover := func(name string, matches func(*expr.Expr) bool) {
		i := slices.IndexFunc(right, matches)
		if i < 0 {
			panic(syntax.Errorf(s.Syntax.On.Span, "ON must have an equality for the key of %s, but has none for %s", t.Name, name).
				Try("add one; if a field repeats the key, start with CREATE TEMPORARY TABLE %s (PRIMARY KEY (field));", tables.QuoteTopic(t.Name)))
		}
		isKey[i] = true
	}
	isStored := func(matches func(path []string) bool) func(*expr.Expr) bool {
		return func(e *expr.Expr) bool { u := storedColumn(s, e); return u != nil && matches(u.Path) }
	}
	switch fields := keyFields(t); {
	case s.PrimaryKey != nil:
		for _, column := range s.PrimaryKey {
			cover(column.String(), func(e *expr.Expr) bool { return e.Equal(column) || e.Op == "CAST" && e.Args[0].Equal(column) })
		}
	case len(right) == 1 && len(fields) <= 1:
		cover(tables.KeyColumn, isStored(func([]string) bool { return true }))
	case len(fields) > 0:
		for _, name := range fields {
			cover(value.QuoteName(name), isStored(func(path []string) bool { return strings.EqualFold(path[len(path)-1], name) }))
		}
	default:
		cover(tables.KeyColumn, isStored(func(path []string) bool { return path[0] == tables.KeyColumn }))
	}
	return isKey
}

func newKey(s *plan.Source, exprs []*expr.Expr) *Key {
	k, fields := &Key{Source: s, Exprs: exprs}, keyFields(s.Table)
	if s.Table.IsKeyless {
		return k
	}
	for _, e := range exprs {
		column := storedColumn(s, e)
		if column == nil {
			return &Key{Source: s, Exprs: exprs}
		}
		u := tables.Use{Path: []string{tables.KeyColumn}, Type: column.Type, Slot: column.Slot}
		field := syntax.Name{Text: column.Path[len(column.Path)-1]}.Find(fields)
		switch {
		case len(exprs) == 1 && len(fields) <= 1:
			u.Path = append(u.Path, fields...)
		case field >= 0:
			u.Path = append(u.Path, fields[field])
		default:
			return &Key{Source: s, Exprs: exprs}
		}
		k.fromKey = append(k.fromKey, u)
	}
	return k
}

// KeyReader finds the keys of a table's records. It is not safe for concurrent use.
type KeyReader struct {
	*Key
	decoder *tables.Decoder
	derived expr.Env
	buffer  []byte
}

// NewReader returns a reader for rows with that many slots.
func (k *Key) NewReader(slots int, schemas browse.Schemas, zone *time.Location) *KeyReader {
	t := tables.Describing(k.Source.Table.Name, nil, value.Of(value.String))
	t.Version = k.Source.Table.Version
	t.Read, t.HasPayload, t.Column(tables.KeyColumn).IsDeclared = tables.CurrentRows, k.Source.Table.HasPayload, true
	decoder := tables.NewDecoder(t, k.fromKey, false, schemas, zone)
	return &KeyReader{Key: k, decoder: decoder, derived: expr.Env{Row: make([]value.Value, slots), Zone: zone}}
}

// Read returns the encoded key of a record that has been decoded into env. For a deletion, it also sets the key's columns there.
func (r *KeyReader) Read(ctx context.Context, record *tables.Record, event tables.Event, env *expr.Env) ([]byte, error) {
	t := r.Source.Table
	needsRecordKey := event == tables.Deletion && (record.Value == nil || record.Key != nil)
	switch {
	case record.Key == nil && r.Source.PrimaryKey == nil:
		return nil, &tables.Misfit{Problem: "the record has no key, so it is unknown which row it replaces", Remedy: "declare a PRIMARY KEY"}
	case r.fromKey == nil && (needsRecordKey || record.Key != nil && !t.IsKeyless):
		return nil, r.disagreement()
	}
	comparesKeys := record.Key != nil && r.fromKey != nil
	if comparesKeys {
		if err := r.derive(ctx, record.Key); err != nil {
			return nil, err
		}
	}
	if needsRecordKey {
		for _, u := range r.fromKey {
			env.Row[u.Slot] = r.derived.Row[u.Slot]
		}
	}
	key, hasNull, err := plan.AppendKey(nil, r.Exprs, env)
	switch {
	case err != nil:
		return nil, err
	case comparesKeys && !bytes.Equal(key, r.buffer):
		return nil, r.disagreement()
	case hasNull:
		return nil, &tables.Misfit{Problem: "the key " + expr.Join(r.Exprs) + " is NULL"}
	}
	return key, nil
}

func (r *KeyReader) derive(ctx context.Context, key []byte) (err error) {
	r.derived.NextRow()
	if _, err = r.decoder.Decode(ctx, &tables.Record{Key: key}, r.derived.Row); err == nil {
		r.buffer, _, err = plan.AppendKey(r.buffer[:0], r.Exprs, &r.derived)
	}
	if _, isRegistry := err.(*tables.RegistryError); err != nil && !isRegistry {
		return r.disagreement()
	}
	return err
}

func (r *KeyReader) disagreement() error {
	if r.Source.Table.IsKeyless {
		return &tables.Misfit{Problem: "the record is a tombstone, but the topic is not compacted, so its key need not be " + expr.Join(r.Exprs),
			Remedy: "if the keys identify the rows, declare PRIMARY KEY (_key), and use that column"}
	}
	return &tables.Misfit{Problem: "the record's key does not equal " + expr.Join(r.Exprs) + ", so a deletion could not find its row",
		Remedy: "use the column _key, or copy the table with a query that has WITH ('key' = 'column') and 'read' = 'inserts'"}
}
