package protoplan_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// generator makes random schemas, and data for them that no serializer would write.
type generator struct {
	*rand.Rand
	syntax string
	file   protoreflect.FileDescriptor
	faults int // one in this many choices is wrong
	budget int // of fields in one record
}

func newGenerator(seed uint64) *generator { return &generator{Rand: rand.New(rand.NewPCG(seed, 0))} }

func pick[T any](g *generator, all ...T) T { return all[g.IntN(len(all))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

const messageTypes = 3

var (
	keyTypes   = strings.Fields("bool string int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64")
	knownTypes = strings.Fields(`Any Any Duration Empty FieldMask ListValue Struct Timestamp Value NullValue BoolValue BytesValue
		DoubleValue FloatValue Int32Value Int64Value StringValue UInt32Value UInt64Value`)
	defaults = map[string]string{"bool": "true", "string": `"é"`, "bytes": `"\377"`, "sint32": "-7", "double": "inf", "E": "B"}
)

// schema returns a file with the messages M0, M1 and so on.
func (g *generator) schema() string {
	var b strings.Builder
	g.syntax = pick(g, "proto2", "proto2", "proto3", "proto3", "2023")
	if g.syntax == "2023" {
		b.WriteString("edition = \"2023\";\n")
	} else {
		fmt.Fprintf(&b, "syntax = %q;\n", g.syntax)
	}
	for _, name := range strings.Fields("any duration empty field_mask struct timestamp wrappers") {
		fmt.Fprintf(&b, "import \"google/protobuf/%s.proto\"; ", name)
	}
	first := 0
	if g.syntax == "proto2" {
		first = pick(g, 0, -2)
	}
	fmt.Fprintf(&b, "\nenum E { option allow_alias = true; A = %d; B = 1; ALIAS = 1; C = -1; }\n", first)
	for i := range messageTypes {
		name := fmt.Sprint("M", i)
		if g.syntax == "proto3" {
			fmt.Fprintf(&b, "message %s {\n%s}\n", name, g.fields(8))
			continue
		}
		fmt.Fprintf(&b, "message %s {\n%sextensions 200 to 210; }\n", name, g.fields(8))
		fmt.Fprintf(&b, "extend %s { %s %s z%d = 200; repeated %s a%d = 201; }\n", name, g.optional(), g.typeName(), i, g.typeName(), i)
	}
	return b.String()
}

func (g *generator) optional() string {
	if g.syntax == "proto2" {
		return "optional"
	}
	return ""
}

// fields returns the declarations of a message, whose numbers are in no order.
func (g *generator) fields(most int) string {
	var b strings.Builder
	numbers := []int{1, 2, 3, 4, 5, 6, 7, 8, 15, 16, 17, 31, 32, 100, 2047, 2048, int(protowire.MaxValidNumber)}
	g.Shuffle(len(numbers), func(i, j int) { numbers[i], numbers[j] = numbers[j], numbers[i] })
	for numbers = numbers[:g.IntN(most+1)]; len(numbers) > 0; numbers = numbers[1:] {
		switch n := numbers[0]; {
		case len(numbers) > 2 && g.oneIn(5):
			fmt.Fprintf(&b, "oneof o%d { %s %s %s }\n", n, g.field("", n), g.field("", numbers[1]), g.field("", numbers[2]))
			numbers = numbers[2:]
		case g.oneIn(6):
			fmt.Fprintf(&b, "map<%s, %s> m_%d = %d;\n", pick(g, keyTypes...), g.typeName(), n, n)
		case g.syntax == "proto2" && g.oneIn(10):
			b.WriteString(g.field("required", n) + "\n")
		case g.syntax == "proto3" && g.oneIn(5):
			b.WriteString(g.field("optional", n) + "\n")
		default:
			b.WriteString(g.field(pick(g, "repeated", g.optional(), g.optional()), n) + "\n")
		}
	}
	return b.String()
}

func (g *generator) field(label string, number int) string {
	if g.syntax == "proto2" && g.oneIn(8) {
		return fmt.Sprintf("%s group G%d = %d { %s }", label, number, number, g.fields(3))
	}
	kind, option := g.typeName(), ""
	switch {
	case g.oneIn(10):
		option = fmt.Sprintf(`[json_name = "\"%d\n"]`, number)
	case g.syntax != "proto3" && label != "repeated" && defaults[kind] != "":
		option = "[default = " + defaults[kind] + "]"
	case g.syntax == "2023" && kind[0] == 'M' && g.oneIn(2):
		option = "[features.message_encoding = DELIMITED]"
	case g.syntax == "2023" && label == "" && g.oneIn(2):
		option = "[features.field_presence = " + pick(g, "IMPLICIT", "LEGACY_REQUIRED") + "]"
	}
	return fmt.Sprintf("%s %s the_field%d = %d %s;", label, kind, number, number, option)
}

func (g *generator) typeName() string {
	switch g.IntN(5) {
	case 0:
		return fmt.Sprint("M", g.IntN(messageTypes))
	case 1:
		return "google.protobuf." + pick(g, knownTypes...)
	case 2:
		return pick(g, "E", "string", "bytes", "float", "double")
	}
	return pick(g, keyTypes...)
}

// record returns data for a message of the file.
func (g *generator) record(m protoreflect.MessageDescriptor) []byte {
	g.faults, g.budget = pick(g, 30, 300, math.MaxInt), pick(g, 10, 60, 300)
	return g.message(m, 6)
}

func (g *generator) isFaulty() bool { return g.oneIn(g.faults) }

func (g *generator) message(m protoreflect.MessageDescriptor, levels int) []byte {
	if m.FullName() == "google.protobuf.Any" && m.ParentFile() != g.file && levels > 0 && !g.isFaulty() {
		return g.any(levels)
	}
	return g.corrupt(g.fieldsOf(m, levels))
}

func (g *generator) fieldsOf(m protoreflect.MessageDescriptor, levels int) (b []byte) {
	var fields []protoreflect.FieldDescriptor
	for i := range m.Fields().Len() {
		fields = append(fields, m.Fields().Get(i))
	}
	for i := range g.file.Extensions().Len() {
		if f := g.file.Extensions().Get(i); f.ContainingMessage() == m {
			fields = append(fields, f)
		}
	}
	for range pick(g, 1, 1, 1, 2, 3) {
		for _, f := range fields {
			isNeeded := f.Cardinality() == protoreflect.Required && !g.oneIn(10)
			for range pick(g, 0, 1, 1, 1, 2, 3) {
				if g.budget--; levels > 0 && g.budget > 0 || isNeeded && levels > -2 {
					b = g.appendField(b, f, levels)
				}
			}
		}
		if g.oneIn(12) {
			b = g.appendNoise(b, pick[protowire.Number](g, 9, 10, 205, 19000, 1e6))
		}
		if g.oneIn(2) {
			g.Shuffle(len(fields), func(i, j int) { fields[i], fields[j] = fields[j], fields[i] })
		}
	}
	return b
}

func (g *generator) corrupt(b []byte) []byte {
	if len(b) == 0 || !g.isFaulty() {
		return b
	}
	switch i := g.IntN(len(b)); g.IntN(3) {
	case 0:
		return b[:i]
	case 1:
		b[i] = byte(g.Uint32())
		return b
	}
	return g.appendVarint(b, pick[uint64](g, 0, 12, 14, 15, 1<<32, 1<<34, 1<<40)) // invalid tags
}

func (g *generator) any(levels int) []byte {
	held := g.file.Messages().Get(g.IntN(messageTypes))
	if g.oneIn(2) {
		messages := g.file.Imports().Get(g.IntN(g.file.Imports().Len())).Messages()
		held = messages.Get(g.IntN(messages.Len()))
	}
	name := string(held.FullName())
	if g.isFaulty() {
		name = pick(g, "Missing", "E", "")
	}
	b := protowire.AppendString([]byte{1<<3 | 2}, "type.googleapis.com/"+name)
	return protowire.AppendBytes(append(b, 2<<3|2), g.message(held, levels-1))
}

func (g *generator) appendField(b []byte, f protoreflect.FieldDescriptor, levels int) []byte {
	wireType, content := g.value(f, levels)
	switch {
	case g.isFaulty():
		return g.appendNoise(b, f.Number())
	case f.IsList() && f.Message() == nil && wireType != protowire.BytesType && g.oneIn(2):
		wireType, content = protowire.BytesType, nil
		for range g.IntN(4) {
			_, element := g.value(f, levels)
			content = append(content, element...)
		}
		content = g.corrupt(content)
	}
	return g.appendValue(b, f.Number(), wireType, content)
}

func (g *generator) appendValue(b []byte, number protowire.Number, wireType protowire.Type, content []byte) []byte {
	b = g.appendVarint(b, protowire.EncodeTag(number, wireType))
	if wireType == protowire.BytesType {
		b = g.appendVarint(b, uint64(len(content)))
	}
	b = append(b, content...)
	if wireType == protowire.StartGroupType {
		b = g.appendVarint(b, protowire.EncodeTag(number, protowire.EndGroupType))
	}
	return b
}

// appendNoise appends a well-formed field of any wire type.
func (g *generator) appendNoise(b []byte, number protowire.Number) []byte {
	wireType := pick(g, protowire.VarintType, protowire.Fixed32Type, protowire.Fixed64Type, protowire.BytesType, protowire.StartGroupType)
	sizes := map[protowire.Type]int{protowire.VarintType: 1, protowire.Fixed32Type: 4, protowire.Fixed64Type: 8}
	content := []byte("\x08\x01\x08\x02\x08\x03\x08\x04")
	if sizes[wireType] > 0 {
		content = content[:sizes[wireType]]
	}
	return g.appendValue(b, number, wireType, content)
}

// appendVarint sometimes uses more bytes than the number needs.
func (g *generator) appendVarint(b []byte, n uint64) []byte {
	b = protowire.AppendVarint(b, n)
	if g.oneIn(40) && (n < 1<<63 || g.isFaulty()) {
		b[len(b)-1] |= 0x80
		b = append(b, 0)
	}
	return b
}

func (g *generator) value(f protoreflect.FieldDescriptor, levels int) (protowire.Type, []byte) {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return protowire.BytesType, g.message(f.Message(), levels-1)
	case protoreflect.GroupKind:
		return protowire.StartGroupType, g.message(f.Message(), levels-1)
	case protoreflect.StringKind, protoreflect.BytesKind:
		return protowire.BytesType, []byte(g.text(f))
	case protoreflect.FloatKind:
		return protowire.Fixed32Type, protowire.AppendFixed32(nil, math.Float32bits(float32(g.float())))
	case protoreflect.DoubleKind:
		return protowire.Fixed64Type, protowire.AppendFixed64(nil, math.Float64bits(g.float()))
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type, protowire.AppendFixed32(nil, uint32(g.integer()))
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type, protowire.AppendFixed64(nil, uint64(g.integer()))
	}
	if f.ParentFile() != g.file && !g.oneIn(5) { // mostly valid times
		return protowire.VarintType, g.appendVarint(nil, uint64(pick(g, g.Int64N(1e9), 1e3*g.Int64N(1e6), 1e6*g.Int64N(1e3))))
	}
	return protowire.VarintType, g.appendVarint(nil, uint64(g.integer()))
}

func (g *generator) integer() int64 {
	limit := pick[int64](g, 1e9, 1<<31, 1<<32, math.MinInt64, 62_135_596_800, 253_402_300_800, 315_576_000_000)
	return pick(g, 0, 0, 1, 2, g.Int64N(300), int64(g.Uint64()), limit, limit-1, limit+1) * pick[int64](g, 1, 1, -1)
}

func (g *generator) float() float64 {
	special := pick(g, math.NaN(), math.Inf(1), 1e21, 1e20, 1e-6, 1e-7, 1e-40, math.MaxFloat32)
	return math.Copysign(pick(g, 0, 1, 0.1, g.NormFloat64(), math.Float64frombits(g.Uint64()), special), g.NormFloat64())
}

func (g *generator) text(f protoreflect.FieldDescriptor) string {
	switch {
	case g.isFaulty():
		return pick(g, "\xff", "a\xc3", "\xed\xa0\x80", "a_", "a__b", "a_1", "aB", "a_B", "a_.b", "a..b")
	case f.Name() == "paths":
		return pick(g, "a", "_a", "user.display_name", "a1_b_c")
	}
	return pick(g, "", "a", "b", "ab", "é😀\ufffd", "\"\\/<>&", "\x00\b\f\n\r\t\x1f\x7f\u2028", strings.Repeat("long ", 40))
}
