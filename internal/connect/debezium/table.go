package debezium

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf16"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/tabletopic"
)

// Definition is a table as the database describes it.
type Definition struct {
	Container, Name string
	// Ancestors are the qualified names of the tables that this one is a partition or a child of. Their masks apply to
	// it too.
	Ancestors []string
	Columns   []connect.Field
	Lengths   []int // for each column, the most characters that it can hold, or 0; may be nil
	Fillings  []any // for each column, the result of Past.Apply; may be nil
	Key       []string
}

// Table describes the records for the rows of a table.
type Table struct {
	Topic    string
	Row      *connect.Schema
	name     string
	key      *connect.Schema // nil if the table has no primary key
	columns  []int           // the indexes of the primary key columns in Row
	envelope *connect.Schema
	rewrites []rewrite
}

// rewrite changes the values of a column as the connector's options demand.
type rewrite struct {
	column int
	change func(any) any
	hides  bool
}

// invalidTopic matches characters that are not allowed in topic names.
var invalidTopic = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`[^a-zA-Z0-9._-]`)
})

// TopicOf returns the topic for a table, such as public.orders, before any transformation.
func TopicOf(config connect.Config, table string) string { return DescribeTopic(config, table).Topic }

// DescribeTopic is like TopicOf, and also says how the topic has got its name.
func DescribeTopic(config connect.Config, table string) tabletopic.Table {
	if topic := tabletopic.Map(config)[table]; topic != "" {
		return tabletopic.Table{Name: table, Topic: topic, IsMapped: true}
	}
	exact := config["topic.prefix"] + "." + table
	return tabletopic.Table{Name: table, Topic: tabletopic.Legal(exact), Exact: exact}
}

// TableName is a table, and its schema or database.
type TableName struct{ Container, Table string }

func (n TableName) String() string { return n.Container + "." + n.Table }

// NameOf returns the table of a change record's value, or zero for any other value. It does not allocate.
func NameOf(value any) (name TableName) {
	envelope, _ := value.(*connect.Struct)
	if envelope == nil || envelope.Schema.Field("source") < 0 {
		return name
	}
	origin, _ := envelope.Get("source").(*connect.Struct)
	if origin == nil {
		return name
	}
	for i, field := range origin.Schema.Fields {
		switch field.Name {
		case "db", "schema": // the schema comes later
			name.Container, _ = origin.Values[i].(string)
		case "table":
			name.Table, _ = origin.Values[i].(string)
		}
	}
	return name
}

// NewTable is Define for a table that has only columns and a primary key.
func (c *Changes) NewTable(container, name string, columns []connect.Field, key []string) (*Table, error) {
	return c.Define(Definition{Container: container, Name: name, Columns: columns, Key: key})
}

// Define returns the description of a table's records. The fields of Row are in the order of d.Columns.
func (c *Changes) Define(d Definition) (*Table, error) {
	if c.invalid != nil {
		return nil, c.invalid
	}
	t := &Table{Topic: TopicOf(c.config, d.Container+"."+d.Name), name: d.Container + "." + d.Name}
	schemaName := func(suffix string) string {
		return adjust(Mode(c.config, "schema.name.adjustment.mode"), t.Topic+suffix, true)
	}
	t.Row = &connect.Schema{Type: connect.TypeStruct, Optional: true, Name: schemaName(".Value")}
	for i, column := range d.Columns {
		name := adjust(Mode(c.config, "field.name.adjustment.mode"), column.Name, false)
		if other := t.Row.Field(name); other >= 0 {
			return nil, fmt.Errorf("the columns %s and %s of %s both become the field %s; set field.name.adjustment.mode=avro_unicode", d.Columns[other].Name, column.Name, t.name, name)
		}
		schema, err := c.addRewrites(t, d, i)
		if err == nil && d.Fillings != nil && d.Fillings[i] != nil {
			schema, err = t.withFilling(i, schema, d.Fillings[i])
		}
		if err != nil {
			return nil, fmt.Errorf("column %s of %s: %w", column.Name, t.name, err)
		}
		t.Row.Fields = append(t.Row.Fields, connect.Field{Name: name, Schema: schema})
	}
	if len(d.Key) > 0 {
		t.key = &connect.Schema{Type: connect.TypeStruct, Name: schemaName(".Key")}
	}
	for _, column := range d.Key {
		i := slices.IndexFunc(d.Columns, func(f connect.Field) bool { return f.Name == column })
		if i < 0 {
			return nil, fmt.Errorf("the column %s of %s is excluded, but it is part of the primary key", column, t.name)
		}
		t.columns = append(t.columns, i)
		t.key.Fields = append(t.key.Fields, t.Row.Fields[i])
	}
	t.envelope = &connect.Schema{
		Type: connect.TypeStruct, Name: schemaName(".Envelope"), Version: 2,
		Fields: []connect.Field{
			{Name: "before", Schema: t.Row}, {Name: "after", Schema: t.Row}, {Name: "source", Schema: c.origin},
			{Name: "transaction", Schema: transactionSchema}, Field("op", connect.TypeString),
			Optional("ts_ms", connect.TypeInt64), Optional("ts_us", connect.TypeInt64), Optional("ts_ns", connect.TypeInt64),
		},
	}
	c.keepSchemas(t)
	return t, nil
}

