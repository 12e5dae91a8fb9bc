package schema

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// protobufPrinter prints files without comments, in the layout that Confluent Schema Registry uses. Two schemas are
// considered identical if they print the same. If normal is set, the printer produces the normal form, which also sorts
// everything whose order is insignificant. Messages are not reordered, because clients refer to them by position.
type protobufPrinter struct {
	file   *descriptorpb.FileDescriptorProto
	source parser.Result // nil if the file comes from a compiled descriptor
	normal bool
}

func (p protobufPrinter) print() string {
	d := p.file
	head, services := fmt.Sprintf("syntax = %q;\n", cmp.Or(d.GetSyntax(), "proto2")), ""
	if p.source != nil && p.source.AST().Edition != nil {
		head = fmt.Sprintf("edition = %q;\n", p.source.AST().Edition.Edition.AsString())
	} else if p.source != nil && p.source.AST().Syntax == nil {
		head = ""
	}
	if d.Package != nil {
		head += "package " + d.GetPackage() + ";\n"
	}
	for _, s := range d.Service {
		services += p.service(s)
	}
	for _, section := range []string{p.imports(), p.options("", d.GetOptions()), p.types("", d.MessageType, d.EnumType, d.Extension), p.extensions("", d.Extension, d.MessageType), services} {
		if section != "" {
			head += "\n" + section
		}
	}
	return head
}

func (p protobufPrinter) imports() string {
	var plain, public []string
	for i, name := range p.file.Dependency {
		if slices.Contains(p.file.PublicDependency, int32(i)) {
			public = append(public, fmt.Sprintf("import public %q;\n", name))
		} else {
			plain = append(plain, fmt.Sprintf("import %q;\n", name))
		}
	}
	if p.normal {
		slices.Sort(plain)
		slices.Sort(public)
	}
	return strings.Join(append(plain, public...), "")
}

// block formats a declaration whose body, in braces, consists of the given sections.
func block(indent, head string, sections ...string) string {
	sections = slices.DeleteFunc(sections, func(s string) bool { return s == "" })
	if len(sections) == 0 {
		return indent + head + " {}\n"
	}
	return indent + head + " {\n" + strings.Join(sections, "\n") + indent + "}\n"
}

// list returns the options of a declaration as text.
func (p protobufPrinter) list(options proto.Message) []string {
	var all []string
	m := options.ProtoReflect()
	if !m.IsValid() {
		return nil
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		switch v := m.Get(f); {
		case !m.Has(f) || f.Message() != nil || f.IsList() || f.Name() == "map_entry":
		case f.Enum() != nil && f.Enum().Values().ByNumber(v.Enum()) != nil:
			all = append(all, fmt.Sprintf("%s = %s", f.Name(), f.Enum().Values().ByNumber(v.Enum()).Name()))
		case f.Kind() == protoreflect.StringKind:
			all = append(all, fmt.Sprintf("%s = %s", f.Name(), quote(v.String())))
		default:
			all = append(all, fmt.Sprintf("%s = %v", f.Name(), v))
		}
	}
	for _, o := range options.(interface {
		GetUninterpretedOption() []*descriptorpb.UninterpretedOption
	}).GetUninterpretedOption() {
		all = append(all, optionText(o))
	}
	if p.normal {
		slices.Sort(all)
	}
	return all
}

func (p protobufPrinter) options(indent string, options proto.Message) (s string) {
	for _, option := range p.list(options) {
		s += indent + "option " + option + ";\n"
	}
	return s
}

// inline formats options as a bracketed list.
func inline(indent string, all []string) string {
	switch len(all) {
	case 0:
		return ""
	case 1:
		return " [" + all[0] + "]"
	}
	between := "\n" + indent + "  "
	return " [" + between + strings.Join(all, ","+between) + "\n" + indent + "]"
}

