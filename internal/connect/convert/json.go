package convert

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/connect"
)

const (
	// maxSchemas is the number of schemas that a converter caches.
	maxSchemas = 1000
	// maxBuffer is the size in bytes of the largest buffer that a converter reuses.
	maxBuffer = 256 << 10
)

var (
	errNull       = errors.New("the value is null, but the schema is not optional")
	errNoField    = errors.New("the schema has no such field, so the value would be lost; add the field to the schema")
	errNoScale    = errors.New(`the decimal schema has no valid "scale" parameter`)
	errNoEnvelope = errors.New(`expected an object with the fields "schema" and "payload"; set schemas.enable=false for plain JSON`)
)

// jsonConverter is Kafka Connect's JsonConverter. Unlike the Java converter, it returns an error if a value's type does
// not match its schema, if an object has a property that its schema lacks, or if there is text after the value.
type jsonConverter struct {
	schemas       bool            // each record contains its schema
	content       *connect.Schema // if not nil, the schema of all records; records then omit their schema
	numeric       bool            // decimal numbers are JSON numbers instead of base64
	plain         bool            // so are Debezium's decimals without a fixed scale
	defaultOfNull bool            // null is replaced with the schema's default
	fillsGaps     bool            // so is a missing field, and a null that the schema does not allow
	described     bool            // a JSON Schema describes the values; see jsonSchemas
	exact         bool            // see ExactOption
	spelled       bool            // see spelledValue
	checking      bool            // valueOf only checks types, so it loses nothing by ignoring unknown properties

	encoded map[*connect.Schema][]byte
	decoded map[string]*connect.Schema
	kept    cost // the cost of the schemas in c.decoded
	spent   cost // the cost of the value that is being converted

	buffer []byte // scratch space, so that Encode allocates only once
	// last is the schema of the most recently decoded record. start is the text that precedes the payload in records
	// with that schema.
	start []byte
	last  *connect.Schema
}

func newJSON(config map[string]string) (Converter, error) {
	c := &jsonConverter{encoded: map[*connect.Schema][]byte{}, decoded: map[string]*connect.Schema{}}
	var err error
	if c.schemas, err = boolOption(config, "schemas.enable", true); err != nil {
		return nil, err
	}
	if c.exact, err = boolOption(config, ExactOption, false); err != nil {
		return nil, err
	}
	if c.defaultOfNull, err = boolOption(config, replaceNullOption, false); err != nil {
		return nil, err
	}
	c.fillsGaps = config[replaceNullOption] == "" && !c.exact
	switch format := config["decimal.format"]; format {
	case "", "BASE64":
	case "NUMERIC":
		c.numeric = true
	default:
		return nil, fmt.Errorf("invalid value %q for decimal.format: use BASE64 or NUMERIC", format)
	}
	if text := config["schema.content"]; text != "" {
		if c.content, err = ParseSchema([]byte(text)); err != nil {
			return nil, fmt.Errorf("invalid schema.content: %w", err)
		}
	}
	return c, nil
}

func (c *jsonConverter) Encode(schema *connect.Schema, value any) ([]byte, error) {
	if schema == nil && value == nil {
		return nil, nil
	}
	b, err := c.appendRecord(c.buffer[:0], schema, value)
	if err != nil {
		return nil, err
	}
	if cap(b) > maxBuffer {
		return b, nil
	}
	c.buffer = b
	return bytes.Clone(b), nil
}

func (c *jsonConverter) appendRecord(b []byte, schema *connect.Schema, value any) (_ []byte, err error) {
	if !c.schemas || c.content != nil {
		return c.appendValue(b, schema, value)
	}
	if b, err = c.appendSchema(append(b, `{"schema":`...), schema); err != nil {
		return nil, err
	}
	if b, err = c.appendValue(append(b, `,"payload":`...), schema, value); err != nil {
		return nil, err
	}
	return append(b, '}'), nil
}

func (c *jsonConverter) appendSchema(b []byte, schema *connect.Schema) ([]byte, error) {
	text, ok := c.encoded[schema]
	if !ok {
		var err error
		if text, err = AppendSchema(nil, schema); err != nil {
			return nil, err
		}
		if len(c.encoded) >= maxSchemas {
			clear(c.encoded)
		}
		c.encoded[schema] = text
	}
	return append(b, text...), nil
}

