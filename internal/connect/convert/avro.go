package convert

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/schema"
)

// Avro and Connect
//
// Avro has fewer types than Connect: it lacks small integers, maps with non-string keys, and names and defaults for
// primitive types. Confluent's converter stores the missing information in Avro schema properties whose names begin
// with "connect.", so that a sink sees the same schema as the source. The constants below are the names that
// Confluent's converter uses.

const (
	avroSpace   = "io.confluent.connect.avro"
	avroStruct  = "ConnectDefault"             // the record for an unnamed struct
	avroEntry   = "MapEntry"                   // the record for an entry in a map with non-string keys
	avroUnion   = avroSpace + ".Union"         // the struct for a union
	avroEnum    = avroSpace + ".Enum"          // the parameter with an enum's name; also prefixes its symbols
	avroDefault = avroSpace + ".field.default" // marks a default that belongs to the field, not to its type

	precisionParameter = "connect.decimal.precision"
	defaultPrecision   = 64
)

// avro implements format.
type avro struct {
	enhanced bool // enums are preserved, and union fields are named after the full names of their types
	metadata bool // what Avro cannot express is stored in schema properties
	scrub    bool // invalid names are sanitized
}

func newAvro(config map[string]string) (format, error) {
	var a avro
	var err error
	if a.enhanced, err = boolOption(config, "enhanced.avro.schema.support", false); err != nil {
		return nil, err
	}
	if a.metadata, err = boolOption(config, "connect.meta.data", true); err != nil {
		return nil, err
	}
	a.scrub, err = boolOption(config, "scrub.invalid.names", false)
	return a, err
}

// Avro returns the Avro schema for values with the schema s, and a function that appends a value in Avro's binary format. The
// value may have a different schema as long as its field types are compatible. The options are the same as in
// Confluent's converter.
func Avro(config map[string]string, s *connect.Schema) (text string, encode func([]byte, *connect.Schema, any) ([]byte, error), err error) {
	a, err := newAvro(config)
	if err != nil {
		return "", nil, err
	}
	if text, err = a.text(s); err != nil {
		return "", nil, err
	}
	parsed, err := schema.Parse(schema.Source{Format: schema.Avro, Text: text})
	if err != nil {
		return "", nil, err
	}
	c, err := a.open(parsed, new(cost))
	if err != nil {
		return "", nil, err
	}
	return text, c.encode, nil
}

// ReadAvro returns the Connect schema for the Avro schema in text, and a function that decodes Avro's binary format.
// The function returns the first value in data, and the rest of data.
func ReadAvro(config map[string]string, text string) (*connect.Schema, func(data []byte) (value any, rest []byte, err error), error) {
	a, err := newAvro(config)
	if err != nil {
		return nil, nil, err
	}
	parsed, err := schema.Parse(schema.Source{Format: schema.Avro, Text: text})
	if err != nil {
		return nil, nil, err
	}
	opened, err := a.open(parsed, new(cost))
	if err != nil {
		return nil, nil, err
	}
	c := opened.(*avroCoder)
	return c.connect, func(data []byte) (any, []byte, error) {
		r := &avroReader{b: data, spent: costOf(data)}
		value, err := c.read(r, c.root, c.connect)
		return value, r.b, err
	}, nil
}

func (avro) name() schema.Format { return schema.Avro }

func (a avro) text(s *connect.Schema) (string, error) {
	text, err := (&avroWriter{a, map[string]*connect.Schema{}}).schema(s)
	return string(text), err
}

// members holds a JSON object as alternating names and values. Values are json.RawMessage, or anything that
// json.Marshal accepts.
type members []any

func (m members) MarshalJSON() ([]byte, error) {
	b := []byte{'{'}
	for i := 0; i < len(m); i += 2 {
		value, err := json.Marshal(m[i+1])
		if err != nil {
			return nil, err
		}
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(appendString(b, m[i].(string)), ':'), value...)
	}
	return append(b, '}'), nil
}

// avroWriter writes an Avro schema.
type avroWriter struct {
	avro
	defined map[string]*connect.Schema // the records defined so far, by full name
}

func (w *avroWriter) schema(s *connect.Schema) (json.RawMessage, error) {
	if s == nil {
		return nil, errors.New("part of the value has no schema")
	}
	if s.Name == avroUnion {
		return w.union(s)
	}
	base, err := w.required(s)
	if err != nil || !s.Optional {
		return base, err
	}
	if s.Default != nil { // a field's default must match the first branch
		return json.Marshal([]any{base, "null"})
	}
	return json.Marshal([]any{"null", base})
}