func optionText(o *descriptorpb.UninterpretedOption) string {
	parts := make([]string, len(o.Name))
	for i, part := range o.Name {
		parts[i] = part.GetNamePart()
		if part.GetIsExtension() {
			parts[i] = "(" + parts[i] + ")"
		}
	}
	name := strings.Join(parts, ".") + " = "
	switch {
	case o.IdentifierValue != nil:
		return name + o.GetIdentifierValue()
	case o.PositiveIntValue != nil:
		return name + strconv.FormatUint(o.GetPositiveIntValue(), 10)
	case o.NegativeIntValue != nil:
		return name + strconv.FormatInt(o.GetNegativeIntValue(), 10)
	case o.DoubleValue != nil:
		return name + strings.ToLower(strings.TrimPrefix(strconv.FormatFloat(o.GetDoubleValue(), 'g', -1, 64), "+"))
	case o.AggregateValue != nil:
		return name + "{ " + o.GetAggregateValue() + " }"
	}
	return name + quote(string(o.StringValue))
}

// quote returns a string literal, with octal escapes for bytes that are not printable ASCII.
func quote(s string) string {
	b := []byte{'"'}
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c < ' ' || c >= 0x7f:
			b = fmt.Appendf(b, "\\%03o", c)
		default:
			b = append(b, c)
		}
	}
	return string(append(b, '"'))
}

// simple returns the last component of a qualified name.
func simple(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// types prints messages and enums. It skips the messages that back maps and groups, which are printed as part of the
// corresponding field.
func (p protobufPrinter) types(indent string, messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto, fields []*descriptorpb.FieldDescriptorProto) string {
	groups := map[string]bool{}
	for _, f := range fields {
		if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
			groups[simple(f.GetTypeName())] = true
		}
	}
	var b strings.Builder
	for _, m := range messages {
		if !m.GetOptions().GetMapEntry() && !groups[m.GetName()] {
			b.WriteString(p.message(indent, "message "+m.GetName(), m))
		}
	}
	for _, e := range enums {
		b.WriteString(p.enum(indent, e))
	}
	return b.String()
}

// message prints a message or a group.
func (p protobufPrinter) message(indent, head string, m *descriptorpb.DescriptorProto) string {
	inner := indent + "  "
	fields := slices.Clone(m.Field)
	if p.normal {
		slices.SortStableFunc(fields, func(a, b *descriptorpb.FieldDescriptorProto) int { return cmp.Compare(a.GetNumber(), b.GetNumber()) })
	}
	nested := byName(m.NestedType)
	var alone strings.Builder
	oneofs := make([]strings.Builder, len(m.OneofDecl))
	var order []int32
	for _, f := range fields {
		if f.OneofIndex == nil || f.GetProto3Optional() {
			alone.WriteString(p.field(inner, f, nested))
			continue
		}
		if oneofs[f.GetOneofIndex()].Len() == 0 {
			order = append(order, f.GetOneofIndex())
		}
		oneofs[f.GetOneofIndex()].WriteString(p.field(inner+"  ", f, nested))
	}
	reserved, extensions := p.ranges(inner, m)
	sections := []string{reserved, p.options(inner, m.GetOptions()), alone.String()}
	for _, i := range order {
		o := m.OneofDecl[i]
		sections = append(sections, block(inner, "oneof "+o.GetName(), p.options(inner+"  ", o.GetOptions())+oneofs[i].String()))
	}
	return block(indent, head, append(sections, extensions, p.extensions(inner, m.Extension, m.NestedType),
		p.types(inner, m.NestedType, m.EnumType, slices.Concat(m.Field, m.Extension)))...)
}

func byName(messages []*descriptorpb.DescriptorProto) map[string]*descriptorpb.DescriptorProto {
	all := make(map[string]*descriptorpb.DescriptorProto, len(messages))
	for _, m := range messages {
		all[m.GetName()] = m
	}
	return all
}

