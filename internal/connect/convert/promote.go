package convert

// The rules by which Avro and Protobuf read a single value as another type.

import (
	"math"
	"math/big"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

var avroPromotions = map[string][]string{
	"int": {"long", "float", "double"}, "long": {"float", "double"}, "float": {"double"}, "string": {"bytes"}, "bytes": {"string"},
}

// wireKinds gives the kinds of Protobuf that share an encoding one name.
var wireKinds = map[string]string{
	"int32": "varint", "int64": "varint", "uint32": "varint", "uint64": "varint", "bool": "varint", EnumKind: "varint",
	"sint32": "zigzag", "sint64": "zigzag", "fixed32": "32", "sfixed32": "32", "fixed64": "64", "sfixed64": "64", "string": "bytes", "bytes": "bytes",
}

// IsText reports whether a type is a string or bytes that stand for themselves. Both formats read either as the other.
func (o *Outline) IsText() bool { return (o.Kind == "string" || o.Kind == "bytes") && o.isPlain() }

// isPlain reports whether the type has no logical type.
func (o *Outline) isPlain() bool {
	return o.Schema.Name == "" || o.Kind == EnumKind || o.Kind == "uint64" || o.Kind == "fixed64"
}

// Promotes reports whether a reader of another kind of single values can read those of o.
func (o *Outline) Promotes(to *Outline) bool {
	switch {
	case o.Kind == to.Kind || !o.isPlain() || !to.isPlain():
		return false
	case o.Format == schema.Avro:
		return slices.Contains(avroPromotions[o.Kind], to.Kind)
	}
	return wireKinds[o.Kind] != "" && wireKinds[o.Kind] == wireKinds[to.Kind]
}

// SharesEncoding reports whether two Protobuf fields with one number can be the same. A number that is reused for another kind of
// value is another field.
func (o *Outline) SharesEncoding(other *Outline) bool {
	if o.Kind == ArrayKind {
		o = o.Parts[0]
	}
	if other.Kind == ArrayKind {
		other = other.Parts[0]
	}
	return o.Kind == other.Kind || wireKinds[o.Kind] != "" && wireKinds[o.Kind] == wireKinds[other.Kind]
}

// Promotion returns a function that turns a value of o that is not nil into what a reader of another type gets. It returns nil if
// the values stay as they are.
func (o *Outline) Promotion(to *Outline) func(any) any {
	switch {
	case o.Kind == EnumKind && to.Kind == EnumKind:
		return o.symbolPromotion(to)
	case !o.Promotes(to):
		return nil
	case to.Kind == "string":
		return func(v any) any { b, _ := v.([]byte); return string(b) }
	case to.Kind == "bytes":
		return func(v any) any { text, _ := v.(string); return []byte(text) }
	case o.Kind == "float":
		return func(v any) any { f, _ := v.(float32); return float64(f) }
	case to.Kind == "float":
		return func(v any) any { return float32(o.bits(v)) }
	case to.Kind == "double":
		return func(v any) any { return float64(o.bits(v)) }
	case to.Kind == "long":
		return nil
	}
	return func(v any) any { return to.fromBits(o.bits(v)) }
}

// symbolPromotion keeps a symbol that the reader has no name for.
func (o *Outline) symbolPromotion(to *Outline) func(any) any {
	changed := map[string]string{}
	for symbol, number := range o.numbers { // any order
		_, isKnown := to.numbers[symbol]
		if name := to.symbols[number]; name != "" && name != symbol && o.symbols[number] == symbol {
			changed[symbol] = name
		} else if !isKnown && to.fallback != "" {
			changed[symbol] = to.fallback
		}
	}
	for number, name := range to.symbols { // any order
		if o.symbols[number] == "" {
			changed[strconv.Itoa(int(number))] = name
		}
	}
	if len(changed) == 0 {
		return nil
	}
	return func(v any) any {
		if symbol, _ := v.(string); changed[symbol] != "" {
			return changed[symbol]
		}
		return v
	}
}

// RenamesSymbol reports whether two versions of a Protobuf enum have different names for a number.
func (o *Outline) RenamesSymbol(other *Outline) bool {
	for number, name := range o.symbols { // any order
		if theirs := other.symbols[number]; theirs != "" && theirs != name {
			return true
		}
	}
	return false
}

// bits returns an integer, a boolean or a symbol as 64 bits.
func (o *Outline) bits(v any) int64 {
	switch v := v.(type) {
	case int8:
		return int64(v)
	case int16:
		return int64(v)
	case int32:
		return int64(v)
	case int64:
		return v
	case connect.Decimal:
		return int64(v.Unscaled.Uint64())
	case bool:
		if v {
			return 1
		}
	case string:
		if number, isKnown := o.numbers[v]; isKnown {
			return int64(number)
		}
		number, _ := strconv.ParseInt(v, 10, 32) // a number without a symbol
		return number
	}
	return 0
}

// fromBits returns the value that a Protobuf reader makes of a number, of which a narrower type takes the lower bits.
func (o *Outline) fromBits(n int64) any {
	switch o.Kind {
	case "int32", "sfixed32":
		return int32(n)
	case "sint32":
		return protowire.DecodeZigZag(protowire.EncodeZigZag(n) & math.MaxUint32)
	case "uint32", "fixed32":
		return int64(uint32(n))
	case "uint64", "fixed64":
		return connect.Decimal{Unscaled: new(big.Int).SetUint64(uint64(n))}
	case "bool":
		return n != 0
	case EnumKind:
		if symbol := o.symbols[int32(n)]; symbol != "" {
			return symbol
		}
		return strconv.Itoa(int(int32(n)))
	}
	return n
}
