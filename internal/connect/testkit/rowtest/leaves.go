package rowtest

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
)

// leaf is a type that the generator does not take apart.
type leaf struct {
	declared string // as a schema names it
	samples  []sample
	misfits  []sample // their want is the JSON in _rest
	wider    *leaf
}

type sample struct {
	wire string
	want any
	sql  string // the value in a filter, or ""
}

func of(declared string, samples ...sample) *leaf { return &leaf{declared: declared, samples: samples} }

func is(wire string, want any) sample { return sample{wire: wire, want: want} }

func (l *leaf) widensTo(wider *leaf) *leaf {
	l.wider = wider
	return l
}

func (l *leaf) keeps(misfits ...sample) *leaf {
	l.misfits = misfits
	return l
}

var leaves = map[Format][]*leaf{Avro: avroLeaves(), Protobuf: protobufLeaves(), JSONSchema: jsonSchemaLeaves(), PlainJSON: plainLeaves()}

func integers(size int, encode func(int64) string) (all []sample) {
	most := int64(math.MaxInt64) >> (64 - size)
	for _, n := range []int64{0, 1, -1, 128, -129, most, most - 1, -most - 1} {
		all = append(all, sample{encode(n), n, digits(n)})
	}
	return all
}

func digits(n int64) string { return strconv.FormatInt(n, 10) }

func floats(size int, prefix string) (all []sample) {
	values := []float64{1.5, -2.25, float64(float32(0.1)), 0, math.Copysign(0, -1), math.NaN(), math.Inf(1), math.Inf(-1), math.MaxFloat32}
	if size == 64 {
		values = append(values, 0.1, math.MaxFloat64, math.SmallestNonzeroFloat64)
	}
	for _, f := range values {
		wire := binary.LittleEndian.AppendUint64(nil, math.Float64bits(f))
		if size == 32 {
			wire = binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(f)))
		}
		all = append(all, is(prefix+string(wire), f))
	}
	all[0].sql, all[1].sql = "1.5", "-2.25"
	return all
}

// texts are hard to cut into bounds.
func texts(encode func(string) string) (all []sample) {
	const fifteen = "zzzzzzzzzzzzzzz"
	for _, text := range []string{"", "a", fifteen + "z", fifteen + "zz", fifteen + "\ud7ffz", fifteen + "\uffffz", fifteen + "\x7fz",
		strings.Repeat("\U0010ffff", 20), strings.Repeat("😀", 17), strings.Repeat("€", 2000), "\uffee"} {
		all = append(all, sample{encode(text), text, "'" + text + "'"})
	}
	return append(all, is(encode("\x00\n\"\\"), "\x00\n\"\\"))
}

func blobs(encode func(string) string) (all []sample) {
	for _, b := range []string{"", "\x00", "\x80", strings.Repeat("\xff", 100), "\x01" + strings.Repeat("\xff", 20)} {
		all = append(all, is(encode(b), []byte(b)))
	}
	return all
}

func exact(wire, text string, scale int) sample {
	n, _ := new(big.Rat).SetString(text)
	return sample{wire, number(n.FloatString(scale)), n.FloatString(scale)}
}

func avroLogical(kind, name string, samples ...sample) *leaf {
	return of(fmt.Sprintf(`{"type":%q,"logicalType":%q}`, kind, name), samples...)
}