// ranges returns the reserved statements and the extensions statements of a message. If the source is available, it
// keeps the statements as they were written.
func (p protobufPrinter) ranges(indent string, m *descriptorpb.DescriptorProto) (reserved, extensions string) {
	if p.source == nil {
		var numbers, names, open []string
		for _, r := range m.ReservedRange {
			numbers = append(numbers, rangeText(r.GetStart(), r.GetEnd()-1, maxFieldNumber))
		}
		for _, name := range m.ReservedName {
			names = append(names, quote(name))
		}
		for _, r := range m.ExtensionRange {
			open = append(open, rangeText(r.GetStart(), r.GetEnd()-1, maxFieldNumber))
		}
		return p.statement(indent, "reserved", numbers) + p.statement(indent, "reserved", names), p.statement(indent, "extensions", open)
	}
	var body []ast.MessageElement
	switch n := p.source.MessageNode(m).(type) {
	case *ast.MessageNode:
		body = n.Decls
	case *ast.SyntheticGroupMessageNode:
		body = n.Decls
	}
	var r, e strings.Builder
	for _, element := range body {
		switch n := element.(type) {
		case *ast.ReservedNode:
			r.WriteString(p.reserved(indent, n))
		case *ast.ExtensionRangeNode:
			e.WriteString(p.statement(indent, "extensions", rangeTexts(n.Ranges)))
		}
	}
	return r.String(), e.String()
}

func (p protobufPrinter) reserved(indent string, r *ast.ReservedNode) string {
	items := rangeTexts(r.Ranges)
	for _, n := range r.Names {
		items = append(items, quote(n.AsString()))
	}
	for _, n := range r.Identifiers {
		items = append(items, string(n.AsIdentifier()))
	}
	return p.statement(indent, "reserved", items)
}

// statement formats a list of numbers or names as a single statement. In the normal form, each item is a separate
// statement.
func (p protobufPrinter) statement(indent, keyword string, items []string) string {
	if len(items) == 0 {
		return ""
	}
	separator := ", "
	if p.normal {
		separator = ";\n" + indent + keyword + " "
	}
	return indent + keyword + " " + strings.Join(items, separator) + ";\n"
}

// maxFieldNumber is the value of the max keyword in a message. In an enum, max is math.MaxInt32.
const maxFieldNumber = 1<<29 - 1

func rangeText(first, last, highest int32) string {
	switch {
	case last >= highest:
		return fmt.Sprint(first, " to max")
	case first == last:
		return fmt.Sprint(first)
	}
	return fmt.Sprint(first, " to ", last)
}

func rangeTexts(ranges []*ast.RangeNode) []string {
	texts := make([]string, len(ranges))
	for i, r := range ranges {
		texts[i] = fmt.Sprint(r.StartValue())
		if r.Max != nil {
			texts[i] += " to max"
		} else if r.EndVal != nil {
			texts[i] += fmt.Sprint(" to ", r.EndValue())
		}
	}
	return texts
}

func (p protobufPrinter) field(indent string, f *descriptorpb.FieldDescriptorProto, nested map[string]*descriptorpb.DescriptorProto) string {
	options := p.list(f.GetOptions())
	if p.source == nil { // when parsed from source, list already includes default and json_name
		if f.DefaultValue != nil {
			text := f.GetDefaultValue()
			if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_STRING {
				text = quote(text)
			} else if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_BYTES {
				text = `"` + text + `"` // already escaped
			}
			options = append(options, "default = "+text)
		}
		if f.JsonName != nil && f.GetJsonName() != jsonName(f.GetName()) {
			options = append(options, "json_name = "+quote(f.GetJsonName()))
		}
	}
	tail := fmt.Sprintf(" = %d%s", f.GetNumber(), inline(indent, options))
	name := simple(f.GetTypeName())
	if m := nested[name]; m.GetOptions().GetMapEntry() && f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED {
		return fmt.Sprintf("%smap<%s, %s> %s%s;\n", indent, typeText(m.Field[0]), typeText(m.Field[1]), f.GetName(), tail)
	} else if m != nil && f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
		return p.message(indent, p.label(f)+"group "+name+tail, m)
	}
	return indent + p.label(f) + typeText(f) + " " + f.GetName() + tail + ";\n"
}

