package schema

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// roundTrip encodes JSON, and returns what Decode shows, or "!" and the error. What Decode shows must give the same bytes.
func roundTrip(t *testing.T, s *Schema, text string) string {
	t.Helper()
	data, err := s.Encode([]byte(text), Readable)
	if err != nil {
		return "!" + err.Error()
	}
	shown, err := s.Decode(data, Readable)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	if again, err := s.Encode(shown, Readable); err != nil || !bytes.Equal(again, data) {
		t.Errorf("%s is %x, but is shown as %s, which is %x: %v", text, data, shown, again, err)
	}
	return string(shown)
}

func logical(kind, name string) string {
	return fmt.Sprintf(`{"type":%q,"logicalType":%q}`, kind, name)
}

const (
	money      = `{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}`
	wideMoney  = `{"type":"bytes","logicalType":"decimal","precision":38,"scale":9}`
	fixedMoney = `{"type":"fixed","name":"M","size":4,"logicalType":"decimal","precision":9,"scale":2}`
	fixedUUID  = `{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`
	duration   = `{"type":"fixed","name":"D","size":12,"logicalType":"duration"}`
	payment    = `syntax = "proto3"; package shop; import "confluent/type/decimal.proto"; import "google/type/date.proto";
		import "google/type/timeofday.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
		import "google/protobuf/wrappers.proto"; import "google/protobuf/any.proto";
		message Payment { confluent.type.Decimal the_fee = 1; google.type.Date day = 2; google.type.TimeOfDay clock = 3;
			google.protobuf.Timestamp at = 4; google.protobuf.Duration took = 5; google.protobuf.Int32Value n = 6;
			repeated confluent.type.Decimal parts = 7; map<string, Payment> more = 8; google.protobuf.Any extra = 9; }
		message Refund { string why = 1; }`
)