func (c *jsonConverter) appendValue(b []byte, schema *connect.Schema, value any) ([]byte, error) {
	if value == nil && schema != nil {
		if c.defaultOfNull || c.fillsGaps && !schema.Optional {
			value = schema.Default
		}
		if value == nil && !schema.Optional {
			return nil, errNull
		}
	}
	if value == nil {
		return append(b, "null"...), nil
	}
	if schema != nil && schema.Name != "" {
		if result, ok, err := c.appendLogical(b, schema, value); ok || err != nil {
			return result, err
		}
	}
	t := connect.Type(0)
	switch v := value.(type) {
	case int8:
		t, b = connect.TypeInt8, strconv.AppendInt(b, int64(v), 10)
	case int16:
		t, b = connect.TypeInt16, strconv.AppendInt(b, int64(v), 10)
	case int32:
		t, b = connect.TypeInt32, strconv.AppendInt(b, int64(v), 10)
	case int64:
		t, b = connect.TypeInt64, strconv.AppendInt(b, v, 10)
	case float32:
		t, b = connect.TypeFloat32, appendFloat(b, float64(v), 32)
	case float64:
		t, b = connect.TypeFloat64, appendFloat(b, v, 64)
	case bool:
		t, b = connect.TypeBoolean, strconv.AppendBool(b, v)
	case string:
		var err error
		if b, err = appendData(b, v); err != nil {
			return nil, err
		}
		t = connect.TypeString
	case []byte:
		t, b = connect.TypeBytes, appendBase64(b, v)
	case connect.Decimal:
		if schema != nil {
			return nil, mismatch(schema, value)
		}
		return append(b, v.String()...), nil
	case []any:
		if schema != nil && schema.Type != connect.TypeArray {
			return nil, mismatch(schema, value)
		}
		return c.appendArray(b, itemsOf(schema), v)
	case map[string]any, map[any]any:
		if schema != nil && schema.Type != connect.TypeMap {
			return nil, mismatch(schema, value)
		}
		return c.appendMap(b, schema, v)
	case *connect.Struct:
		if schema == nil {
			schema = v.Schema
		}
		if schema != v.Schema && !sameFields(schema.Fields, v.Schema.Fields) {
			return nil, errors.New("the struct's fields do not match its schema")
		}
		if c.plain {
			if d, ok := variableDecimal(v); ok {
				return append(b, d.String()...), nil
			}
		}
		return c.appendStruct(b, v)
	}
	switch {
	case t == 0 && schema == nil:
		return nil, fmt.Errorf("cannot convert a value of type %T without a schema", value)
	case schema != nil && schema.Type != t:
		return nil, mismatch(schema, value)
	}
	return b, nil
}

// appendLogical appends a decimal number, a date or a time. ok is false if the schema is not one of these logical
// types.
func (c *jsonConverter) appendLogical(b []byte, schema *connect.Schema, value any) (result []byte, ok bool, err error) {
	if schema.Name == connect.DecimalName {
		d, ok := value.(connect.Decimal)
		if !ok {
			return nil, true, mismatch(schema, value)
		}
		scale, err := scaleOf(schema)
		if err != nil {
			return nil, true, err
		}
		rescaled, exact := Rescale(d, scale)
		if !exact {
			return nil, true, fmt.Errorf("the decimal number %s has more than %d decimal places", d, scale)
		}
		d = rescaled
		if c.numeric {
			return append(b, d.String()...), true, nil
		}
		return appendBase64(b, DecimalBytes(d)), true, nil
	}
	n, ok, err := epochValue(schema, value)
	if !ok || err != nil {
		return nil, ok, err
	}
	return strconv.AppendInt(b, n, 10), true, nil
}

