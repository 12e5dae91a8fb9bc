package rows

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func jsonRecords(t testing.TB, texts ...string) (records []*connect.Record) {
	c, err := convert.New("JsonConverter", map[string]string{"schemas.enable": "false", convert.ExactOption: "true"}, convert.Options{})
	check(t, err)
	for _, text := range texts {
		_, value, err := c.Decode([]byte(text))
		check(t, err)
		records = append(records, &connect.Record{Value: value})
	}
	return records
}

func structRecord(members ...member) *connect.Record {
	s := &connect.Struct{Schema: &connect.Schema{Type: connect.TypeStruct}}
	for _, m := range members {
		s.Schema.Fields = append(s.Schema.Fields, connect.Field{Name: m.name, Schema: m.schema})
		s.Values = append(s.Values, m.value)
	}
	return &connect.Record{ValueSchema: s.Schema, Value: s}
}

var (
	int32s = &connect.Schema{Type: connect.TypeInt32}
	int64s = &connect.Schema{Type: connect.TypeInt64}
	texts  = &connect.Schema{Type: connect.TypeString}
)

func lastID(columns []Column) (id int) {
	for _, c := range columns {
		id = max(id, c.ID, lastID(c.Type.Fields))
	}
	return id
}

func evolve(t testing.TB, m *Mapper, records ...*connect.Record) *Schema {
	s := m.Evolve(records)
	s, _ = s.Numbered(lastID(s.Columns))
	check(t, m.Use(s))
	return s
}

// mapped returns the values of a record's row that are not null, or the error.
func mapped(t *testing.T, m *Mapper, r *connect.Record) string {
	row, err := m.Map(nil, r)
	if errors.Is(err, ErrEvolve) {
		evolve(t, m, r)
		row, err = m.Map(nil, r)
	}
	if err != nil {
		return err.Error()
	}
	var cells []string
	layoutOf(m.schema).describe(nil, []string{""}, func(leaf *node, _ []string) {
		for _, v := range row {
			if v.Column() == leaf.first && !v.IsNull() {
				cells = append(cells, leaf.Name+"="+string(AppendText(nil, leaf.Type, v)))
			}
		}
	})
	return strings.Join(cells, " ")
}

func TestPlainJSONLosesNothing(t *testing.T) {
	m := NewMapper(Options{})
	for _, c := range [][2]string{
		{`{"n":1,"never":null}`, `n=1`},
		{`{"n":0.10000000000000001}`, `n=0.10000000000000001`},
		{`{"n":18446744073709551615,"late":[1.5]}`, `n=18446744073709551615 late=[1.5]`},
		{`{"n":1e-19}`, `_rest={"n":0.0000000000000000001}`},
		{`{"n":1e-99999999999}`, `_rest={"n":1e-99999999999}`},
		{`{"n":1e2000000000}`, `_rest={"n":1e2000000000}`},
		{`{"n":"1","N":2,"":3}`, `_rest={"":3,"N":2,"n":"1"}`},
		{`{"_offset":1,"_offset_":2,"_file":3,"_id":4}`, `_file_=3 _id=4 _offset_=1 _offset__=2`},
		{`[1]`, `_value=[1]`},
		{`null`, ``},
	} {
		if got := mapped(t, m, jsonRecords(t, c[0])[0]); got != c[1] {
			t.Errorf("%s: got %s, want %s", c[0], got, c[1])
		}
	}
	if got := fmt.Sprint(m.TakeMisfits(), m.TakeMisfits()); got != "map[N:1 _rest:1 n:4] map[]" {
		t.Error(got)
	}
}

func TestGrowthOfColumnsEndsAtTheLimit(t *testing.T) {
	m := NewMapper(Options{})
	for i := range 2 * maxInferred {
		mapped(t, m, &connect.Record{Value: map[string]any{fmt.Sprint("f", i): true}})
	}
	if misfits := m.TakeMisfits(); len(misfits) != maxCounted+1 || misfits[RestColumn] != maxInferred-maxCounted {
		t.Error(misfits)
	}
}

