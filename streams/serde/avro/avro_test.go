package avro

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/internal/remote"
	"github.com/gregorhq/gregor/streams/serde/registrytest"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func parse(t testing.TB, text string) *schema.Schema {
	t.Helper()
	parsed, err := schema.Parse(schema.Source{Format: schema.Avro, Text: text})
	check(t, err)
	return parsed
}

func register(t *testing.T, g *registrytest.Registry, subject string, entry remote.Entry) (header []byte) {
	t.Helper()
	body, err := json.Marshal(entry)
	check(t, err)
	response, err := http.Post(g.URL+"/subjects/"+subject+"/versions", "application/json", bytes.NewReader(body))
	check(t, err)
	defer response.Body.Close()
	check(t, json.NewDecoder(response.Body).Decode(&entry))
	return schema.AppendID(nil, entry.ID)
}

type audit struct {
	By string `json:"by,omitempty"`
}

type everything struct {
	audit
	Flag    bool
	Small   int8
	Large   uint64
	Ratio   float32
	Raw     []byte
	Hash    [2]byte
	Address netip.Addr
	Price   decimal.Decimal `avro:"price,precision=5,scale=2"`
	Exact   decimal.Decimal
	Day     time.Time `avro:"day,date"`
	At      time.Time
	Took    time.Duration
	Tags    map[string][]int
	Next    *everything
	Ignored func() `avro:"-"`
}

func sample() everything {
	return everything{
		audit: audit{"ånn"}, Flag: true, Small: -128, Large: math.MaxInt64, Ratio: 0.5,
		Raw: []byte("r"), Hash: [2]byte{'a', 'b'},
		Address: netip.MustParseAddr("127.0.0.1"), Price: decimal.New(-12345, -2), Exact: decimal.New(65, -30),
		Day: time.Date(1969, 7, 20, 0, 0, 0, 0, time.UTC), At: time.Date(1, 2, 3, 4, 5, 6, 7000, time.UTC), Took: time.Second,
		Tags: map[string][]int{"b": {1, 2}, "a": nil},
	}
}

func TestEveryTypeIsWrittenAndReadBack(t *testing.T) {
	g := registrytest.Start(t)
	value := sample()
	data, err := Must[everything](g.Client).Encode(nil, value)
	check(t, err)
	text, err := derive(reflect.TypeFor[everything](), "")
	check(t, err)
	shown, err := parse(t, text).Decode(data[5:], schema.Readable)
	check(t, err)
	const want = `{"by":"ånn","Flag":true,"Small":-128,"Large":9223372036854775807,"Ratio":0.5,"Raw":"r","Hash":"ab",` +
		`"Address":"127.0.0.1","price":-123.45,"Exact":{"scale":30,"value":"A"},"day":"1969-07-20",` +
		`"At":"0001-02-03T04:05:06.000007Z","Took":1000000,"Tags":{"a":[],"b":[1,2]},"Next":null}`
	if string(shown) != want {
		t.Errorf("wrote %s, want %s", shown, want)
	}

	value.Next = new(sample())
	data, err = Must[everything](g.Client, WithName("com.example.All")).Encode(nil, value)
	check(t, err)
	reader := Must[everything](g.Client)
	for n := range data {
		if _, err := reader.Decode(data[:n]); err == nil || errors.Is(err, serde.ErrUnavailable) {
			t.Fatalf("the first %d bytes: got %v, want a bad record", n, err)
		}
	}
	if _, err := reader.Decode(append(data, 0)); err == nil {
		t.Error("a byte after the value is accepted")
	}
	got, err := reader.Decode(data)
	clear(data)
	if err != nil || !reflect.DeepEqual(got, value) {
		t.Errorf("read %+v, %v; want %+v", got, err, value)
	}
}

// If this test fails, the keys in existing stores can no longer be found.
func TestDerivedSchemaNeverChanges(t *testing.T) {
	client := registrytest.Start(t).Client
	format := serde.FormatOf(Must[everything](client))
	for _, want := range []string{".price decimal", ".Tags[][] long", ".Next null|everything", "(schema) cf19515b921c24d9"} {
		if format.Name != "registry-avro" || !slices.Contains(format.Fields, want) {
			t.Errorf("%+v lacks %q", format, want)
		}
	}
	if reflect.DeepEqual(serde.FormatOf(Must[audit](client)), serde.FormatOf(Must[audit](client, WithName("Other")))) {
		t.Error("the record's name changes the schema id, but not the format")
	}
}

type column[T any] struct {
	C T `json:"c"`
}

func record(fields string) string {
	return `{"type":"record","name":"Value","fields":[` + fields + `]}`
}

func withColumn(of string) string { return record(`{"name":"c","type":` + of + `}`) }

