package postgres

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// dataType defines how the values of a PostgreSQL type are represented in records. The connector receives all values as
// text.
type dataType struct {
	schema *connect.Schema
	decode func(text string) (any, error)
}

// pgType is a row of pg_type.
type pgType struct {
	name     string
	kind     byte // b for a base type, d for a domain, e for an enumeration, r for a range
	base     uint32
	modifier int32 // the type modifier of the base type
	element  uint32
	isArray  bool
	labels   string // the labels of an enumeration, separated by commas
}

func simple(t connect.Type, decode func(string) (any, error)) dataType {
	return dataType{&connect.Schema{Type: t}, decode}
}

// named returns a type with one of Debezium's schema names.
func named(t connect.Type, name string, decode func(string) (any, error)) dataType {
	return dataType{debezium.Named(t, name), decode}
}

func asText(s string) (any, error) { return s, nil }

// typeOf returns the dataType for a base type. modifier is the column's type modifier. Values of unknown types become
// strings.
func typeOf(t pgType, modifier int32, decimals string) dataType {
	precision := int(modifier) // for time types, the number of fractional digits; -1 means 6
	switch t.name {
	case "bool":
		return simple(connect.TypeBoolean, func(s string) (any, error) { return s == "t", nil })
	case "int2":
		return simple(connect.TypeInt16, func(s string) (any, error) { n, err := strconv.ParseInt(s, 10, 16); return int16(n), err })
	case "int4":
		return simple(connect.TypeInt32, func(s string) (any, error) { n, err := strconv.ParseInt(s, 10, 32); return int32(n), err })
	case "int8", "oid":
		return simple(connect.TypeInt64, func(s string) (any, error) { return strconv.ParseInt(s, 10, 64) })
	case "float4":
		return simple(connect.TypeFloat32, func(s string) (any, error) { f, err := strconv.ParseFloat(s, 32); return float32(f), err })
	case "float8":
		return simple(connect.TypeFloat64, func(s string) (any, error) { return strconv.ParseFloat(s, 64) })
	case "numeric", "money":
		return decimalType(t.name, modifier, decimals)
	case "bytea":
		return simple(connect.TypeBytes, func(s string) (any, error) { return hex.DecodeString(strings.TrimPrefix(s, `\x`)) })
	case "date":
		return named(connect.TypeInt32, "time.Date", decodeDate)
	case "time":
		if precision >= 0 && precision <= 3 {
			return named(connect.TypeInt32, "time.Time", func(s string) (any, error) { n, err := microsOfDay(s); return int32(n / 1000), err })
		}
		return named(connect.TypeInt64, "time.MicroTime", func(s string) (any, error) { return microsOfDay(s) })
	case "timestamp":
		if precision >= 0 && precision <= 3 {
			return named(connect.TypeInt64, "time.Timestamp", func(s string) (any, error) { return decodeTimestamp(s, time.Millisecond) })
		}
		return named(connect.TypeInt64, "time.MicroTimestamp", func(s string) (any, error) { return decodeTimestamp(s, time.Microsecond) })
	case "timestamptz":
		return named(connect.TypeString, "time.ZonedTimestamp", decodeZonedTimestamp)
	case "timetz":
		return named(connect.TypeString, "time.ZonedTime", decodeZonedTime)
	case "interval":
		return named(connect.TypeInt64, "time.MicroDuration", decodeInterval)
	case "json", "jsonb":
		return named(connect.TypeString, "data.Json", asText)
	case "hstore":
		return named(connect.TypeString, "data.Json", decodeHstore)
	case "uuid":
		return named(connect.TypeString, "data.Uuid", asText)
	case "xml":
		return named(connect.TypeString, "data.Xml", asText)
	case "bit", "varbit":
		if t.name == "bit" && modifier == 1 {
			return simple(connect.TypeBoolean, func(s string) (any, error) { return s == "1", nil })
		}
		bits := named(connect.TypeBytes, "data.Bits", decodeBits)
		bits.schema.Parameters = map[string]string{"length": strconv.Itoa(int(modifier))}
		return bits
	case "point":
		return dataType{debezium.PointSchema, decodePoint}
	}
	if t.kind == 'e' {
		enum := named(connect.TypeString, "data.Enum", asText)
		enum.schema.Parameters = map[string]string{"allowed": t.labels}
		return enum
	}
	return simple(connect.TypeString, asText)
}

