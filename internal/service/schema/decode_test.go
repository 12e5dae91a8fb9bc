package schema

import (
	"strings"
	"testing"
)

func TestDecode(t *testing.T) {
	everything := `{"type":"record","name":"R","fields":[{"name":"i","type":"int"},{"name":"b","type":"boolean"},{"name":"f","type":"float"},{"name":"d","type":"double"},
		{"name":"y","type":"bytes"},{"name":"s","type":"string"},{"name":"e","type":{"type":"enum","name":"E","symbols":["A","B"]}},{"name":"x","type":{"type":"fixed","name":"F","size":2}},
		{"name":"a","type":{"type":"array","items":"long"}},{"name":"m","type":{"type":"map","values":"long"}},{"name":"u","type":["null","string"]}]}`
	node := `{"type":"record","name":"N","fields":[{"name":"next","type":["null","N"]}]}`
	nothing := `{"type":"array","items":"null"}`
	file := `syntax = "proto3"; message A { string s = 1; message In { int32 n = 1; } } message B { repeated int64 long_ones = 1; A.In in = 2; }`
	for _, c := range []struct {
		format             Format
		schema, data, want string // an empty want means that the data does not match the schema
	}{
		{Avro, everything, "\x05\x01\x00\x00\xc0\x3f\x00\x00\x00\x00\x00\x00\xf0\x7f\x04\x00\xff\x06\xc3\xa9\x22\x02\x61\x62\x04\x02\x04\x00\x01\x06\x02\x6b\x0a\x00\x02\x02\x78", `{"i":-3,"b":true,"f":1.5,"d":"+Inf","y":"\u0000ÿ","s":"é\"","e":"B","x":"ab","a":[1,2],"m":{"k":5},"u":"x"}`},
		{Avro, everything, "\x05", ""},
		{Avro, `"string"`, "\x02ab", ""},
		{Avro, `"string"`, "\x09ab", ""},
		{Avro, `"bytes"`, "ab", `"ab"`},
		{Avro, `["null","int"]`, "\x04\x02", ""},
		{Avro, node, "\x02\x02\x00", `{"next":{"next":{"next":null}}}`},
		{Avro, node, strings.Repeat("\x02", 1_000_000) + "\x00", ""},
		{Avro, nothing, "\x04\x00", "[null,null]"},
		{Avro, nothing, "\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01\x00", ""},
		{Avro, nothing, "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x00\x00", ""},
		{Protobuf, file, "\x00\x0a\x01x", `{"s":"x"}`},
		{Protobuf, file, "\x02\x02\x0a\x02\x01\x02\x12\x02\x08\x05", `{"@type":"B","longOnes":["1","2"],"in":{"n":5}}`},
		{Protobuf, file, "\x04\x00\x00\x08\x07", `{"@type":"A.In","n":7}`},
		{Protobuf, file, "\x02\x04", ""},
		{Protobuf, file, "\x01", ""},
		{Protobuf, file, "\x04\x00", ""},
		{Protobuf, file, "\x00\x0a\x05x", ""},
		{JSON, `{"type":"object"}`, `{"a":1}`, `{"a":1}`},
		{JSON, `{"type":"object"}`, `{"a":`, ""},
	} {
		s, err := Parse(Source{Format: c.format, Text: c.schema})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.Decode([]byte(c.data), Readable); string(got) != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%.40s with %.40q: %.200s %v, want %s", c.schema, c.data, got, err, c.want)
		}
	}
}