func (w *avroWriter) union(s *connect.Schema) (json.RawMessage, error) {
	var branches []any
	if s.Optional {
		branches = append(branches, "null")
	}
	for _, f := range s.Fields {
		branch, err := w.required(f.Schema)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		branches = append(branches, branch)
	}
	return json.Marshal(branches)
}

// avroKinds maps simple types to Avro types.
var avroKinds = map[connect.Type]string{
	connect.TypeInt8: "int", connect.TypeInt16: "int", connect.TypeInt32: "int", connect.TypeInt64: "long", connect.TypeFloat32: "float",
	connect.TypeFloat64: "double", connect.TypeBoolean: "boolean", connect.TypeString: "string", connect.TypeBytes: "bytes",
}

// logicalTypes maps the names of logical types to Avro's names.
var logicalTypes = map[string]string{connect.DecimalName: "decimal", connect.DateName: "date", connect.TimeName: "time-millis", connect.TimestampName: "timestamp-millis"}

// required returns the Avro type for the non-null values of a schema.
func (w *avroWriter) required(s *connect.Schema) (json.RawMessage, error) {
	m := members{"type", avroKinds[s.Type]}
	var err error
	switch s.Type {
	case connect.TypeString:
		if name := s.Parameters[avroEnum]; name != "" && w.enhanced {
			m = members{"type", "enum", "name", name, "symbols", enumSymbols(s, avroEnum+".")}
		}
	case connect.TypeBytes:
		if s.Name == connect.DecimalName {
			scale, err := scaleOf(s)
			if err != nil {
				return nil, err
			}
			precision, err := strconv.Atoi(s.Parameters[precisionParameter])
			if err != nil {
				precision = defaultPrecision
			}
			m = append(m, "scale", scale, "precision", precision)
		}
	case connect.TypeArray:
		items, failed := w.schema(s.Items)
		m, err = members{"type", "array", "items", items}, failed
	case connect.TypeMap:
		m, err = w.mapType(s)
	case connect.TypeStruct:
		m, err = w.record(s)
		if len(m) == 0 && err == nil { // already defined
			return json.Marshal(w.fullName(s))
		}
	}
	if err != nil {
		return nil, err
	}
	if w.metadata {
		if m, err = w.annotate(m, s); err != nil {
			return nil, err
		}
	}
	if logical := logicalTypes[s.Name]; logical != "" {
		m = append(m, "logicalType", logical)
	}
	if len(m) == 2 {
		return json.Marshal(m[1])
	}
	return json.Marshal(m)
}

// annotate adds properties for what Avro cannot express.
func (w *avroWriter) annotate(m members, s *connect.Schema) (members, error) {
	if s.Doc != "" {
		m = append(m, "connect.doc", s.Doc)
	}
	if s.Version != 0 {
		m = append(m, "connect.version", s.Version)
	}
	parameters := maps.Clone(s.Parameters)
	delete(parameters, avroDefault)
	if len(parameters) > 0 {
		m = append(m, "connect.parameters", parameters)
	}
	if s.Default != nil && s.Parameters[avroDefault] == "" {
		value, err := avroJSON(s, s.Default)
		if err != nil {
			return nil, fmt.Errorf("invalid default: %w", err)
		}
		m = append(m, "connect.default", value)
	}
	if s.Name != "" {
		m = append(m, "connect.name", s.Name)
	}
	if s.Type == connect.TypeInt8 || s.Type == connect.TypeInt16 {
		m = append(m, "connect.type", typeNames[s.Type])
	}
	return m, nil
}

func (w *avroWriter) mapType(s *connect.Schema) (members, error) {
	values, err := w.schema(s.Items)
	if err != nil {
		return nil, err
	}
	if s.Keys == nil || s.Keys.Type == connect.TypeString && !s.Keys.Optional {
		return members{"type", "map", "values", values}, nil
	}
	keys, err := w.schema(s.Keys)
	if err != nil {
		return nil, err
	}
	entry := members{"type", "record", "name", avroEntry, "namespace", avroSpace, "fields", []members{{"name", "key", "type", keys}, {"name", "value", "type", values}}}
	if space, name := splitName(s.Name); name != "" {
		entry[3], entry[5] = w.valid(name), space
		entry = append(entry, "connect.internal.type", avroEntry)
	}
	return members{"type", "array", "items", entry}, nil
}

// splitName splits a full name into the namespace and the rest.
func splitName(full string) (space, name string) {
	i := strings.LastIndexByte(full, '.')
	return full[:max(i, 0)], full[i+1:]
}