func TestChosenTypesTakeOnlyExactValues(t *testing.T) {
	const id = "123e4567-e89b-12d3-a456-426614174000"
	for _, c := range []struct{ kind, value, want, misfit string }{
		{"int", `5.0`, "5", `2147483648`},
		{"long", `"-9223372036854775808"`, "-9223372036854775808", `9223372036854775808`},
		{"long", `1e3`, "1000", `1.5`},
		{"float", `0.1`, "0.1", `16777217`},
		{"double", `7`, "7.0", `9007199254740993`},
		{"decimal(4,2)", `-99.9`, "-99.90", `100`},
		{"decimal(20,2)", `"1.50"`, "1.50", `0.001`},
		{"date", `"1969-12-31"`, "1969-12-31", `20000`},
		{"time", `"23:59:59.5"`, "23:59:59.500000", `"24:00:00"`},
		{"timestamp", `"2026-01-02 03:04:05"`, "2026-01-02T03:04:05.000000", `"2026-01-02T03:04:05+01:00"`},
		{"timestamptz", `"2026-01-02T03:04:05+01:00"`, "2026-01-02T02:04:05.000000Z", `"2026-01-02T03:04:05.0000001Z"`},
		{"timestamptz", `"2026-01-02T03:04+0200"`, "2026-01-02T01:04:00.000000Z", `"2026-01-02T03:04:05.0000000001Z"`},
		{"timestamptz", `"2026-01-02 03:04:05.1000000000+02"`, "2026-01-02T01:04:05.100000Z", `"2026-01-02T03:04"`},
		{"uuid", `"` + id + `"`, id, `"12"`},
	} {
		types, err := ParseTypes("other:decimal(9, 1), f:" + c.kind)
		check(t, err)
		m := NewMapper(Options{Types: types})
		records := jsonRecords(t, `{"f":`+c.value+`}`, `{"f":`+c.misfit+`}`)
		if got := mapped(t, m, records[0]) + " " + mapped(t, m, records[1]); got != "f="+c.want+` _rest={"f":`+c.misfit+`}` {
			t.Errorf("%+v: got %s", c, got)
		}
	}
	for _, invalid := range []string{"a", ":int", "a:list", "a:decimal", "a:decimal(39,0)", "a:fixed[1]x", "a:int,a:long", "_key:long"} {
		if _, err := ParseTypes(invalid); err == nil {
			t.Errorf("accepted %s", invalid)
		}
	}
}

