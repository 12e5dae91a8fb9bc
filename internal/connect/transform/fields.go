package transform

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
)

func newExtractField(o *options, p part) function {
	path := []string{o.required("field")}
	if o.oneOf("field.syntax.version", "V1", "V2") == "V2" {
		var err error
		if path, err = parsePath(path[0]); err != nil {
			o.invalid("field", o.get("field"), err.Error())
		}
	}
	withDefaults := o.defaults(p)
	return func(r *connect.Record) (*connect.Record, error) {
		schema, value := p.get(r)
		if schema == nil && value == nil {
			return r, nil
		}
		for _, name := range path {
			switch {
			case value != nil:
				s, m, err := fields(schema, value)
				if err != nil {
					return nil, err
				}
				ok := false
				if schema, value, ok = withDefaults.field(s, m, name); !ok {
					return nil, unknownField(name)
				}
			case schema != nil:
				i := schema.Field(name)
				if i < 0 {
					return nil, unknownField(name)
				}
				schema = schema.Fields[i].Schema
			}
		}
		return p.set(r, schema, value), nil
	}
}

// parsePath splits a path such as a.b. A name that contains dots is quoted in backticks: a.`b.c`.
func parsePath(s string) ([]string, error) {
	var path []string
	for {
		var name string
		if quoted, ok := strings.CutPrefix(s, "`"); ok {
			end := strings.IndexByte(quoted, '`')
			if end < 0 || end+1 < len(quoted) && quoted[end+1] != '.' {
				return nil, fmt.Errorf("unclosed backtick, or text after a closing one")
			}
			name, s = quoted[:end], quoted[end+1:]
		} else {
			end := strings.IndexByte(s+".", '.')
			name, s = s[:end], s[end:]
		}
		path = append(path, name)
		if s == "" {
			return path, nil
		}
		s = s[1:]
	}
}

// newFlatten moves the fields of nested structs and maps to the top level.
func newFlatten(o *options, p part) function {
	delimiter, withDefaults := o.text("delimiter", "."), o.defaults(p)
	schemas := derived{}
	return func(r *connect.Record) (*connect.Record, error) {
		schema, value := p.get(r)
		if value == nil {
			return r, nil
		}
		s, m, err := fields(schema, value)
		if err != nil {
			return nil, err
		}
		if s == nil {
			flat := map[string]any{}
			return p.set(r, nil, flat), flattenMap(flat, "", delimiter, m)
		}
		schema, err = schemas.get(s.Schema, func(old *connect.Schema) (*connect.Schema, error) {
			flat, err := flattenFields(nil, "", delimiter, old, false, old.Default)
			if err != nil {
				return nil, err
			}
			return withFields(old, flat)
		})
		if err != nil {
			return nil, err
		}
		return p.set(r, schema, &connect.Struct{Schema: schema, Values: withDefaults.flattenValues(nil, s.Schema, s)}), nil
	}
}

