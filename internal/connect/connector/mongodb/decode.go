package mongodb

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

var errNoFields = errors.New("it has no fields; use a converter for objects, such as JsonConverter, or strings that contain JSON objects")

// decoder converts keys or values to documents.
type decoder struct {
	times string // submillisecond.handling.mode
	// key is true for keys. Their decimals without a fixed scale stay documents, because they are part of stored ids.
	key bool
}

// decode converts a key or value to a document. It returns nil for a null value. Strings are parsed as MongoDB Extended JSON, and
// bytes as BSON or Extended JSON.
func (d decoder) decode(schema *connect.Schema, value any) (document bson.D, err error) {
	switch v := value.(type) {
	case nil:
		return nil, nil
	case string:
		return parseJSON([]byte(v))
	case []byte:
		if bson.Raw(v).Validate() == nil && int(binary.LittleEndian.Uint32(v)) == len(v) {
			err = bson.Unmarshal(v, &document)
			return document, err
		}
		return parseJSON(v)
	}
	converted, err := d.element(schema, value)
	if err != nil {
		return nil, err
	}
	document, ok := converted.(bson.D)
	if !ok {
		return nil, errNoFields
	}
	return document, nil
}

// element converts a record value to a type that the MongoDB driver can encode as BSON.
func (d decoder) element(schema *connect.Schema, value any) (any, error) {
	if value == nil {
		return nil, nil
	}
	switch debezium.Logical(schema) {
	case "date", "time", "timestamp", "zoned":
		return d.time(schema, value)
	case "numeric":
		if n, ok := debezium.Number(value); ok && !d.key {
			value = n
		}
	}
	switch v := value.(type) {
	case int8:
		return int32(v), nil
	case int16:
		return int32(v), nil
	case float32:
		return float64(v), nil
	case connect.Decimal:
		return decimal(v.String())
	case json.Number:
		return decimal(string(v))
	case []byte:
		return bson.Binary{Data: v}, nil
	case *connect.Struct:
		document := make(bson.D, len(v.Values))
		for i, f := range v.Schema.Fields {
			if err := d.field(&document[i], f.Name, f.Schema, v.Values[i]); err != nil {
				return nil, err
			}
		}
		return document, nil
	case map[string]any:
		document := make(bson.D, len(v))
		for i, key := range slices.Sorted(maps.Keys(v)) {
			if err := d.field(&document[i], key, itemsOf(schema), v[key]); err != nil {
				return nil, err
			}
		}
		return document, nil
	case map[any]any:
		texts, err := convert.TextKeys(v)
		if err != nil {
			return nil, err
		}
		return d.element(schema, texts)
	case []any:
		array := make(bson.A, len(v))
		for i, item := range v {
			var err error
			if array[i], err = d.element(itemsOf(schema), item); err != nil {
				return nil, fmt.Errorf("[%d]: %w", i, err)
			}
		}
		return array, nil
	}
	return value, nil
}

// field sets a field of a document. Debezium's placeholder for an unchanged value becomes a string, whatever its type.
func (d decoder) field(e *bson.E, name string, schema *connect.Schema, value any) (err error) {
	e.Key = name
	if debezium.Unavailable(value) {
		e.Value = string(debezium.DefaultPlaceholder)
	} else if e.Value, err = d.element(schema, value); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func decimal(text string) (any, error) {
	n, err := bson.ParseDecimal128(text)
	if err != nil {
		return nil, fmt.Errorf("the number %.100s does not fit MongoDB's decimals, which have 34 digits; write it as a string", text)
	}
	return n, nil
}

// time converts a date, a time or a timestamp. A time of day is counted from the beginning of 1970.
func (d decoder) time(schema *connect.Schema, value any) (any, error) {
	if d.times == "string" && (debezium.Unit(schema) < time.Millisecond || debezium.Logical(schema) == "zoned") {
		if text, ok := debezium.Text(schema, value); ok {
			return text, nil
		}
	}
	t, ok := debezium.Time(schema, value)
	if since, isTime := debezium.Duration(schema, value); isTime {
		t, ok = time.Unix(0, int64(since)), true
	}
	if ok && (t.Nanosecond()%1e6 == 0 || d.times == "truncate") {
		return bson.NewDateTimeFromTime(t), nil
	}
	text, valid := debezium.Text(schema, value)
	switch {
	case !valid:
		return value, nil
	case !ok:
		return nil, fmt.Errorf("the server's dates cannot hold %s", text)
	}
	return nil, fmt.Errorf("the server's dates cannot hold %s, because they count milliseconds; set submillisecond.handling.mode to truncate or string", text)
}

func itemsOf(schema *connect.Schema) *connect.Schema {
	if schema == nil {
		return nil
	}
	return schema.Items
}

// lookup returns the value of a field, or nil.
func lookup(document bson.D, name string) any {
	for _, e := range document {
		if e.Key == name {
			return e.Value
		}
	}
	return nil
}

// without returns a copy of a document without the named field.
func without(document bson.D, name string) bson.D {
	return slices.DeleteFunc(slices.Clone(document), func(e bson.E) bool { return e.Key == name })
}

// project returns a copy of a document. If keep is true, the copy has only the given fields; otherwise, it has all
// others. A name such as "customer.id" refers to the id field of the nested customer document.
func project(document bson.D, fields []string, keep bool) bson.D {
	result := bson.D{}
	for _, e := range document {
		var inner []string // fields of this element
		for _, f := range fields {
			if rest, ok := cutField(f, e.Key); ok {
				inner = append(inner, rest)
			}
		}
		if slices.Contains(fields, e.Key) {
			if keep {
				result = append(result, e)
			}
		} else if child, ok := e.Value.(bson.D); ok && len(inner) > 0 {
			result = append(result, bson.E{Key: e.Key, Value: project(child, inner, keep)})
		} else if !keep {
			result = append(result, e)
		}
	}
	return result
}

// cutField removes an element name and the following dot from the start of a field path. For example,
// cutField("customer.id", "customer") returns "id". ok is false if the path does not start with that prefix.
func cutField(field, element string) (rest string, ok bool) {
	if len(field) <= len(element)+1 || field[:len(element)] != element || field[len(element)] != '.' {
		return "", false
	}
	return field[len(element)+1:], true
}