var invalidInNames = regexp.MustCompile(`[^A-Za-z0-9_]`)

// valid returns name, sanitized for Avro and Protobuf if the scrub.invalid.names option is set.
func (a avro) valid(name string) string {
	if !a.scrub {
		return name
	}
	return scrubbed(name)
}

// scrubbed sanitizes a name the same way that Confluent's converters do.
func scrubbed(name string) string {
	name = url.QueryEscape(name)
	if name == "" || !(name[0] >= 'A' && name[0] <= 'Z' || name[0] >= 'a' && name[0] <= 'z') {
		name = "x" + name
	}
	return invalidInNames.ReplaceAllString(name, "_")
}

func (w *avroWriter) fullName(s *connect.Schema) string {
	space, name := splitName(s.Name)
	switch {
	case name == "":
		full := avroSpace + "." + avroStruct
		for i := 2; w.defined[full] != nil && !reflect.DeepEqual(w.defined[full].Fields, s.Fields); i++ {
			full = avroSpace + "." + avroStruct + strconv.Itoa(i)
		}
		return full
	case space == "":
		return w.valid(name)
	}
	return space + "." + w.valid(name)
}

// record returns the definition of a record. It returns nil if the same record is already defined, because an Avro
// schema may define each name only once.
func (w *avroWriter) record(s *connect.Schema) (members, error) {
	full := w.fullName(s)
	if before := w.defined[full]; before != nil {
		if !reflect.DeepEqual(before.Fields, s.Fields) {
			return nil, fmt.Errorf("two structs with different fields are both named %q", full)
		}
		return nil, nil
	}
	w.defined[full] = s
	fields := []members{}
	for _, f := range s.Fields {
		inner, err := w.schema(f.Schema)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		field := members{"name", w.valid(f.Name), "type", inner}
		if doc := s.Parameters[avroSpace+".field.doc."+f.Name]; doc != "" {
			field = append(field, "doc", doc)
		}
		if f.Schema.Default != nil {
			value, err := avroJSON(f.Schema, f.Schema.Default)
			if err != nil {
				return nil, fmt.Errorf("%s: invalid default: %w", f.Name, err)
			}
			field = append(field, "default", value)
		} else if f.Schema.Optional {
			field = append(field, "default", nil)
		}
		fields = append(fields, field)
	}
	space, name := splitName(full)
	m := members{"type", "record", "name", name}
	if space != "" {
		m = append(m, "namespace", space)
	}
	if doc := s.Parameters[avroSpace+".record.doc"]; doc != "" {
		m = append(m, "doc", doc)
	}
	return append(m, "fields", fields), nil
}

// enumSymbols returns an enum's symbols, which are stored as schema parameters.
func enumSymbols(s *connect.Schema, prefix string) []string {
	symbols := []string{}
	for key := range s.Parameters {
		if symbol, ok := strings.CutPrefix(key, prefix); ok {
			symbols = append(symbols, symbol)
		}
	}
	slices.Sort(symbols)
	return symbols
}

// plain returns the wire representation of a decimal number, a date or a time. It returns other values unchanged.
func plain(s *connect.Schema, value any) (any, error) {
	if s == nil {
		return value, nil
	}
	if s.Name == connect.DecimalName {
		d, ok := value.(connect.Decimal)
		if !ok {
			return nil, mismatch(s, value)
		}
		scale, err := scaleOf(s)
		if err != nil {
			return nil, err
		}
		rescaled, exact := Rescale(d, scale)
		if !exact {
			return nil, fmt.Errorf("the decimal number %s has more than %d decimal places", d, scale)
		}
		d = rescaled
		return DecimalBytes(d), nil
	}
	n, ok, err := epochValue(s, value)
	if !ok || err != nil {
		return value, err
	}
	return n, nil
}

// logical is the inverse of plain. It returns values of non-logical types unchanged.
func logical(s *connect.Schema, value any) (any, error) {
	switch v := value.(type) {
	case []byte:
		if s.Name == connect.DecimalName {
			scale, err := scaleOf(s)
			return DecimalOf(v, scale), err
		}
	case int32:
		switch s.Name {
		case connect.DateName:
			return time.UnixMilli(int64(v) * dayMs).UTC(), nil
		case connect.TimeName:
			return time.UnixMilli(int64(v)).UTC(), nil
		}
	case int64:
		if s.Name == connect.TimestampName {
			return time.UnixMilli(v).UTC(), nil
		}
	}
	return value, nil
}

