package schema

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

type (
	messageType = protoreflect.MessageDescriptor
	fieldType   = protoreflect.FieldDescriptor
)

// protobufComparison compares two files. Messages are matched by name, and fields by number.
type protobufComparison struct {
	*collector
	after map[protoreflect.FullName]messageType // all messages of the newer schema, including imported ones
}

func (f *protobufFile) compare(newer rules, c *collector) {
	before, after := f.Result, newer.(*protobufFile).Result
	p := &protobufComparison{c, map[protoreflect.FullName]messageType{}}
	if before.Package() != after.Package() {
		p.report("PACKAGE_CHANGED", nil, fmt.Sprintf("the package changed from %q to %q", before.Package(), after.Package()))
		return
	}
	for _, file := range append(importedFiles(after), after) {
		p.index(file.Messages())
	}
	p.messages(before.Messages(), nil)
	// The two schemas can import different versions of a file.
	for _, file := range importedFiles(before) {
		for i := range file.Messages().Len() {
			m := file.Messages().Get(i)
			if n := p.after[m.FullName()]; n != nil && n != m {
				p.message(m, n, (*path)(nil).at(string(m.FullName())))
			}
		}
	}
}

func (c *protobufComparison) index(messages protoreflect.MessageDescriptors) {
	for i := range messages.Len() {
		if m := messages.Get(i); !m.IsMapEntry() {
			c.after[m.FullName()] = m
			c.index(m.Messages())
		}
	}
}

func (c *protobufComparison) messages(before protoreflect.MessageDescriptors, at *path) {
	for i := range before.Len() {
		m := before.Get(i)
		here := at.at(string(m.Name()))
		if n := c.after[m.FullName()]; n != nil {
			c.message(m, n, here)
		} else if !m.IsMapEntry() {
			c.report("MESSAGE_REMOVED", here, "")
		}
	}
}

// importedFiles returns the files that a file imports, directly or transitively.
func importedFiles(file protoreflect.FileDescriptor) []protoreflect.FileDescriptor {
	var all []protoreflect.FileDescriptor
	seen := map[string]bool{}
	var visit func(protoreflect.FileDescriptor)
	visit = func(f protoreflect.FileDescriptor) {
		for i := range f.Imports().Len() {
			if in := f.Imports().Get(i).FileDescriptor; !seen[in.Path()] {
				seen[in.Path()] = true
				all = append(all, in)
				visit(in)
			}
		}
	}
	visit(file)
	return all
}

func (c *protobufComparison) message(m, n messageType, at *path) {
	c.steps += 1 + m.Fields().Len() + n.Fields().Len()
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		here := at.at(fmt.Sprint(f.Number()))
		switch g := n.Fields().ByNumber(f.Number()); {
		case g != nil:
			c.field(f, g, here)
		case f.Cardinality() == protoreflect.Required:
			c.report("REQUIRED_FIELD_REMOVED", here, "")
		}
	}
	for i := range n.Fields().Len() {
		if f := n.Fields().Get(i); f.Cardinality() == protoreflect.Required && m.Fields().ByNumber(f.Number()) == nil {
			c.report("REQUIRED_FIELD_ADDED", at.at(fmt.Sprint(f.Number())), "")
		}
	}
	c.oneofs(m, n, at)
	c.messages(m.Messages(), at)
}

// protobufEncodings lists groups of wire-compatible types: data of one type can be read as any other type in its group.
var protobufEncodings = [][]protoreflect.Kind{
	{protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Int64Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind},
	{protoreflect.Sint32Kind, protoreflect.Sint64Kind},
	{protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind},
	{protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind},
	{protoreflect.StringKind, protoreflect.BytesKind},
}

func (c *protobufComparison) field(f, g fieldType, at *path) {
	composite := func(f fieldType) bool { return f.Message() != nil }
	switch {
	case f.IsMap() && g.IsMap():
		c.field(f.MapKey(), g.MapKey(), at)
		c.field(f.MapValue(), g.MapValue(), at)
		return
	case f.IsMap() != g.IsMap() || composite(f) != composite(g) || composite(f) && f.Kind() != g.Kind():
		c.report("FIELD_KIND_CHANGED", at, "")
		return
	case composite(f):
		if f.Message().FullName() != g.Message().FullName() {
			c.report("FIELD_NAMED_TYPE_CHANGED", at, fmt.Sprintf("the type changed from %s to %s", f.Message().FullName(), g.Message().FullName()))
		}
		return
	case f.Kind() != g.Kind() && !slices.ContainsFunc(protobufEncodings, func(group []protoreflect.Kind) bool {
		return slices.Contains(group, f.Kind()) && slices.Contains(group, g.Kind())
	}):
		c.report("FIELD_SCALAR_KIND_CHANGED", at, fmt.Sprintf("the type changed from %s to %s", f.Kind(), g.Kind()))
		return
	}
	// A field that has no label (optional, required or repeated), as proto3 allows, can become repeated.
	text := f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind
	if f.Cardinality() != g.Cardinality() && !text && labelled(f) && labelled(g) {
		c.report("FIELD_NUMERIC_LABEL_CHANGED", at, fmt.Sprintf("the label changed from %s to %s", f.Cardinality(), g.Cardinality()))
	}
}

func labelled(f fieldType) bool {
	return f.Cardinality() != protoreflect.Optional || f.HasOptionalKeyword()
}

// oneofs compares which fields are mutually exclusive. A reader keeps only the last field of a oneof, so fields that
// could previously be set together must not move into the same oneof.
func (c *protobufComparison) oneofs(m, n messageType, at *path) {
	for i := range m.Oneofs().Len() {
		o := m.Oneofs().Get(i)
		kept := 0
		for j := range o.Fields().Len() {
			if n.Fields().ByNumber(o.Fields().Get(j).Number()) != nil {
				kept++
			}
		}
		if kept > 0 && kept < o.Fields().Len() {
			c.report("ONEOF_FIELD_REMOVED", at.at(string(o.Name())), "")
		}
	}
	for i := range n.Oneofs().Len() {
		o := n.Oneofs().Get(i)
		from := map[protoreflect.FullName]bool{} // each field's old oneof, or the field itself if it was not in one
		for j := range o.Fields().Len() {
			f := m.Fields().ByNumber(o.Fields().Get(j).Number())
			if f == nil {
				continue
			}
			if in := f.ContainingOneof(); in != nil {
				from[in.FullName()] = true
			} else {
				from[f.FullName()] = true
			}
		}
		if len(from) < 2 {
			continue
		}
		kind := "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
		if m.Oneofs().ByName(o.Name()) != nil {
			kind = "FIELD_MOVED_TO_EXISTING_ONEOF"
		}
		c.report(kind, at.at(string(o.Name())), "")
	}
}