func flattenMap(flat map[string]any, prefix, delimiter string, m map[string]any) (err error) {
	for name, value := range m {
		if inner, ok := value.(map[string]any); ok {
			err = flattenMap(flat, prefix+name+delimiter, delimiter, inner)
		} else {
			err = putOnce(flat, prefix+name, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// putOnce adds a field to a map, unless that would replace another one.
func putOnce(m map[string]any, name string, value any) error {
	if _, taken := m[name]; taken {
		return fmt.Errorf("there is already a field %q", name)
	}
	m[name] = value
	return nil
}

// flattenFields appends the fields of a struct's schema to flat. The optional argument says whether the struct can be
// missing, and ifNull is the struct's default value.
func flattenFields(flat []connect.Field, prefix, delimiter string, schema *connect.Schema, optional bool, ifNull any) ([]connect.Field, error) {
	for _, f := range schema.Fields {
		field := *f.Schema
		field.Optional = field.Optional || optional
		if outer, ok := ifNull.(*connect.Struct); ok {
			_, field.Default = orDefault(outer, f.Name)
		}
		switch field.Type {
		case connect.TypeMap:
			return nil, fmt.Errorf("%s: cannot flatten a map that has a schema", prefix+f.Name)
		case connect.TypeStruct:
			var err error
			if flat, err = flattenFields(flat, prefix+f.Name+delimiter, delimiter, f.Schema, field.Optional, field.Default); err != nil {
				return nil, err
			}
		default:
			flat = append(flat, connect.Field{Name: prefix + f.Name, Schema: &field})
		}
	}
	return flat, nil
}

// flattenValues appends the values of a struct, which can be nil.
func (d defaults) flattenValues(flat []any, schema *connect.Schema, s *connect.Struct) []any {
	for i, f := range schema.Fields {
		var value any
		if s != nil {
			value = d.value(s, i)
		}
		if f.Schema.Type == connect.TypeStruct {
			inner, _ := value.(*connect.Struct)
			flat = d.flattenValues(flat, f.Schema, inner)
		} else {
			flat = append(flat, value)
		}
	}
	return flat
}

func newHeaderFrom(o *options, p part) function {
	names, headers := o.requiredList("fields"), o.requiredList("headers")
	if len(names) != len(headers) {
		o.invalid("headers", o.get("headers"), "specify one header per field")
	}
	if _, ok := o.lookup("operation"); !ok {
		o.required("operation")
	}
	move := o.oneOf("operation", "move", "copy") == "move"
	withDefaults := o.defaults(p)
	remove := fieldChange{names: map[string]string{}}
	for _, name := range names {
		remove.names[name] = ""
	}
	return func(r *connect.Record) (*connect.Record, error) {
		s, m, err := fields(p.get(r))
		if err != nil {
			return nil, err
		}
		added := make([]connect.Header, len(names))
		for i, name := range names {
			schema, value, ok := withDefaults.field(s, m, name)
			if !ok {
				return nil, unknownField(name)
			}
			added[i] = connect.Header{Name: headers[i], Schema: schema, Value: value}
		}
		r = withHeaders(r, added...)
		if move {
			return remove.apply(r, p, s, m, withDefaults)
		}
		return r, nil
	}
}

func newHoistField(o *options, p part) function {
	name := o.required("field")
	schemas := derived{}
	return func(r *connect.Record) (*connect.Record, error) {
		schema, value := p.get(r)
		if schema == nil {
			return p.set(r, nil, map[string]any{name: value}), nil
		}
		schema, _ = schemas.get(schema, func(old *connect.Schema) (*connect.Schema, error) {
			return &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{{Name: name, Schema: old}}}, nil
		})
		return p.set(r, schema, &connect.Struct{Schema: schema, Values: []any{value}}), nil
	}
}

// insertedField is a field that InsertField adds.
type insertedField struct {
	name   string
	schema *connect.Schema
	value  func(*connect.Record) any
}

func newInsertField(o *options, p part) function {
	var inserted []insertedField
	fromSink := false
	add := func(option string, schema connect.Schema, value func(*connect.Record) any) bool {
		name := o.get(option)
		if name == "" {
			return false
		}
		schema.Optional = !strings.HasSuffix(name, "!") // "name!" is a required field, and "name?" an optional one
		inserted = append(inserted, insertedField{strings.TrimRight(name, "!?"), &schema, value})
		return true
	}
	add("topic.field", connect.Schema{Type: connect.TypeString}, func(r *connect.Record) any { return r.Topic })
	add("partition.field", connect.Schema{Type: connect.TypeInt32}, func(r *connect.Record) any {
		if r.Partition == nil {
			return nil
		}
		return *r.Partition
	})
	fromSink = add("offset.field", connect.Schema{Type: connect.TypeInt64}, func(r *connect.Record) any { return *r.Offset })
	add("timestamp.field", *connect.TimestampSchema(), func(r *connect.Record) any {
		if r.Timestamp.IsZero() {
			return nil
		}
		return r.Timestamp
	})
	static := o.get("static.value")
	if add("static.field", connect.Schema{Type: connect.TypeString}, func(*connect.Record) any { return static }) {
		o.required("static.value")
	}
	if len(inserted) == 0 {
		o.errs = append(o.errs, fmt.Errorf("%s needs at least one of topic.field, partition.field, offset.field, timestamp.field and static.field",
			strings.TrimSuffix(o.prefix, ".")))
	}
	withDefaults := o.defaults(p)
	schemas := derived{}
	return func(r *connect.Record) (*connect.Record, error) {
		schema, value := p.get(r)
		if value == nil {
			return r, nil
		}
		s, m, err := fields(schema, value)
		if err != nil {
			return nil, err
		}
		if fromSink && r.Offset == nil {
			return nil, fmt.Errorf("offset.field needs a sink connector: source records do not have an offset yet")
		}
		if s == nil {
			m = cloneMap(m)
			for _, f := range inserted {
				v := f.value(r)
				if t, ok := v.(time.Time); ok {
					v = t.UnixMilli()
				}
				m[f.name] = v
			}
			return p.set(r, nil, m), nil
		}
		schema, err = schemas.get(s.Schema, func(old *connect.Schema) (*connect.Schema, error) {
			all := slices.Clone(old.Fields)
			for _, f := range inserted {
				all = append(all, connect.Field{Name: f.name, Schema: f.schema})
			}
			return withFields(old, all)
		})
		if err != nil {
			return nil, err
		}
		result := withDefaults.copyStruct(s, schema)
		for _, f := range inserted {
			result.Values = append(result.Values, f.value(r))
		}
		return p.set(r, schema, result), nil
	}
}

func newMaskField(o *options, p part) function {
	names := o.requiredList("fields")
	replacement, replace := o.lookup("replacement")
	if replace {
		o.required("replacement")
	}
	withDefaults := o.convertedDefaults(p)
	masked := func(value any) (any, error) {
		if value == nil {
			return nil, nil
		}
		if replace {
			return maskWith(replacement, value)
		}
		return mask(value)
	}
	schemas := derived{}
	maskFillings := func(old *connect.Schema) (*connect.Schema, error) {
		changed := *old
		changed.Fields = slices.Clone(old.Fields)
		for i, f := range old.Fields {
			if slices.Contains(names, f.Name) {
				changed.Fields[i].Schema = p.refill(old, i, f.Schema, masked)
			}
		}
		return &changed, nil
	}
	return func(r *connect.Record) (*connect.Record, error) {
		s, m, err := fields(p.get(r))
		if err != nil {
			return nil, err
		}
		if s == nil {
			m = cloneMap(m)
			for _, name := range names {
				if m[name], err = masked(m[name]); err != nil {
					return nil, fmt.Errorf("%s: %w", name, err)
				}
			}
			return p.set(r, nil, m), nil
		}
		schema, _ := schemas.get(s.Schema, maskFillings)
		result := withDefaults.copyStruct(s, schema)
		for i, f := range s.Schema.Fields {
			if slices.Contains(names, f.Name) {
				if result.Values[i], err = masked(result.Values[i]); err != nil {
					return nil, fmt.Errorf("%s: %w", f.Name, err)
				}
			}
		}
		return p.set(r, schema, result), nil
	}
}

// mask returns the zero or empty value of the same type as value.
func mask(value any) (any, error) {
	switch v := value.(type) {
	case string:
		return "", nil
	case bool:
		return false, nil
	case []any:
		return []any{}, nil
	case map[string]any:
		return map[string]any{}, nil
	case map[any]any:
		return map[any]any{}, nil
	case time.Time:
		return time.UnixMilli(0).UTC(), nil
	case connect.Decimal:
		zero, _ := connect.ParseDecimal("0")
		zero.Scale = v.Scale
		return zero, nil
	case int8, int16, int32, int64, float32, float64:
		return maskWith("0", value)
	}
	return nil, fmt.Errorf("cannot mask %s", describe(value))
}

// maskWith converts the replacement to the type of a value.
func maskWith(replacement string, value any) (any, error) {
	switch value.(type) {
	case string:
		return replacement, nil
	case connect.Decimal:
		return connect.ParseDecimal(replacement)
	case int8:
		return parseAs(connect.TypeInt8, replacement)
	case int16:
		return parseAs(connect.TypeInt16, replacement)
	case int32:
		return parseAs(connect.TypeInt32, replacement)
	case int64:
		return parseAs(connect.TypeInt64, replacement)
	case float32:
		return parseAs(connect.TypeFloat32, replacement)
	case float64:
		return parseAs(connect.TypeFloat64, replacement)
	}
	return nil, fmt.Errorf("cannot replace %s: only strings and numbers can have a replacement", describe(value))
}

func newReplaceField(o *options, p part) function {
	change := fieldChange{names: map[string]string{}}
	for _, pair := range splitList(o.get("renames")) {
		from, to, ok := strings.Cut(pair, ":")
		if !ok || from == "" || to == "" {
			o.invalid("renames", o.get("renames"), "use a list such as old:new,id:key")
		}
		change.names[from] = to
	}
	for _, name := range splitList(o.get("exclude") + "," + o.get("blacklist")) {
		change.names[name] = ""
	}
	change.only = splitList(o.get("include") + "," + o.get("whitelist")) // the names before Kafka 2.7
	withDefaults := o.defaults(p)
	return func(r *connect.Record) (*connect.Record, error) {
		schema, value := p.get(r)
		if value == nil {
			return r, nil
		}
		s, m, err := fields(schema, value)
		if err != nil {
			return nil, err
		}
		return change.apply(r, p, s, m, withDefaults)
	}
}

// fieldChange removes and renames fields.
type fieldChange struct {
	only    []string          // if not empty, all other fields are removed
	names   map[string]string // maps old field names to new ones; "" removes a field
	schemas derived
}

// newName returns the new name of a field, or "" if the field must be removed.
func (c *fieldChange) newName(name string) string {
	if len(c.only) > 0 && !slices.Contains(c.only, name) {
		return ""
	}
	if renamed, ok := c.names[name]; ok {
		return renamed
	}
	return name
}

// apply changes the key or value of a record. The current content of that key or value is either the struct s or the
// map m.
func (c *fieldChange) apply(r *connect.Record, p part, s *connect.Struct, m map[string]any, withDefaults defaults) (*connect.Record, error) {
	if s == nil {
		result := make(map[string]any, len(m))
		for name, value := range m {
			if name = c.newName(name); name == "" {
				continue
			} else if err := putOnce(result, name, value); err != nil {
				return nil, err
			}
		}
		return p.set(r, nil, result), nil
	}
	if c.schemas == nil {
		c.schemas = derived{}
	}
	schema, err := c.schemas.get(s.Schema, func(old *connect.Schema) (*connect.Schema, error) {
		var kept []connect.Field
		for _, f := range old.Fields {
			if name := c.newName(f.Name); name != "" {
				kept = append(kept, connect.Field{Name: name, Schema: f.Schema})
			}
		}
		return withFields(old, kept)
	})
	if err != nil {
		return nil, err
	}
	result := &connect.Struct{Schema: schema, Values: make([]any, 0, len(schema.Fields))}
	for i, f := range s.Schema.Fields {
		if c.newName(f.Name) != "" {
			result.Values = append(result.Values, withDefaults.value(s, i))
		}
	}
	return p.set(r, schema, result), nil
}

func newSetSchemaMetadata(o *options, p part) function {
	name, version := o.get("schema.name"), 0
	if text := o.get("schema.version"); text != "" {
		var err error
		if version, err = strconv.Atoi(text); err != nil {
			o.invalid("schema.version", text, "use a number")
		}
	} else if name == "" {
		o.required("schema.name")
	}
	withDefaults := o.defaults(p)
	schemas := derived{}
	return func(r *connect.Record) (*connect.Record, error) {
		schema, value := p.get(r)
		if schema == nil {
			if value == nil {
				return r, nil
			}
			return nil, errNoSchema
		}
		schema, _ = schemas.get(schema, func(old *connect.Schema) (*connect.Schema, error) {
			changed := *old
			if name != "" {
				changed.Name = name
			}
			if version != 0 {
				changed.Version = version
			}
			return &changed, nil
		})
		if s, ok := value.(*connect.Struct); ok {
			value = withDefaults.copyStruct(s, schema)
		}
		return p.set(r, schema, value), nil
	}
}
