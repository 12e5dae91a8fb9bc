package convert

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/schema"
)

// The names that Confluent's ProtobufConverter uses.
const (
	protobufSpace = "io.confluent.connect.protobuf"
	protobufTag   = protobufSpace + ".Tag"
	protobufUnion = protobufSpace + ".Union."
	protobufEnum  = protobufSpace + ".Enum"

	// fieldMeta is the field number of the confluent.field_meta option, and metaParams is the number of its params
	// field.
	fieldMeta, metaParams = 1088, 2
)

// protobuf implements format. Each struct becomes a message with the fields in the same order.
type protobuf struct {
	enhanced bool // each struct is named after its message's fully qualified name
	optional bool // null is preserved: nullable fields are optional in the message
	scrub    bool // invalid names are sanitized
}

func newProtobuf(config map[string]string) (format, error) {
	var p protobuf
	for name, value := range map[string]*bool{"enhanced.protobuf.schema.support": &p.enhanced, "optional.for.nullables": &p.optional, "scrub.invalid.names": &p.scrub} {
		var err error
		if *value, err = boolOption(config, name, false); err != nil {
			return nil, err
		}
	}
	if wrapper, err := boolOption(config, "wrapper.for.nullables", false); err != nil || wrapper {
		return nil, cmp.Or(err, errors.New("wrapper.for.nullables is not supported; use optional.for.nullables"))
	}
	return p, nil
}

func (protobuf) name() schema.Format { return schema.Protobuf }

// messageTypes maps logical types to messages, and to the files that define them.
var messageTypes = map[string][2]string{
	connect.DecimalName:   {"confluent.type.Decimal", "confluent/type/decimal.proto"},
	connect.DateName:      {"google.type.Date", "google/type/date.proto"},
	connect.TimeName:      {"google.type.TimeOfDay", "google/type/timeofday.proto"},
	connect.TimestampName: {"google.protobuf.Timestamp", "google/protobuf/timestamp.proto"},
}

// protobufTypes maps simple types to the types of Protobuf fields.
var protobufTypes = map[connect.Type]string{
	connect.TypeInt8: "int32", connect.TypeInt16: "int32", connect.TypeInt32: "int32", connect.TypeInt64: "int64", connect.TypeFloat32: "float",
	connect.TypeFloat64: "double", connect.TypeBoolean: "bool", connect.TypeString: "string", connect.TypeBytes: "bytes",
}

// protobufWriter writes the source of a Protobuf file.
type protobufWriter struct {
	protobuf
	imports map[string]bool
	unnamed int // number of unnamed structs so far
}

func (p protobuf) text(s *connect.Schema) (string, error) {
	if s.Type != connect.TypeStruct {
		return "", fmt.Errorf("a Protobuf schema needs a struct, but the value has type %s", typeNames[s.Type])
	}
	w := &protobufWriter{protobuf: p, imports: map[string]bool{}}
	var body bytes.Buffer
	if err := w.message(&body, s, w.messageName(s, "")); err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString("syntax = \"proto3\";\n")
	if space, _ := splitName(s.Name); space != "" {
		fmt.Fprintf(&b, "package %s;\n", space)
	}
	for _, file := range slices.Sorted(maps.Keys(w.imports)) {
		fmt.Fprintf(&b, "import %q;\n", file)
	}
	return b.String() + body.String(), nil
}

func (p protobuf) valid(name string) string {
	if !p.scrub {
		return name
	}
	return scrubbed(name)
}

// messageName returns the name of the message for a struct. A field and its type must have different names.
func (w *protobufWriter) messageName(s *connect.Schema, field string) string {
	_, name := splitName(s.Name)
	if name == "" {
		w.unnamed++
		return avroStruct + strconv.Itoa(w.unnamed)
	}
	if name = w.valid(name); name == field {
		name += "Message"
	}
	return name
}

func (w *protobufWriter) message(b *bytes.Buffer, s *connect.Schema, name string) error {
	fmt.Fprintf(b, "message %s {\n", name)
	written := map[string]*connect.Schema{}
	next := 1
	for _, f := range s.Fields {
		if f.Schema == nil {
			return fmt.Errorf("%s: the field has no schema", f.Name)
		}
		union, isUnion := strings.CutPrefix(f.Schema.Name, protobufUnion)
		branches := []connect.Field{f}
		if isUnion {
			branches = f.Schema.Fields
		}
		var lines strings.Builder
		for _, branch := range branches {
			line, err := w.field(b, branch, &next, written, !isUnion)
			if err != nil {
				return fmt.Errorf("%s: %w", f.Name, err)
			}
			lines.WriteString(line)
		}
		if isUnion {
			fmt.Fprintf(b, "oneof %s {\n%s}\n", w.valid(union), lines.String())
		} else {
			b.WriteString(lines.String())
		}
	}
	b.WriteString("}\n")
	return nil
}

