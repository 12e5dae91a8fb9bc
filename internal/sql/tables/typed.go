package tables

// In the plain JSON of a source connector, a decimal is base64 and a time is a number. A header has their types. A decoder writes
// such a field anew, as it does for a value with a schema, and reads the result.
//
// A stored query must keep its meaning when its records begin to have that header: its column for a decimal is a STRING of base64.
// So only a table whose whole sample had the header converts every field. In another table, a field is converted only where
// its column could not take the JSON as it is, as with a declared DECIMAL.
//
// A key's types never change, and the tombstone of an erased key has no header. So the table keeps the schema of its keys.

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// typing is the part of a Decoder or an Unwrapper that applies the types from headers.
type typing struct {
	headers convert.TypeReader
	values  *convert.Values
	writer  jsonWriter

	record     *Record // the one that is being read
	row        *connect.Schema
	isResolved bool            // row is that of the record
	unrenamed  *connect.Schema // the last row that CheckRenames has accepted
}

func (y *typing) begin(r *Record) { y.record, y.isResolved = r, false }

// rowOf returns the schema of the record's row, or nil.
func (y *typing) rowOf(t *Table) *connect.Schema {
	if y.isResolved {
		return y.row
	}
	r := y.record
	y.row, y.isResolved = sourceTypes(&y.headers, t.Name, r).Value, true
	if y.row != nil && t.IsEnvelope {
		after, _ := afterOf(y.row, nil)
		y.row = after.schema
	}
	return y.row
}

// sourceTypes leaves out the types of a query's results, whose JSON needs no conversion.
func sourceTypes(headers *convert.TypeReader, topic string, r *Record) convert.Types {
	t := headers.Types(topic, r.Types, r.Key, r.Value)
	if t.Key != nil && t.Key.Name == wire.QueryKeyType {
		return convert.Types{}
	}
	return t
}

// rewrite returns the JSON of a value in the form that a reader expects. It is valid until the next call.
func (y *typing) rewrite(s *connect.Schema, json []byte) ([]byte, error) {
	if y.values == nil {
		y.values = convert.NewValues()
	}
	v, err := y.values.Value(s, json)
	if err != nil {
		return nil, &Misfit{Problem: "the record does not match the types in the header " + record.TypesHeader}
	}
	y.writer = jsonWriter{b: y.writer.b[:0]}
	if y.writer.write(s, v, nil); y.writer.err != nil {
		return nil, &Misfit{Problem: "the record has " + y.writer.err.Error()}
	}
	return y.writer.b, nil
}

func (d *Decoder) mayHaveTypes() bool {
	return d.typing.record.Types != nil || d.table.hasTypes || d.table.keySchema != nil
}

// withTypes returns the JSON of a column, or of a key or its field, as its types make it.
func (d *Decoder) withTypes(n *node, json []byte) ([]byte, error) {
	var parent *connect.Schema
	switch t := d.table; {
	case json[0] == 'n':
		return json, nil
	case n.parent == &d.key:
		parent = t.keySchema
	case n.parent != &d.field, d.flink.values != nil:
	case t.hasTypes:
		if parent = d.typing.rowOf(t); parent == nil && n.use != nil && n.use.Type.Equal(intervalType) {
			return nil, errNoTypes(n.path) // its microseconds would pass for seconds
		}
	case d.typing.record.Types != nil && n.use != nil && mayNeedTypes(json, &n.use.Type):
		parent = d.typing.rowOf(t)
	}
	if parent == nil {
		return json, nil
	}
	if n.typedIn != parent {
		n.typedIn, n.typedAs = parent, d.conversionOf(n, parent)
	}
	if n.typedAs == nil {
		return json, nil
	}
	text, err := d.typing.rewrite(n.typedAs, json)
	if err == nil && debezium.Logical(n.typedAs) == "interval" && n.use != nil && n.use.Type.Kind.IsNumber() {
		if iso := string(unquoted(text)); isoInterval.MatchString(iso) {
			text = []byte(intervalSeconds(iso))
		}
	}
	return text, err
}

func errNoTypes(path []string) *Misfit {
	return &Misfit{
		Problem: "the record lacks the header " + record.TypesHeader + ", unlike the others, so its " + PathText(path) + " has no type",
		Remedy:  "leave the column out, or create the query again, which takes a new sample",
	}
}

// mayNeedTypes spares most fields of a table without types a look at the header.
func mayNeedTypes(json []byte, t *value.Type) bool {
	if isNumber := json[0] == '-' || json[0] >= '0' && json[0] <= '9'; isNumber {
		return isTemporal(t.Kind) || t.Equal(intervalType)
	}
	return t.Kind.IsNumber() || t.Kind == value.Array
}

func isTemporal(k value.Kind) bool { return k.IsTime() || k == value.Time }

// conversionOf returns the schema by which a field of a struct is converted, or nil if its JSON is read as it is.
func (d *Decoder) conversionOf(n *node, parent *connect.Schema) *connect.Schema {
	i := parent.Field(n.name)
	if i < 0 {
		i = slices.IndexFunc(parent.Fields, func(f connect.Field) bool { return strings.EqualFold(f.Name, n.name) })
	}
	if i < 0 {
		return nil
	}
	s := parent.Fields[i].Schema
	convertsAll := d.table.hasTypes || n.parent == &d.key
	if convertsAll && hasOwnForm(s) && !n.wantsNumberFor(s) || n.use != nil && needsConversion(s, &n.use.Type) {
		return s
	}
	return nil
}

