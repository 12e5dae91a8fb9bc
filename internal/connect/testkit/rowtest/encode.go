package rowtest

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"
)

const protobufHead = `syntax = "proto3";
import "google/protobuf/timestamp.proto";
import "google/protobuf/struct.proto";
import "google/type/date.proto";
`

const protobufTail = `enum Color { RED = 0; BLUE = 1; }
message Empty {}
message Chain { optional int32 n = 1; Chain next = 2; }
message Choice { oneof of { string s = 1; int64 n = 2; } }
`

func (g *generator) schema(root *field) string {
	switch g.format {
	case Avro:
		return avroSchema(root)
	case Protobuf:
		return protobufHead + protobufSchema(root) + protobufTail
	case JSONSchema:
		return jsonSchema(root)
	}
	return ""
}

func (g *generator) encode(v *value) []byte {
	switch g.format {
	case Avro:
		return []byte(avroValue(v))
	case Protobuf:
		return []byte("\x00" + protobufMessage(v)) // the file's first message
	}
	return []byte(g.jsonValue(v))
}

func avroSchema(f *field) (text string) {
	switch f.shape {
	case single:
		text = strings.ReplaceAll(f.leaf.declared, "NAME", "T"+f.name())
	case list:
		text = `{"type":"array","items":` + avroSchema(f.fields[0]) + `}`
	case mapping:
		text = `{"type":"map","values":` + avroSchema(f.fields[0]) + `}`
	case record:
		var fields []string
		for _, inner := range f.fields {
			fields = append(fields, fmt.Sprintf(`{"name":%q,"type":%s}`, inner.name(), avroSchema(inner)))
		}
		text = fmt.Sprintf(`{"type":"record","name":"T%s","fields":[%s]}`, f.name(), strings.Join(fields, ","))
	}
	if f.optional {
		return `["null",` + text + `]`
	}
	return text
}

func zigzag(n int64) string        { return string(binary.AppendVarint(nil, n)) }
func avroBytes(text string) string { return zigzag(int64(len(text))) + text }

func avroValue(v *value) string {
	if v == nil {
		return zigzag(0)
	}
	data := v.wire
	for i, part := range v.parts {
		if v.shape != record {
			data += zigzag(1) // a block with one item
		}
		if v.shape == mapping {
			data += avroBytes(mapKeys[i])
		}
		data += avroValue(part)
	}
	if v.shape == list || v.shape == mapping {
		data += zigzag(0)
	}
	if v.optional {
		return zigzag(1) + data
	}
	return data
}

func protobufSchema(f *field) string {
	text := "message T" + f.name() + " {\n"
	for _, inner := range f.fields {
		item, form := inner, "optional %s"
		switch inner.shape {
		case list:
			item, form = inner.fields[0], "repeated %s"
		case mapping:
			item, form = inner.fields[0], "map<string, %s>"
		}
		name := "T" + item.name()
		if item.shape == record {
			text += protobufSchema(item)
		} else {
			name = item.leaf.declared
		}
		text += fmt.Sprintf(form+" %s = %d;\n", name, inner.name(), inner.number)
	}
	return text + "}\n"
}

// The wire form of a Protobuf value begins with its wire type, which tagged replaces with the tag.
func varint(n int64) string        { return "\x00" + string(binary.AppendUvarint(nil, uint64(n))) }
func delimited(text string) string { return "\x02" + varint(int64(len(text)))[1:] + text }

func tagged(number int, wire string) string {
	return varint(int64(number)<<3 | int64(wire[0]))[1:] + wire[1:]
}

func protobufMessage(v *value) (data string) {
	wire := func(v *value) string {
		if v.shape == record {
			return delimited(protobufMessage(v))
		}
		return v.wire
	}
	for _, part := range v.parts {
		switch {
		case part == nil:
		case part.shape == list:
			for _, item := range part.parts {
				data += tagged(part.number, wire(item))
			}
		case part.shape == mapping:
			for i, item := range part.parts {
				data += tagged(part.number, delimited(tagged(1, delimited(mapKeys[i]))+tagged(2, wire(item))))
			}
		default:
			data += tagged(part.number, wire(part))
		}
	}
	return data
}

func jsonSchema(f *field) (text string) {
	switch f.shape {
	case single:
		text = f.leaf.declared
	case list:
		text = `{"type":"array","items":` + jsonSchema(f.fields[0]) + `}`
	case mapping:
		text = `{"type":"object","additionalProperties":` + jsonSchema(f.fields[0]) + `}`
	case record:
		var fields []string
		for _, inner := range f.fields {
			fields = append(fields, fmt.Sprintf(`%q:%s`, inner.name(), jsonSchema(inner)))
		}
		text = `{"type":"object","properties":{` + strings.Join(fields, ",") + `}}`
	}
	if f.optional {
		return `{"oneOf":[{"type":"null"},` + text + `]}`
	}
	return text
}

func (g *generator) jsonValue(v *value) string {
	if v == nil {
		return "null"
	}
	var parts []string
	for i, part := range v.parts {
		switch text := g.jsonValue(part); {
		case v.shape == list:
			parts = append(parts, text)
		case v.shape == mapping:
			parts = append(parts, quoted(mapKeys[i])+":"+text)
		case part != nil || g.format == JSONSchema || g.IntN(2) == 0:
			parts = append(parts, quoted(v.fields[i].name())+":"+text)
		}
	}
	switch v.shape {
	case single:
		return v.wire
	case list:
		return "[" + strings.Join(parts, ",") + "]"
	}
	return "{" + strings.Join(parts, ",") + "}"
}

func quoted(text string) string {
	b, _ := json.Marshal(text) // a string cannot fail
	return string(b)
}