// field returns the declaration of f. If f needs a type that is not in the written map, the type's definition is
// written to b and added to the map. If f has no tag, it is numbered *next. In either case, *next is advanced to an
// unused number.
func (w *protobufWriter) field(b *bytes.Buffer, f connect.Field, next *int, written map[string]*connect.Schema, mayBeOptional bool) (string, error) {
	s, label := f.Schema, ""
	switch {
	case s.Type == connect.TypeArray:
		s, label = s.Items, "repeated "
		if s == nil || s.Type == connect.TypeArray || s.Type == connect.TypeMap {
			return "", errors.New("a Protobuf value cannot contain arrays of arrays or maps")
		}
	case w.optional && s.Optional && mayBeOptional && s.Type != connect.TypeMap:
		label = "optional "
	}
	name := w.valid(f.Name)
	kind, err := w.typeOf(b, s, name, written)
	if err != nil {
		return "", err
	}
	number := *next
	if tag, err := strconv.Atoi(f.Schema.Parameters[protobufTag]); err == nil {
		number = tag
	}
	if number >= *next {
		*next = number + 1
	}
	return fmt.Sprintf("%s%s %s = %d%s;\n", label, kind, name, number, w.options(s)), nil
}

// options returns the field options that carry what the Protobuf type cannot express.
func (w *protobufWriter) options(s *connect.Schema) string {
	var params []string
	add := func(key, value string) {
		if value != "" {
			params = append(params, fmt.Sprintf("{ key: %q, value: %q }", key, value))
		}
	}
	switch {
	case s.Name == connect.DecimalName:
		add("precision", s.Parameters[precisionParameter])
		add("scale", s.Parameters[connect.ScaleParameter])
	case s.Type == connect.TypeInt8 || s.Type == connect.TypeInt16:
		add("connect.type", typeNames[s.Type])
	}
	if len(params) == 0 {
		return ""
	}
	w.imports["confluent/meta.proto"] = true
	return " [(confluent.field_meta) = { params: [" + strings.Join(params, ", ") + "] }]"
}

func (w *protobufWriter) typeOf(b *bytes.Buffer, s *connect.Schema, field string, written map[string]*connect.Schema) (string, error) {
	if m, ok := messageTypes[s.Name]; ok {
		w.imports[m[1]] = true
		return "." + m[0], nil
	}
	switch s.Type {
	case connect.TypeMap:
		if s.Keys == nil || s.Items == nil || s.Items.Type == connect.TypeMap || s.Items.Type == connect.TypeArray {
			return "", errors.New("a Protobuf value cannot contain maps of arrays or maps")
		}
		keys, err := w.typeOf(b, s.Keys, "", written)
		if err != nil {
			return "", err
		}
		items, err := w.typeOf(b, s.Items, field, written)
		return "map<" + keys + ", " + items + ">", err
	case connect.TypeStruct:
		name := w.messageName(s, field)
		if before := written[name]; before != nil {
			if !reflect.DeepEqual(before.Fields, s.Fields) {
				return "", fmt.Errorf("two structs with different fields are both named %q", name)
			}
			return name, nil
		}
		written[name] = s
		return name, w.message(b, s, name)
	case connect.TypeString:
		if enum := s.Parameters[protobufEnum]; enum != "" {
			return enum, w.enum(b, s, enum, written)
		}
	}
	return protobufTypes[s.Type], nil
}

func (w *protobufWriter) enum(b *bytes.Buffer, s *connect.Schema, name string, written map[string]*connect.Schema) error {
	if written[name] != nil {
		return nil
	}
	written[name] = s
	symbols := enumSymbols(s, protobufEnum+".")
	number := func(symbol string) int { n, _ := strconv.Atoi(s.Parameters[protobufEnum+"."+symbol]); return n }
	slices.SortStableFunc(symbols, func(a, b string) int { return number(a) - number(b) })
	fmt.Fprintf(b, "enum %s {\n", name)
	for _, symbol := range symbols {
		fmt.Fprintf(b, "%s = %d;\n", symbol, number(symbol))
	}
	b.WriteString("}\n")
	return nil
}