// epochValue returns the wire representation of a date or time, in days or milliseconds. ok is false if the schema is
// not a date, time or timestamp schema.
func epochValue(schema *connect.Schema, value any) (n int64, ok bool, err error) {
	switch schema.Name {
	case connect.DateName, connect.TimeName, connect.TimestampName:
	default:
		return 0, false, nil
	}
	t, ok := value.(time.Time)
	if !ok {
		return 0, true, mismatch(schema, value)
	}
	n = t.UnixMilli()
	switch {
	case time.UnixMilli(n).Unix() != t.Unix(), schema.Name == connect.DateName && n/dayMs != int64(int32(n/dayMs)):
		return 0, true, fmt.Errorf("the year %d is out of range", t.Year())
	case schema.Name == connect.DateName && n%dayMs != 0:
		return 0, true, fmt.Errorf("the date %s has a time of day", t.UTC().Format(time.RFC3339Nano))
	case schema.Name == connect.DateName:
		n /= dayMs
	case schema.Name == connect.TimeName && (n < 0 || n >= dayMs):
		return 0, true, fmt.Errorf("the time of day %s has a date other than 1970-01-01", t.UTC().Format(time.RFC3339Nano))
	}
	return n, true, nil
}

const dayMs = 24 * 60 * 60 * 1000

func sameFields(a, b []connect.Field) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || reflect.DeepEqual(a, b))
}

func itemsOf(schema *connect.Schema) *connect.Schema {
	if schema == nil {
		return nil
	}
	return schema.Items
}

func (c *jsonConverter) appendArray(b []byte, items *connect.Schema, values []any) (_ []byte, err error) {
	b = append(b, '[')
	for i, v := range values {
		if i > 0 {
			b = append(b, ',')
		}
		if b, err = c.appendValue(b, items, v); err != nil {
			return nil, fmt.Errorf("[%d]: %w", i, err)
		}
	}
	return append(b, ']'), nil
}

// appendMap appends an object, or an array of pairs if the keys are not strings. It sorts the entries, so that equal
// maps are encoded as the same bytes. Otherwise, two records whose keys are equal maps could go to different
// partitions.
func (c *jsonConverter) appendMap(b []byte, schema *connect.Schema, value any) ([]byte, error) {
	var entries [][]byte
	object, isObject := value.(map[string]any)
	for key, v := range object {
		entry, err := appendData(nil, key)
		if err == nil {
			entry, err = c.appendValue(append(entry, ':'), itemsOf(schema), v)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		entries = append(entries, entry)
	}
	if !isObject {
		if schema != nil && schema.Keys != nil && schema.Keys.Type == connect.TypeString {
			return nil, errors.New("the keys of a JSON object must be strings, and cannot be null")
		}
		for key, v := range value.(map[any]any) {
			var keys *connect.Schema
			if schema != nil {
				keys = schema.Keys
			}
			begin, between, end := "[", ",", byte(']')
			if c.described {
				begin, between, end = `{"key":`, `,"value":`, '}'
			}
			entry, err := c.appendValue([]byte(begin), keys, key)
			if err == nil {
				entry, err = c.appendValue(append(entry, between...), itemsOf(schema), v)
			}
			if err != nil {
				return nil, fmt.Errorf("%v: %w", key, err)
			}
			entries = append(entries, append(entry, end))
		}
	}
	slices.SortFunc(entries, bytes.Compare)
	open, end := byte('['), byte(']')
	if isObject {
		open, end = '{', '}'
	}
	return append(append(append(b, open), bytes.Join(entries, []byte{','})...), end), nil
}

func (c *jsonConverter) appendStruct(b []byte, s *connect.Struct) (_ []byte, err error) {
	if c.described && s.Schema.Name == jsonUnion {
		for i, f := range s.Schema.Fields {
			if s.Values[i] != nil {
				return c.appendValue(b, f.Schema, s.Values[i])
			}
		}
		return append(b, "null"...), nil
	}
	b = append(b, '{')
	for i, f := range s.Schema.Fields {
		if i > 0 {
			b = append(b, ',')
		}
		if b, err = c.appendValue(append(appendString(b, f.Name), ':'), f.Schema, s.Values[i]); err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return append(b, '}'), nil
}

func appendFloat(b []byte, f float64, bits int) []byte {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return appendString(b, FormatFloat(f, bits))
	}
	return append(b, FormatFloat(f, bits)...)
}

func appendBase64(b, data []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(b, '"'), data), '"')
}