func avroDecimal(precision, scale int) *leaf {
	l := of(fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`, precision, scale))
	nines := strings.Repeat("9", precision)
	for _, unscaled := range []string{"0", "1", "-1", "128", "-128", "-129", nines, "-" + nines} {
		n, _ := new(big.Int).SetString(unscaled, 10)
		n.Mod(n, new(big.Int).Lsh(big.NewInt(1), 256))
		s := exact(avroBytes(string(n.FillBytes(make([]byte, 32)))), fmt.Sprint(unscaled, "e-", scale), scale)
		if precision > 38 {
			s = is(s.wire, s.sql)
		}
		l.samples = append(l.samples, s)
	}
	return l
}

func avroTimestamp(name string, unit int64, zone string) *leaf {
	l := avroLogical("long", name)
	for _, micros := range []int64{0, -unit, 1_700_000_000e6 + unit, 253402300800e6 - unit, -62135596800e6} {
		text := time.UnixMicro(micros).UTC().Format("2006-01-02T15:04:05.000000")
		l.samples = append(l.samples, sample{zigzag(micros / unit), micros, "'" + text + zone + "'"})
	}
	return l
}

func avroLeaves() []*leaf {
	long, double := of(`"long"`, integers(64, zigzag)...), of(`"double"`, floats(64, "")...)
	return []*leaf{
		long, of(`"int"`, integers(32, zigzag)...).widensTo(long), double, of(`"float"`, floats(32, "")...).widensTo(double),
		of(`"boolean"`, sample{"\x00", false, "false"}, sample{"\x01", true, "true"}),
		of(`{"type":"string","connect.default":"unused"}`, texts(avroBytes)...), of(`"bytes"`, blobs(avroBytes)...),
		of(`{"type":"fixed","name":"NAME","size":2}`, is("\xff\x00", []byte{0xff, 0})),
		of(`{"type":"enum","name":"NAME","symbols":["A","B"]}`, is(zigzag(0), "A"), is(zigzag(1), "B")),
		avroDecimal(9, 2).widensTo(avroDecimal(18, 2).widensTo(avroDecimal(19, 2))), avroDecimal(21, 0).widensTo(avroDecimal(38, 0)),
		avroDecimal(38, 37), avroDecimal(50, 10), avroDecimal(3, 1).keeps(is(avroBytes("\x10\x00"), "409.6")),
		avroLogical("int", "date", sample{zigzag(-1), int64(-1), "'1969-12-31'"}, sample{zigzag(2932896), int64(2932896), "'9999-12-31'"}),
		avroLogical("int", "time-millis", is(zigzag(0), "00:00:00"), is(zigzag(86399999), "23:59:59.999")),
		avroLogical("long", "time-micros", is(zigzag(1), "00:00:00.000001")),
		avroTimestamp("timestamp-millis", 1000, "+00:00").keeps(is(zigzag(math.MaxInt64), `"+292278994-08-17T07:12:55.807Z"`)),
		avroTimestamp("timestamp-micros", 1, "+00:00"), avroTimestamp("local-timestamp-millis", 1000, ""),
		avroTimestamp("local-timestamp-micros", 1, "").keeps(is(zigzag(9223372036825200000), `"infinity"`)),
		avroLogical("long", "timestamp-nanos",
			is(zigzag(-1), "1969-12-31T23:59:59.999999999Z"), is(zigzag(0), "1970-01-01T00:00:00.000000000Z")),
		of(`{"type":"record","name":"NAME","fields":[]}`, is("", "{}")),
		of(`{"type":"record","name":"NAME","fields":[{"name":"u","type":["int","string"]}]}`,
			is("\x00\x02", Row{"u": Row{"int": int64(1)}}), is("\x02\x021", Row{"u": Row{"string": "1"}})),
		of(`{"type":"record","name":"NAME","fields":[{"name":"n","type":"int"},{"name":"next","type":["null","NAME"]}]}`,
			is("\x02\x00", Row{"n": int64(1)}), is("\x02\x02\x04\x00", Row{"n": int64(1), "next": `{"n":2,"next":null}`})),
	}
}

func protobufLeaves() []*leaf {
	message := func(fields ...string) string {
		for i := range fields {
			fields[i] = tagged(i+1, fields[i])
		}
		return delimited(strings.Join(fields, ""))
	}
	long, double := of("int64", integers(64, varint)...), of("double", floats(64, "\x01")...)
	return []*leaf{
		long, of("int32", integers(32, varint)...).widensTo(long), double, of("float", floats(32, "\x05")...).widensTo(double),
		of("uint32", is(varint(math.MaxUint32), int64(math.MaxUint32))),
		of("uint64", exact(varint(0), "0", 0), exact(varint(-1), "18446744073709551615", 0)),
		of("bool", is(varint(0), false), is(varint(1), true)), of("string", texts(delimited)...), of("bytes", blobs(delimited)...),
		of("Color", is(varint(0), "RED"), is(varint(1), "BLUE"), is(varint(7), "7")),
		of("google.protobuf.Timestamp", is(message(varint(1), varint(1)), "1970-01-01T00:00:01.000000001Z")),
		of("google.type.Date", sample{message(varint(1969), varint(12), varint(31)), int64(-1), "'1969-12-31'"}),
		of("google.protobuf.Struct", is(message(message(delimited("a"), delimited(tagged(4, varint(1))))), `{"a":true}`)),
		of("Empty", is(message(), "{}")),
		of("Chain", is(message(varint(1), message(varint(2))), Row{"n": int64(1), "next": `{"n":2}`})),
		of("Choice", is(message(), Row{}), is(message(delimited("")), Row{"of_0": Row{"s": ""}})),
	}
}

func jsonSchemaLeaves() []*leaf {
	long := of(`{"type":"integer"}`, integers(64, digits)...)
	return []*leaf{
		long, of(`{"type":"integer","connect.type":"int32"}`, integers(32, digits)...).widensTo(long),
		of(`{"type":"number"}`, sample{"1.5", 1.5, "1.5"}, is("7", 7.0), is("1e-300", 1e-300), is("0.30000000000000004", 0.30000000000000004)).
			keeps(is("9007199254740993", "9007199254740993"), is("0.12345678901234567890123", "0.12345678901234567890123")),
		of(`{"type":"boolean","default":true}`, is("true", true), is("false", false)),
		of(`{"type":"string","default":"unused"}`, texts(quoted)...),
		of(`{"type":"number","title":"org.apache.kafka.connect.data.Decimal","connect.type":"bytes","connect.parameters":{"scale":"2"}}`,
			exact("19.99", "19.99", 2), exact("-1e30", "-1e30", 2)).keeps(is("0.001", "0.001")),
		of(`{"oneOf":[{"type":"integer"},{"type":"string"}]}`, is("1", Row{"field_0": int64(1)}), is(`"1"`, Row{"field_1": "1"})),
		of(`{"type":"object"}`, is(`{"a":1,"b":"1","c":[null]}`, []entry{{"a", "1"}, {"b", `"1"`}, {"c", "[null]"}})),
	}
}

func plainLeaves() []*leaf {
	numbers := func(texts ...string) *leaf {
		l := of("")
		for _, text := range texts {
			l.samples = append(l.samples, exact(text, text, 18))
		}
		const long = "0.12345678901234567890123"
		return l.keeps(is(`"12"`, `"12"`), is("1e400", "1e400"), is(long, long), is("100000000000000000001", "100000000000000000001"))
	}
	fractions := numbers("19.99", "-0.01", "1E3", "0.30000000000000004", "0.10000000000000001", "1e-18", "-0.0",
		"99999999999999999999.999999999999999999", "-99999999999999999999.999999999999999999")
	return []*leaf{
		fractions, numbers("0", "-1", "9007199254740993", "-9223372036854775808", "18446744073709551615").widensTo(fractions),
		of("", is("6.02e23", 6.02e23), is("5e-324", 5e-324), is("0.0012345678901234567", 0.0012345678901234567)).keeps(is("[]", "[]")),
		of("", sample{"true", true, "true"}, sample{"false", false, "false"}).keeps(is("0", "0")),
		of("", texts(quoted)...).keeps(is("1.5", "1.5"), is("true", "true")),
		of("", is("{}", "{}"), is(`{"b": [18446744073709551616, null], "a": "\n"}`, `{"a":"\n","b":[18446744073709551616,null]}`)),
	}
}