func (p protobuf) open(s *schema.Schema, kept *cost) (coder, error) {
	file, err := s.Protobuf()
	if err != nil {
		return nil, err
	}
	if file.Messages().Len() == 0 {
		return nil, errors.New("the Protobuf schema has no message")
	}
	c := &protobufCoder{protobuf: p, file: file, kept: kept, schemas: map[protoreflect.FullName]*connect.Schema{}}
	c.main = file.Messages().Get(0)
	c.connect, err = c.schemaOfMain(c.main)
	return c, err
}

// protobufCoder implements coder.
type protobufCoder struct {
	protobuf
	file    protoreflect.FileDescriptor
	main    protoreflect.MessageDescriptor // the message for the values that the converter writes
	connect *connect.Schema                // the schema of the last value read; initially that of main
	schemas map[protoreflect.FullName]*connect.Schema
	spent   cost  // the cost of the schema that is being created
	kept    *cost // the cost of all schemas that the converter caches
}

func (c *protobufCoder) record() string          { return string(c.main.FullName()) }
func (c *protobufCoder) schema() *connect.Schema { return c.connect }

// schemaOfMain returns the schema for a value's top-level message.
func (c *protobufCoder) schemaOfMain(m protoreflect.MessageDescriptor) (*connect.Schema, error) {
	if s := c.schemas[m.FullName()]; s != nil {
		return s, nil
	}
	c.spent = 0
	s, err := c.schemaOf(m, nil)
	*c.kept += c.spent
	if err == nil {
		c.schemas[m.FullName()] = s
	}
	return s, err
}

// schemaOf returns the schema for a message. outer lists the names of the enclosing messages.
func (c *protobufCoder) schemaOf(m protoreflect.MessageDescriptor, outer []protoreflect.FullName) (*connect.Schema, error) {
	if slices.Contains(outer, m.FullName()) {
		return nil, fmt.Errorf("the message %s contains itself, which connectors do not support", m.FullName())
	}
	if len(outer) > maxNesting {
		return nil, errNesting
	}
	outer = append(outer[:len(outer):len(outer)], m.FullName())
	s := &connect.Schema{Type: connect.TypeStruct, Name: string(m.Name()), Fields: []connect.Field{}}
	if c.enhanced {
		s.Name = string(m.FullName())
	}
	for i := range m.Oneofs().Len() {
		union := m.Oneofs().Get(i)
		if union.IsSynthetic() {
			continue
		}
		inner := &connect.Schema{Type: connect.TypeStruct, Name: protobufUnion + string(union.Name()), Optional: true}
		for j := range union.Fields().Len() {
			f, err := c.fieldOf(union.Fields().Get(j), outer)
			if err != nil {
				return nil, err
			}
			inner.Fields = append(inner.Fields, f)
		}
		s.Fields = append(s.Fields, connect.Field{Name: unionField(union), Schema: inner})
	}
	for i := range m.Fields().Len() {
		if f := m.Fields().Get(i); realOneof(f) == nil {
			field, err := c.fieldOf(f, outer)
			if err != nil {
				return nil, err
			}
			s.Fields = append(s.Fields, field)
		}
	}
	return s, nil
}

// realOneof returns the oneof that a field belongs to, or nil. It ignores the synthetic oneofs that Protobuf creates
// for optional fields.
func realOneof(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if union := f.ContainingOneof(); union != nil && !union.IsSynthetic() {
		return union
	}
	return nil
}

// unionField returns the name of the struct field that represents a union.
func unionField(union protoreflect.OneofDescriptor) string {
	return string(union.Name()) + "_" + strconv.Itoa(union.Index())
}

func (c *protobufCoder) fieldOf(f protoreflect.FieldDescriptor, outer []protoreflect.FullName) (connect.Field, error) {
	s, err := c.typeOfField(f, outer)
	if err != nil {
		return connect.Field{}, fmt.Errorf("%s: %w", f.Name(), err)
	}
	if f.IsList() {
		s.Optional = true
		s = &connect.Schema{Type: connect.TypeArray, Items: s}
	}
	s.Optional = !c.optional || f.HasPresence() || f.IsList()
	if s.Parameters == nil {
		s.Parameters = map[string]string{}
	}
	s.Parameters[protobufTag] = strconv.Itoa(int(f.Number()))
	return connect.Field{Name: string(f.Name()), Schema: s}, nil
}

