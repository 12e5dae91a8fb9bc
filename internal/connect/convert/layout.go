package convert

// Layouts have what the first plan version of SQL uses to relate the versions of a schema. They must not change; see Outline instead.

import (
	"cmp"
	"encoding/json"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// Layout describes an Avro record or a Protobuf message.
type Layout struct {
	Name   string   // as in its Connect schema
	Kin    []string // its name and its aliases, without their namespaces
	Fields []LayoutField
}

// LayoutField is a field of a Layout.
type LayoutField struct {
	Name string

	Aliases    []string
	HasDefault bool // other than null
	Default    any  // nil if it is invalid
	Schema     *connect.Schema

	Wire Wire // only for Protobuf
}

// Wire identifies a Protobuf field in all versions of its message. A number that is reused for another kind of value is another field.
type Wire struct {
	Number int
	kind   protoreflect.Kind
}

// Layouts describes the records that the values of a schema can be, and the rows of those that are change events.
func Layouts(s *schema.Schema) ([]Layout, error) {
	switch s.Format() {
	case schema.Avro:
		return avroLayouts(s)
	case schema.Protobuf:
		file, err := s.Protobuf()
		if err != nil {
			return nil, err
		}
		return protobufLayouts(file.Messages()), nil
	}
	return nil, nil
}

func protobufLayouts(messages protoreflect.MessageDescriptors) (all []Layout) {
	for i := range messages.Len() {
		m := messages.Get(i)
		all = append(all, protobufLayout(m))
		if after := m.Fields().ByName("after"); after != nil && after.Message() != nil {
			all = append(all, protobufLayout(after.Message()))
		}
		all = append(all, protobufLayouts(m.Messages())...)
	}
	return all
}

func protobufLayout(m protoreflect.MessageDescriptor) Layout {
	meta, _ := metaOf(m)
	l := Layout{Name: cmp.Or(meta[metaName], string(m.Name())), Kin: []string{string(m.Name())}}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		l.Fields = append(l.Fields, LayoutField{Name: string(f.Name()), Wire: Wire{int(f.Number()), widestKind(f.Kind())}})
	}
	return l
}

func widestKind(kind protoreflect.Kind) protoreflect.Kind {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	}
	return kind
}

func avroLayouts(s *schema.Schema) ([]Layout, error) {
	if s.Avro().Kind() != "record" {
		return nil, nil
	}
	opened, err := avro{exact: true, metadata: true}.open(s, new(cost))
	if err != nil {
		return nil, err
	}
	var text any
	if err := json.Unmarshal([]byte(s.Canonical()), &text); err != nil {
		return nil, err
	}
	c, aliases := opened.(*avroCoder), avroAliases{}
	aliases.collect(text)
	all := []Layout{c.layout(c.root, c.connect, aliases)}
	after := c.connect.Field("after")
	if after < 0 {
		return all, nil
	}
	t, row := c.root.Fields()[after].Type(), c.connect.Fields[after].Schema
	for _, branch := range append([]*schema.AvroType{t}, t.Types()...) {
		if isRow := branch.Kind() == "record" && row.Type == connect.TypeStruct && !IsUnion(row); isRow {
			all = append(all, c.layout(branch, row, aliases))
		}
	}
	return all, nil
}

func (c *avroCoder) layout(t *schema.AvroType, s *connect.Schema, aliases avroAliases) Layout {
	_, name := splitName(t.Name())
	l := Layout{Name: s.Name, Kin: append([]string{name}, aliases[[2]string{name}]...)}
	for i, f := range t.Fields() {
		field := LayoutField{Name: f.Name(), Aliases: aliases[[2]string{name, f.Name()}], Schema: s.Fields[i].Schema}
		var text json.RawMessage
		if field.HasDefault = f.Property("default", &text) > 0 && string(text) != "null"; field.HasDefault {
			field.Schema, field.Default = c.fieldDefault(field.Schema, text)
		}
		l.Fields = append(l.Fields, field)
	}
	return l
}

// fieldDefault returns a default with its schema. For a union, that is the first branch that can hold it.
func (c *avroCoder) fieldDefault(s *connect.Schema, text json.RawMessage) (*connect.Schema, any) {
	if !IsUnion(s) {
		return s, withUnits(s, c.defaultOf(s, text))
	}
	for _, f := range s.Fields {
		if branch, value := c.fieldDefault(f.Schema, text); value != nil {
			return branch, value
		}
	}
	return s, nil
}

// withUnits corrects the timestamps in a result of defaultOf, which takes each for milliseconds.
func withUnits(s *connect.Schema, value any) any {
	switch v := value.(type) {
	case time.Time:
		return timestampOf(s, v.UnixMilli())
	case []any:
		for i := range v {
			v[i] = withUnits(s.Items, v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = withUnits(s.Items, v[key])
		}
	case *connect.Struct:
		for i, f := range s.Fields {
			v.Values[i] = withUnits(f.Schema, v.Values[i])
		}
	}
	return value
}

// avroAliases has aliases by the short name of a record and the name of a field, which is empty for those of the record.
type avroAliases map[[2]string][]string

// collect takes the parsed text of a type.
func (all avroAliases) collect(text any) {
	branches, _ := text.([]any)
	for _, branch := range branches {
		all.collect(branch)
	}
	record, _ := text.(map[string]any)
	fullName, _ := record["name"].(string)
	_, name := splitName(fullName)
	all.add([2]string{name}, record)
	fields, _ := record["fields"].([]any)
	for _, f := range fields {
		field, _ := f.(map[string]any)
		fieldName, _ := field["name"].(string)
		all.add([2]string{name, fieldName}, field)
		all.collect(field["type"])
	}
}

func (all avroAliases) add(key [2]string, definition map[string]any) {
	aliases, _ := definition["aliases"].([]any)
	for _, alias := range aliases {
		if full, isText := alias.(string); isText {
			_, short := splitName(full)
			all[key] = append(all[key], short)
		}
	}
}