// variableScale is the schema of a numeric column without a fixed scale.
var variableScale = &connect.Schema{
	Type: connect.TypeStruct, Name: "io.debezium.data.VariableScaleDecimal", Version: 1, Doc: "Variable scaled decimal",
	Fields: []connect.Field{{Name: "scale", Schema: &connect.Schema{Type: connect.TypeInt32}}, {Name: "value", Schema: &connect.Schema{Type: connect.TypeBytes}}},
}

// decimalType returns the type for the PostgreSQL type numeric or money. mode is the value of decimal.handling.mode.
func decimalType(name string, modifier int32, mode string) dataType {
	exact := variableScale
	switch {
	case name == "money":
		exact = connect.DecimalSchema(2)
	case modifier >= 0:
		exact = debezium.DecimalSchema(int((modifier-4)>>16&0xffff), int(((modifier-4)&0x7ff^1024)-1024))
	}
	schema, parse := debezium.Decimal(mode, exact)
	switch {
	case name == "money" && mode != "string":
		return dataType{schema, func(s string) (any, error) { return parse(withoutCurrency(s)) }}
	case schema == variableScale:
		return dataType{schema, func(s string) (any, error) {
			d, err := parse(s)
			if err != nil {
				return nil, err
			}
			number := withoutZeros(d.(connect.Decimal))
			return connect.NewStruct(variableScale).Set("scale", int32(number.Scale)).Set("value", convert.DecimalBytes(number)), nil
		}}
	}
	return dataType{schema, parse}
}

func withoutCurrency(s string) string {
	return strings.Map(func(r rune) rune {
		if r == ',' || r == '$' {
			return -1
		}
		return r
	}, s)
}

// withoutZeros removes trailing zeros from the fraction.
func withoutZeros(d connect.Decimal) connect.Decimal {
	ten := big.NewInt(10)
	for d.Scale > 0 {
		quotient, rest := new(big.Int).QuoRem(d.Unscaled, ten, new(big.Int))
		if rest.Sign() != 0 {
			break
		}
		d = connect.Decimal{Unscaled: quotient, Scale: d.Scale - 1}
	}
	return d
}

// parseMoment parses a date or a timestamp in UTC. The result "infinite" is 1 for the value infinity, -1 for -infinity,
// and otherwise 0.
func parseMoment(s string) (t time.Time, infinite int, err error) {
	switch s {
	case "infinity":
		return t, 1, nil
	case "-infinity":
		return t, -1, nil
	}
	text, beforeChrist := strings.CutSuffix(s, " BC")
	text = strings.TrimSuffix(text, "+00")
	year, rest, _ := strings.Cut(text, "-") // years can have more than four digits, which package time does not parse
	y, err := strconv.Atoi(year)
	if err != nil {
		return t, 0, err
	}
	if beforeChrist {
		y = 1 - y
	}
	layout := "2006-01-02 15:04:05"
	if !strings.Contains(rest, " ") {
		layout = "2006-01-02"
	}
	if t, err = time.Parse(layout, "2000-"+rest); err != nil { // 2000 is a leap year, so February 29 is valid
		return t, 0, err
	}
	return t.AddDate(y-2000, 0, 0), 0, nil
}

func decodeDate(s string) (any, error) {
	t, infinite, err := parseMoment(s)
	switch infinite {
	case 1:
		return int32(math.MaxInt32), nil
	case -1:
		return int32(math.MinInt32), nil
	}
	return int32(t.Unix() / (24 * 60 * 60)), err
}

func decodeTimestamp(s string, unit time.Duration) (any, error) {
	t, infinite, err := parseMoment(s)
	switch infinite {
	case 1:
		return int64(math.MaxInt64), nil
	case -1:
		return int64(math.MinInt64), nil
	}
	if unit == time.Millisecond {
		return t.UnixMilli(), err
	}
	return t.UnixMicro(), err
}

func decodeZonedTimestamp(s string) (any, error) {
	t, infinite, err := parseMoment(s)
	if infinite != 0 {
		return s, nil
	}
	return t.Format("2006-01-02T15:04:05.000000Z"), err
}

func microsOfDay(s string) (int64, error) {
	if s == "24:00:00" {
		return (24 * time.Hour).Microseconds(), nil
	}
	t, err := time.Parse("15:04:05", s)
	return t.Sub(t.Truncate(24 * time.Hour)).Microseconds(), err
}

func decodeZonedTime(s string) (any, error) {
	t, err := time.Parse("15:04:05Z07", s)
	if err != nil {
		t, err = time.Parse("15:04:05Z07:00", s)
	}
	return t.UTC().Format("15:04:05.999999Z"), err
}