// avroJSON returns a default in the form that Avro schemas use: bytes become a string with one character per byte.
func avroJSON(s *connect.Schema, value any) (any, error) {
	value, err := plain(s, value)
	if err != nil {
		return nil, err
	}
	switch v := value.(type) {
	case []byte:
		runes := make([]rune, len(v))
		for i, b := range v {
			runes[i] = rune(b)
		}
		return string(runes), nil
	case []any:
		list := make([]any, len(v))
		for i, item := range v {
			if list[i], err = avroJSON(itemsOf(s), item); err != nil {
				return nil, err
			}
		}
		return list, nil
	case map[string]any:
		object := map[string]any{}
		for key, item := range v {
			if object[key], err = avroJSON(itemsOf(s), item); err != nil {
				return nil, err
			}
		}
		return object, nil
	case *connect.Struct:
		object := members{}
		for i, f := range v.Schema.Fields {
			item, err := avroJSON(f.Schema, v.Values[i])
			if err != nil {
				return nil, err
			}
			object = append(object, f.Name, item)
		}
		return object, nil
	}
	return value, nil
}

func (a avro) open(s *schema.Schema, kept *cost) (coder, error) {
	c := &avroCoder{avro: a, root: s.Avro()}
	var err error
	c.connect, err = c.schemaOf(c.root, nil)
	*kept += c.spent
	return c, err
}

// avroCoder implements coder.
type avroCoder struct {
	avro
	root    *schema.AvroType
	connect *connect.Schema
	spent   cost // the estimated memory use of the schema

	defaults jsonConverter // converts defaults, and adds up their estimated memory use
}

func (c *avroCoder) record() string          { return c.root.Name() }
func (c *avroCoder) schema() *connect.Schema { return c.connect }

// property reads a property of a type or field, and reports whether it exists.
func (c *avroCoder) property(of interface{ Property(string, any) int }, name string, into any) bool {
	size := of.Property(name, into)
	c.spent += cost(10 * size) // the value may need ten times as much memory as its text
	return size > 0
}

// schemaOf returns the schema for the values of a type. The enclosing types are in outer.
func (c *avroCoder) schemaOf(t *schema.AvroType, outer []*schema.AvroType) (s *connect.Schema, err error) {
	if slices.Contains(outer, t) {
		return nil, fmt.Errorf("the type %s contains itself, which connectors do not support", t.Name())
	}
	if len(outer) > maxNesting {
		return nil, errNesting
	}
	if err := c.spent.add(partCost * (1 + len(t.Symbols()))); err != nil {
		return nil, err
	}
	outer = append(outer[:len(outer):len(outer)], t)
	s = &connect.Schema{Parameters: map[string]string{}}
	logicalType := ""
	c.property(t, "logicalType", &logicalType)
	switch t.Kind() {
	case "null":
		return nil, errors.New("a type whose values are all null is not supported")
	case "boolean":
		s.Type = connect.TypeBoolean
	case "int":
		s.Type = connect.TypeInt32
		small := ""
		c.property(t, "connect.type", &small)
		switch {
		case logicalType == "date":
			s = connect.DateSchema()
		case logicalType == "time-millis":
			s = connect.TimeSchema()
		case small == "int8":
			s.Type = connect.TypeInt8
		case small == "int16":
			s.Type = connect.TypeInt16
		}
	case "long":
		s.Type = connect.TypeInt64
		if logicalType == "timestamp-millis" {
			s = connect.TimestampSchema()
		}
	case "float":
		s.Type = connect.TypeFloat32
	case "double":
		s.Type = connect.TypeFloat64
	case "string":
		s.Type = connect.TypeString
	case "enum":
		s.Type, s.Name = connect.TypeString, t.Name()
		s.Parameters[avroEnum] = t.Name()
		for _, symbol := range t.Symbols() {
			s.Parameters[avroEnum+"."+symbol] = symbol
		}
	case "bytes", "fixed":
		s.Type = connect.TypeBytes
		if scale, precision := 0, defaultPrecision; logicalType == "decimal" {
			c.property(t, "scale", &scale)
			if s = connect.DecimalSchema(scale); c.property(t, "precision", &precision) && precision != defaultPrecision {
				s.Parameters[precisionParameter] = strconv.Itoa(precision)
			}
		}
	case "array":
		items := t.Types()[0]
		if isAvroEntry(items) {
			s.Type = connect.TypeMap
			if s.Keys, err = c.schemaOf(items.Fields()[0].Type(), outer); err == nil {
				s.Items, err = c.schemaOf(items.Fields()[1].Type(), outer)
			}
		} else {
			s.Type = connect.TypeArray
			s.Items, err = c.schemaOf(items, outer)
		}
	case "map":
		s.Type, s.Keys = connect.TypeMap, &connect.Schema{Type: connect.TypeString}
		s.Items, err = c.schemaOf(t.Types()[0], outer)
	case "record":
		s.Type = connect.TypeStruct
		if s.Name = t.Name(); s.Name == avroSpace+"."+avroStruct {
			s.Name = ""
		}
		err = c.fieldsOf(t, s, outer)
	case "union":
		return c.unionOf(t, outer)
	}
	if err != nil {
		return nil, err
	}
	c.readAnnotations(t, s)
	if len(s.Parameters) == 0 {
		s.Parameters = nil
	}
	return s, nil
}