// typeOfField returns the schema for a field, or for its elements if it is repeated.
func (c *protobufCoder) typeOfField(f protoreflect.FieldDescriptor, outer []protoreflect.FullName) (*connect.Schema, error) {
	meta, size := metaOf(f)
	if f.Enum() != nil {
		size += partCost * f.Enum().Values().Len()
	}
	if err := c.spent.add(partCost + size); err != nil {
		return nil, err
	}
	if f.IsMap() {
		keys, err := c.typeOfField(f.MapKey(), outer)
		if err != nil {
			return nil, err
		}
		items, err := c.typeOfField(f.MapValue(), outer)
		return &connect.Schema{Type: connect.TypeMap, Keys: keys, Items: items}, err
	}
	switch f.Kind() {
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		for _, t := range []connect.Type{connect.TypeInt8, connect.TypeInt16} {
			if meta["connect.type"] == typeNames[t] {
				return &connect.Schema{Type: t}, nil
			}
		}
		return &connect.Schema{Type: connect.TypeInt32}, nil
	case protoreflect.FloatKind:
		return &connect.Schema{Type: connect.TypeFloat32}, nil
	case protoreflect.DoubleKind:
		return &connect.Schema{Type: connect.TypeFloat64}, nil
	case protoreflect.BoolKind:
		return &connect.Schema{Type: connect.TypeBoolean}, nil
	case protoreflect.StringKind:
		return &connect.Schema{Type: connect.TypeString}, nil
	case protoreflect.BytesKind:
		return &connect.Schema{Type: connect.TypeBytes}, nil
	case protoreflect.EnumKind:
		name := string(f.Enum().Name())
		s := &connect.Schema{Type: connect.TypeString, Name: name, Parameters: map[string]string{protobufEnum: name}}
		for i := range f.Enum().Values().Len() {
			symbol := f.Enum().Values().Get(i)
			s.Parameters[protobufEnum+"."+string(symbol.Name())] = strconv.Itoa(int(symbol.Number()))
		}
		return s, nil
	case protoreflect.MessageKind, protoreflect.GroupKind:
		switch string(f.Message().FullName()) {
		case messageTypes[connect.DecimalName][0]:
			scale, _ := strconv.Atoi(meta["scale"])
			s := connect.DecimalSchema(scale)
			if meta["precision"] != "" {
				s.Parameters[precisionParameter] = meta["precision"]
			}
			return s, nil
		case messageTypes[connect.DateName][0]:
			return connect.DateSchema(), nil
		case messageTypes[connect.TimeName][0]:
			return connect.TimeSchema(), nil
		case messageTypes[connect.TimestampName][0]:
			return connect.TimestampSchema(), nil
		}
		return c.schemaOf(f.Message(), outer)
	}
	return &connect.Schema{Type: connect.TypeInt64}, nil
}

// metaOf returns the parameters in the confluent.field_meta option, and the size of all options.
func metaOf(f protoreflect.FieldDescriptor) (params map[string]string, size int) {
	options, err := proto.Marshal(f.Options())
	if err != nil || len(options) == 0 {
		return nil, 0
	}
	params = map[string]string{}
	eachBytes(options, fieldMeta, func(meta []byte) {
		eachBytes(meta, metaParams, func(entry []byte) {
			var pair [3]string
			for i := range pair {
				eachBytes(entry, protowire.Number(i), func(text []byte) { pair[i] = string(text) })
			}
			params[pair[1]] = pair[2]
		})
	})
	return params, len(options)
}

// eachBytes calls visit with the content of each field that has the given number and is length-delimited (bytes, a
// string or a message).
func eachBytes(message []byte, number protowire.Number, visit func([]byte)) {
	for len(message) > 0 {
		n, t, size := protowire.ConsumeTag(message)
		if size < 0 {
			return
		}
		message = message[size:]
		if size = protowire.ConsumeFieldValue(n, t, message); size < 0 {
			return
		}
		if n == number && t == protowire.BytesType {
			content, _ := protowire.ConsumeBytes(message)
			visit(content)
		}
		message = message[size:]
	}
}

func (c *protobufCoder) encode(b []byte, s *connect.Schema, value any) ([]byte, error) {
	v, err := c.toMessage(c.main, value)
	if err != nil {
		return nil, err
	}
	b = append(b, 0) // the first message in the file
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, v.Interface())
}

