package tables

// A continuous query keeps the tables that it was created with, as declarations. A later sample could give other types, and so
// change what its state means.

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The options of a frozen table. A declaration can have only idsOption.
const (
	payloadOption = "schema-and-payload"
	schemaOption  = "registered-schema"
	idsOption     = "schema-ids"
	pastsOption   = "added-columns"
	copiesOption  = "key-copies"
	typesOption   = "types-in-header"
	keyOption     = "key-schema"
	sharedOption  = "shared-keys"
	sealedOption  = "only-known-fields"
)

// Frozen returns a table that has no declaration yet as text for Thaw.
func (t *Table) Frozen() string {
	var columns []string
	for _, c := range t.Columns {
		if !c.IsExtra || c.Name == KeyColumn || c.Name == ValueColumn {
			columns = append(columns, value.QuoteName(c.Name)+" "+c.Type.String())
		}
	}
	options := []string{fmt.Sprintf("'read' = '%s'", t.frozenRead())}
	if t.IsEnvelope {
		options = append(options, "'format' = 'debezium'")
	}
	if t.HasPayload {
		options = append(options, fmt.Sprintf("'%s' = 'true'", payloadOption))
	}
	if t.SchemaFormat != "" {
		options = append(options, fmt.Sprintf("'%s' = '%s'", schemaOption, t.SchemaFormat))
	}
	if t.MayLackStart {
		options = append(options, fmt.Sprintf("'%s' = 'true'", LackStartOption))
	}
	if t.hasTypes {
		options = append(options, fmt.Sprintf("'%s' = 'true'", typesOption))
	}
	if t.IsSealed {
		options = append(options, fmt.Sprintf("'%s' = 'true'", sealedOption))
	}
	if t.Version.Has(planversion.FlinkKeys) && t.sampleSharesKeys() {
		options = append(options, fmt.Sprintf("'%s' = 'true'", sharedOption))
	}
	if t.keySchema != nil {
		options = append(options, fmt.Sprintf("'%s' = %s", keyOption, value.QuoteText(schemaText(t.keySchema))))
	}
	if len(t.history.ids) > 0 {
		options = append(options, fmt.Sprintf("'%s' = '%s'", idsOption, t.history.idsText()))
	}
	if t.history.pasts != nil {
		options = append(options, fmt.Sprintf("'%s' = %s", pastsOption, value.QuoteText(t.history.pasts.text())))
	}
	if t.KeyCopies != nil {
		list, _ := json.Marshal(t.KeyCopies) // texts cannot fail
		options = append(options, fmt.Sprintf("'%s' = %s", copiesOption, value.QuoteText(string(list))))
	}
	return fmt.Sprintf("CREATE TEMPORARY TABLE %s (%s) WITH (%s);", QuoteTopic(t.Name), strings.Join(columns, ", "), strings.Join(options, ", "))
}

// Describing returns the table of a topic whose values will have some fields.
func Describing(topic string, fields []value.Field, key value.Type) *Table {
	return newTable(topic, fields, key, value.Of(value.String))
}

// Frozen is a Catalog that asks no cluster.
type Frozen []*Table

// Thaw parses the results of Table.Frozen, for a plan with a version.
func Thaw(text string, version planversion.Version) (_ Frozen, err error) {
	defer syntax.Catch(&err)
	statements, err := syntax.Parse(text)
	if err != nil {
		return nil, err
	}
	var all Frozen
	for _, statement := range statements {
		d, isDeclaration := statement.(*syntax.Declaration)
		if !isDeclaration || d.Key != nil || d.Watermark != nil {
			return nil, syntax.Errorf(statement.At(), "only columns and options can be declared here").Try("put the rest before the query")
		}
		all = append(all, thaw(d, version))
	}
	return all, nil
}

// thaw takes the last _key and _value for the extra columns. Earlier ones are fields.
func thaw(d *syntax.Declaration, version planversion.Version) *Table {
	var fields []value.Field
	for _, c := range d.Columns {
		if c.Computed != nil {
			panic(syntax.Errorf(c.Name.Span, "a computed column cannot be declared here").Try("put it before the query"))
		}
		fields = append(fields, value.Field{Name: c.Name.Text, Type: c.Type})
	}
	take := func(name string) value.Type {
		if last := len(fields) - 1; last >= 0 && fields[last].Name == name {
			t := fields[last].Type
			fields = fields[:last]
			return t
		}
		return value.Of(value.String)
	}
	whole := take(ValueColumn)
	key := take(KeyColumn)
	t := newTable(d.Table.Text, fields, key, whole)
	t.Version = version
	for _, o := range d.Options {
		switch o.Key {
		case payloadOption:
			t.HasPayload = Choose(o, "true", "false") == "true"
		case typesOption:
			t.hasTypes = Choose(o, "true", "false") == "true"
		case sealedOption:
			t.IsSealed = Choose(o, "true", "false") == "true"
		case sharedOption:
			areShared := Choose(o, "true", "false") == "true"
			t.sharesKeys = func() bool { return areShared }
		case keyOption:
			var err error
			if t.keySchema, err = convert.ParseSchema([]byte(o.Value)); err != nil {
				panic(syntax.Errorf(o.Span, "invalid value for '%s'", keyOption).Try("remove the option"))
			}
		case idsOption:
			t.history.setIDs(o)
		case pastsOption:
			t.history.pasts = parsePasts(o, fields)
		case copiesOption:
			if json.Unmarshal([]byte(o.Value), &t.KeyCopies) != nil {
				panic(syntax.Errorf(o.Span, "invalid value for '%s'", copiesOption).Try("remove the option"))
			}
		case schemaOption:
			t.SchemaFormat = schema.Format(Choose(o, string(schema.Avro), string(schema.Protobuf), string(schema.JSON)))
		default:
			t.setOption(o)
		}
	}
	t.Sampled = len(fields)
	return t
}

// Find returns a copy of a topic's table, or nil.
func (f Frozen) Find(name syntax.Name) *Table {
	names := make([]string, len(f))
	for i, t := range f {
		names[i] = t.Name
	}
	if i := name.Find(names); i >= 0 {
		return f[i].Copy()
	}
	return nil
}

// Table implements Catalog.
func (f Frozen) Table(_ context.Context, name syntax.Name) (*Table, error) {
	if t := f.Find(name); t != nil {
		return t, nil
	}
	return nil, syntax.Errorf(name.Span, "the option sql.tables lacks the topic %s", name.Text).Try("remove that option")
}

// Copy returns a table that a declaration can change.
func (t *Table) Copy() *Table {
	c := *t
	c.Columns = slices.Clone(t.Columns)
	return &c
}

// Extend adds the fields that only a newer sample has. A column without a type gets the newer one's.
func (t *Table) Extend(newer *Table) {
	if !slices.ContainsFunc(t.Columns, Column.isField) {
		isSealed := t.IsSealed
		*t = *newer.Copy()
		t.IsSealed = isSealed
		return
	}
	t.notes, t.HasPayload = newer.notes, t.HasPayload || newer.HasPayload
	t.history.extend(newer.history)
	for _, c := range newer.Columns {
		if own := t.Column(c.Name); own == nil {
			t.Columns = slices.Insert(t.Columns, slices.IndexFunc(t.Columns, func(c Column) bool { return c.IsExtra }), c)
		} else if own.Type.Kind == value.JSON {
			own.Type = c.Type
		}
	}
}