func isAvroEntry(t *schema.AvroType) bool {
	internal := ""
	t.Property("connect.internal.type", &internal)
	return t.Kind() == "record" && (t.Name() == avroSpace+"."+avroEntry || internal == avroEntry) && len(t.Fields()) == 2
}

func (c *avroCoder) fieldsOf(t *schema.AvroType, s *connect.Schema, outer []*schema.AvroType) error {
	doc := ""
	if c.metadata && c.property(t, "doc", &doc) {
		s.Parameters[avroSpace+".record.doc"] = doc
	}
	s.Fields = []connect.Field{}
	for _, f := range t.Fields() {
		inner, err := c.schemaOf(f.Type(), outer)
		if err != nil {
			return fmt.Errorf("%s: %w", f.Name(), err)
		}
		if c.metadata && c.property(f, "doc", &doc) {
			s.Parameters[avroSpace+".field.doc."+f.Name()] = doc
		}
		var value any
		if f.Type().Kind() != "union" && c.property(f, "default", &value) {
			annotated := inner.Default != nil
			if inner.Default = c.defaultOf(inner, value); !annotated && inner.Default != nil {
				if inner.Parameters == nil {
					inner.Parameters = map[string]string{}
				}
				inner.Parameters[avroDefault] = "true"
			}
		}
		s.Fields = append(s.Fields, connect.Field{Name: f.Name(), Schema: inner})
	}
	return nil
}

// unionOf returns an optional schema for a union of null and another type. Any other union becomes a struct with an optional
// field for each type.
func (c *avroCoder) unionOf(t *schema.AvroType, outer []*schema.AvroType) (*connect.Schema, error) {
	s := &connect.Schema{Type: connect.TypeStruct, Name: avroUnion, Fields: []connect.Field{}}
	for _, branch := range t.Types() {
		if branch.Kind() == "null" {
			s.Optional = true
			continue
		}
		inner, err := c.schemaOf(branch, outer)
		if err != nil {
			return nil, err
		}
		inner.Optional = true
		s.Fields = append(s.Fields, connect.Field{Name: c.branchName(branch), Schema: inner})
	}
	if s.Optional && len(s.Fields) == 1 {
		return s.Fields[0].Schema, nil
	}
	return s, nil
}

// branchName returns the name of the field for a union branch.
func (c *avroCoder) branchName(t *schema.AvroType) string {
	_, short := splitName(t.Name())
	switch {
	case t.Kind() != "record" && t.Kind() != "enum":
		return t.Kind()
	case c.enhanced:
		return t.Name()
	}
	return short
}

func (c *avroCoder) readAnnotations(t *schema.AvroType, s *connect.Schema) {
	c.property(t, "connect.version", &s.Version)
	c.property(t, "connect.name", &s.Name)
	if !c.metadata {
		return
	}
	c.property(t, "connect.doc", &s.Doc)
	parameters := map[string]string{}
	if c.property(t, "connect.parameters", &parameters) {
		if s.Parameters == nil {
			s.Parameters = map[string]string{}
		}
		maps.Copy(s.Parameters, parameters)
	}
	var value any
	if c.property(t, "connect.default", &value) {
		s.Default = c.defaultOf(s, value)
	}
}

// defaultOf converts a default value from an Avro schema. It returns nil for defaults that it does not understand.
func (c *avroCoder) defaultOf(s *connect.Schema, value any) any {
	if text, ok := value.(string); ok && s.Type == connect.TypeBytes {
		b := []byte{}
		for _, r := range text {
			b = append(b, byte(r))
		}
		result, err := logical(s, b)
		if err != nil {
			return nil
		}
		return result
	}
	text, err := json.Marshal(value)
	if err != nil {
		return nil
	}
	parsed, err := parseJSON(text)
	if err != nil {
		return nil
	}
	result, err := c.defaults.valueOf(s, parsed)
	if err != nil {
		return nil
	}
	return result
}

