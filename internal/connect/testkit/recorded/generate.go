package recorded

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// Generator makes random schemas with Connect's and Debezium's types, and values that are often at the edge of their
// type. The same seed gives the same results.
type Generator struct {
	random *rand.Rand
	names  int
}

// NewGenerator returns a Generator.
func NewGenerator(seed uint64) *Generator { return &Generator{random: rand.New(rand.NewPCG(seed, 0))} }

const debezium = "io.debezium."

func pick[T any](g *Generator, all ...T) T { return all[g.random.IntN(len(all))] }

// Row returns the schema of a struct with the given number of fields.
func (g *Generator) Row(fields int) *connect.Schema { return g.structOf(fields, 2) }

func (g *Generator) structOf(fields, depth int) *connect.Schema {
	g.names++
	s := &connect.Schema{Type: connect.TypeStruct, Name: fmt.Sprint("shop.Row", g.names)}
	for i := range fields {
		f := g.schema(depth)
		if isNested := f.Items != nil || strings.HasPrefix(f.Name, "shop."); !isNested && g.random.IntN(4) == 0 {
			f.Default = g.present(f)
			if text := fmt.Sprint(f.Default); text == "NaN" || strings.HasSuffix(text, "Inf") { // Avro has no such defaults
				f.Default = nil
			}
		}
		s.Fields = append(s.Fields, connect.Field{Name: fmt.Sprint("f", i), Schema: f})
	}
	return s
}

func (g *Generator) schema(depth int) (s *connect.Schema) {
	switch n := g.random.IntN(10); {
	case depth == 0 || n > 2:
		s = g.scalar()
	case n == 0:
		s = g.structOf(1+g.random.IntN(3), depth-1)
	case n == 1:
		s = &connect.Schema{Type: connect.TypeArray, Items: g.schema(depth - 1)}
	default:
		keys := pick(g, &connect.Schema{Type: connect.TypeString}, &connect.Schema{Type: connect.TypeString, Optional: true}, &connect.Schema{Type: connect.TypeInt32})
		s = &connect.Schema{Type: connect.TypeMap, Keys: keys, Items: g.schema(depth - 1)}
	}
	s.Optional = g.random.IntN(2) == 0
	return s
}

func (g *Generator) scalar() *connect.Schema {
	named := func(t connect.Type, name string) *connect.Schema {
		return &connect.Schema{Type: t, Name: debezium + name, Version: 1}
	}
	switch g.random.IntN(8) {
	case 0:
		precision := pick(g, 1, 5, 9, 10, 18, 19, 38)
		s := connect.DecimalSchema(g.random.IntN(precision + 1))
		s.Parameters["connect.decimal.precision"] = strconv.Itoa(precision)
		return s
	case 1:
		s := named(connect.TypeStruct, "data.VariableScaleDecimal")
		s.Fields = []connect.Field{{Name: "scale", Schema: &connect.Schema{Type: connect.TypeInt32}}, {Name: "value", Schema: &connect.Schema{Type: connect.TypeBytes}}}
		return s
	case 2, 3, 4:
		return pick(g, connect.DateSchema(), connect.TimeSchema(), connect.TimestampSchema(), named(connect.TypeInt32, "time.Date"), named(connect.TypeInt32, "time.Time"),
			named(connect.TypeInt64, "time.MicroTime"), named(connect.TypeInt64, "time.Timestamp"), named(connect.TypeInt64, "time.MicroTimestamp"), named(connect.TypeString, "time.ZonedTimestamp"))
	}
	return &connect.Schema{Type: connect.TypeInt8 + connect.Type(g.random.IntN(int(connect.TypeBytes)))}
}

// Value returns a value with the given schema.
func (g *Generator) Value(s *connect.Schema) any {
	if s.Optional && g.random.IntN(5) == 0 {
		return nil
	}
	return g.present(s)
}

