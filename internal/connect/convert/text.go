package convert

import (
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
)

// text is Kafka Connect's StringConverter.
type text struct{ latin1, key bool }

var (
	textSchema   = &connect.Schema{Type: connect.TypeString, Optional: true}
	binarySchema = &connect.Schema{Type: connect.TypeBytes, Optional: true}
)

func newText(config map[string]string) (Converter, error) {
	encoding := config["converter.encoding"]
	switch strings.ToUpper(strings.ReplaceAll(encoding, "-", "")) {
	case "", "UTF8":
		return text{}, nil
	case "ISO88591", "LATIN1", "ASCII", "USASCII":
		return text{latin1: true}, nil
	}
	return nil, fmt.Errorf("invalid converter.encoding %q: use UTF-8 or ISO-8859-1", encoding)
}

// Encode returns a []byte value unchanged, and formats other values as Java's toString does.
func (c text) Encode(_ *connect.Schema, value any) ([]byte, error) {
	switch v := value.(type) {
	case nil:
		return nil, nil
	case []byte:
		return v, nil
	}
	s := javaString(value)
	if !c.latin1 {
		return []byte(s), nil
	}
	b := make([]byte, 0, len(s))
	for _, r := range s {
		if r > 0xff {
			return nil, fmt.Errorf("ISO-8859-1 does not have the character %q; set converter.encoding=UTF-8", r)
		}
		b = append(b, byte(r))
	}
	return b, nil
}

// Decode returns a key that is not UTF-8 as bytes, instead of an error, because many sinks do not use the key at all.
func (c text) Decode(data []byte) (*connect.Schema, any, error) {
	if data == nil {
		return textSchema, nil, nil
	}
	switch {
	case c.latin1:
	case utf8.Valid(data):
		return textSchema, string(data), nil
	case c.key:
		return binarySchema, data, nil
	default:
		return nil, nil, fmt.Errorf("the value %.40q is not valid UTF-8; set converter.encoding, or use ByteArrayConverter", data)
	}
	runes := make([]rune, len(data))
	for i, b := range data {
		runes[i] = rune(b)
	}
	return textSchema, string(runes), nil
}

func javaString(value any) string {
	switch v := value.(type) {
	case nil:
		return "null"
	case float32:
		return FormatFloat(float64(v), 32)
	case float64:
		return FormatFloat(v, 64)
	case []byte:
		return base64.StdEncoding.EncodeToString(v)
	case time.Time:
		return v.UTC().Format("Mon Jan 02 15:04:05.999999999 UTC 2006") // Java drops the fraction
	case []any:
		items := make([]string, len(v))
		for i, item := range v {
			items[i] = javaString(item)
		}
		return "[" + strings.Join(items, ", ") + "]"
	case map[string]any:
		items := make([]string, 0, len(v))
		for _, key := range slices.Sorted(maps.Keys(v)) {
			items = append(items, key+"="+javaString(v[key]))
		}
		return "{" + strings.Join(items, ", ") + "}"
	case map[any]any:
		items := make([]string, 0, len(v))
		for key, item := range v {
			items = append(items, javaString(key)+"="+javaString(item))
		}
		slices.Sort(items)
		return "{" + strings.Join(items, ", ") + "}"
	case *connect.Struct:
		var items []string
		for i, f := range v.Schema.Fields {
			if v.Values[i] != nil {
				items = append(items, f.Name+"="+javaString(v.Values[i]))
			}
		}
		return "Struct{" + strings.Join(items, ",") + "}"
	}
	return fmt.Sprint(value)
}
