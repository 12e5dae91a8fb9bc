//go:build integration

package flink

// The declared types of the messy test, and what records have in their place. The lists only steer how often a job stops: Flink decides
// what is right.

import (
	"fmt"
	"slices"
	"strings"
)

// fieldType is a declared type.
type fieldType struct {
	sql string
	// fitting has JSON that Flink converts, and misfitting has more that it may not. In times, _ stands for the separator.
	fitting, misfitting []string
	avro                []avroField
}

// avroField is a type that a producer's schema has for a field, with values in Avro's JSON. Flink cannot read the last one of a list.
type avroField struct {
	schema string
	values []string
}

func list(text string) []string { return strings.Split(text, " | ") }

var (
	avroInt     = avroField{`"int"`, list(`0 | -7 | 300 | 70000 | 2147483647`)}
	avroLong    = avroField{`"long"`, list(`1 | -16777217 | 9007199254740993`)}
	avroFloat   = avroField{`"float"`, list(`0.1 | 3.3 | -1e20`)}
	avroDouble  = avroField{`"double"`, list(`0.1 | 59.97000000000001 | 1e-9`)}
	avroString  = avroField{`"string"`, list(`"" | "Köln" | "7" | "{\"a\":1}"`)}
	avroBytes   = avroField{`"bytes"`, list(`"" | "abc"`)}
	avroEnum    = avroField{`{"type":"enum","name":"NAME","symbols":["A","B"]}`, list(`"A" | "B"`)}
	avroDate    = avroField{`{"type":"int","logicalType":"date"}`, list(`0 | -1 | 20819`)}
	avroMillis  = avroField{`{"type":"long","logicalType":"timestamp-millis"}`, list(`-1 | 1798761600100 | 1798761600700`)}
	avroMicros  = avroField{`{"type":"long","logicalType":"timestamp-micros"}`, list(`1798761600123456`)}
	avroCreated = avroField{`{"type":"long","connect.name":"io.debezium.time.Timestamp"}`, list(`1798761600000 | 1798761600999`)}
	avroDay     = avroField{`{"type":"int","connect.name":"io.debezium.time.Date"}`, list(`20819`)}
)

const (
	integers    = `0 | -0 | 7 | -128 | 127 | "42" | " +5 " | "007"`
	fractions   = ` | 70.5 | -0.9 | 1e2 | 2.50 | 2147483647`
	notIntegers = `"n/a" | "" | true | "1.5" | "1e2" | 1e30 | 9223372036854775808 | "0x10"`
	reals       = `0 | 3 | 3.3 | 0.1 | -0.0 | 59.97000000000001 | 16777217 | 1e-7 | 1.5E+10 | 123456789.123456789 | "2.5" | " 1e3 " | "1.5f" | ".5" | "7."`
	decimals    = `0 | 5 | 0.125 | -0.125 | 0.005 | 59.97000000000001 | 99.995 | 1e2 | 1E-30 | 12345678901234567890.5 | 1e40 | "1.255" | "-3" | "+.5"`
	notReals    = `"n/a" | "" | false | "1,5" | "inf" | "1_0"`
	clocks      = `2026-01-01_10:00:00% | 2026-01-01_10:00:00.1% | 2026-01-01_10:00:00.700% | 2026-01-01_10:00:00.123456% | ` +
		`1969-12-31_23:59:59.999999999% | 2024-02-29_00:00:00.%`
	notClocks = `2026-01-01 10:00:00% | 2026-01-01T10:00:00% | 2026-01-01t10:00:00% | 2026-01-01_10:00% | 2026-02-30_10:00:00% | ` +
		`2026-01-01_24:00:00% | 2026-01-01_10:00:60% | 2026-01-01_10:00:00+01:00 | 2026-01-01_10:00:00Z | 2026-01-01_10:00:00 | ` +
		`2026-01-01 | 2026-1-1_10:00:00% | 2026-01-01_10:00:00.1234567891%`
)

