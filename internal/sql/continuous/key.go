package continuous

// A tombstone has only the record's key. So the columns by which a query knows a table's rows must follow from that key: they are
// _key or its fields, or fields of the value that repeat them. The latter is checked for each record.

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Key identifies the rows of a table.
type Key struct {
	Source *plan.Source
	Exprs  []*expr.Expr
	// isDerived means that the key is not declared, and serves no lookup. Its parts can then be NULL.
	isDerived bool
}

// keyFields returns the fields of a table's record keys, or nil if those are no objects.
func keyFields(t *tables.Table) []string { return value.Names(t.Column(tables.KeyColumn).Type.Fields) }

// keyColumns says which equalities of a lookup make up the table's key. It panics unless they cover it.
func keyColumns(s *plan.Source) (isKey []bool) {
	isKey, missing := s.KeyPlaces(s.Join.Right)
	if missing != "" {
		panic(syntax.Errorf(s.Join.At, "ON must have an equality for the key of %s, but has none for %s", s.Table.Name, missing).
			Try("add one; if a field repeats the key, start with CREATE TEMPORARY TABLE %s (PRIMARY KEY (field));", tables.QuoteTopic(s.Table.Name)))
	}
	return isKey
}

func newKey(s *plan.Source, exprs []*expr.Expr) *Key { return &Key{Source: s, Exprs: exprs} }

// IdentifiesRows reports whether the query follows a table without a declared key, and compares the records' keys by value.
func (p *Plan) IdentifiesRows() bool {
	return p.FollowsTable() && p.RowKey == nil && p.Version.Has(planversion.KeysByValue)
}

// usesOf returns how to read the columns of Exprs from a key with some fields. It returns nil if such a key says nothing about them.
func (k *Key) usesOf(fields []string) (uses []tables.Use) {
	for _, e := range k.Exprs {
		column := k.Source.StoredColumn(e)
		if column == nil {
			return nil
		}
		u := tables.Use{Path: []string{tables.KeyColumn}, Type: column.Type, Slot: column.Slot}
		switch field := fieldFor(column, fields); {
		case len(k.Exprs) == 1 && len(fields) <= 1:
			u.Path = append(u.Path, fields...)
		case field >= 0:
			u.Path = append(u.Path, fields[field])
		default:
			return nil
		}
		uses = append(uses, u)
	}
	return uses
}

func fieldFor(column *tables.Use, fields []string) int {
	return syntax.Name{Text: column.Path[len(column.Path)-1]}.Find(fields)
}

// followsFields reports whether the fields of each record's key count, instead of those of the sample, which may have had no key.
func (k *Key) followsFields() bool {
	t := k.Source.Table
	key := t.Column(tables.KeyColumn)
	isWhole := func(e *expr.Expr) bool {
		u := k.Source.StoredColumn(e)
		return u != nil && (slices.Equal(u.Path, []string{tables.KeyColumn}) || u.Type.Kind == value.Bytes)
	}
	hasNoFields := key.Type.Kind == value.Bytes || key.IsDeclared && key.Type.Kind.IsScalar()
	return t.Version.Has(planversion.SteadyDeclarations) && !hasNoFields && !slices.ContainsFunc(k.Exprs, isWhole)
}

// isText reports whether a key with some fields is rather a text that happens to be JSON.
func (k *Key) isText(fields []string) bool {
	t, column := k.Source.Table, k.Source.StoredColumn(k.Exprs[0])
	hasSampledText := t.Sampled > 0 && len(keyFields(t)) == 0
	return hasSampledText && column != nil && column.Type.Kind == value.String && fieldFor(column, fields) < 0
}

// keyForm reads the keys that have certain fields.
type keyForm struct {
	fields  int
	uses    []tables.Use // see usesOf
	decoder *tables.Decoder
}

// KeyReader finds the keys of a table's records. It is not safe for concurrent use.
type KeyReader struct {
	*Key
	// Rows is the decoder of the records. It may be nil if they are those of the sample.
	Rows *tables.Decoder

	schemas browse.Schemas
	sampled *keyForm
	forms   map[string]*keyForm // by their tables.KeyFields; nil unless followsFields
	fields  tables.KeyFields
	derived expr.Env
	buffer  []byte
}

// NewReader returns a reader for rows with that many slots.
func (k *Key) NewReader(slots int, schemas browse.Schemas, zone *time.Location) *KeyReader {
	r := &KeyReader{Key: k, schemas: schemas, derived: expr.Env{Row: make([]value.Value, slots), Zone: zone}}
	if r.sampled = r.newForm(keyFields(k.Source.Table)); k.followsFields() {
		r.forms = map[string]*keyForm{}
	}
	return r
}

func (r *KeyReader) newForm(fields []string) *keyForm {
	uses := r.usesOf(fields)
	return &keyForm{len(fields), uses, tables.NewDecoder(r.Source.Table.KeyTable(), uses, false, r.schemas, r.derived.Zone)}
}

// formOf takes a key that is not nil.
func (r *KeyReader) formOf(ctx context.Context, key []byte) (_ *keyForm, err error) {
	const maxForms = 16
	if r.forms == nil {
		return r.sampled, nil
	}
	if r.fields, err = r.sampled.decoder.AppendKeyFields(ctx, r.fields[:0], key); err != nil {
		return nil, err
	}
	if known := r.forms[string(r.fields)]; known != nil {
		return known, nil
	}
	if len(r.forms) == maxForms {
		clear(r.forms)
	}
	form := r.sampled
	if names := r.fields.Names(); !r.isText(names) {
		form = r.newForm(names)
	}
	r.forms[string(r.fields)] = form
	return form, nil
}

