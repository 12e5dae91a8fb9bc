package convert

import (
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
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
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
	exact    bool // see ExactOption
	scrub    bool // invalid names are sanitized
	keepNull bool // null stays null in optional fields that have a default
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
	if a.keepNull, err = boolOption(config, ignoreDefaultOption, true); err != nil {
		return nil, err
	}
	if a.exact, err = boolOption(config, ExactOption, false); err != nil {
		return nil, err
	}
	a.scrub, err = boolOption(config, "scrub.invalid.names", false)
	return a, err
}

// Avro returns the Avro schema for values with the schema s, and a function that appends a value in Avro's binary format. The
// value's own schema may differ from s if the field types are compatible. The options are the same as in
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
// That function returns the first value in data and the bytes that follow it.
func ReadAvro(config map[string]string, text string) (*connect.Schema, func(data []byte) (value any, rest []byte, err error), error) {
	a, err := newAvro(config)
	if err != nil {
		return nil, nil, err
	}
	parsed, err := schema.Parse(schema.Source{Format: schema.Avro, Text: text, Lenient: true})
	if err != nil {
		return nil, nil, err
	}
	opened, err := a.open(parsed, new(cost))
	if err != nil {
		return nil, nil, err
	}
	c := opened.(*avroCoder)
	return c.connect, func(data []byte) (any, []byte, error) {
		r := newAvroReader(data)
		value, err := c.read(r, c.root, c.connect)
		return value, r.Rest, err
	}, nil
}

func (avro) name() schema.Format { return schema.Avro }

func (a avro) text(s *connect.Schema) (string, error) {
	text, err := (&avroWriter{a, map[string]*connect.Schema{}, map[string]int{}}).schema(s)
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
	entries map[string]int             // how often each name was used for the entries of a map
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
	if hasAvroDefault(s) { // a field's default must match the first branch
		return json.Marshal([]any{base, "null"})
	}
	return json.Marshal([]any{"null", base})
}

// hasAvroDefault reports whether s has a default that an Avro schema can state. JSON has no NaN and no infinity.
func hasAvroDefault(s *connect.Schema) bool { return s.Default != nil && allFinite(s.Default) }

func allFinite(value any) bool {
	switch v := value.(type) {
	case float32:
		return allFinite(float64(v))
	case float64:
		return !math.IsNaN(v) && !math.IsInf(v, 0)
	case []any:
		return !slices.ContainsFunc(v, func(item any) bool { return !allFinite(item) })
	case *connect.Struct:
		return allFinite(v.Values)
	}
	return true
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
			m = append(m, "scale", scale, "precision", precisionOf(s))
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
	if hasAvroDefault(s) && s.Parameters[avroDefault] == "" {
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
	}
	full := fmt.Sprint(entry[5], ".", entry[3])
	if w.entries[full]++; w.entries[full] > 1 { // a schema may define each name only once
		entry[3] = fmt.Sprint(entry[3], w.entries[full])
	}
	if entry[3] != avroEntry || entry[5] != avroSpace {
		entry = append(entry, "connect.internal.type", avroEntry)
	}
	return members{"type", "array", "items", entry}, nil
}

// splitName splits a full name into the namespace and the rest.
func splitName(full string) (space, name string) {
	i := strings.LastIndexByte(full, '.')
	return full[:max(i, 0)], full[i+1:]
}

var invalidInNames = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`[^A-Za-z0-9_]`)
})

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
	return invalidInNames().ReplaceAllString(name, "_")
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
		if hasAvroDefault(f.Schema) {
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
			return timestampOf(s, v), nil
		}
	}
	return value, nil
}

// avroJSON returns a default in the form that Avro schemas use: bytes become a string with one character per byte.
func avroJSON(s *connect.Schema, value any) (any, error) {
	if value == nil && s != nil && s.Optional {
		return nil, nil
	}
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
