package debezium

import (
	"cmp"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"math/big"
	"strconv"

	"github.com/gregorhq/gregor/connect"
)

// Placeholder stands for a value that the database did not send, because an update left it unchanged. It is the value
// of unavailable.value.placeholder. In a column that is not a string, the placeholder is spelled in the column's type:
// as bytes, as an array with one number for each byte, and so on. Where Debezium has a spelling, it is the same.
type Placeholder string

// DefaultPlaceholder is the default of unavailable.value.placeholder.
const DefaultPlaceholder Placeholder = "__debezium_unavailable_value"

// PlaceholderOption is the option of a source that has its Placeholder. If it is set, the source does not read the missing values.
const PlaceholderOption = "unavailable.value.placeholder"

// PlaceholderOf returns the placeholder of a source.
func PlaceholderOf(config connect.Config) Placeholder {
	return cmp.Or(Placeholder(config[PlaceholderOption]), DefaultPlaceholder)
}

// Unavailable reports whether the value of a column, of any type, is the DefaultPlaceholder. A sink must not store it.
func Unavailable(value any) bool { return DefaultPlaceholder.Is(value) }

// Value returns the placeholder for a column. It returns nil for types of a fixed size, which the database always sends.
func (p Placeholder) Value(s *connect.Schema) any {
	switch Logical(s) {
	case "decimal":
		scale, _ := strconv.Atoi(s.Parameters[connect.ScaleParameter])
		return connect.Decimal{Unscaled: new(big.Int).SetBytes([]byte(p)), Scale: scale}
	case "numeric":
		return connect.NewStruct(s).Set("scale", int32(0)).Set("value", []byte(p))
	case "point", "geometry":
		return Zero(s).(*connect.Struct).Set("wkb", []byte(p))
	}
	switch s.Type {
	case connect.TypeString:
		return string(p)
	case connect.TypeBytes:
		return []byte(p)
	case connect.TypeArray:
		return p.array(s.Items)
	}
	return nil
}

func (p Placeholder) array(items *connect.Schema) (all []any) {
	if Logical(items) == "uuid" {
		return []any{p.uuid()}
	}
	if one := p.Value(items); one != nil {
		return []any{one}
	}
	for _, b := range []byte(p) {
		switch items.Type {
		case connect.TypeInt16:
			all = append(all, int16(b))
		case connect.TypeInt32:
			all = append(all, int32(b))
		case connect.TypeInt64:
			all = append(all, int64(b))
		case connect.TypeFloat32:
			all = append(all, float32(b))
		case connect.TypeFloat64:
			all = append(all, float64(b))
		case connect.TypeBoolean:
			for bit := range 8 {
				all = append(all, b&(1<<bit) != 0)
			}
		}
	}
	return all
}

// uuid returns the placeholder's name-based UUID (version 3).
func (p Placeholder) uuid() string {
	b := md5.Sum([]byte(p))
	b[6], b[8] = b[6]&0x0f|0x30, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// Is reports whether the value of a column is the placeholder. It needs no schema, and also recognizes values
// that have passed through JSON without one. No value is the empty placeholder.
func (p Placeholder) Is(value any) bool {
	if p == "" {
		return false
	}
	switch v := value.(type) {
	case string:
		return v == string(p) || len(v) == base64.StdEncoding.EncodedLen(len(p)) && p.isBase64(v)
	case []byte:
		return string(v) == string(p)
	case connect.Decimal:
		return v.Unscaled != nil && v.Unscaled.Sign() > 0 && (v.Unscaled.BitLen()+7)/8 == len(p) && string(v.Unscaled.Bytes()) == string(p)
	case *connect.Struct:
		kind := Logical(v.Schema)
		return kind == "numeric" && p.Is(v.Get("value")) || (kind == "point" || kind == "geometry") && p.Is(v.Get("wkb"))
	case map[string]any:
		isHstore := len(v) == 1 && v[string(p)] == string(p) // Debezium's hstore.handling.mode=map
		isNumeric := len(v) == 2 && v["scale"] != nil && p.Is(v["value"])
		return isHstore || isNumeric || p.Is(v["wkb"])
	case []any:
		if len(v) == 1 {
			text, _ := v[0].(string)
			return p.Is(v[0]) || len(text) == 36 && text[14] == '3' && text == p.uuid()
		}
		return p.isSpelled(v)
	}
	return false
}

func (p Placeholder) isBase64(text string) bool {
	var buffer [64]byte
	return string(base64.StdEncoding.AppendEncode(buffer[:0], []byte(p))) == text
}

// isSpelled reports whether an array has the placeholder's bytes or bits as its elements.
func (p Placeholder) isSpelled(items []any) bool {
	if len(items) == 8*len(p) {
		for i, item := range items {
			if item != (p[i/8]&(1<<(i%8)) != 0) {
				return false
			}
		}
		return true
	}
	if len(items) != len(p) {
		return false
	}
	for i, item := range items {
		if b := p[i]; item != int16(b) && item != int32(b) && item != int64(b) && item != float32(b) && item != float64(b) {
			return false
		}
	}
	return true
}