func TestSchemasThatDisagreeWithTheTable(t *testing.T) {
	first := structRecord(member{"n", int32s, int32(1)}, member{"s", texts, "a"})
	for _, c := range []struct {
		options Options
		field   member
		want    string
	}{
		{Options{}, member{"n", int64s, int64(1 << 40)}, "n=1099511627776"},
		{Options{}, member{"n", texts, "1"}, "n: the field has the type string, but its column has int"},
		{Options{}, member{"N", int32s, int32(1)}, "differ only in case"},
		{Options{}, member{"s", texts, "\xff"}, `_rest={"s":"base64:/w=="}`},
		{Options{}, member{"t", debezium.Named(connect.TypeInt64, "time.MicroTime"), int64(-100 * 3600e6)}, "t=-100:00:00"},
		{Options{Tolerant: true}, member{"n", debezium.Named(connect.TypeInt32, "time.Date"), int32(1)}, `_rest={"n":"1970-01-02"}`},
		{Options{Frozen: true}, member{"n", int64s, int64(1 << 40)}, `_rest={"n":1099511627776}`},
		{Options{Frozen: true}, member{"new", texts, "x"}, `_rest={"new":"x"}`},
	} {
		m := NewMapper(c.options)
		evolve(t, m, first)
		if got := mapped(t, m, structRecord(c.field)); !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestFieldThatBecomesAUnionOrNested(t *testing.T) {
	record := func(name string, members ...member) member {
		r := structRecord(members...)
		r.ValueSchema.Name = name
		return member{"f", r.ValueSchema, r.Value}
	}
	text, number, point := member{"f", texts, "a"}, member{"f", int32s, int32(1)}, record("P", member{"x", texts, "b"})
	for _, name := range []string{"io.confluent.connect.avro.Union", "io.confluent.connect.json.OneOf"} {
		union := func(s, n, p any) member {
			return record(name, member{"s", texts, s}, member{"n", int64s, n}, member{"p", point.schema, p})
		}
		asText, asNumber, asPoint := union("x", nil, nil), union(nil, int64(1<<40), nil), union(nil, nil, point.value)
		for i, c := range []struct {
			flat        bool
			first, then member
			want        string
		}{
			{false, text, asText, "f=x"}, {false, text, asNumber, "_rest="}, {false, text, asPoint, "_rest="},
			{false, number, asNumber, "f=1099511627776"}, {false, number, asText, "_rest="},
			{false, point, asPoint, "x=b"}, {false, point, asText, "_rest="},
			{false, asNumber, asText, "s=x"}, {false, text, point, `_rest={"f":{"x":"b"}}`},
			{true, asText, asNumber, "f=1099511627776"}, {true, point, point, `f={"x":"b"}`},
		} {
			m := NewMapper(Options{Flat: c.flat})
			evolve(t, m, structRecord(c.first))
			if got := mapped(t, m, structRecord(c.then)); !strings.HasPrefix(got, c.want) {
				t.Errorf("%s, case %d: got %s, want %s", name, i, got, c.want)
			}
		}
	}
}

func TestTimestampsAreNotInvented(t *testing.T) {
	for millis, want := range map[int64]string{-1: "", 17e14: "", 17e17: "", math.MaxInt64: "", 0: "_timestamp=1970-01-01T00:00:00.000000Z"} {
		asFetched := time.Unix(0, millis*1e6)
		if got := mapped(t, NewMapper(Options{}), &connect.Record{Timestamp: asFetched}); got != want {
			t.Errorf("%d: got %s", millis, got)
		}
	}
}

func TestTableOfAnotherEngine(t *testing.T) {
	point := Type{Kind: Struct, Fields: []Column{{Name: "x", Required: true, Type: Type{Kind: Int}}, {Name: "y", Type: Type{Kind: Date}}}}
	s, _ := (&Schema{[]Column{
		{Name: "points", Type: Type{Kind: List, Fields: []Column{{Name: "element", Required: true, Type: point}}}},
		{Name: "id", Required: true, Type: Type{Kind: Long}},
	}}).Numbered(0)
	m := NewMapper(Options{Frozen: true})
	check(t, m.Use(s))
	for text, want := range map[string]string{
		`{"id":1,"points":[{"x":1,"y":"2026-01-02"},{"x":2}]}`: "x=1 x=2 y=2026-01-02 id=1",
		`{"points":[]}`:                     `required column "id"`,
		`{"id":1,"points":[{"x":1,"z":2}]}`: `"points" fits no column`,
		`{"id":1,"points":[null]}`:          `"points" fits no column`,
	} {
		if got := mapped(t, m, jsonRecords(t, text)[0]); !strings.Contains(got, want) {
			t.Errorf("%s: got %s", text, got)
		}
	}
	chosen := NewMapper(Options{Types: map[string]Type{"id": {Kind: String}}})
	if err := chosen.Use(s); err != nil || len(chosen.Overruled()) != 1 {
		t.Errorf("got the error %v, and the overruled types %v", err, chosen.Overruled())
	}
}

// Tables store these texts, so none may ever change.
func TestKeyTextsAreStable(t *testing.T) {
	composite := func(members ...member) any { return structRecord(members...).Value }
	for _, c := range []member{
		{"1", texts, "1"}, {`"1"`, nil, "1"}, {"a", nil, "a"}, {"1", int32s, int32(1)}, {"1", nil, 1.0}, {"", nil, []byte{}},
		{"10", nil, connect.Decimal{Unscaled: big.NewInt(1000), Scale: 2}}, {"1e100", nil, 1e100}, {"0", nil, math.Copysign(0, -1)},
		{"ü", nil, []byte("ü")}, {"base64:AAE=", nil, []byte{0, 1}}, {"base64:/w==", texts, "\xff"},
		{"base64:YmFzZTY0Og==", nil, []byte("base64:")}, {"base64:YmFzZTY0Og==", texts, "base64:"},
		{`{"a":1,"b":"\"\u0009"}`, nil, composite(member{"b", texts, "\"\t"}, member{"a", int64s, int64(1)})},
		{`{"a":[null,"/w=="]}`, nil, map[string]any{"a": []any{nil, []byte{0xff}}}},
		{`"1970-01-01T00:00:01"`, debezium.Named(connect.TypeInt64, "time.Timestamp"), int64(1e3)},
		{`"1970-01-01T00:00:01"`, debezium.Named(connect.TypeInt64, "time.NanoTimestamp"), int64(1e9)},
		{`"2026-01-01T00:00:00Z"`, debezium.Named(connect.TypeString, "time.ZonedTimestamp"), "2026-01-01T01:00:00.000+01:00"},
	} {
		if got, err := KeyText(c.schema, c.value); got != c.name || err != nil {
			t.Errorf("got %s, %v; want %s", got, err, c.name)
		}
	}
}

func TestDecimalsAgreeWithBigIntegers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 20_000 {
		d := connect.Decimal{Unscaled: big.NewInt(int64(random.Uint64()) >> random.IntN(64)), Scale: random.IntN(40) - 10}
		precision, scale := 1+random.IntN(38), random.IntN(30)
		want, err := unscaled(d, scale, precision)
		n, ok := exactDecimal(d, precision, scale)
		got := convert.DecimalOf(bigEndian(new(arena).decimal(n, precision)), 0).Unscaled
		if ok != (err == nil) || ok && got.Cmp(want) != 0 {
			t.Fatalf("%s as decimal(%d, %d): got %s, %v", d, precision, scale, got, ok)
		}
	}
	for precision := 19; precision <= MaxPrecision; precision++ {
		largest, _ := connect.ParseDecimal(strings.Repeat("9", precision))
		if _, size := physicalDecimal(precision); size != len(convert.DecimalBytes(largest)) {
			t.Errorf("%d digits take %d bytes", precision, size)
		}
	}
}

// orders returns records of about 100 bytes, with or without a schema.
func orders(count int, described bool) (records []*connect.Record) {
	random := rand.New(rand.NewPCG(1, 1))
	s := structRecord(member{"id", int64s, nil}, member{"price", connect.DecimalSchema(2), nil}, member{"state", texts, nil},
		member{"note", texts, nil}).ValueSchema
	for i := range int64(count) {
		cents, state := random.Int64N(1e5), []string{"new", "paid", "sent"}[random.IntN(3)]
		note := fmt.Sprintf("leave parcel %x at the door of house %d", random.Uint64(), random.IntN(100))
		r := &connect.Record{Partition: new(int32), Offset: &i, Timestamp: time.UnixMilli(17e11 + i/50), Key: fmt.Append(nil, i)}
		r.Value = map[string]any{"id": i, "price": float64(cents) / 100, "state": state, "note": note}
		if described {
			r.Value = &connect.Struct{Schema: s, Values: []any{i, connect.Decimal{Unscaled: big.NewInt(cents), Scale: 2}, state, note}}
		}
		records = append(records, r)
	}
	return records
}

// pipeline returns a function that maps and writes the next order.
func pipeline(t testing.TB, described bool) func() {
	records, m := orders(10_000, described), NewMapper(Options{})
	w, err := NewWriter(io.Discard, evolve(t, m, records...), WriterOptions{})
	check(t, err)
	var row Row
	return func() {
		row, err = m.Map(row, records[int(w.Rows())%len(records)])
		if err = cmp.Or(err, w.Write(row)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFlatRowsNeedNoAllocation(t *testing.T) {
	for _, described := range []bool{true, false} {
		if n := testing.AllocsPerRun(40_000, pipeline(t, described)); n > 0 {
			t.Errorf("with a schema: %v; %v allocations for each row", described, n)
		}
	}
}

func BenchmarkMapAndWrite(b *testing.B) {
	for _, name := range []string{"schema", "json"} {
		b.Run(name, func(b *testing.B) {
			next := pipeline(b, name == "schema")
			b.ReportAllocs()
			for b.Loop() {
				next()
			}
		})
	}
}
