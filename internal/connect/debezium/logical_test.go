package debezium

import (
	"math"
	"math/big"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

func bitsSchema(length string) *connect.Schema {
	s := Named(connect.TypeBytes, "data.Bits")
	s.Parameters = map[string]string{"length": length}
	return s
}

func TestText(t *testing.T) {
	named := func(name string) *connect.Schema { return Named(connect.TypeInt64, "time."+name) }
	for _, c := range []struct {
		schema *connect.Schema
		value  any
		want   string // "" if the value has no text
		isTime bool
	}{
		{named("Date"), int32(-1), "1969-12-31", true},
		{named("Date"), int32(-735160), "-0043-03-15", true},
		{named("Date"), int32(math.MinInt32), "-infinity", false},
		{named("Time"), int32(86399999), "23:59:59.999", true},
		{named("MicroTime"), int64(86400e6), "24:00:00", false},
		{named("MicroTime"), int64(-443045000001), "-123:04:05.000001", false},
		{named("MicroTime"), int64(math.MaxInt64), "", false},
		{named("MicroTimestamp"), int64(-1), "1969-12-31T23:59:59.999999", true},
		{named("NanoTimestamp"), int64(1), "1970-01-01T00:00:00.000000001", true},
		{named("Timestamp"), int64(InfiniteTimestamp), "infinity", false},
		{named("MicroTimestamp"), int64(math.MaxInt64), "infinity", false},
		{connect.TimestampSchema(), time.UnixMilli(1500), "1970-01-01T00:00:01.5Z", true},
		{named("ZonedTimestamp"), "2026-10-25T02:30:00+02:00", "2026-10-25T00:30:00Z", true},
		{named("ZonedTimestamp"), "+10000-02-29T00:00:00.000000Z", "+10000-02-29T00:00:00Z", true},
		{named("ZonedTimestamp"), "-0043-03-15T12:00:00.000000Z", "-0043-03-15T12:00:00Z", true},
		{named("ZonedTimestamp"), "soon", "", false},
		{named("MicroDuration"), int64(86400e6), "PT24H0M0S", false},
		{named("MicroDuration"), int64(-3723000001), "PT-1H-2M-3.000001S", false},
		{bitsSchema("9"), []byte{1}, "000000001", false},
		{bitsSchema("9"), []byte{0, 2}, "", false},
		{bitsSchema("2147483647"), []byte{0, 0xff}, "1111111100000000", false},
		{VariableScaleSchema, connect.NewStruct(VariableScaleSchema).Set("scale", int32(3)).Set("value", []byte("09")), "12.345", false},
		{connect.DecimalSchema(9), connect.Decimal{Unscaled: big.NewInt(-12), Scale: 9}, "-0.000000012", false},
		{connect.DecimalSchema(-2), connect.Decimal{Unscaled: big.NewInt(12), Scale: -2}, "1200", false},
		{nil, int64(1), "", false},
	} {
		if got, ok := Text(c.schema, c.value); ok != (c.want != "") || ok && got != c.want {
			t.Errorf("%v: got %q and %t, want %q", c.value, got, ok, c.want)
		}
		if _, ok := Time(c.schema, c.value); ok != c.isTime {
			t.Errorf("%v: Time reports %t", c.value, ok)
		}
	}
}

func TestPlaceholderSurvivesConverters(t *testing.T) {
	for _, schemas := range []string{"true", "false"} {
		testPlaceholderSurvives(t, map[string]string{"schemas.enable": schemas})
	}
}

func testPlaceholderSurvives(t *testing.T, options map[string]string) {
	converter, err := convert.New("org.apache.kafka.connect.json.JsonConverter", options, convert.Options{})
	if err != nil {
		t.Fatal(err)
	}
	schemas := []*connect.Schema{{Type: connect.TypeString}, {Type: connect.TypeBytes}, DecimalSchema(900, 2), VariableScaleSchema, bitsSchema("9"), PointSchema, Named(connect.TypeString, "data.Uuid")}
	for _, items := range append(schemas, &connect.Schema{Type: connect.TypeBoolean}, &connect.Schema{Type: connect.TypeInt16}, &connect.Schema{Type: connect.TypeInt64},
		&connect.Schema{Type: connect.TypeFloat32}, &connect.Schema{Type: connect.TypeFloat64}, Named(connect.TypeInt32, "time.Date")) {
		schemas = append(schemas, &connect.Schema{Type: connect.TypeArray, Items: items})
		if Unavailable([]any{Zero(items)}) {
			t.Errorf("%+v: an ordinary array is unavailable", items)
		}
	}
	for _, s := range schemas {
		data, err := converter.Encode(s, DefaultPlaceholder.Value(s))
		if err != nil {
			t.Fatal(err)
		}
		if _, value, err := converter.Decode(data); err != nil || !Unavailable(value) || Unavailable(Zero(s)) || Placeholder("other").Is(value) {
			t.Errorf("%s is not told from other values; error: %v", data, err)
		}
	}
}