// expectRead writes JSON with a schema, and reads it as T. Want is a part of the result's JSON or of the error.
func expectRead[T any](t *testing.T, writer, value, want string, opts ...Option) {
	t.Helper()
	g := registrytest.Start(t)
	data, err := parse(t, writer).Encode([]byte(value), schema.Readable)
	check(t, err)
	v, err := Must[T](g.Client, opts...).Decode(append(register(t, g, "s", remote.Entry{Text: writer}), data...))
	got, _ := json.Marshal(v)
	if err != nil {
		got = []byte(err.Error())
	}
	if !bytes.Contains(got, []byte(want)) || errors.Is(err, serde.ErrUnavailable) {
		t.Errorf("read %s: got %s, want %s", value, got, want)
	}
}

func expectColumn[T any](t *testing.T, writer, value, want string, opts ...Option) {
	t.Helper()
	expectRead[column[T]](t, withColumn(writer), `{"c":`+value+`}`, want, opts...)
}

const (
	money  = `{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}`
	millis = `{"type":"long","logicalType":"timestamp-millis"}`
	micros = `{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}`
	enum   = `{"type":"enum","name":"E","symbols":["A","B"]}`
)

func TestRetypedColumnIsExactOrAnError(t *testing.T) {
	expectColumn[int64](t, `"int"`, `7`, `{"c":7}`)
	expectColumn[int32](t, `"long"`, `7`, `{"c":7}`)
	expectColumn[int32](t, `"long"`, `2147483648`, `field "c": the value 2147483648 does not fit int32`)
	expectColumn[uint](t, `"int"`, `-1`, `does not fit uint`)
	expectColumn[float64](t, `"long"`, `9007199254740993`, `does not fit float64`)
	expectColumn[float64](t, `"float"`, `0.5`, `{"c":0.5}`)
	expectColumn[float32](t, `"double"`, `0.1`, `does not fit float32`)
	expectColumn[int](t, `"double"`, `1.5`, `does not fit int`)
	expectColumn[int](t, `"string"`, `"1"`, `cannot read "string" into int`)
	expectColumn[int](t, `["null","string","int"]`, `3`, `{"c":3}`)
	expectColumn[int](t, `["null","int"]`, `null`, `use a pointer`)
	expectColumn[*int](t, `["int","null"]`, `null`, `{"c":null}`)
	expectColumn[[3]byte](t, `"bytes"`, `"ab"`, `cannot read 2 bytes`)

	expectColumn[decimal.Decimal](t, money, `-1.25`, `{"c":"-1.25"}`)
	expectColumn[decimal.Decimal](t, `{"type":"bytes","logicalType":"big-decimal"}`, `1.125`, `{"c":"1.125"}`)
	expectColumn[decimal.Decimal](t, `"int"`, `3`, `{"c":"3"}`)
	expectColumn[decimal.Decimal](t, `"string"`, `"1e2000000000"`, `exceeds the limit`)
	expectColumn[uint64](t, money, `18446744073709551615`, `{"c":18446744073709551615}`)
	expectColumn[int](t, money, `1.25`, `does not fit int`)
	expectColumn[string](t, money, `0.65`, `cannot read a decimal`)

	expectColumn[time.Time](t, millis, `-1`, `1969-12-31T23:59:59.999Z`)
	expectColumn[time.Time](t, micros, `1`, `1970-01-01T00:00:00.000001Z`)
	expectColumn[time.Time](t, `"long"`, `1`, `cannot read "long"`)
	expectColumn[time.Duration](t, `"long"`, `1`, `cannot read "long"`)
	expectColumn[int64](t, micros, `1`, `use time.Time`)
	expectColumn[int64](t, micros, `5000`, `{"c":5}`, WithSchema(withColumn(millis)))
	expectColumn[int64](t, micros, `5001`, `does not fit timestamp-millis`, WithSchema(withColumn(millis)))

	const larger = `{"type":"enum","name":"E","symbols":["C","B","A"],"default":"A"}`
	expectColumn[string](t, larger, `"A"`, `{"c":"A"}`, WithSchema(withColumn(enum)))
	expectColumn[string](t, larger, `"C"`, `no symbol "C"`, WithSchema(withColumn(enum)))
	expectColumn[string](t, `"string"`, `"D"`, `{"c":"A"}`, WithSchema(withColumn(larger)))
}

func TestAddedDroppedAndRenamedColumns(t *testing.T) {
	added := record(`{"name":"new","type":{"type":"map","values":["null","double",` + enum + `]}},{"name":"c","type":"int"}`)
	expectRead[column[int]](t, added, `{"new":{"a":1.5,"b":null,"c":"B"},"c":4}`, `{"c":4}`)
	expectRead[column[int]](t, record(``), `{}`, `field "c": the data has no such field`)
	expectRead[column[*int]](t, record(``), `{}`, `{"c":null}`)
	given := WithSchema(record(`{"name":"c","type":"long","default":9007199254740993}`))
	expectRead[column[int64]](t, record(``), `{}`, `{"c":9007199254740993}`, given)
	type later struct {
		A int              `avro:"a,alias=c"`
		B string           `default:""`
		C *string          `default:"new"`
		D decimal.Decimal  `avro:",precision=4,scale=2" default:"-1.5"`
		E decimal.Decimal  `default:"2.25"`
		F map[string][]int `default:"{\"k\":[1]}"`
	}
	expectRead[later](t, withColumn(`"int"`), `{"c":4}`, `{"A":4,"B":"","C":"new","D":"-1.5","E":"2.25","F":{"k":[1]}}`)
}