func TestLogicalTypes(t *testing.T) {
	millis, date := logical("long", "timestamp-millis"), logical("int", "date")
	record := func(field string) string { return `{"type":"record","name":"R","fields":[` + field + `]}` }
	// want is as in the type encoding, or "" if it equals data. stored is the encoded value in hexadecimal, if it is set.
	for _, c := range []struct{ schema, data, want, stored string }{
		{money, `2.50`, ``, "00fa"},
		{money, `2.5`, `2.50`, "00fa"},
		{money, `"2.50"`, `2.50`, "00fa"},
		{money, `25e-1`, `2.50`, "00fa"},
		{money, `1.250000`, `1.25`, "7d"},
		{money, `-0.01`, ``, "ff"},
		{money, `-1.28`, ``, "80"},
		{money, `0`, `0.00`, "00"},
		{money, `9999.99`, ``, "0f423f"},
		{money, `"\u0000ú"`, `2.50`, "00fa"}, // Avro's JSON encoding
		{money, `{"raw":"2.50"}`, ``, "322e3530"},
		{money, `10000`, `!does not fit into a decimal with precision 6 and scale 2`, ""},
		{money, `2.505`, `!does not fit`, ""},
		{money, `1e999999999`, `!does not fit`, ""},
		{money, `"2,50"`, `!expected a number such as 2.50`, ""},
		{money, `"2.50\n"`, `!expected a number`, ""},
		{money, `"5"`, `!without quotes`, ""},
		{money, `""`, `!expected a number`, ""},
		{money, `true`, `!expected a number`, ""},
		{money, strings.Repeat("1", 20_000), `!more than 10000 digits`, ""},
		{wideMoney, `12345678901234567890123456789.123456789`, ``, ""},
		{fixedMoney, `-2.50`, ``, "ffffff06"},
		{fixedMoney, `"2.50"`, `2.50`, "000000fa"},
		{`{"type":"fixed","name":"M","size":1,"logicalType":"decimal","precision":9}`, `128`, `!does not fit into 1 bytes`, ""},
		{`{"type":"bytes","logicalType":"decimal","precision":3,"scale":-2}`, `1200`, `12E+2`, "0c"},
		{logical("bytes", "big-decimal"), `2.500`, ``, "0409c406"},
		{logical("bytes", "big-decimal"), `-1e400`, `-1E+400`, ""},
		{logical("bytes", "big-decimal"), `1e-400`, `1E-400`, ""},

		{date, `"2024-02-29"`, ``, "8cb502"},
		{date, `19782`, `"2024-02-29"`, ""},
		{date, `"1969-12-31"`, ``, "01"},
		{date, `2147483647`, ``, ""},
		{date, `"2023-02-29"`, `!expected a valid time in the form "2024-02-29"`, ""},
		{date, `"2024-02-29T10:00:00Z"`, `!in the form`, ""},
		{logical("int", "time-millis"), `"00:00:00.001"`, ``, "02"},
		{logical("int", "time-millis"), `"13:30"`, `"13:30:00.000"`, ""},
		{logical("int", "time-millis"), `86400000`, ``, ""},
		{logical("int", "time-millis"), `"24:00:00"`, `!in the form "13:30:00.000"`, ""},
		{logical("int", "time-millis"), `"13:30:00+01:00"`, `!in the form`, ""},
		{logical("long", "time-micros"), `"23:59:59.999999"`, ``, ""},
		{millis, `"1970-01-01T00:00:01.000Z"`, ``, "d00f"},
		{millis, `1709213400123`, `"2024-02-29T13:30:00.123Z"`, ""},
		{millis, `"2024-02-29 14:30+0100"`, `"2024-02-29T13:30:00.000Z"`, ""},
		{millis, `-1`, `"1969-12-31T23:59:59.999Z"`, ""},
		{millis, `9223372036854775807`, ``, ""},
		{millis, `"2024-02-29T13:30:00"`, `!in the form "2024-02-29T13:30:00.000Z"`, ""},
		{millis, `"2024-02-29T13:30:00.1234Z"`, `!more precise than 1ms`, ""},
		{millis, `1.5`, `!expected long`, ""},
		{logical("long", "timestamp-micros"), `"0001-01-01T00:00:00.000001Z"`, ``, ""},
		{logical("long", "timestamp-nanos"), `"2024-02-29T13:30:00.123456789Z"`, ``, ""},
		{logical("long", "timestamp-nanos"), `"2024-02-29T13:30:00.1234567891Z"`, `!in the form`, ""},
		{logical("long", "timestamp-nanos"), `"2263-01-01T00:00:00Z"`, `!out of range`, ""},
		{logical("long", "local-timestamp-millis"), `"1970-01-01T00:00:01.000"`, ``, "d00f"},
		{logical("long", "local-timestamp-micros"), `"2024-02-29T13:30:00Z"`, `!in the form "2024-02-29T13:30:00.000000"`, ""},
		{logical("long", "local-timestamp-nanos"), `1`, `"1970-01-01T00:00:00.000000001"`, ""},
		{logical("long", "date"), `5`, ``, ""}, // Avro does not define this combination

		{logical("string", "uuid"), `"123E4567-e89b-12d3-a456-426614174000"`, ``, ""},
		{logical("string", "uuid"), `"123"`, `!expected a UUID`, ""},
		{logical("string", "uuid"), `{"raw":"n/a"}`, ``, "066e2f61"},
		{fixedUUID, `"123e4567-e89b-12d3-a456-426614174000"`, ``, "123e4567e89b12d3a456426614174000"},
		{fixedUUID, `"0123456789abcdef"`, `!expected a UUID`, ""},
		{duration, `"P1Y2M1W3DT1H1M1.5S"`, `"P14M10DT3661.500S"`, "0e0000000a000000bcde3700"},
		{duration, `"PT0.0001S"`, `!expected a duration`, ""},
		{duration, `"PT2000H"`, `!expected a duration`, ""},
		{duration, `"P"`, `!expected a duration`, ""},

		{`["null",` + money + `]`, `2.50`, ``, "020400fa"},
		{`["null",` + money + `]`, `{"bytes":"2.50"}`, `2.50`, ""},
		{`{"type":"map","values":{"type":"array","items":["null",` + date + `,` + fixedMoney + `]}}`, `{"a":[null,"2024-02-29",2.50]}`, ``, ""},
		{`["string",` + millis + `]`, `0`, `{"long":"1970-01-01T00:00:00.000Z"}`, ""},
		{`["double",` + wideMoney + `]`, `{"bytes":2.5}`, `{"bytes":2.500000000}`, ""},
		{`["double",` + wideMoney + `]`, `1234567890123456789.123456789`, ``, ""},
		{`["int","long"]`, `{"long":5}`, ``, "020a"},
		{`["long","double"]`, `5.0`, ``, "020000000000001440"},
		{`["double","string"]`, `"Nan"`, ``, "02064e616e"},
		{`["double","string"]`, `{"double":"NaN"}`, ``, "00000000000000f87f"},
		{`["double","int"]`, `"NaN"`, ``, "00000000000000f87f"},
		{`["string",{"type":"map","values":"string"}]`, `{"raw":"x"}`, ``, "020206726177027800"},
		{`["string",{"type":"map","values":"string"}]`, `{"string":{"raw":"é"}}`, ``, "0002e9"},
		{`["float","long"]`, `16777217`, ``, "0282808010"},
		{`["null",{"type":"map","values":"int"}]`, `{"map":{"map":1}}`, ``, ""},
		{`["int",` + money + `]`, `2.505`, `!expected int or bytes (decimal)`, ""},
		{record(`{"name":"a","type":` + money + `,"default":"}"},{"name":"b","type":` + money + `}`), `{"b":1}`, `{"a":1.25,"b":1.00}`, ""},
		{record(`{"name":"a","type":"double","default":"NaN"}`), `{}`, `{"a":"NaN"}`, "000000000000f87f"},
		{`"string"`, `{"raw":"café"}`, ``, "08636166e9"},
		{`"string"`, "\"caf\xe9\"", `!the byte 0xE9 is not valid UTF-8`, ""},
		{`"string"`, `"\ud83d"`, `!half of a surrogate pair`, ""},

		{payment, `{"theFee":2.50}`, ``, "000a080a0200fa10031802"},
		{payment, `{"the_fee":"-0.10","parts":[0,1e3],"more":{"a":{"theFee":1.5}}}`, `{"theFee":-0.10,"parts":[0,1E+3],"more":{"a":{"theFee":1.5}}}`, ""},
		{payment, `{"theFee":{"value":"APo=","scale":2,"precision":3}}`, `{"theFee":2.50}`, ""},
		{payment, `{"theFee":{"value":"APo=","precision":1}}`, ``, ""}, // Java would round it
		{payment, `{"theFee":"a lot"}`, `!field /theFee: expected a number`, ""},
		{payment, `{"day":"2024-02-29","clock":"13:30:00.5","at":"2024-02-29T13:30:00Z","took":"1.500s","n":0}`, ``, ""},
		{payment, `{"day":{"month":2,"day":29},"clock":{"hours":24}}`, ``, ""},
		{payment, `{"day":"2024-02-30"}`, `!in the form "2024-02-29"`, ""},
		{payment, `{"extra":{"@type":"type.googleapis.com/shop.Refund","why":"late"}}`, ``, ""},
		{payment, `{"@type":"shop.Refund","why":"late"}`, ``, "02020a046c617465"},
		{payment, `{"@type":"shop.Nothing"}`, `!use the full name of a message`, ""},
	} {
		format := Avro
		if c.schema == payment {
			format = Protobuf
		}
		s := parse(t, format, c.schema)
		got, want := roundTrip(t, s, c.data), c.want
		if want == "" {
			want = c.data
		}
		if got != want && !(want[0] == '!' && got[0] == '!' && strings.Contains(got, want[1:])) {
			t.Errorf("%.80s with %.80s: %s, want %s", c.data, c.schema, got, want)
		}
		if data, _ := s.Encode([]byte(c.data), Readable); c.stored != "" && hex.EncodeToString(data) != c.stored {
			t.Errorf("%s with %.80s is stored as %x, want %s", c.data, c.schema, data, c.stored)
		}
	}
}