func (c *jsonConverter) Decode(data []byte) (*connect.Schema, any, error) {
	if data == nil {
		return nil, nil, nil
	}
	if err := CheckJSONText(data); err != nil {
		return nil, nil, err
	}
	c.spent = costOf(data)
	if !c.schemas || c.content != nil {
		if len(data) == 0 {
			return c.content, nil, nil
		}
		parsed, err := parseJSON(data)
		if err != nil {
			return nil, nil, err
		}
		value, err := c.valueOf(c.content, parsed)
		return c.content, value, err
	}
	if rest, same := bytes.CutPrefix(data, c.start); same && c.start != nil && bytes.HasSuffix(rest, []byte("}")) {
		if parsed, ok := parseQuickly(rest[:len(rest)-1]); ok {
			value, err := c.valueOf(c.last, parsed)
			return c.last, value, err
		}
	}
	var envelope map[string]json.RawMessage
	if err := json.Unmarshal(data, &envelope); err != nil && !json.Valid(data) {
		return nil, nil, fmt.Errorf("invalid JSON: %w", err)
	}
	text, hasSchema := envelope["schema"]
	payload, hasPayload := envelope["payload"]
	if !hasSchema || !hasPayload || len(envelope) != 2 {
		return nil, nil, errNoEnvelope
	}
	schema, err := c.schemaOf(text)
	if err != nil {
		return nil, nil, fmt.Errorf("invalid schema: %w", err)
	}
	c.start, c.last = fmt.Appendf(c.start[:0], `{"schema":%s,"payload":`, []byte(text)), schema
	parsed, err := parseJSON(payload)
	if err != nil {
		return nil, nil, err
	}
	value, err := c.valueOf(schema, parsed)
	return schema, value, err
}

// schemaOf parses a schema. It returns the same pointer for the same text, so that transformations can cache what they
// derive from the schema.
func (c *jsonConverter) schemaOf(text []byte) (*connect.Schema, error) {
	schema, ok := c.decoded[string(text)]
	if ok {
		return schema, nil
	}
	schema, err := ParseSchema(text)
	if err != nil {
		return nil, err
	}
	if len(c.decoded) >= maxSchemas || c.kept.add(10*len(text)) != nil {
		clear(c.decoded)
		c.kept = 0
	}
	c.decoded[string(text)] = schema
	return schema, nil
}

// valueOf converts a result of parseJSON to the type that schema describes. schema may be nil.
func (c *jsonConverter) valueOf(schema *connect.Schema, value any) (any, error) {
	if schema == nil || c.exact && IsUntyped(schema) {
		return c.plainValue(value), nil
	}
	if err := c.spent.add(fieldCost); err != nil {
		return nil, err
	}
	if value == nil {
		needsDefault := (c.exact || c.fillsGaps) && !schema.Optional
		if (c.defaultOfNull || needsDefault) && schema.Default != nil {
			return schema.Default, nil
		}
		if !schema.Optional {
			return nil, errNull
		}
		return nil, nil
	}
	if c.spelled && schema.Name != "" {
		if result, ok, err := spelledValue(schema, value); ok {
			return result, err
		}
	}
	if c.exact && schema.Name == anyValueName {
		return anyValueText(value)
	}
	switch schema.Type {
	case connect.TypeArray:
		items, ok := value.([]any)
		if !ok {
			return nil, jsonMismatch(schema, value)
		}
		result := make([]any, len(items))
		for i, item := range items {
			var err error
			if result[i], err = c.valueOf(schema.Items, item); err != nil {
				return nil, fmt.Errorf("[%d]: %w", i, err)
			}
		}
		return result, nil
	case connect.TypeMap:
		return c.mapOf(schema, value)
	case connect.TypeStruct:
		if c.described && schema.Name == jsonUnion {
			return c.branchOf(schema, value)
		}
		object, ok := value.(map[string]any)
		if !ok {
			return nil, jsonMismatch(schema, value)
		}
		return c.structOf(schema, object)
	case connect.TypeInt64:
		if n, ok := value.(json.Number); ok && c.exact && c.checking && isWhole(n) { // see decodePartly
			return n, nil
		}
	case connect.TypeFloat64:
		// In a JSON Schema, a number can have any number of digits.
		if n, ok := value.(json.Number); ok && c.described && !c.checking {
			_, fits := floatOf(n)
			if !fits && c.exact {
				return exactNumber(n), nil
			}
			if !fits {
				return nil, fmt.Errorf("the number %.100s does not fit into a double", n)
			}
		}
	}
	return scalarOf(schema, value)
}

