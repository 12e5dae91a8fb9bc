// Package flink gives the tables of a Flink script their meaning: which topic each one is, how its records are encoded, and where a
// query starts in it. A table that is read becomes a declaration. One that is written encodes the results as Flink would, because
// its readers stay the same.
//
// An option is honoured, or has no effect on the records, or is rejected by its name. The functions that say so panic with a *syntax.Error.
package flink

import (
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Table is CREATE TABLE … WITH ('connector' = 'kafka' …), or 'upsert-kafka'. It does not change.
type Table struct {
	Written  *syntax.Declaration
	Topic    string
	IsUpsert bool
	// Fields has the columns that are neither computed nor metadata.
	Fields     []syntax.Column
	Key, Value Part

	Start       Start
	IdleTimeout time.Duration
	// Brokers and Registries have the options with addresses. Gregor only checks them.
	Brokers, Registries []syntax.Option

	keyFields []syntax.Name
	keyPrefix string
	exceptKey bool            // the values lack the fields of the key
	unused    []syntax.Option // those that a stored query does without
	bounded   *syntax.Option
}

// Part is the key or the value of a table's records.
type Part struct {
	Format string // empty if the records have no key
	Fields []Field
	// IsISO means that times in JSON have a T, and not a space.
	IsISO bool
	// These are the options of JSON that have such names.
	IgnoresErrors, FailsOnMissing, IncludesSchema bool

	option    syntax.Option // that has the format
	readsTree bool          // see read_json.go
	// A key's bytes decide its partition, so its numbers have Java's notation.
	isKey, hasPlainDecimals bool
}

// Field is a column as a Part has it.
type Field struct {
	value.Field
	Spelling syntax.Spelling
	Column   int // in Table.Fields
}

// Name returns what statements call the table.
func (t *Table) Name() string { return t.Written.Table.Text }

// New checks a declaration. Without columns, as for CREATE TABLE … AS, it checks only the options.
func New(d *syntax.Declaration, version planversion.Version) *Table {
	t := &Table{Written: d, keyFields: d.Key}
	for _, c := range d.Columns {
		if c.Computed == nil && c.Metadata == nil {
			c.Type = withUsualSizes(c.Type)
			if version.Has(planversion.FlinkPrecisions) {
				c.Type = c.Spelling.Narrow(c.Type)
			}
			c.Spelling.IsRequired = c.Spelling.IsRequired || slices.ContainsFunc(d.Key, func(key syntax.Name) bool { return key.Text == c.Name.Text })
			t.Fields = append(t.Fields, c)
		}
	}
	t.setOptions()
	t.checkKey()
	if d.Columns != nil {
		t.splitFields()
		t.Source() // it checks the metadata columns
	}
	return t
}

// withUsualSizes gives a DECIMAL without a size that of Flink.
func withUsualSizes(t value.Type) value.Type {
	const usualPrecision = 10
	if t.IsUnscaled() {
		t.Precision = usualPrecision
	}
	if t.Item != nil {
		t.Item = new(withUsualSizes(*t.Item))
	}
	t.Fields = slices.Clone(t.Fields)
	for i, f := range t.Fields {
		t.Fields[i].Type = withUsualSizes(f.Type)
	}
	return t
}

// OfResult returns the table of CREATE TABLE … WITH ('connector' = …) AS. Its columns may be nil until they are known.
func OfResult(c *syntax.Create, columns []value.Field, version planversion.Version) *Table {
	d := &syntax.Declaration{Span: c.Span, Table: c.Output, Options: c.Options}
	for _, column := range columns {
		d.Columns = append(d.Columns, syntax.Column{Name: syntax.Name{Span: c.Output.Span, Text: column.Name}, Type: column.Type})
	}
	t := New(d, version)
	for i, column := range columns { // these are no declared types, so a DECIMAL keeps its places
		t.Fields[i].Type = column.Type
	}
	if t.Key.Fields, t.Value.Fields = nil, nil; columns != nil {
		t.splitFields()
	}
	return t
}

func (t *Table) checkKey() {
	at, hasKey := t.Written.Table.Span, t.Written.Key != nil
	switch {
	case t.IsUpsert && (!hasKey || t.Key.Format == ""):
		panic(syntax.Errorf(at, "a table of 'upsert-kafka' needs a PRIMARY KEY and the option 'key.format'"))
	case t.IsUpsert && t.HasChangeEvents():
		panic(syntax.Errorf(t.Value.option.Span, "a table of 'upsert-kafka' cannot have change events"))
	case hasKey && !t.IsUpsert && !t.HasChangeEvents():
		panic(syntax.Errorf(at, "a table with a PRIMARY KEY needs the connector 'upsert-kafka', or a format of change events"))
	case t.Key.Format != "" && t.keyFields == nil:
		panic(syntax.Errorf(t.Key.option.Span, "the option 'key.format' needs the option 'key.fields'"))
	case t.Key.Format == "" && t.exceptKey:
		panic(syntax.Errorf(at, "the value 'EXCEPT_KEY' needs the option 'key.format'"))
	case t.keyPrefix != "" && !t.exceptKey:
		panic(syntax.Errorf(at, "the option 'key.fields-prefix' needs 'value.fields-include' = 'EXCEPT_KEY'"))
	}
}

// splitFields says which columns the keys and the values have.
func (t *Table) splitFields() {
	var names []string
	for _, c := range t.Fields {
		names = append(names, c.Name.Text)
	}
	field := func(column int, prefix string) Field {
		c := t.Fields[column]
		return Field{value.Field{Name: strings.TrimPrefix(c.Name.Text, prefix), Type: c.Type}, c.Spelling, column}
	}
	for _, name := range t.keyFields {
		column := name.Find(names)
		if column < 0 {
			panic(syntax.Errorf(name.Span, "%s has no stored column %s for its key", t.Name(), value.QuoteName(name.Text)))
		} else if t.Key.Format != "" {
			t.Key.Fields = append(t.Key.Fields, field(column, t.keyPrefix))
		}
	}
	for column := range t.Fields {
		if !t.isOnlyInKey(column) {
			t.Value.Fields = append(t.Value.Fields, field(column, ""))
		}
	}
	t.Key.checkRaw()
	t.Value.checkRaw()
}

func (t *Table) isOnlyInKey(column int) bool {
	return t.exceptKey && slices.ContainsFunc(t.Key.Fields, func(f Field) bool { return f.Column == column })
}

// HasChangeEvents reports whether the values are Debezium's.
func (t *Table) HasChangeEvents() bool {
	return t.Value.Format == debeziumJSON || t.Value.Format == debeziumAvro
}

// Stored returns the statement without the options that a query does not use. Some have passwords, and the addresses would be wrong in
// a copy of the cluster.
func (t *Table) Stored(script string) string {
	d := t.Written
	var kept []string
	for _, o := range d.Options {
		if !slices.Contains(t.unused, o) {
			kept = append(kept, script[o.Start:o.End])
		}
	}
	return script[d.Start:d.Options[0].Start] + strings.Join(kept, ", ") + script[d.Options[len(d.Options)-1].End:d.End]
}

// Find returns the table with a name, or nil.
func Find(all []*Table, name syntax.Name) *Table {
	names := make([]string, len(all))
	for i, t := range all {
		names[i] = t.Name()
	}
	if i := name.Find(names); i >= 0 {
		return all[i]
	}
	return nil
}
