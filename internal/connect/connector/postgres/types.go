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
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// dataType defines how the values of a PostgreSQL type are represented in records. The connector receives all values as
// text.
type dataType struct {
	schema *connect.Schema
	decode func(text string) (any, error)
	length int // the most characters of a string, or 0
}

// modes are the options that select among several representations.
type modes struct {
	decimals, intervals string // decimal.handling.mode and interval.handling.mode
	moneyDigits         int
}

// useText is the remedy for a value that its usual representation cannot hold.
const useText = "add the column to column.text.list to get its values as strings"

// pgType is a row of pg_type.
type pgType struct {
	name      string
	kind      byte // b for a base type, d for a domain, e for an enumeration, r for a range
	base      uint32
	modifier  int32 // the type modifier of the base type
	element   uint32
	isArray   bool
	labels    string // the labels of an enumeration, separated by commas
	delimiter byte   // separates the elements of an array
}

func simple(t connect.Type, decode func(string) (any, error)) dataType {
	return dataType{schema: &connect.Schema{Type: t}, decode: decode}
}

// named returns a type with one of Debezium's schema names.
func named(t connect.Type, name string, decode func(string) (any, error)) dataType {
	return dataType{schema: debezium.Named(t, name), decode: decode}
}

func asText(s string) (any, error) { return s, nil }

// onlyUTF8 returns a function like decode that refuses text which is not UTF-8.
func onlyUTF8(decode func(string) (any, error)) func(string) (any, error) {
	return func(s string) (any, error) {
		if !utf8.ValidString(s) {
			return nil, errors.New("the text is not UTF-8, and the database's encoding SQL_ASCII does not say what it is; convert the text, or change the column to bytea")
		}
		return decode(s)
	}
}

// typeOf returns the dataType for a base type. modifier is the column's type modifier. Values of unknown types become
// strings.
func typeOf(t pgType, modifier int32, m modes) dataType {
	precision := int(modifier) // for time types, the number of fractional digits; -1 means 6
	if t.kind != 'b' {         // a user's type can have the name of a base type
		t.name = ""
	}
	switch t.name {
	case "varchar", "bpchar":
		return dataType{&connect.Schema{Type: connect.TypeString}, asText, max(int(modifier)-4, 0)}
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
	case "numeric":
		return decimalType(modifier, m.decimals)
	case "money":
		return moneyType(m)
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
		return intervalType(m.intervals)
	case "json", "jsonb":
		return named(connect.TypeString, "data.Json", asText)
	case "hstore":
		return named(connect.TypeString, "data.Json", decodeHstore)
	case "uuid":
		return named(connect.TypeString, "data.Uuid", asText)
	case "xml":
		return named(connect.TypeString, "data.Xml", asText)
	case "ltree":
		return named(connect.TypeString, "data.Ltree", asText)
	case "tsvector":
		return named(connect.TypeString, "data.Tsvector", asText)
	case "bit", "varbit":
		return bitsType(t.name, int(modifier))
	case "point":
		return dataType{schema: debezium.PointSchema, decode: decodePoint}
	}
	if t.kind == 'e' {
		enum := named(connect.TypeString, "data.Enum", asText)
		enum.schema.Parameters = map[string]string{"allowed": t.labels}
		return enum
	}
	return simple(connect.TypeString, asText)
}

// decimalType returns the type for the PostgreSQL type numeric. mode is the value of decimal.handling.mode.
func decimalType(modifier int32, mode string) dataType {
	exact, scale := debezium.VariableScaleSchema, int(((modifier-4)&0x7ff^1024)-1024)
	if modifier >= 0 {
		exact = debezium.DecimalSchema(int((modifier-4)>>16&0xffff), scale)
	}
	schema, parse := debezium.Decimal(mode, exact)
	if schema != exact || modifier >= 0 && scale >= 0 {
		return dataType{schema: schema, decode: parse}
	}
	return dataType{schema: schema, decode: func(s string) (any, error) {
		d, err := parse(s)
		if err != nil {
			return nil, err
		}
		if modifier >= 0 { // the text has the zeros that a negative scale stands for
			number, _ := convert.Rescale(d.(connect.Decimal), scale)
			return number, nil
		}
		number := withoutZeros(d.(connect.Decimal))
		return connect.NewStruct(schema).Set("scale", int32(number.Scale)).Set("value", convert.DecimalBytes(number)), nil
	}}
}

// moneyType returns the type for money. The database stores an integer, and the connector's locale prints it with two
// fractional digits, whatever the currency has.
func moneyType(m modes) dataType {
	schema, parse := debezium.Decimal(m.decimals, connect.DecimalSchema(m.moneyDigits))
	return dataType{schema: schema, decode: func(s string) (any, error) {
		d, err := connect.ParseDecimal(strings.Map(func(r rune) rune {
			if r == ',' || r == '$' || r == '.' {
				return -1
			}
			return r
		}, s))
		if err != nil {
			return nil, err
		}
		d.Scale = m.moneyDigits
		return parse(d.String())
	}}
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

// bitsType returns the type for bit and varbit. Bytes do not say how many bits a value has, so readers take that from the
// schema, or assume whole bytes if the column has no limit. Other values would gain leading zeros.
func bitsType(name string, length int) dataType {
	if name == "bit" && length == 1 {
		return simple(connect.TypeBoolean, func(s string) (any, error) { return s == "1", nil })
	}
	bits := named(connect.TypeBytes, "data.Bits", func(s string) (any, error) {
		if length > 0 && len(s) != length || length <= 0 && len(s)%8 != 0 {
			return nil, fmt.Errorf("a record cannot say that this bit string has %d bits; %s", len(s), useText)
		}
		return decodeBits(s)
	})
	bits.schema.Parameters = map[string]string{"length": strconv.Itoa(length)}
	if length <= 0 {
		bits.schema.Parameters["length"] = strconv.Itoa(math.MaxInt32)
	}
	return bits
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
	for _, f := range [...]float64{first, second} {
		bits := math.Float64bits(f)
		if math.IsNaN(f) {
			bits = 0x7ff8 << 48 // the NaN of PostgreSQL and Java; Go's has another bit set
		}
		wkb = binary.LittleEndian.AppendUint64(wkb, bits)
	}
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

var (
	errNested = errors.New("the array has more than one dimension; " + useText)
	errBounds = errors.New("the array does not start at index 1; " + useText)
)

// arrayOf returns the type for an array.
func arrayOf(element dataType, delimiter byte) dataType {
	items := *element.schema
	items.Optional = true
	return dataType{&connect.Schema{Type: connect.TypeArray, Items: &items}, func(s string) (any, error) {
		texts, err := splitArray(s, delimiter)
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
	}, element.length}
}

// splitArray splits the text form of an array, such as {a,"b c",NULL}. A nil element is NULL.
func splitArray(s string, delimiter byte) (elements []*string, err error) {
	if strings.HasPrefix(s, "[") { // such as [0:1]={a,b}
		return nil, errBounds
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
			case !quoted && s[i] == delimiter:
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
		s = strings.TrimPrefix(s[i:], string(rune(delimiter)))
	}
	return elements, nil
}