func (c *avroCoder) encode(b []byte, s *connect.Schema, value any) ([]byte, error) {
	if c.root.Kind() == "bytes" { // Confluent's serializers write top-level bytes without a length prefix
		content, err := plain(s, value)
		if data, ok := content.([]byte); ok && err == nil {
			return append(b, data...), nil
		}
	}
	return c.append(b, c.root, s, value)
}

func (c *avroCoder) append(b []byte, t *schema.AvroType, s *connect.Schema, value any) (_ []byte, err error) {
	if value == nil && s != nil {
		value = s.Default
	}
	if t.Kind() == "union" {
		return c.appendBranch(b, t, s, value)
	}
	if value == nil {
		if t.Kind() == "null" {
			return b, nil
		}
		return nil, errNull
	}
	if value, err = plain(s, value); err != nil {
		return nil, err
	}
	switch v := value.(type) {
	case bool:
		if t.Kind() == "boolean" {
			if v {
				return append(b, 1), nil
			}
			return append(b, 0), nil
		}
	case int8, int16, int32, int64:
		n := reflect.ValueOf(v).Int()
		switch {
		case t.Kind() == "int" && n != int64(int32(n)):
			return nil, fmt.Errorf("the number %d is out of range for the Avro type int", n)
		case t.Kind() == "int" || t.Kind() == "long":
			return binary.AppendVarint(b, n), nil
		}
	case float32:
		switch t.Kind() {
		case "float":
			return binary.LittleEndian.AppendUint32(b, math.Float32bits(v)), nil
		case "double":
			return binary.LittleEndian.AppendUint64(b, math.Float64bits(float64(v))), nil
		}
	case float64:
		if t.Kind() == "double" {
			return binary.LittleEndian.AppendUint64(b, math.Float64bits(v)), nil
		}
	case string:
		switch t.Kind() {
		case "string":
			return append(binary.AppendVarint(b, int64(len(v))), v...), nil
		case "enum":
			i := slices.Index(t.Symbols(), v)
			if i < 0 {
				return nil, fmt.Errorf("%q is not a value of the enum %s", v, t.Name())
			}
			return binary.AppendVarint(b, int64(i)), nil
		}
	case []byte:
		switch t.Kind() {
		case "bytes":
			return append(binary.AppendVarint(b, int64(len(v))), v...), nil
		case "fixed":
			return appendFixed(b, t, s, v)
		}
	case []any:
		if t.Kind() == "array" {
			return appendBlock(b, len(v), func(b []byte, i int) ([]byte, error) { return c.append(b, t.Types()[0], itemsOf(s), v[i]) })
		}
	case map[string]any, map[any]any:
		return c.appendMap(b, t, s, v)
	case *connect.Struct:
		if t.Kind() == "record" {
			return c.appendRecord(b, t, v)
		}
	}
	return nil, fmt.Errorf("a value of type %T does not match the Avro type %s", value, cmp.Or(t.Name(), t.Kind()))
}

// appendFixed appends bytes, or a decimal number. It sign-extends a number that is shorter than the fixed size.
func appendFixed(b []byte, t *schema.AvroType, s *connect.Schema, v []byte) ([]byte, error) {
	size := t.Size()
	if s != nil && s.Name == connect.DecimalName && len(v) < size {
		fill := byte(0)
		if v[0] >= 0x80 {
			fill = 0xff
		}
		for range size - len(v) {
			b = append(b, fill)
		}
	} else if len(v) != size {
		return nil, fmt.Errorf("the type %s needs %d bytes, but the value has %d", t.Name(), size, len(v))
	}
	return append(b, v...), nil
}

// appendBlock appends the elements of an array or a map.
func appendBlock(b []byte, n int, item func(b []byte, i int) ([]byte, error)) (_ []byte, err error) {
	if n > 0 {
		b = binary.AppendVarint(b, int64(n))
		for i := range n {
			if b, err = item(b, i); err != nil {
				return nil, fmt.Errorf("[%d]: %w", i, err)
			}
		}
	}
	return append(b, 0), nil
}

