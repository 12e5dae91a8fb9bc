package flink

// Flink derives an Avro schema from a table's columns. The same schema gets the same id in the registry, so keys keep their bytes when a
// script moves, and the jobs that read the topic can resolve it.

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const recordName, recordSpace = "record", "org.apache.flink.avro.generated"

// AvroSchema returns the schema of the keys or the values. The error is a *syntax.Error.
func (p *Part) AvroSchema() (_ string, err error) {
	defer syntax.Catch(&err)
	var row syntax.Spelling
	for _, f := range p.Fields {
		row.Parts = append(row.Parts, f.Spelling)
	}
	return p.avroRecord(recordName, p.Type(), row), nil
}

// partOf returns the zero value for a type that is not declared.
func partOf(s syntax.Spelling, i int) syntax.Spelling {
	if i < len(s.Parts) {
		return s.Parts[i]
	}
	return syntax.Spelling{}
}

func (p *Part) avroRecord(name string, t value.Type, s syntax.Spelling) string {
	var fields []string
	for i, f := range t.Fields {
		quoted, _ := json.Marshal(f.Name) // text cannot fail
		field := fmt.Sprintf(`{"name":%s,"type":%s`, quoted, p.avroType(name+"_"+f.Name, f.Type, partOf(s, i)))
		if !partOf(s, i).IsRequired {
			field += `,"default":null`
		}
		fields = append(fields, field+"}")
	}
	quoted, _ := json.Marshal(name) // text cannot fail
	return fmt.Sprintf(`{"type":"record","name":%s,"namespace":"%s","fields":[%s]}`, quoted, recordSpace, strings.Join(fields, ","))
}

func (p *Part) avroType(name string, t value.Type, s syntax.Spelling) string {
	if s.IsRequired {
		return p.presentAvroType(name, t, s)
	}
	return `["null",` + p.presentAvroType(name, t, s) + "]"
}

var plainAvroTypes = map[value.Kind]string{
	value.Boolean: `"boolean"`, value.Bigint: `"long"`, value.Double: `"double"`, value.String: `"string"`, value.Bytes: `"bytes"`,
	value.Date:      `{"type":"int","logicalType":"date"}`,
	value.Time:      `{"type":"int","logicalType":"time-millis"}`,
	value.Timestamp: `{"type":"long","logicalType":"timestamp-millis"}`, value.TimestampLTZ: `{"type":"long","logicalType":"timestamp-millis"}`,
}

func (p *Part) presentAvroType(name string, t value.Type, s syntax.Spelling) string {
	switch {
	case t.Kind == value.Row:
		return p.avroRecord(name, t, s)
	case t.Kind == value.Array:
		return `{"type":"array","items":` + p.avroType(name, *t.Item, partOf(s, 0)) + "}"
	case t.Kind == value.Map:
		return `{"type":"map","values":` + p.avroType(name, *t.Item, partOf(s, 0)) + "}"
	case t.Kind == value.Decimal && !t.IsUnscaled():
		return fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`, t.Precision, t.Scale)
	case slices.Contains([]string{"INT", "INTEGER", "SMALLINT", "TINYINT"}, s.Name):
		return `"int"`
	case s.Name == "FLOAT" || t.IsFloat:
		return `"float"`
	case plainAvroTypes[t.Kind] == "" || s.Digits != nil && *s.Digits > value.MillisDigits:
		panic(syntax.Errorf(p.option.Span, "the format '%s' cannot hold the %s of %s", Avro, t, strings.TrimPrefix(name, recordName+"_")).
			Try("give a decimal a size, and a time at most three digits"))
	}
	return plainAvroTypes[t.Kind]
}