func TestStandardFormIgnoresLogicalTypes(t *testing.T) {
	for _, c := range []encoding{
		{Avro, `["null",` + money + `]`, `{"bytes":"2.50"}`, `2.50`},
		{Avro, logical("long", "timestamp-millis"), `1000`, `"1970-01-01T00:00:01.000Z"`},
		{Protobuf, payment, `{"theFee":{"value":"APo=","scale":2}}`, `{"theFee":2.50}`},
	} { // in this test, want is the Readable form, which the Standard form must refuse
		s := parse(t, c.format, c.schema)
		data, err := s.Encode([]byte(c.data), Standard)
		if shown, _ := s.Decode(data, Standard); err != nil || string(shown) != c.data {
			t.Errorf("%s is shown as %s: %v", c.data, shown, err)
		}
		if _, err := s.Encode([]byte(c.want), Standard); err == nil {
			t.Errorf("%s is accepted", c.want)
		}
	}
}

// randomAvro appends a random value as Java would write it. Its numbers and bytes need not be valid for a logical type.
func randomAvro(b []byte, t *avroType, random *rand.Rand) []byte {
	content := make([]byte, random.IntN(5))
	if t.kind == "fixed" {
		content = make([]byte, t.size)
	}
	for i := range content {
		content[i] = "\x01\x80\xc3\xa92.5A"[random.IntN(8)] // no sign extension, which Java does not write
	}
	number := int64(random.Uint64()) >> random.IntN(64)
	switch t.kind {
	case "int":
		return AppendLong(b, int64(int32(number)))
	case "long":
		return AppendLong(b, number)
	case "float":
		return AppendFloat(b, float32(number)/100)
	case "double":
		return AppendDouble(b, float64(number)/100)
	case "string", "bytes":
		return AppendBytes(b, content)
	case "fixed":
		return append(b, content...)
	case "enum":
		return AppendLong(b, 0)
	case "union":
		i := random.IntN(len(t.types))
		return randomAvro(AppendLong(b, int64(i)), t.types[i], random)
	case "array", "map":
		b, _ = AppendBlock(b, random.IntN(3), func(b []byte, i int) ([]byte, error) {
			if t.kind == "map" {
				b = AppendBytes(b, [][]string{{"raw", "map", "long", "A"}, {"b"}}[i][random.IntN(4-3*i)])
			}
			return randomAvro(b, t.types[0], random), nil
		})
	}
	for _, f := range t.fields {
		b = randomAvro(b, f.typ, random)
	}
	return b
}

