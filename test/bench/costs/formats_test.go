//go:build integration && linux

package costs

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// format encodes records without the binary under test, so that each binary gets the same bytes.
type format struct {
	name   string
	encode func(out []byte, columns shape, cells []cell) []byte
	// These are for a format with a schema in the registry.
	extension string
	schema    func(shape) string
}

var (
	asJSON     = format{name: "json", encode: appendJSON}
	asCSV      = format{name: "csv", encode: appendCSV}
	asAvro     = format{name: "avro", encode: appendAvro, extension: ".avsc", schema: avroSchema}
	asProtobuf = format{name: "protobuf", encode: appendProtobuf, extension: ".proto", schema: protobufSchema}
)

// list joins a text for each column with commas.
func (s shape) list(describe func(column) string) string {
	var all []string
	for _, c := range s {
		all = append(all, describe(c))
	}
	return strings.Join(all, ",")
}

func (c cell) float() float64 { return float64(c.number) / 100 }

func (c cell) appendText(out []byte, k kind) []byte {
	switch k {
	case integer:
		return strconv.AppendInt(out, c.number, 10)
	case fraction:
		return strconv.AppendFloat(out, c.float(), 'f', -1, 64)
	case boolean:
		return strconv.AppendBool(out, c.number == 1)
	}
	return append(out, c.text...)
}

func appendCSV(out []byte, columns shape, cells []cell) []byte {
	for i, c := range columns {
		out = cells[i].appendText(out, c.kind)
		out = append(out, ',')
	}
	return out[:len(out)-1]
}

func appendJSON(out []byte, columns shape, cells []cell) []byte {
	before := `{"`
	for i, c := range columns {
		out = append(out, before...)
		out = append(out, c.name...)
		out = append(out, `":`...)
		if c.kind == text {
			out = strconv.AppendQuote(out, cells[i].text)
		} else {
			out = cells[i].appendText(out, c.kind)
		}
		before = `,"`
	}
	return append(out, '}')
}

func avroSchema(columns shape) string {
	types := [kinds]string{"long", "double", "string", "boolean"}
	fields := columns.list(func(c column) string { return fmt.Sprintf(`{"name":%q,"type":%q}`, c.name, types[c.kind]) })
	return `{"type":"record","name":"Row","fields":[` + fields + `]}`
}

func appendAvro(out []byte, columns shape, cells []cell) []byte {
	for i, c := range columns {
		switch c.kind {
		case integer:
			out = binary.AppendVarint(out, cells[i].number)
		case fraction:
			out = binary.LittleEndian.AppendUint64(out, math.Float64bits(cells[i].float()))
		case text:
			out = binary.AppendVarint(out, int64(len(cells[i].text)))
			out = append(out, cells[i].text...)
		case boolean:
			out = append(out, byte(cells[i].number))
		}
	}
	return out
}

func protobufSchema(columns shape) string {
	types := [kinds]string{"int64", "double", "string", "bool"}
	var fields strings.Builder
	for i, c := range columns {
		fmt.Fprintf(&fields, "%s %s = %d; ", types[c.kind], c.name, i+1)
	}
	return fmt.Sprintf(`syntax = "proto3"; message Row { %s}`, &fields)
}

func appendProtobuf(out []byte, columns shape, cells []cell) []byte {
	const firstMessage = 0 // Confluent's wire format names the message of the schema
	out = append(out, firstMessage)
	for i, c := range columns {
		field := protowire.Number(i + 1)
		switch c.kind {
		case integer, boolean:
			out = protowire.AppendTag(out, field, protowire.VarintType)
			out = protowire.AppendVarint(out, uint64(cells[i].number))
		case fraction:
			out = protowire.AppendTag(out, field, protowire.Fixed64Type)
			out = protowire.AppendFixed64(out, math.Float64bits(cells[i].float()))
		case text:
			out = protowire.AppendTag(out, field, protowire.BytesType)
			out = protowire.AppendString(out, cells[i].text)
		}
	}
	return out
}