// jsonName returns the default JSON name of a field, which the json_name option can override.
func jsonName(field string) string {
	var b strings.Builder
	upper := false
	for _, r := range field {
		if r == '_' {
			upper = true
			continue
		}
		if upper && r >= 'a' && r <= 'z' {
			r -= 'a' - 'A'
		}
		upper = false
		b.WriteRune(r)
	}
	return b.String()
}

func (p protobufPrinter) label(f *descriptorpb.FieldDescriptorProto) string {
	switch {
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED:
		return "repeated "
	case f.GetProto3Optional():
		return "optional "
	case f.OneofIndex != nil || p.file.GetSyntax() != "" && p.file.GetSyntax() != "proto2":
		return ""
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REQUIRED:
		return "required "
	}
	return "optional "
}

func typeText(f *descriptorpb.FieldDescriptorProto) string {
	if f.TypeName != nil {
		return f.GetTypeName()
	}
	return strings.ToLower(strings.TrimPrefix(f.GetType().String(), "TYPE_"))
}

func (p protobufPrinter) enum(indent string, e *descriptorpb.EnumDescriptorProto) string {
	inner := indent + "  "
	var b strings.Builder
	if p.source == nil {
		var numbers, names []string
		for _, r := range e.ReservedRange {
			numbers = append(numbers, rangeText(r.GetStart(), r.GetEnd(), math.MaxInt32))
		}
		for _, name := range e.ReservedName {
			names = append(names, quote(name))
		}
		b.WriteString(p.statement(inner, "reserved", numbers) + p.statement(inner, "reserved", names))
	} else if n, ok := p.source.EnumNode(e).(*ast.EnumNode); ok {
		for _, element := range n.Decls {
			if r, ok := element.(*ast.ReservedNode); ok {
				b.WriteString(p.reserved(inner, r))
			}
		}
	}
	b.WriteString(p.options(inner, e.GetOptions()))
	values := slices.Clone(e.Value)
	if p.normal {
		slices.SortStableFunc(values, func(a, b *descriptorpb.EnumValueDescriptorProto) int {
			return cmp.Compare(a.GetNumber(), b.GetNumber())
		})
	}
	for _, v := range values {
		fmt.Fprintf(&b, "%s%s = %d%s;\n", inner, v.GetName(), v.GetNumber(), inline(inner, p.list(v.GetOptions())))
	}
	return block(indent, "enum "+e.GetName(), b.String())
}

func (p protobufPrinter) extensions(indent string, fields []*descriptorpb.FieldDescriptorProto, types []*descriptorpb.DescriptorProto) string {
	if len(fields) == 0 {
		return ""
	}
	nested := byName(types)
	var b strings.Builder
	for i, f := range fields {
		if i == 0 || fields[i-1].GetExtendee() != f.GetExtendee() {
			b.WriteString(indent + "extend " + f.GetExtendee() + " {\n")
		}
		b.WriteString(p.field(indent+"  ", f, nested))
		if i == len(fields)-1 || fields[i+1].GetExtendee() != f.GetExtendee() {
			b.WriteString(indent + "}\n")
		}
	}
	return b.String()
}

func (p protobufPrinter) service(s *descriptorpb.ServiceDescriptorProto) string {
	body := p.options("  ", s.GetOptions())
	stream := map[bool]string{true: "stream "}
	for _, m := range s.Method {
		body += fmt.Sprintf("  rpc %s (%s%s) returns (%s%s)", m.GetName(), stream[m.GetClientStreaming()], m.GetInputType(), stream[m.GetServerStreaming()], m.GetOutputType())
		if options := p.options("    ", m.GetOptions()); options != "" {
			body += " {\n" + options + "  }"
		}
		body += ";\n"
	}
	return block("", "service "+s.GetName(), body)
}