// toMessage converts a value to a message of type m. The value is either a struct or a map that has no schema.
func (c *protobufCoder) toMessage(m protoreflect.MessageDescriptor, value any) (protoreflect.Message, error) {
	message := dynamicpb.NewMessage(m)
	set := func(name string, s *connect.Schema, value any) error {
		if value == nil && s != nil && !c.optional {
			value = s.Default
		}
		if value == nil {
			return nil
		}
		f := m.Fields().ByName(protoreflect.Name(c.valid(name)))
		if f == nil {
			return fmt.Errorf("the message %s has no field %q", m.FullName(), name)
		}
		if err := c.setField(message, f, s, value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
	switch v := value.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if err := set(name, nil, v[name]); err != nil {
				return nil, err
			}
		}
		return message, nil
	case *connect.Struct:
		for i, f := range v.Schema.Fields {
			union, isUnion := v.Values[i].(*connect.Struct)
			if isUnion && strings.HasPrefix(union.Schema.Name, protobufUnion) {
				for j, branch := range union.Schema.Fields {
					if err := set(branch.Name, nil, union.Values[j]); err != nil {
						return nil, err
					}
				}
				continue
			}
			if err := set(f.Name, f.Schema, v.Values[i]); err != nil {
				return nil, err
			}
		}
		return message, nil
	}
	return nil, fmt.Errorf("a value of type %T does not match the message %s", value, m.FullName())
}

func (c *protobufCoder) setField(message protoreflect.Message, f protoreflect.FieldDescriptor, s *connect.Schema, value any) error {
	switch v := value.(type) {
	case []any:
		if f.IsList() {
			list := message.Mutable(f).List()
			for i, item := range v {
				converted, err := c.toField(f, itemsOf(s), item)
				if err != nil {
					return fmt.Errorf("[%d]: %w", i, err)
				}
				list.Append(converted)
			}
			return nil
		}
	case map[string]any, map[any]any:
		if f.IsMap() {
			entries := message.Mutable(f).Map()
			for _, key := range reflect.ValueOf(v).MapKeys() {
				k, err := c.toField(f.MapKey(), nil, key.Interface())
				if err != nil {
					return err
				}
				item, err := c.toField(f.MapValue(), itemsOf(s), reflect.ValueOf(v).MapIndex(key).Interface())
				if err != nil {
					return fmt.Errorf("%v: %w", key, err)
				}
				entries.Set(k.MapKey(), item)
			}
			return nil
		}
	}
	if f.IsList() || f.IsMap() {
		return fmt.Errorf("a value of type %T does not match a repeated field", value)
	}
	converted, err := c.toField(f, s, value)
	if err == nil {
		message.Set(f, converted)
	}
	return err
}

// toField converts a value for a field, or for an element of a repeated field.
func (c *protobufCoder) toField(f protoreflect.FieldDescriptor, s *connect.Schema, value any) (none protoreflect.Value, err error) {
	switch v := value.(type) {
	case connect.Decimal, time.Time:
		if f.Message() != nil {
			return c.toLogicalMessage(f.Message(), s, v)
		}
	case int8, int16, int32, int64:
		n := reflect.ValueOf(v).Int()
		switch f.Kind() {
		case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
			if n == int64(int32(n)) {
				return protoreflect.ValueOfInt32(int32(n)), nil
			}
		case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
			return protoreflect.ValueOfInt64(n), nil
		case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
			if n == int64(uint32(n)) {
				return protoreflect.ValueOfUint32(uint32(n)), nil
			}
		case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
			return protoreflect.ValueOfUint64(uint64(n)), nil
		}
	case float32:
		switch f.Kind() {
		case protoreflect.FloatKind:
			return protoreflect.ValueOfFloat32(v), nil
		case protoreflect.DoubleKind:
			return protoreflect.ValueOfFloat64(float64(v)), nil
		}
	case float64:
		if f.Kind() == protoreflect.DoubleKind {
			return protoreflect.ValueOfFloat64(v), nil
		}
	case bool:
		if f.Kind() == protoreflect.BoolKind {
			return protoreflect.ValueOfBool(v), nil
		}
	case string:
		switch f.Kind() {
		case protoreflect.StringKind:
			return protoreflect.ValueOfString(v), nil
		case protoreflect.EnumKind:
			symbol := f.Enum().Values().ByName(protoreflect.Name(v))
			if symbol == nil {
				return none, fmt.Errorf("%q is not a value of the enum %s", v, f.Enum().FullName())
			}
			return protoreflect.ValueOfEnum(symbol.Number()), nil
		}
	case []byte:
		if f.Kind() == protoreflect.BytesKind {
			return protoreflect.ValueOfBytes(v), nil
		}
	case *connect.Struct, map[string]any:
		if f.Message() != nil {
			message, err := c.toMessage(f.Message(), v)
			if err != nil {
				return none, err
			}
			return protoreflect.ValueOfMessage(message), nil
		}
	}
	return none, fmt.Errorf("the value %.100v of type %T does not match the Protobuf type %s", value, value, f.Kind())
}