// appendMap appends a map value. Depending on t, it writes an Avro map, an array of entries, or an Avro record whose
// fields are the entries. It sorts the entries so that equal maps have equal encodings. Otherwise, Kafka records with
// the same map as their key could go to different partitions.
func (c *avroCoder) appendMap(b []byte, t *schema.AvroType, s *connect.Schema, value any) ([]byte, error) {
	object, isObject := value.(map[string]any)
	switch {
	case t.Kind() == "record" && isObject:
		for _, f := range t.Fields() {
			var err error
			if b, err = c.append(b, f.Type(), itemsOf(s), object[f.Name()]); err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name(), err)
			}
		}
		return b, nil
	case t.Kind() == "map" && isObject:
		keys := slices.Sorted(maps.Keys(object))
		return appendBlock(b, len(keys), func(b []byte, i int) ([]byte, error) {
			b = append(binary.AppendVarint(b, int64(len(keys[i]))), keys[i]...)
			return c.append(b, t.Types()[0], itemsOf(s), object[keys[i]])
		})
	case t.Kind() != "array" || !isAvroEntry(t.Types()[0]):
		return nil, mismatch(&connect.Schema{Type: connect.TypeMap}, value)
	}
	fields := t.Types()[0].Fields()
	var keySchema *connect.Schema
	if s != nil {
		keySchema = s.Keys
	}
	var entries []string
	for _, key := range reflect.ValueOf(value).MapKeys() {
		entry, err := c.append(nil, fields[0].Type(), keySchema, key.Interface())
		if err == nil {
			entry, err = c.append(entry, fields[1].Type(), itemsOf(s), reflect.ValueOf(value).MapIndex(key).Interface())
		}
		if err != nil {
			return nil, fmt.Errorf("%v: %w", key, err)
		}
		entries = append(entries, string(entry))
	}
	slices.Sort(entries)
	return appendBlock(b, len(entries), func(b []byte, i int) ([]byte, error) { return append(b, entries[i]...), nil })
}

func (c *avroCoder) appendRecord(b []byte, t *schema.AvroType, v *connect.Struct) (_ []byte, err error) {
	own := v.Schema.Fields
	for i, f := range t.Fields() {
		if i >= len(own) || c.valid(own[i].Name) != f.Name() { // the Avro type was not derived from this schema
			i = slices.IndexFunc(own, func(one connect.Field) bool { return c.valid(one.Name) == f.Name() })
		}
		if i < 0 {
			b, err = c.append(b, f.Type(), nil, nil)
		} else {
			b, err = c.append(b, f.Type(), own[i].Schema, v.Values[i])
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name(), err)
		}
	}
	return b, nil
}

// appendBranch appends a union value. It uses the first type that accepts the value.
func (c *avroCoder) appendBranch(b []byte, t *schema.AvroType, s *connect.Schema, value any) ([]byte, error) {
	wanted := ""
	if u, ok := value.(*connect.Struct); ok && u.Schema.Name == avroUnion {
		value = nil
		for i, f := range u.Schema.Fields {
			if u.Values[i] != nil {
				wanted, s, value = f.Name, f.Schema, u.Values[i]
			}
		}
	}
	failure := errNull
	for i, branch := range t.Types() {
		if (value == nil) != (branch.Kind() == "null") || wanted != "" && wanted != c.branchName(branch) {
			continue
		}
		result, err := c.append(binary.AppendVarint(b, int64(i)), branch, s, value)
		if err == nil {
			return result, nil
		}
		failure = err
	}
	return nil, failure
}

func (c *avroCoder) decode(data []byte) (any, error) {
	if c.root.Kind() == "bytes" {
		return logical(c.connect, data)
	}
	r := &avroReader{b: data, spent: costOf(data)}
	value, err := c.read(r, c.root, c.connect)
	if err == nil && len(r.b) > 0 {
		err = fmt.Errorf("%d trailing bytes after the value", len(r.b))
	}
	return value, err
}

var errTruncated = errors.New("the value is corrupt or does not match its schema")

// avroReader reads primitive values.
type avroReader struct {
	b     []byte
	spent cost
}

func (r *avroReader) take(n int64) ([]byte, error) {
	if n < 0 || n > int64(len(r.b)) {
		return nil, errTruncated
	}
	taken := r.b[:n:n]
	r.b = r.b[n:]
	return taken, nil
}

func (r *avroReader) long() (int64, error) {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		return 0, errTruncated
	}
	r.b = r.b[n:]
	return v, nil
}

func (r *avroReader) bytes() ([]byte, error) {
	n, err := r.long()
	if err != nil {
		return nil, err
	}
	return r.take(n)
}