// TestShownValuesGiveTheSameBytes uses random values of random unions.
func TestShownValuesGiveTheSameBytes(t *testing.T) {
	groups := [][]string{ // a union can have one type from each group
		{`"null"`}, {`"float"`}, {`"double"`}, {fixedMoney}, {fixedUUID}, {duration}, {`{"type":"enum","name":"E","symbols":["A"]}`},
		{`"string"`, logical("string", "uuid")}, {`"bytes"`, money, logical("bytes", "big-decimal")},
		{`"int"`, logical("int", "date"), logical("int", "time-millis")},
		{`"long"`, logical("long", "timestamp-millis"), logical("long", "local-timestamp-nanos"), logical("long", "time-micros")},
		{`{"type":"map","values":["long","string"]}`}, {`{"type":"array","items":["float","int"]}`},
		{`{"type":"record","name":"A","fields":[{"name":"raw","type":"string"}]}`},
		{`{"type":"record","name":"B","fields":[{"name":"long","type":"long"}]}`},
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var branches []string
		for _, i := range random.Perm(len(groups))[:1+random.IntN(4)] {
			branches = append(branches, groups[i][random.IntN(len(groups[i]))])
		}
		s := parse(t, Avro, "["+strings.Join(branches, ",")+"]")
		for range 20 {
			data := randomAvro(nil, s.Avro(), random)
			shown, err := s.Decode(data, Readable)
			if again, failed := s.Encode(shown, Readable); err != nil || failed != nil || !bytes.Equal(again, data) {
				t.Fatalf("%s: %x is shown as %s, which is %x: %v %v", s.Canonical(), data, shown, again, err, failed)
			}
		}
	}
}