// structOf converts an object. It returns an error if the struct has no field for a property whose value is not null.
func (c *jsonConverter) structOf(schema *connect.Schema, object map[string]any) (_ any, err error) {
	s, used := connect.NewStruct(schema), 0
	for i, f := range schema.Fields {
		value, present := object[f.Name]
		if present {
			used++
		} else if f.Schema != nil && f.Schema.Default != nil && (c.described || c.fillsGaps) {
			s.Values[i] = f.Schema.Default
			continue
		}
		if s.Values[i], err = c.valueOf(f.Schema, value); err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	if used < len(object) && !c.checking {
		for _, name := range slices.Sorted(maps.Keys(object)) {
			if object[name] != nil && schema.Field(name) < 0 {
				return nil, fmt.Errorf("%s: %w", name, errNoField)
			}
		}
	}
	return s, nil
}

// branchOf returns the struct for a union value. It stores the value in the first field that can hold all of it.
func (c *jsonConverter) branchOf(schema *connect.Schema, value any) (any, error) {
	for i, f := range schema.Fields {
		if v, err := c.valueOf(f.Schema, value); err == nil && v != nil {
			s := connect.NewStruct(schema)
			s.Values[i] = v
			return s, nil
		}
	}
	return nil, jsonMismatch(schema, value)
}

func (c *jsonConverter) mapOf(schema *connect.Schema, value any) (any, error) {
	if schema.Keys == nil || schema.Keys.Type == connect.TypeString {
		object, ok := value.(map[string]any)
		if !ok {
			return nil, jsonMismatch(schema, value)
		}
		result := make(map[string]any, len(object))
		for key, v := range object {
			converted, err := c.valueOf(schema.Items, v)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", key, err)
			}
			result[key] = converted
		}
		return result, nil
	}
	pairs, ok := value.([]any)
	if !ok {
		return nil, jsonMismatch(schema, value)
	}
	result := make(map[any]any, len(pairs))
	for i, p := range pairs {
		pair, ok := p.([]any)
		if entry, isEntry := p.(map[string]any); isEntry && c.described {
			pair, ok = []any{entry["key"], entry["value"]}, true
		}
		if !ok || len(pair) != 2 {
			return nil, fmt.Errorf("[%d]: expected a key and a value", i)
		}
		key, err := c.valueOf(schema.Keys, pair[0])
		if err != nil {
			return nil, fmt.Errorf("key [%d]: %w", i, err)
		}
		if key != nil && !reflect.TypeOf(key).Comparable() {
			return nil, fmt.Errorf("key [%d]: keys of type %s are not supported", i, typeNames[schema.Keys.Type])
		}
		if result[key], err = c.valueOf(schema.Items, pair[1]); err != nil {
			return nil, fmt.Errorf("[%d]: %w", i, err)
		}
	}
	return result, nil
}

func jsonMismatch(schema *connect.Schema, value any) error {
	name := map[reflect.Kind]string{reflect.Map: "an object", reflect.Slice: "an array", reflect.Bool: "a boolean"}[reflect.TypeOf(value).Kind()]
	if n, ok := value.(json.Number); ok {
		name = "the number " + string(n)
	} else if name == "" {
		name = "a string"
	}
	return fmt.Errorf("%s does not match the schema type %s", name, typeNames[schema.Type])
}