// present returns a value that is not null.
func (g *Generator) present(s *connect.Schema) any {
	if value := g.logical(s); value != nil {
		return value
	}
	switch s.Type {
	case connect.TypeInt8:
		return int8(g.integer(8))
	case connect.TypeInt16:
		return int16(g.integer(16))
	case connect.TypeInt32:
		return int32(g.integer(32))
	case connect.TypeInt64:
		return g.integer(64)
	case connect.TypeFloat32:
		return float32(g.float(math.MaxFloat32, math.SmallestNonzeroFloat32))
	case connect.TypeFloat64:
		return g.float(math.MaxFloat64, math.SmallestNonzeroFloat64)
	case connect.TypeBoolean:
		return g.random.IntN(2) == 0
	case connect.TypeString:
		return g.text()
	case connect.TypeBytes:
		return []byte(pick(g, "", "\x00", "\x01\x80", strings.Repeat("\xff", 40), g.text()))
	case connect.TypeStruct:
		value := connect.NewStruct(s)
		for i, f := range s.Fields {
			value.Values[i] = g.Value(f.Schema)
		}
		return value
	}
	list, object, entries := []any{}, map[string]any{}, map[any]any{}
	for range g.random.IntN(4) {
		item := g.Value(s.Items)
		list, object[g.text()], entries[int32(g.integer(32))] = append(list, item), item, item
	}
	switch {
	case s.Type == connect.TypeArray:
		return list
	case s.Keys.Type == connect.TypeString:
		return object
	}
	return entries
}

// logical returns a value of a logical type, or nil if the schema has another type.
func (g *Generator) logical(s *connect.Schema) any {
	const first, last = -62135596800_000000, 253402300799_999999 // the years 1 to 9999, in microseconds
	at := time.UnixMicro(pick(g, first, last, 0, -1, 1767323040_000000, first+g.random.Int64N(last-first))).UTC()
	midnight := at.Truncate(24 * time.Hour)
	switch strings.TrimPrefix(s.Name, debezium) {
	case connect.DecimalName:
		precision, _ := strconv.Atoi(s.Parameters["connect.decimal.precision"])
		scale, _ := strconv.Atoi(s.Parameters[connect.ScaleParameter])
		return connect.Decimal{Unscaled: g.digits(precision), Scale: scale}
	case "data.VariableScaleDecimal":
		return &connect.Struct{Schema: s, Values: []any{pick[int32](g, 0, 3, 60), convert.DecimalBytes(connect.Decimal{Unscaled: g.digits(pick(g, 5, 80))})}}
	case connect.DateName:
		return midnight
	case connect.TimeName:
		return time.UnixMilli(at.Sub(midnight).Milliseconds()).UTC()
	case connect.TimestampName:
		return at.Truncate(time.Millisecond)
	case "time.Date":
		return int32(midnight.Unix() / 86400)
	case "time.Time":
		return int32(at.Sub(midnight).Milliseconds())
	case "time.MicroTime":
		return at.Sub(midnight).Microseconds()
	case "time.Timestamp":
		return at.UnixMilli()
	case "time.MicroTimestamp":
		return at.UnixMicro()
	case "time.ZonedTimestamp":
		return at.Format("2006-01-02T15:04:05.000000Z")
	}
	return nil
}

func (g *Generator) integer(bits int) int64 {
	return pick(g, 0, 1, -1, math.MinInt64>>(64-bits), math.MaxInt64>>(64-bits), int64(g.random.Uint64())>>(64-bits))
}

func (g *Generator) float(largest, smallest float64) float64 {
	return pick(g, 0, math.Copysign(0, -1), math.NaN(), math.Inf(1), math.Inf(-1), largest, -largest, smallest, 0.1, g.random.NormFloat64()*1e6)
}

func (g *Generator) text() string {
	return pick(g, "", " ", "null", "Müller", "a\x00b", "\"\\\n\t\\ud800", "\U0001F600\uFFFD", strings.Repeat("\U0010FFFF", 20), strings.Repeat("aé", 50), strconv.Itoa(g.random.Int()))
}

// digits returns a number with at most the given number of digits.
func (g *Generator) digits(most int) *big.Int {
	random := make([]byte, 1+g.random.IntN(most))
	for i := range random {
		random[i] = '0' + byte(g.random.IntN(10))
	}
	n, _ := new(big.Int).SetString(pick(g, "", "-")+pick(g, "0", "1", strings.Repeat("9", most), string(random), string(random)), 10)
	return n
}
