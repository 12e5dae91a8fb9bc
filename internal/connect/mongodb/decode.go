package mongodb

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

var errNoFields = errors.New("it has no fields; use a converter for objects, such as JsonConverter, or strings that contain JSON objects")

// decode converts a key or value to a document. It returns nil for a null value. Strings are parsed as MongoDB Extended JSON, and
// bytes as BSON or Extended JSON.
func decode(value any) (document bson.D, err error) {
	switch v := value.(type) {
	case nil:
		return nil, nil
	case string:
		if err := bson.UnmarshalExtJSON([]byte(v), false, &document); err != nil {
			return nil, fmt.Errorf("%w: %w", errNoFields, err)
		}
		return document, nil
	case []byte:
		if bson.Raw(v).Validate() == nil {
			return document, bson.Unmarshal(v, &document)
		}
		return decode(string(v))
	}
	converted, err := element(nil, value)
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
func element(schema *connect.Schema, value any) (any, error) {
	if value != nil {
		switch debezium.Logical(schema) {
		case "date", "time", "timestamp", "zoned":
			if t, ok := debezium.Time(schema, value); ok {
				return bson.NewDateTimeFromTime(t), nil
			}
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
		return bson.ParseDecimal128(v.String())
	case json.Number:
		return bson.ParseDecimal128(string(v))
	case []byte:
		return bson.Binary{Data: v}, nil
	case *connect.Struct:
		document := bson.D{}
		for i, f := range v.Schema.Fields {
			item, err := element(f.Schema, v.Values[i])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name, err)
			}
			document = append(document, bson.E{Key: f.Name, Value: item})
		}
		return document, nil
	case map[string]any:
		document := bson.D{}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			item, err := element(itemsOf(schema), v[key])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", key, err)
			}
			document = append(document, bson.E{Key: key, Value: item})
		}
		return document, nil
	case map[any]any:
		texts := map[string]any{}
		for key, item := range v {
			texts[fmt.Sprint(key)] = item
		}
		return element(schema, texts)
	case []any:
		array := bson.A{}
		for _, item := range v {
			converted, err := element(itemsOf(schema), item)
			if err != nil {
				return nil, err
			}
			array = append(array, converted)
		}
		return array, nil
	}
	return value, nil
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