// plainValue replaces each json.Number in a value that has no schema with an int64, a Decimal or a float64. It changes
// arrays and maps in place.
func (c *jsonConverter) plainValue(value any) any {
	switch v := value.(type) {
	case json.Number:
		if c.exact {
			return exactNumber(v)
		}
		if n, err := strconv.ParseInt(string(v), 10, 64); err == nil {
			return n
		}
		if d, err := connect.ParseDecimal(string(v)); err == nil && d.Scale == 0 && !bytes.ContainsAny([]byte(v), ".eE") {
			return d
		}
		f, exact := floatOf(v)
		if !exact {
			if d, err := connect.ParseDecimal(string(v)); err == nil {
				return d
			}
		}
		return f
	case []any:
		for i := range v {
			v[i] = c.plainValue(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = c.plainValue(v[key])
		}
	}
	return value
}

// floatOf returns the float64 that is closest to a number. exact reports whether the number is a text form of that
// float64: the shortest one, or the one with 17 digits, which many programs write.
func floatOf(n json.Number) (f float64, exact bool) {
	f, err := n.Float64()
	if err != nil {
		return f, false
	}
	var buffer [32]byte
	if len(n) <= 15 && f != 0 && math.Abs(f) > 1e-300 || string(strconv.AppendFloat(buffer[:0], f, 'f', -1, 64)) == string(n) {
		return f, true
	}
	d, err := connect.ParseDecimal(string(n))
	if err != nil || d.Unscaled.Sign() == 0 || sameDigits(d, f, 64) {
		return f, err == nil
	}
	long, _ := connect.ParseDecimal(strconv.FormatFloat(f, 'e', 16, 64))
	long, ok := Rescale(long, d.Scale)
	return f, ok && long.Unscaled.Cmp(d.Unscaled) == 0
}

// scalarOf converts a number, string or boolean.
func scalarOf(schema *connect.Schema, value any) (any, error) {
	number, isNumber := value.(json.Number)
	text, isText := value.(string)
	switch schema.Type {
	case connect.TypeBoolean:
		if v, ok := value.(bool); ok {
			return v, nil
		}
	case connect.TypeString:
		if isText {
			return text, nil
		}
	case connect.TypeBytes:
		if schema.Name == connect.DecimalName {
			return decimalValue(schema, value)
		}
		if isText {
			b, err := base64.StdEncoding.DecodeString(text)
			if err != nil {
				return nil, fmt.Errorf("invalid base64: %w", err)
			}
			return b, nil
		}
	case connect.TypeFloat32, connect.TypeFloat64:
		bits := 64
		if schema.Type == connect.TypeFloat32 {
			bits = 32
		}
		if isText && (text == "NaN" || text == "Infinity" || text == "-Infinity") {
			number, isNumber = json.Number(text), true
		}
		f, err := strconv.ParseFloat(string(number), bits)
		if !isNumber || err != nil {
			return nil, jsonMismatch(schema, value)
		}
		if bits == 32 {
			return float32(f), nil
		}
		return f, nil
	case connect.TypeInt8, connect.TypeInt16, connect.TypeInt32, connect.TypeInt64:
		if isNumber {
			return integerOf(schema, number)
		}
	}
	return nil, jsonMismatch(schema, value)
}

func integerOf(schema *connect.Schema, number json.Number) (any, error) {
	n, err := strconv.ParseInt(string(number), 10, 64)
	if err != nil { // 5.0 and 1e3 are integers too
		d, parseErr := connect.ParseDecimal(string(number))
		whole, ok := Rescale(d, 0)
		if parseErr != nil || !ok || !whole.Unscaled.IsInt64() {
			return nil, jsonMismatch(schema, number)
		}
		n = whole.Unscaled.Int64()
	}
	if err := checkRange(schema, n); err != nil {
		return nil, err
	}
	switch schema.Name {
	case connect.DateName:
		return time.UnixMilli(n * dayMs).UTC(), nil
	case connect.TimeName, connect.TimestampName:
		return time.UnixMilli(n).UTC(), nil
	}
	switch schema.Type {
	case connect.TypeInt8:
		return int8(n), nil
	case connect.TypeInt16:
		return int16(n), nil
	case connect.TypeInt32:
		return int32(n), nil
	}
	return n, nil
}

func decimalValue(schema *connect.Schema, value any) (any, error) {
	switch v := value.(type) {
	case json.Number:
		return connect.ParseDecimal(string(v))
	case string:
		scale, err := scaleOf(schema)
		if err != nil {
			return nil, err
		}
		b, err := base64.StdEncoding.DecodeString(v)
		if err != nil {
			return nil, fmt.Errorf("invalid base64: %w", err)
		}
		return DecimalOf(b, scale), nil
	}
	return nil, jsonMismatch(schema, value)
}