func timestampType(sql, zone string, avro ...avroField) fieldType {
	quoted := func(texts string) (all []string) {
		for _, text := range list(texts) {
			all = append(all, `"`+strings.ReplaceAll(text, "%", zone)+`"`)
		}
		return all
	}
	return fieldType{sql, quoted(clocks), append(quoted(notClocks), "1798761600000"), avro}
}

func decimalType(precision, scale int) fieldType {
	stored := fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":20,"scale":%d}`, scale)
	return fieldType{fmt.Sprintf("DECIMAL(%d, %d)", precision, scale), list(decimals), list(notReals + ` | " 1.5 " | "NaN"`),
		[]avroField{{stored, list(`"\u0000" | "\u0001\u0002" | "\u00ff"`)}, avroDouble}}
}

var (
	intType    = fieldType{"INT", list(integers + fractions), list(notIntegers + ` | 2147483648 | 2147483647.5`), []avroField{avroInt, avroDate, avroDay, avroLong}}
	bigintType = fieldType{"BIGINT", list(integers + fractions + ` | 9223372036854775807 | 9007199254740993.5`), list(notIntegers),
		[]avroField{avroLong, avroInt, avroMillis, avroMicros, avroCreated, avroDouble}}
	floatType  = fieldType{"FLOAT", list(reals + ` | 1e39`), list(notReals), []avroField{avroFloat, avroInt, avroLong, avroDouble}}
	doubleType = fieldType{"DOUBLE", list(reals + ` | "NaN" | "-Infinity" | "0x1p3"`), list(notReals),
		[]avroField{avroDouble, avroFloat, avroLong, avroString}}
	stringType = fieldType{"STRING", list(`"" | "Köln" | " x " | "a\"b\\\n\u00e9\ud83d\ude00" | "raw` + "\t" + `tab" | 7 | -0 | 1.50 | 1e3 | 100.0 | true | ` +
		`{"b": 1.50, "a": [1e2, null, "\t\u001f/"], "b": 0.00001} | [] | [{}, 12345678901234567890] | "{\"a\":1}" | "{\"a\":\"x\"} more" | "{\"a\":"`),
		list(`"\x"`), []avroField{avroString, avroBytes, avroEnum}}
	bytesType = fieldType{"BYTES", list(`"" | "AQID" | "/w==" | " AQID AQ== "`), list(`"AQ" | "A" | "_w==" | 7 | true`), []avroField{avroBytes, avroString, avroInt}}
)

var scalarTypes = []fieldType{
	intType, bigintType, floatType, doubleType, stringType, bytesType,
	{"TINYINT", list(integers), list(notIntegers + ` | 128 | 255 | 7.0 | 70.5`), []avroField{avroInt, avroLong}},
	{"SMALLINT", list(integers + ` | 32767`), list(notIntegers + ` | 32768 | 7.0 | 70.5`), []avroField{avroInt, avroString}},
	{"BOOLEAN", list(`true | false | "true" | " TRUE " | "yes" | "" | 1 | 0.5`), list(`tru`), []avroField{{`"boolean"`, list(`true | false`)}, avroInt}},
	decimalType(10, 2), decimalType(4, 2), decimalType(5, 0), decimalType(38, 10),
	{"DATE", list(`"2026-01-01" | "2024-02-29" | "1900-12-31"`), list(`"2026-02-30" | "2026-1-1" | " 2026-01-01" | "2026-01-01 10:00:00" | 20819`),
		[]avroField{avroDate, avroInt.with(`0 | 70000`), avroDay, avroString}},
	{"TIME", list(`"10:00:00" | "23:59:59.999" | "00:00:00."`), list(`"10:00" | "24:00:00" | "25:00:00" | "9:30:00" | 36000`), nil},
	{"TIME(3)", list(`"10:00:00.5" | "23:59:59.999999"`), list(`"10:00:00Z"`), nil},
	timestampType("TIMESTAMP(0)", "", avroMillis, avroCreated, avroString),
	timestampType("TIMESTAMP(3)", "", avroMillis, avroCreated, avroLong.with(`1798761600001`), avroString),
	timestampType("TIMESTAMP", ""), timestampType("TIMESTAMP(9)", ""),
	timestampType("TIMESTAMP_LTZ(3)", "Z"), timestampType("TIMESTAMP_LTZ(6)", "Z"),
}