// toLogicalMessage converts a decimal number, a date or a time.
func (c *protobufCoder) toLogicalMessage(m protoreflect.MessageDescriptor, s *connect.Schema, value any) (none protoreflect.Value, err error) {
	fields := map[string]any{}
	switch v := value.(type) {
	case connect.Decimal:
		fields["value"], fields["precision"], fields["scale"] = DecimalBytes(v), int64(len(strings.TrimPrefix(v.Unscaled.String(), "-"))), int64(v.Scale)
	case time.Time:
		if s != nil {
			if _, _, err := epochValue(s, v); err != nil {
				return none, err
			}
		}
		v = v.UTC()
		switch m.FullName() {
		case "google.type.Date":
			fields["year"], fields["month"], fields["day"] = int64(v.Year()), int64(v.Month()), int64(v.Day())
		case "google.type.TimeOfDay":
			fields["hours"], fields["minutes"], fields["seconds"], fields["nanos"] = int64(v.Hour()), int64(v.Minute()), int64(v.Second()), int64(v.Nanosecond())
		default:
			fields["seconds"], fields["nanos"] = v.Unix(), int64(v.Nanosecond())
		}
	}
	message := dynamicpb.NewMessage(m)
	for name, content := range fields {
		f := m.Fields().ByName(protoreflect.Name(name))
		if f == nil {
			return none, fmt.Errorf("a value of type %T does not match the message %s", value, m.FullName())
		}
		if err := c.setField(message, f, nil, content); err != nil {
			return none, err
		}
	}
	return protoreflect.ValueOfMessage(message), nil
}

func (c *protobufCoder) decode(data []byte) (any, error) {
	m, data, err := c.messageOf(data)
	if err != nil {
		return nil, err
	}
	if c.connect, err = c.schemaOfMain(m); err != nil {
		return nil, err
	}
	message := dynamicpb.NewMessage(m)
	if err := proto.Unmarshal(data, message); err != nil {
		return nil, err
	}
	r := &protobufReader{costOf(data)}
	return r.message(message, c.connect)
}

// messageOf returns the type of a value, and the rest of the data. The data begins with the path to the message type:
// the length of the path, the index of the outermost message in the file, and the index of each nested message in its
// parent. A single 0 stands for the first message in the file.
func (c *protobufCoder) messageOf(data []byte) (m protoreflect.MessageDescriptor, rest []byte, err error) {
	next := func() int64 {
		n, size := binary.Varint(data)
		if size <= 0 {
			err = errTruncated
			return 0
		}
		data = data[size:]
		return n
	}
	levels := next()
	position := int64(0)
	if levels != 0 {
		position = next()
	}
	for messages := c.file.Messages(); ; messages = m.Messages() {
		if err != nil || levels < 0 || position < 0 || position >= int64(messages.Len()) {
			return nil, nil, errTruncated
		}
		m = messages.Get(int(position))
		if levels--; levels <= 0 {
			return m, data, nil
		}
		position = next()
	}
}

// protobufReader converts messages to structs.
type protobufReader struct{ spent cost }

// message returns a struct for a message. The struct's fields are in the order that schemaOf gives them: first the
// oneofs, then the other fields.
func (r *protobufReader) message(message protoreflect.Message, s *connect.Schema) (any, error) {
	if err := r.spent.add(fieldCost * (1 + len(s.Fields))); err != nil {
		return nil, err
	}
	result := connect.NewStruct(s)
	m := message.Descriptor()
	next := 0
	for i := range m.Oneofs().Len() {
		if m.Oneofs().Get(i).IsSynthetic() {
			continue
		}
		var err error
		if result.Values[next], err = r.union(message, m.Oneofs().Get(i), s.Fields[next].Schema); err != nil {
			return nil, err
		}
		next++
	}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if realOneof(f) != nil {
			continue
		}
		if !f.HasPresence() || message.Has(f) {
			value, err := r.field(f, message.Get(f), s.Fields[next].Schema)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name(), err)
			}
			result.Values[next] = value
		}
		next++
	}
	return result, nil
}

