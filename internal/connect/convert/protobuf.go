package convert

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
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

	metadataOption = "connect.meta.data"

	// With connect.meta.data, metaName is the key for a schema's name, and metaParameter prefixes its parameters.
	metaName, metaParameter = "connect.name", "connect.parameters."
)

// protobuf implements format. Each struct becomes a message with the fields in the same order.
type protobuf struct {
	enhanced bool // each struct is named after its message's fully qualified name
	exact    bool // see ExactOption
	scrub    bool // invalid names are sanitized
	metadata bool // options carry the names and parameters of schemas
	// followsSubject means that a subject without such options gets none.
	followsSubject bool
	keepNull       bool // null stays null in optional fields that have a default
	isReader       bool // see Reader

	// These fields follow from optional.for.nullables, which can be true, false or unset.
	optional bool // true: only fields with presence are read as optional
	presence bool // true, or unset while the converter registers schemas: nullable fields get the label "optional"
	noZero   bool // true or unset: null is an error where readers would see 0, "" or an empty list
}

func newProtobuf(config map[string]string) (format, error) {
	var p protobuf
	for name, value := range map[string]*bool{"enhanced.protobuf.schema.support": &p.enhanced, "optional.for.nullables": &p.optional, "scrub.invalid.names": &p.scrub,
		ExactOption: &p.exact} {
		var err error
		if *value, err = boolOption(config, name, false); err != nil {
			return nil, err
		}
	}
	var err error
	if p.metadata, err = boolOption(config, metadataOption, true); err != nil {
		return nil, err
	}
	p.followsSubject = config[metadataOption] == ""
	// The callers and the loop have already checked both options.
	registers, _ := boolOption(config, "auto.register.schemas", true)
	p.noZero, _ = boolOption(config, "optional.for.nullables", true)
	keepNull, err := boolOption(config, ignoreDefaultOption, p.noZero) // otherwise null would become zero
	if err != nil {
		return nil, err
	}
	p.presence, p.keepNull = p.optional || p.noZero && registers, keepNull || p.optional
	if wrapper, err := boolOption(config, "wrapper.for.nullables", false); err != nil || wrapper {
		return nil, cmp.Or(err, errors.New("wrapper.for.nullables is not supported; use optional.for.nullables"))
	}
	return p, nil
}

func (protobuf) name() schema.Format { return schema.Protobuf }

// messageTypes maps logical types to messages, and to the files that define them.
var messageTypes = map[string][2]string{
	connect.DecimalName:   {schema.DecimalMessage, "confluent/type/decimal.proto"},
	connect.DateName:      {schema.DateMessage, "google/type/date.proto"},
	connect.TimeName:      {schema.TimeMessage, "google/type/timeofday.proto"},
	connect.TimestampName: {schema.TimestampMessage, "google/protobuf/timestamp.proto"},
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
		parts := strings.Split(space, ".")
		for i, part := range parts {
			if !protoreflect.Name(part).IsValid() {
				parts[i] = p.valid(part)
			}
		}
		fmt.Fprintf(&b, "package %s;\n", strings.Join(parts, "."))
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

// messageName returns the name of the message for a struct. If that name would equal the field's name, it gets a
// suffix, because a field and its type must have different names.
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
	if w.metadata && s.Name != "" {
		w.imports["confluent/meta.proto"] = true
		fmt.Fprintf(b, "option (confluent.message_meta) = { params: [{ key: %q, value: %q }] };\n", metaName, s.Name)
	}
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
	case w.presence && s.Optional && mayBeOptional && s.Type != connect.TypeMap:
		label = "optional "
	}
	name := w.valid(f.Name)
	if !protoreflect.Name(name).IsValid() {
		return "", errors.New("a Protobuf field cannot have this name; rename the field, or set scrub.invalid.names=true")
	}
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
	if s.Type == connect.TypeMap {
		s = s.Items
	}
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
	if _, isMessage := messageTypes[s.Name]; w.metadata && !isMessage && s.Type != connect.TypeStruct {
		add(metaName, s.Name)
		for _, name := range slices.Sorted(maps.Keys(s.Parameters)) {
			if !strings.HasPrefix(name, protobufSpace) {
				add(metaParameter+name, s.Parameters[name])
			}
		}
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