// keepSchemas gives a table its earlier schemas if they have not changed. Converters keep what they derive from a schema by
// its address, and an incremental snapshot defines its table again for each chunk.
func (c *Changes) keepSchemas(t *Table) {
	earlier := c.defined[t.name]
	if earlier != nil && reflect.DeepEqual(earlier.envelope, t.envelope) && reflect.DeepEqual(earlier.key, t.key) {
		t.Row, t.key, t.envelope = earlier.Row, earlier.key, earlier.envelope
	}
	c.defined[t.name] = t
}

// binaryEncodings has the values of binary.handling.mode that turn bytes into strings.
var binaryEncodings = map[string]func([]byte) string{
	"base64": base64.StdEncoding.EncodeToString, "base64-url-safe": base64.URLEncoding.EncodeToString, "hex": hex.EncodeToString,
}

// encodeBytes returns the schema of a binary column as strings, and a function that converts its values. The function is
// nil for other columns.
func encodeBytes(s *connect.Schema, encode func([]byte) string) (*connect.Schema, func(any) any) {
	if s.Type == connect.TypeArray {
		items, change := encodeBytes(s.Items, encode)
		return forItems(s, items, change)
	}
	if s.Type != connect.TypeBytes || s.Name != "" {
		return s, nil
	}
	change := func(value any) any {
		if b, ok := value.([]byte); ok {
			return encode(b)
		}
		return value
	}
	return &connect.Schema{Type: connect.TypeString, Optional: s.Optional, Default: change(s.Default)}, change
}

// forItems extends a change of an array's items, which can be nil, to the array.
func forItems(array, items *connect.Schema, change func(any) any) (*connect.Schema, func(any) any) {
	if change == nil {
		return array, nil
	}
	each := func(value any) any {
		list, ok := value.([]any)
		if !ok {
			return nil
		}
		changed := make([]any, len(list))
		for i, item := range list {
			changed[i] = change(item)
		}
		return changed
	}
	return &connect.Schema{Type: connect.TypeArray, Optional: array.Optional, Items: items, Default: each(array.Default)}, each
}

// addRewrites applies binary.handling.mode and the masks to a column, and returns the resulting schema.
func (c *Changes) addRewrites(t *Table, d Definition, column int) (*connect.Schema, error) {
	name, schema, length := d.Columns[column].Name, d.Columns[column].Schema, 0
	if d.Lengths != nil {
		length = d.Lengths[column]
	}
	if encode := binaryEncodings[Mode(c.config, "binary.handling.mode")]; encode != nil {
		if encoded, change := encodeBytes(schema, encode); change != nil {
			schema, length = encoded, 0
			t.rewrites = append(t.rewrites, rewrite{column: column, change: change})
		}
	}
	for _, m := range c.masks {
		if !slices.ContainsFunc(append([]string{t.name}, d.Ancestors...), func(table string) bool { return matches(m.columns, table+"."+name) }) {
			continue
		}
		masked, change, err := m.apply(schema, length, slices.Contains(d.Key, name))
		if change != nil {
			t.rewrites = append(t.rewrites, rewrite{column, change, true})
		}
		return masked, err
	}
	return schema, nil
}

// rewrite changes a row and a key in place. Either can be nil. It leaves placeholders alone, so that they do not look
// like values.
func (c *Changes) rewrite(t *Table, row, key *connect.Struct) {
	for _, r := range t.rewrites {
		if row != nil && !c.Placeholder.Is(row.Values[r.column]) {
			row.Values[r.column] = r.change(row.Values[r.column])
		}
		if i := slices.Index(t.columns, r.column); i >= 0 && key != nil {
			key.Values[i] = r.change(key.Values[i])
		}
	}
}

// Complete replaces a placeholder in the new row of a record with the column's value, which it masks.
func (t *Table) Complete(row *connect.Struct, column int, value any) {
	for _, r := range t.rewrites {
		if r.column == column {
			value = r.change(value)
		}
	}
	row.Values[column] = value
}

// Key returns the primary key of a row. It returns nil if the table has none, or if the row lacks part of the key: with
// REPLICA IDENTITY USING INDEX, PostgreSQL only sends the columns of that index for an old row.
func (t *Table) Key(row *connect.Struct) any {
	if t.key == nil || row == nil {
		return nil
	}
	key := connect.NewStruct(t.key)
	for i, column := range t.columns {
		if key.Values[i] = row.Values[column]; key.Values[i] == nil && !t.key.Fields[i].Schema.Optional {
			return nil
		}
	}
	return key
}

// adjust makes a name valid in Avro, if the mode is "avro" or "avro_unicode". The name of a schema can contain dots.
func adjust(mode, name string, dots bool) string {
	if mode != "avro" && mode != "avro_unicode" {
		return name
	}
	var b strings.Builder
	for i, u := range utf16.Encode([]rune(name)) {
		letter, digit := u >= 'a' && u <= 'z' || u >= 'A' && u <= 'Z', u >= '0' && u <= '9'
		switch {
		case letter || i > 0 && (digit || dots && u == '.'):
			b.WriteByte(byte(u))
		case mode == "avro_unicode":
			fmt.Fprintf(&b, "_u%04x", u)
		case digit:
			b.WriteString("_" + string(rune(u)))
		default:
			b.WriteByte('_')
		}
	}
	return b.String()
}