// isKeyless is like Table.IsKeyless, but knows whether the values have turned out to be change events.
func (r *KeyReader) isKeyless() bool {
	t := r.Source.Table
	mayHaveChanges := t.IsFormatOpen && t.Version.Has(planversion.SteadyDeclarations) && r.Rows != nil && r.Rows.MayReadChanges()
	return t.IsKeyless && !mayHaveChanges
}

// Read returns the encoded key of a record that has been decoded into env. For a deletion, it also sets the key's columns there.
func (r *KeyReader) Read(ctx context.Context, record *tables.Record, event tables.Event, env *expr.Env) ([]byte, error) {
	usesKeys := !r.Source.Table.IgnoresKeys
	needsRecordKey := usesKeys && event == tables.Deletion && (record.Value == nil || record.Key != nil)
	comparesKeys := usesKeys && record.Key != nil && !r.isKeyless()
	switch {
	case record.Key == nil && r.Source.PrimaryKey == nil:
		return nil, &tables.Misfit{Problem: "the record has no key, so it is unknown which row it replaces", Remedy: "declare a PRIMARY KEY"}
	case needsRecordKey && (r.isKeyless() || record.Key == nil && r.sampled.uses == nil):
		return nil, r.disagreement(record.Key)
	}
	from := r.sampled
	if comparesKeys {
		var err error
		if from, err = r.derive(ctx, record.Key); err != nil {
			return nil, err
		}
	}
	if needsRecordKey {
		for _, u := range from.uses {
			env.Row[u.Slot] = r.derived.Row[u.Slot]
		}
	}
	key, hasNull, err := plan.AppendKey(nil, r.Exprs, env)
	switch {
	case err != nil:
		return nil, err
	case comparesKeys && !bytes.Equal(key, r.buffer):
		return nil, r.disagreement(record.Key)
	case hasNull && !r.isDerived:
		return nil, &tables.Misfit{Problem: "the key " + expr.Join(r.Exprs) + " is NULL"}
	}
	return key, nil
}

// derive reads the columns of Exprs from a record's key, and encodes them into the buffer.
func (r *KeyReader) derive(ctx context.Context, key []byte) (*keyForm, error) {
	form, err := r.formOf(ctx, key)
	switch {
	case err != nil:
	case r.forms != nil && r.isDerived && form.fields > len(r.Exprs):
		return nil, &tables.Misfit{Problem: "the record's key has more fields than " + expr.Join(r.Exprs) + ", so several rows could have one result",
			Remedy: "declare them all as the PRIMARY KEY"}
	case r.forms != nil && r.Source.PrimaryKey == nil && form.fields > len(r.Exprs):
		return nil, &tables.Misfit{Problem: "the record's key has more fields than ON compares, so several rows could match",
			Remedy: "declare them all as the PRIMARY KEY, and compare them in ON"}
	case form.uses == nil:
		return nil, r.disagreement(key)
	default:
		r.derived.NextRow()
		if _, err = form.decoder.Decode(ctx, &tables.Record{Key: key}, r.derived.Row); err == nil {
			r.buffer, _, err = plan.AppendKey(r.buffer[:0], r.Exprs, &r.derived)
		}
		form.decoder.Release()
	}
	if _, isRegistry := err.(*tables.RegistryError); err != nil && !isRegistry {
		return nil, r.disagreement(key)
	}
	return form, err
}

func (r *KeyReader) disagreement(key []byte) error {
	t := r.Source.Table
	if r.isKeyless() {
		return &tables.Misfit{Problem: "the record is a tombstone, but the topic is not compacted, so its key need not be " + expr.Join(r.Exprs),
			Remedy: "if the keys identify the rows, declare PRIMARY KEY (_key), and use that column"}
	}
	mayHaveFields := bytes.HasPrefix(key, []byte("{")) || browse.SchemaID(key) != 0
	if t.Sampled == 0 && mayHaveFields && !t.Version.Has(planversion.SteadyDeclarations) {
		return &tables.Misfit{Problem: "the fields of the record's key are unknown, because " + t.Name + " was empty when the query began",
			Remedy: "RESET QUERY rebuilds a view with a new sample"}
	}
	if r.isDerived {
		return &tables.Misfit{Problem: "the record's key does not equal " + expr.Join(r.Exprs) + ", which the query has taken for the table's key",
			Remedy: cmp.Or(t.NumberRemedy(tables.KeyColumn, key), "drop the query and create it again, which takes a new sample")}
	}
	if t.Flink != nil && t.Flink.HasChangeEvents() && t.Version.Has(planversion.FlinkKeys) {
		return t.KeyNotUnique()
	}
	const usual = "use the column _key, or copy the table with a query that has WITH ('key' = 'column') and 'read' = 'inserts'"
	return &tables.Misfit{Problem: "the record's key does not equal " + expr.Join(r.Exprs) + ", so a deletion could not find its row",
		Remedy: cmp.Or(t.NumberRemedy(tables.KeyColumn, key), usual)}
}