func (f avroField) with(values string) avroField { return avroField{f.schema, list(values)} }

// nested returns an ARRAY, a MAP or a ROW of a type. Each form has %s for its items.
func nested(item fieldType, sql, avro string, forms, misfits []string) fieldType {
	fill := func(forms, items []string) (all []string) {
		for i, one := range items {
			form := forms[i%len(forms)]
			all = append(all, strings.ReplaceAll(strings.Replace(form, "%s", one, 1), "%s", items[(i+1)%len(items)]))
		}
		return all
	}
	t := fieldType{sql: fmt.Sprintf(sql, item.sql), fitting: fill(forms, item.fitting)}
	t.misfitting = slices.Concat(misfits, fill(forms, slices.DeleteFunc(slices.Clone(item.misfitting), isMalformed)))
	for _, f := range item.avro {
		t.avro = append(t.avro, avroField{fmt.Sprintf(avro, f.schema), fill(forms[:1], f.values)})
	}
	return t
}

// isMalformed is true for the values that Flink's parser may read on from, within a nested value, in ways that Gregor does not repeat.
func isMalformed(json string) bool { return json == `tru` || json == `"A"` || json == `"\x"` }

func arrayOf(item fieldType) fieldType {
	return nested(item, "ARRAY<%s>", `{"type":"array","items":%s}`, list(`[%s, %s] | [null,%s] | [%s]`), list(`7 | "[]"`))
}

func mapOf(item fieldType) fieldType {
	return nested(item, "MAP<STRING, %s>", `{"type":"map","values":%s}`, list(`{"k":%s} | {"k":%s,"l":null,"k":%s} | {"é":%s}`), list(`7 | "{}"`))
}

func rowOf(item fieldType) fieldType {
	return nested(item, "ROW<x %s, y STRING>", `{"type":"record","name":"NAME_row","fields":[{"name":"x","type":%s}]}`,
		list(`{"x":%s} | {"y":1,"z":[{}],"x":%s} | {"X":%s,"x":%s,"y":"a"}`), list(`7 | "{}" | true`))
}

// strangers stand for a whole value of JSON.
var strangers = list(`not JSON | {"id":1, | {"id":1,"c0":tru} | {"id":01} | {'id':1} | {"id":1,} | 7 | "text" | null |  | [] | [7] | [null] | {}`)

// keyType is the type of the column id. Each row of spellings has the JSON for one key.
type keyType struct {
	sql       string
	spellings [][]string
	avro      string // the schema for the first spelling of each key, if there is one
}

var keyTypes = []keyType{
	{"INT", [][]string{list(`1 | "1" | 1.5`), list(`2 | " 2" | 2.0`), list(`3 | 3e0`), list(`-4 | "-4"`)}, `"int"`},
	{"BIGINT", [][]string{list(`1 | "1"`), list(`9007199254740993 | "9007199254740993"`), list(`3 | 3.9`), list(`0 | -0`)}, `"long"`},
	{"STRING", [][]string{list(`"1" | 1`), list(`"é" | "\u00e9"`), list(`"true" | true`), list(`"\"q\""`)}, `"string"`},
	{"DECIMAL(10, 2)", [][]string{list(`1 | 1.001 | "1.00"`), list(`0.13 | 0.125`), list(`200 | 2e2`), list(`-0.5`)}, ""},
	{"TIMESTAMP(3)", [][]string{list(`"2026-01-01_10:00:00" | "2026-01-01_10:00:00.000"`), list(`"2026-01-01_10:00:00.1" | "2026-01-01_10:00:00.100"`),
		list(`"2026-01-01_10:00:00.7"`), list(`"2026-01-01_10:00:01"`)}, ""},
}