// union returns a struct that holds whichever union field is set, or nil if none is.
func (r *protobufReader) union(message protoreflect.Message, union protoreflect.OneofDescriptor, s *connect.Schema) (any, error) {
	set := message.WhichOneof(union)
	if set == nil {
		return nil, nil
	}
	if err := r.spent.add(fieldCost * (1 + len(s.Fields))); err != nil {
		return nil, err
	}
	result := connect.NewStruct(s)
	for i := range union.Fields().Len() {
		if union.Fields().Get(i) != set {
			continue
		}
		value, err := r.field(set, message.Get(set), s.Fields[i].Schema)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", set.Name(), err)
		}
		result.Values[i] = value
	}
	return result, nil
}

func (r *protobufReader) field(f protoreflect.FieldDescriptor, v protoreflect.Value, s *connect.Schema) (any, error) {
	switch {
	case f.IsList():
		list := make([]any, v.List().Len())
		for i := range list {
			var err error
			if list[i], err = r.single(f, v.List().Get(i), s.Items); err != nil {
				return nil, fmt.Errorf("[%d]: %w", i, err)
			}
		}
		return list, nil
	case f.IsMap():
		object, entries := map[string]any{}, map[any]any{}
		var failure error
		v.Map().Range(func(k protoreflect.MapKey, item protoreflect.Value) bool {
			key, err := r.single(f.MapKey(), k.Value(), s.Keys)
			var value any
			if err == nil {
				value, err = r.single(f.MapValue(), item, s.Items)
			}
			if name, ok := key.(string); ok {
				object[name] = value
			} else {
				entries[key] = value
			}
			failure = err
			return err == nil
		})
		if s.Keys.Type == connect.TypeString {
			return object, failure
		}
		return entries, failure
	}
	return r.single(f, v, s)
}

// single converts the value of a singular field, or one element of a repeated field.
func (r *protobufReader) single(f protoreflect.FieldDescriptor, v protoreflect.Value, s *connect.Schema) (any, error) {
	switch value := v.Interface().(type) {
	case int32:
		switch s.Type {
		case connect.TypeInt8:
			return int8(value), nil
		case connect.TypeInt16:
			return int16(value), nil
		}
		return value, nil
	case uint32:
		return int64(value), nil
	case uint64:
		return int64(value), nil
	case protoreflect.EnumNumber:
		if symbol := f.Enum().Values().ByNumber(value); symbol != nil {
			return string(symbol.Name()), nil
		}
		return strconv.Itoa(int(value)), nil // the enum has more values in a newer schema
	case protoreflect.Message:
		if _, isLogical := messageTypes[s.Name]; isLogical && s.Type != connect.TypeStruct {
			return fromLogicalMessage(value, s)
		}
		return r.message(value, s)
	default: // bool, int64, float32, float64, string and []byte
		return value, nil
	}
}

func fromLogicalMessage(message protoreflect.Message, s *connect.Schema) (any, error) {
	numbers := map[string]int{}
	var unscaled []byte
	message.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch value := v.Interface().(type) {
		case int32:
			numbers[string(f.Name())] = int(value)
		case int64:
			numbers[string(f.Name())] = int(value)
		case []byte:
			unscaled = value
		}
		return true
	})
	switch s.Name {
	case connect.DecimalName:
		d := DecimalOf(unscaled, numbers["scale"])
		scale, err := scaleOf(s)
		if err != nil {
			return nil, err
		}
		result, ok := Rescale(d, scale)
		if !ok {
			return nil, fmt.Errorf("the decimal number %s has more than %d decimal places, which is the scale in the schema", d, scale)
		}
		return result, nil
	case connect.DateName:
		return time.Date(numbers["year"], time.Month(numbers["month"]), numbers["day"], 0, 0, 0, 0, time.UTC), nil
	case connect.TimeName:
		return time.Date(1970, 1, 1, numbers["hours"], numbers["minutes"], numbers["seconds"], numbers["nanos"], time.UTC), nil
	}
	return time.Unix(int64(numbers["seconds"]), int64(numbers["nanos"])).UTC(), nil
}
