package mongodb

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// encoder converts documents to record keys or values.
type encoder struct {
	format   string
	simple   bool                       // whether to write plain JSON, without BSON types
	extended bool                       // whether to write MongoDB's canonical Extended JSON
	json     *convert.Values            // encodes strings as JSON
	shapes   map[string]*connect.Schema // the schemas that the encoder has used, by their JSON form
}

const formatterPackage = "com.mongodb.kafka.connect.source.json.formatter."

// checkFormatter returns an error unless class names a supported formatter. The Java package may be omitted.
func checkFormatter(class string) error {
	if slices.Contains([]string{"DefaultJson", "ExtendedJson", "SimplifiedJson"}, shortName(class)) {
		return nil
	}
	return errors.New("use DefaultJson, ExtendedJson or SimplifiedJson")
}

// shortName returns the name of a Java class without its package.
func shortName(class string) string { return class[strings.LastIndexByte(class, '.')+1:] }

// newEncoder returns the encoder for keys or values.
func newEncoder(config connect.Config, part string) *encoder {
	formatter := shortName(config["output.json.formatter"])
	return &encoder{format: config["output.format."+part], simple: formatter == "SimplifiedJson", extended: formatter == "ExtendedJson", json: convert.NewValues(), shapes: map[string]*connect.Schema{}}
}

var textSchema, bytesSchema = &connect.Schema{Type: connect.TypeString}, &connect.Schema{Type: connect.TypeBytes}

// encode returns a document in the configured format.
func (e *encoder) encode(document bson.Raw) (*connect.Schema, any, error) {
	switch {
	case e.format == "bson":
		return bytesSchema, slices.Clone([]byte(document)), nil // the driver reuses the buffer
	case e.format == "schema":
		fields, err := e.fields(document, "default", false)
		if err != nil {
			return nil, nil, err
		}
		return fields.Schema, fields, nil
	case e.extended:
		text, err := bson.MarshalExtJSON(document, true, false)
		if err == nil && bytes.Contains(text, []byte(`\ufffd`)) { // the driver replaces invalid UTF-8
			_, err = e.appendDocument(nil, document)
		}
		return textSchema, string(text), err
	}
	text, err := e.appendDocument(nil, document)
	return textSchema, string(text), err
}

// appendDocument appends a document as JSON. Like MongoDB's connector, it puts a space after each colon and comma.
func (e *encoder) appendDocument(b []byte, document bson.Raw) ([]byte, error) {
	elements, err := document.Elements()
	if err != nil {
		return nil, err
	}
	b = append(b, '{')
	for i, element := range elements {
		if i > 0 {
			b = append(b, ", "...)
		}
		if b, err = e.json.AppendValue(b, nil, element.Key()); err == nil {
			b, err = e.appendValue(append(b, ": "...), element.Value())
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", element.Key(), err)
		}
	}
	return append(b, '}'), nil
}

// appendValue appends a value. Types that JSON lacks become objects such as {"$oid": "..."}, or strings if the
// formatter is SimplifiedJson.
func (e *encoder) appendValue(b []byte, value bson.RawValue) ([]byte, error) {
	if text, name := plainText(value); name != "" {
		if e.simple {
			return e.json.AppendValue(b, nil, text)
		}
		switch value.Type {
		case bson.TypeDateTime:
			return fmt.Appendf(b, `{"$date": %d}`, value.DateTime()), nil
		case bson.TypeBinary:
			subtype, _ := value.Binary()
			return fmt.Appendf(b, `{"$binary": "%s", "$type": "%02x"}`, text, subtype), nil
		}
		b, err := e.json.AppendValue(fmt.Appendf(b, `{"%s": `, name), nil, text)
		return append(b, '}'), err
	}
	switch value.Type {
	case bson.TypeEmbeddedDocument:
		return e.appendDocument(b, value.Document())
	case bson.TypeArray:
		return e.appendArray(b, value.Array())
	case bson.TypeString:
		return e.json.AppendValue(b, nil, value.StringValue())
	case bson.TypeBoolean:
		return strconv.AppendBool(b, value.Boolean()), nil
	case bson.TypeNull, bson.TypeUndefined:
		if e.simple || value.Type == bson.TypeNull {
			return append(b, "null"...), nil
		}
	case bson.TypeInt32:
		return strconv.AppendInt(b, int64(value.Int32()), 10), nil
	case bson.TypeInt64:
		if e.simple {
			return strconv.AppendInt(b, value.Int64(), 10), nil
		}
		return fmt.Appendf(b, `{"$numberLong": "%d"}`, value.Int64()), nil
	case bson.TypeDouble:
		if f := value.Double(); !math.IsNaN(f) && !math.IsInf(f, 0) {
			return append(b, convert.FormatFloat(f, 64)...), nil
		}
	}
	text, err := bson.MarshalExtJSON(bson.D{{Key: "v", Value: value}}, false, false) // rare types
	if err != nil {
		return b, err
	}
	return append(b, text[len(`{"v":`):len(text)-1]...), nil
}

func (e *encoder) appendArray(b []byte, array bson.RawArray) ([]byte, error) {
	values, err := array.Values()
	b = append(b, '[')
	for i, value := range values {
		if i > 0 {
			b = append(b, ", "...)
		}
		if err == nil {
			b, err = e.appendValue(b, value)
		}
	}
	return append(b, ']'), err
}