// wantsNumberFor reports whether a declaration asks for the number that stands for a time.
func (n *node) wantsNumberFor(s *connect.Schema) bool {
	return n.isDeclared && n.use != nil && n.use.Type.Kind.IsNumber() && isTemporal(logicalKind(s))
}

// hasOwnForm reports whether plain JSON may have a value in another form than readers expect. An array can spell a placeholder.
func hasOwnForm(s *connect.Schema) bool {
	if s.Type == connect.TypeStruct && logicalKind(s) == value.Null {
		return slices.ContainsFunc(s.Fields, func(f connect.Field) bool { return hasOwnForm(f.Schema) })
	}
	return logicalKind(s) != value.Null || s.Type == connect.TypeArray || s.Type == connect.TypeMap
}

// needsConversion reports whether a column has the type that a schema stands for, and not that of its JSON.
func needsConversion(s *connect.Schema, t *value.Type) bool {
	switch kind := logicalKind(s); {
	case s != nil && s.Type == connect.TypeArray && t.Kind == value.Array:
		return needsConversion(s.Items, t.Item)
	case debezium.Logical(s) == "interval":
		return t.Equal(intervalType)
	case kind == value.Decimal:
		return t.Kind.IsNumber()
	default:
		return isTemporal(kind) && isTemporal(t.Kind)
	}
}

// wholeKeyWithTypes is withTypes for all of a key.
func (d *Decoder) wholeKeyWithTypes(text []byte) ([]byte, error) {
	s, n := d.table.keySchema, &d.key
	if s == nil || n.wantsNumberFor(s) || s.Type == connect.TypeStruct && n.use.Type.Kind == value.String {
		return text, nil
	}
	return d.typing.rewrite(s, text)
}

// sampleTypes returns the schemas of the sampled records, and that of their keys if it has logical types. It returns nil unless each
// value has them, and they say more than the JSON does, or soon may because they are those of change events.
func sampleTypes(topic string, sample []Record) (all []convert.Types, key *connect.Schema) {
	var headers convert.TypeReader
	var keyText string
	isNeeded, checked := false, map[convert.Types]bool{}
	for _, r := range sample {
		t := sourceTypes(&headers, topic, &r)
		if r.Value != nil && (t.Value == nil || t.Value.Type != connect.TypeStruct || logicalKind(t.Value) != value.Null) {
			return nil, nil
		}
		if all = append(all, t); checked[t] {
			continue
		}
		checked[t] = true
		isNeeded = isNeeded || hasLogicalType(t.Value) || t.Value != nil && strings.HasSuffix(t.Value.Name, ".Envelope")
		if !hasLogicalType(t.Key) {
			continue
		}
		text := schemaText(t.Key)
		if key != nil && text != keyText {
			return nil, nil
		}
		key, keyText = t.Key, text
	}
	if !isNeeded {
		return nil, nil
	}
	return all, key
}

func hasLogicalType(s *connect.Schema) bool {
	isInField := func(f connect.Field) bool { return hasLogicalType(f.Schema) }
	return s != nil && (logicalKind(s) != value.Null || hasLogicalType(s.Items) || slices.ContainsFunc(s.Fields, isInField))
}

func schemaText(s *connect.Schema) string {
	text, _ := convert.AppendSchema(nil, s) // only a default can fail
	return string(text)
}

// addTyped adds a sample that sampleTypes has accepted.
func (in *inference) addTyped(sample []Record, all []convert.Types) {
	for i, t := range all {
		if t.Value == nil {
			continue
		}
		if row, hasRow := afterOf(t.Value, nil); hasRow && (content{text: sample[i].Value}).isChange() {
			in.isEnvelope, t.Value = true, row.schema
		}
		in.addSchema(&in.values, t.Value)
	}
}

// HasTypes reports whether the table's values are plain JSON whose types are in a header.
func (t *Table) HasTypes() bool { return t.hasTypes }

// KeySchema returns the schema of the keys' plain JSON, if the table HasTypes and they have a decimal or a time.
// Otherwise, it returns nil.
func (t *Table) KeySchema() *connect.Schema { return t.keySchema }

// TypedRow is like Row for a table that HasTypes. It gives decimals and times the forms that they have in the results of queries.
func (u *Unwrapper) TypedRow(r *Record) ([]byte, error) {
	text := jsonscan.Trim(r.Value)
	if u.table.IsEnvelope {
		text = jsonscan.Member(text, "after")
	}
	u.typing.begin(r)
	if row := u.typing.rowOf(u.table); row != nil {
		return u.typing.rewrite(row, text)
	}
	for _, c := range u.table.Columns {
		if c.isField() && !slices.Contains([]value.Kind{value.Bigint, value.Double, value.String, value.Boolean}, c.Type.Kind) {
			return nil, errNoTypes([]string{c.Name})
		}
	}
	return text, nil
}