// blocks calls item for each element of an array or a map.
func (r *avroReader) blocks(item func() error) error {
	for {
		n, err := r.long()
		if err == nil && n < 0 { // the size of the block follows
			n = -n
			_, err = r.long()
		}
		if err != nil || n == 0 {
			return err
		}
		for ; n != 0; n-- {
			if err := r.spent.add(fieldCost); err != nil { // the data size does not bound n: some types take zero bytes
				return err
			}
			if err := item(); err != nil {
				return err
			}
		}
	}
}

// read reads a value. The schema is the one that schemaOf returns for the type.
func (c *avroCoder) read(r *avroReader, t *schema.AvroType, s *connect.Schema) (value any, err error) {
	switch t.Kind() {
	case "null":
		return nil, nil
	case "boolean":
		b, err := r.take(1)
		return err == nil && b[0] != 0, err
	case "int", "long":
		n, err := r.long()
		if err != nil {
			return nil, err
		}
		switch s.Type {
		case connect.TypeInt8:
			return int8(n), nil
		case connect.TypeInt16:
			return int16(n), nil
		case connect.TypeInt32:
			return logical(s, int32(n))
		}
		return logical(s, n)
	case "float":
		b, err := r.take(4)
		if err != nil {
			return nil, err
		}
		return math.Float32frombits(binary.LittleEndian.Uint32(b)), nil
	case "double":
		b, err := r.take(8)
		if err != nil {
			return nil, err
		}
		return math.Float64frombits(binary.LittleEndian.Uint64(b)), nil
	case "string":
		b, err := r.bytes()
		return string(b), err
	case "enum":
		i, err := r.long()
		if err != nil || i < 0 || i >= int64(len(t.Symbols())) {
			return nil, errTruncated
		}
		return t.Symbols()[i], nil
	case "bytes", "fixed":
		var b []byte
		if t.Kind() == "fixed" {
			b, err = r.take(int64(t.Size()))
		} else {
			b, err = r.bytes()
		}
		if err != nil {
			return nil, err
		}
		return logical(s, b)
	case "record":
		if err := r.spent.add(fieldCost * (1 + len(s.Fields))); err != nil {
			return nil, err
		}
		result := connect.NewStruct(s)
		for i, f := range t.Fields() {
			if result.Values[i], err = c.read(r, f.Type(), s.Fields[i].Schema); err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name(), err)
			}
		}
		return result, nil
	case "union":
		return c.readBranch(r, t, s)
	}
	return c.readItems(r, t, s)
}

func (c *avroCoder) readBranch(r *avroReader, t *schema.AvroType, s *connect.Schema) (any, error) {
	i, err := r.long()
	if err != nil || i < 0 || i >= int64(len(t.Types())) {
		return nil, errTruncated
	}
	branch := t.Types()[i]
	if branch.Kind() == "null" {
		return nil, nil
	}
	field, others := 0, 0 // the branch's index among the non-null branches, and how many of those there are
	for j, other := range t.Types() {
		if other.Kind() != "null" {
			others++
			if j < int(i) {
				field++
			}
		}
	}
	if others == 1 && len(t.Types()) == 2 {
		return c.read(r, branch, s)
	}
	if err := r.spent.add(fieldCost * others); err != nil {
		return nil, err
	}
	result := connect.NewStruct(s)
	result.Values[field], err = c.read(r, branch, s.Fields[field].Schema)
	return result, err
}

// readItems reads an array or a map.
func (c *avroCoder) readItems(r *avroReader, t *schema.AvroType, s *connect.Schema) (any, error) {
	items := t.Types()[0]
	if s.Type == connect.TypeArray {
		list := []any{}
		err := r.blocks(func() error {
			item, err := c.read(r, items, s.Items)
			list = append(list, item)
			return err
		})
		return list, err
	}
	entries := map[any]any{}
	err := r.blocks(func() (err error) {
		key, values := any(nil), items
		if t.Kind() == "map" {
			var name []byte
			name, err = r.bytes()
			key = string(name)
		} else {
			values = items.Fields()[1].Type()
			key, err = c.read(r, items.Fields()[0].Type(), s.Keys)
		}
		if err == nil && (key == nil || !reflect.TypeOf(key).Comparable()) {
			err = fmt.Errorf("a key of type %T is not supported", key)
		}
		if err == nil {
			entries[key], err = c.read(r, values, s.Items)
		}
		return err
	})
	if err != nil || s.Keys.Type != connect.TypeString {
		return entries, err
	}
	object := make(map[string]any, len(entries))
	for key, value := range entries {
		object[key.(string)] = value
	}
	return object, nil
}