// plainText returns the string form of a value whose type JSON lacks, and the type's name in MongoDB Extended JSON. The
// name is "" for all other types.
func plainText(value bson.RawValue) (text, name string) {
	switch value.Type {
	case bson.TypeObjectID:
		return value.ObjectID().Hex(), "$oid"
	case bson.TypeDecimal128:
		return value.Decimal128().String(), "$numberDecimal"
	case bson.TypeSymbol:
		return value.Symbol(), "$symbol"
	case bson.TypeDateTime:
		return value.Time().UTC().Format(time.RFC3339Nano), "$date"
	case bson.TypeBinary:
		_, data := value.Binary()
		return base64.StdEncoding.EncodeToString(data), "$binary"
	}
	return "", ""
}

// maxShapes is the number of schemas that an encoder caches. Converters cache the same number.
const maxShapes = 1000

// intern returns the cached schema that is equal to the given one, and caches the given schema if there is none.
// Records with the same fields thus share one schema, and converters do not see a new schema in each record.
func (e *encoder) intern(schema *connect.Schema) (*connect.Schema, error) {
	text, err := convert.AppendSchema(nil, schema)
	if err != nil {
		return nil, err
	}
	known := e.shapes[string(text)]
	if known == nil {
		if len(e.shapes) >= maxShapes {
			clear(e.shapes)
		}
		known = schema
		e.shapes[string(text)] = schema
	}
	return known, nil
}

// fields returns a document as a struct. Its schema does not depend on the order of the fields.
func (e *encoder) fields(document bson.Raw, name string, optional bool) (*connect.Struct, error) {
	elements, err := document.Elements()
	if err != nil {
		return nil, err
	}
	slices.SortFunc(elements, func(a, b bson.RawElement) int { return strings.Compare(a.Key(), b.Key()) })
	schema := &connect.Schema{Type: connect.TypeStruct, Name: name, Optional: optional}
	s := &connect.Struct{}
	for _, element := range elements {
		field, value, err := e.field(element.Value(), name+"_"+element.Key())
		if err != nil {
			return nil, fmt.Errorf("%s: %w", element.Key(), err)
		}
		schema.Fields = append(schema.Fields, connect.Field{Name: element.Key(), Schema: field})
		s.Values = append(s.Values, value)
	}
	s.Schema, err = e.intern(schema)
	return s, err
}

// The schemas of scalar values.
var (
	optionalText      = &connect.Schema{Type: connect.TypeString, Optional: true}
	optionalBytes     = &connect.Schema{Type: connect.TypeBytes, Optional: true}
	optionalBoolean   = &connect.Schema{Type: connect.TypeBoolean, Optional: true}
	optionalInt32     = &connect.Schema{Type: connect.TypeInt32, Optional: true}
	optionalInt64     = &connect.Schema{Type: connect.TypeInt64, Optional: true}
	optionalFloat64   = &connect.Schema{Type: connect.TypeFloat64, Optional: true}
	optionalTimestamp = &connect.Schema{Type: connect.TypeInt64, Optional: true, Name: connect.TimestampName, Version: 1}
)

// field returns a value with its schema. Types that Kafka Connect lacks become strings.
func (e *encoder) field(value bson.RawValue, name string) (*connect.Schema, any, error) {
	switch value.Type {
	case bson.TypeEmbeddedDocument:
		s, err := e.fields(value.Document(), name, true)
		if err != nil {
			return nil, nil, err
		}
		return s.Schema, s, nil
	case bson.TypeArray:
		return e.items(value.Array(), name)
	case bson.TypeNull, bson.TypeUndefined:
		return optionalText, nil, nil
	case bson.TypeString:
		text := value.StringValue()
		return optionalText, text, convert.CheckUTF8(text)
	case bson.TypeBinary:
		_, data := value.Binary()
		return optionalBytes, slices.Clone(data), nil
	case bson.TypeBoolean:
		return optionalBoolean, value.Boolean(), nil
	case bson.TypeInt32:
		return optionalInt32, value.Int32(), nil
	case bson.TypeInt64:
		return optionalInt64, value.Int64(), nil
	case bson.TypeDouble:
		return optionalFloat64, value.Double(), nil
	case bson.TypeDateTime:
		return optionalTimestamp, value.Time().UTC(), nil
	}
	if text, name := plainText(value); name != "" {
		return optionalText, text, nil
	}
	text, err := e.appendValue(nil, value)
	return optionalText, string(text), err
}

// items returns an array with its schema. If its elements have different types, they become JSON strings.
func (e *encoder) items(array bson.RawArray, name string) (*connect.Schema, any, error) {
	elements, err := array.Values()
	if err != nil {
		return nil, nil, err
	}
	var items *connect.Schema
	values, mixed := make([]any, len(elements)), false
	for i, element := range elements {
		schema, value, err := e.field(element, name)
		if err != nil {
			return nil, nil, err
		}
		if value != nil {
			mixed = mixed || items != nil && items != schema
			items = schema
		}
		values[i] = value
	}
	if mixed || items == nil {
		items = optionalText
	}
	for i, element := range elements {
		if mixed && values[i] != nil {
			text, err := e.appendValue(nil, element)
			if err != nil {
				return nil, nil, err
			}
			values[i] = string(text)
		}
	}
	schema, err := e.intern(&connect.Schema{Type: connect.TypeArray, Optional: true, Items: items})
	return schema, values, err
}