// intervalPattern matches an interval in ISO 8601 format, the format that the connector asks the server to use.
var intervalPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^P(?:(-?\d+)Y)?(?:(-?\d+)M)?(?:(-?\d+)D)?(?:T(?:(-?\d+)H)?(?:(-?\d+)M)?(?:(-?[\d.]+)S)?)?$`)
})

// decodeInterval returns microseconds. Like Debezium, it counts a month as a twelfth of 365.25 days.
func decodeInterval(s string) (any, error) {
	parts := intervalPattern().FindStringSubmatch(s)
	if parts == nil {
		return nil, fmt.Errorf("invalid interval %q", s)
	}
	const day = 24 * 60 * 60 * 1e6
	total := 0.0
	for i, unit := range []float64{365.25 * day, 365.25 / 12 * day, day, 3600 * 1e6, 60 * 1e6, 1e6} {
		if parts[i+1] != "" {
			n, err := strconv.ParseFloat(parts[i+1], 64)
			if err != nil {
				return nil, err
			}
			total += n * unit
		}
	}
	return int64(math.Round(total)), nil
}

// decodeBits packs a bit string into bytes in little-endian order, like Java's BitSet: the last bit of the string
// becomes the lowest bit of the first byte.
func decodeBits(s string) (any, error) {
	b := make([]byte, (len(s)+7)/8)
	for i := range s {
		if s[len(s)-1-i] == '1' {
			b[i/8] |= 1 << (i % 8)
		}
	}
	return b, nil
}

func decodePoint(s string) (any, error) {
	x, y, _ := strings.Cut(strings.Trim(s, "()"), ",")
	first, err := strconv.ParseFloat(x, 64)
	if err != nil {
		return nil, err
	}
	second, err := strconv.ParseFloat(y, 64)
	wkb := []byte{1, 1, 0, 0, 0}
	wkb = binary.LittleEndian.AppendUint64(wkb, math.Float64bits(first))
	wkb = binary.LittleEndian.AppendUint64(wkb, math.Float64bits(second))
	return connect.NewStruct(debezium.PointSchema).Set("x", first).Set("y", second).Set("wkb", wkb), err
}

// hstorePair matches a pair such as "key"=>"value" or "key"=>NULL.
var hstorePair = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`"((?:[^"\\]|\\.)*)"=>(?:NULL|"((?:[^"\\]|\\.)*)")`)
})

var unescape = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\\(.)`)
})

func decodeHstore(s string) (any, error) {
	pairs := map[string]*string{}
	for _, m := range hstorePair().FindAllStringSubmatchIndex(s, -1) {
		key := unescape().ReplaceAllString(s[m[2]:m[3]], "$1")
		pairs[key] = nil
		if m[4] >= 0 {
			value := unescape().ReplaceAllString(s[m[4]:m[5]], "$1")
			pairs[key] = &value
		}
	}
	b, err := json.Marshal(pairs)
	return string(b), err
}

var errNested = errors.New("multidimensional arrays are not supported; exclude the column with column.exclude.list")

// arrayOf returns the type for an array.
func arrayOf(element dataType) dataType {
	items := *element.schema
	items.Optional = true
	return dataType{&connect.Schema{Type: connect.TypeArray, Items: &items}, func(s string) (any, error) {
		texts, err := splitArray(s)
		if err != nil {
			return nil, err
		}
		result := make([]any, len(texts))
		for i, text := range texts {
			if text != nil {
				if result[i], err = element.decode(*text); err != nil {
					return nil, err
				}
			}
		}
		return result, nil
	}}
}

// splitArray splits the text form of an array, such as {a,"b c",NULL}. A nil element is NULL.
func splitArray(s string) (elements []*string, err error) {
	if i := strings.IndexByte(s, '{'); i > 0 { // skip the array bounds, such as [0:1]=
		s = s[i:]
	}
	s = strings.TrimSuffix(strings.TrimPrefix(s, "{"), "}")
	for s != "" {
		var text strings.Builder
		quoted := s[0] == '"'
		i := 0
		if quoted {
			i = 1
		}
	element:
		for ; i < len(s); i++ {
			switch {
			case s[i] == '\\' && i+1 < len(s):
				i++
				text.WriteByte(s[i])
			case quoted && s[i] == '"':
				i++
				break element
			case !quoted && s[i] == ',':
				break element
			case !quoted && s[i] == '{':
				return nil, errNested
			default:
				text.WriteByte(s[i])
			}
		}
		value := text.String()
		if !quoted && value == "NULL" {
			elements = append(elements, nil)
		} else {
			elements = append(elements, &value)
		}
		s = strings.TrimPrefix(s[i:], ",")
	}
	return elements, nil
}