func TestReferencesAreFetched(t *testing.T) {
	g := registrytest.Start(t)
	register(t, g, "shared%2Fenum", remote.Entry{Text: enum})
	references := []remote.Reference{{Name: "E", Subject: "shared/enum", Version: 1}}
	header := register(t, g, "s", remote.Entry{Text: withColumn(`"E"`), References: references})
	got, err := Must[column[string]](g.Client).Decode(schema.AppendLong(header, 1))
	if err != nil || got.C != "B" {
		t.Errorf("got %v, %v", got, err)
	}
}

// expectWrite compares the bytes after the id, in hexadecimal, or a part of the error.
func expectWrite[T any](t *testing.T, value T, want string, opts ...Option) {
	t.Helper()
	var data []byte
	s, err := New[T](registrytest.Start(t).Client, opts...)
	if err == nil {
		data, err = s.Encode([]byte{0xff}, value)
	}
	isRight := err == nil && fmt.Sprintf("%x", data) == "ff0000000001"+want || err != nil && strings.Contains(err.Error(), want)
	if !isRight {
		t.Errorf("got %x, %v; want %s", data, err, want)
	}
}

func TestWritingIsExactOrAnError(t *testing.T) {
	expectWrite(t, []byte("ab"), "6162")
	expectRead[[]byte](t, `"bytes"`, `"ab"`, `"YWI="`)
	expectWrite(t, column[int]{1}, "0e02", WithSchema(record(`{"name":"b","type":"int","default":7},{"name":"c","type":"int"}`)))
	afterMidnight := time.Date(1970, 1, 2, 0, 30, 0, 0, time.FixedZone("", 3600))
	expectWrite(t, afterMidnight, "02", WithSchema(`{"type":"int","logicalType":"date"}`))
	expectWrite(t, time.Unix(0, -1), "01", WithSchema(millis))
	expectWrite(t, time.Time{}, "does not fit", WithSchema(`{"type":"long","logicalType":"timestamp-nanos"}`))
	expectWrite(t, uint64(1<<63), "does not fit long")
	expectWrite(t, int64(1<<31), "does not fit int", WithSchema(`"int"`))
	expectWrite(t, decimal.New(1001, -3), "1.001", WithSchema(money))
	expectWrite(t, "\xff", "not valid UTF-8")
	expectWrite(t, "C", `no symbol "C"`, WithSchema(enum))
	expectWrite(t, (*int)(nil), "does not allow null", WithSchema(`"int"`))
	cycle := sample()
	cycle.Next = &cycle
	expectWrite(t, cycle, "levels")
}

func TestUnusableTypesAreRefused(t *testing.T) {
	type misspelled struct {
		C int `avro:"c,scael=2"`
	}
	type wrongDefault struct {
		C int `default:"true"`
	}
	expectWrite(t, misspelled{}, `unknown option "scael=2"`)
	expectWrite(t, wrongDefault{}, "does not match")
	expectWrite(t, column[any]{}, `field "c": interface {} has no Avro type`)
	expectWrite(t, bytes.Buffer{}, "no exported fields")
	expectWrite(t, column[int]{}, "the schema has no such field", WithSchema(record(``)))
	expectWrite(t, struct{}{}, "no valid default", WithSchema(withColumn(`"int"`)))
	expectWrite(t, 1, `cannot write int as "string"`, WithSchema(`"string"`))
	expectWrite(t, 1, "invalid schema", WithSchema(``))
}

func TestWorkIsBounded(t *testing.T) {
	for writer, want := range map[string]string{`{"type":"array","items":"null"}`: "too many", `"Value"`: "levels"} {
		decode := resolve[struct{}](parse(t, withColumn(writer)).Avro(), parse(t, record(``)).Avro())
		if _, err := decode(schema.AppendLong(nil, 1<<60)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", writer, err, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	text, err := derive(reflect.TypeFor[everything](), "")
	check(f, err)
	data, err := Must[everything](registrytest.Start(f).Client).Encode(nil, sample())
	check(f, err)
	f.Add(text, data[5:])
	own := parse(f, text).Avro()
	f.Fuzz(func(t *testing.T, text string, data []byte) {
		if writer, err := schema.Parse(schema.Source{Format: schema.Avro, Text: text, Lenient: true}); err == nil {
			_, _ = resolve[everything](writer.Avro(), own)(data) // must not panic or hang
		}
	})
}
