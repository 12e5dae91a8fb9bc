package continuous

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The formats of an output. One that follows the latest schema of its topic has followPrefix and that schema's format.
const (
	JSON         = "json"
	Avro         = "avro"
	followPrefix = "latest "
)

var converters = map[string]string{
	Avro:                                   "AvroConverter",
	followPrefix + string(schema.Avro):     "AvroConverter",
	followPrefix + string(schema.Protobuf): "ProtobufConverter",
	followPrefix + string(schema.JSON):     "JsonSchemaConverter",
}

// Encoder writes the values of results. It is not safe for concurrent use.
type Encoder struct {
	columns   []value.Field
	zone      *time.Location
	schema    *connect.Schema // nil for JSON
	converter convert.Converter
	isAdapted bool // to the topic's own schema, if it has one
}

// NewEncoder returns a *syntax.Error if the format cannot hold the columns.
func (p *Plan) NewEncoder(format string, registry convert.Registry) (_ *Encoder, err error) {
	e := &Encoder{columns: p.Columns, zone: p.Settings.Zone}
	if format == JSON {
		return e, nil
	}
	if e.schema, err = structSchema("Row", p.Columns); err != nil {
		return nil, syntax.Errorf(p.Create.Output.Span, "the output has a schema, but %v", err).
			Try("cast or rename the column, or write plain JSON with WITH ('format' = 'json')")
	}
	follows := strings.HasPrefix(format, followPrefix)
	config := map[string]string{"use.latest.version": strconv.FormatBool(follows), "auto.register.schemas": strconv.FormatBool(!follows)}
	if e.converter, err = convert.New(converters[format], config, convert.Options{Registry: registry}); err != nil {
		return nil, syntax.Errorf(p.Create.Output.Span, "the output needs a schema registry: %v", err).Try("write plain JSON with WITH ('format' = 'json')")
	}
	e.converter = convert.ForTopic(e.converter, p.Output.Topic)
	return e, nil
}

// Append appends the encoding of a result. The error is a *connect.RetryError if the registry does not answer.
func (e *Encoder) Append(b []byte, result []value.Value) ([]byte, error) {
	if e.schema == nil {
		return value.AppendObject(b, result, e.columns, e.zone), nil
	}
	if !e.isAdapted {
		registered, err := convert.LatestSchema(e.converter)
		if err == nil {
			err = adapt(e.schema, registered)
		}
		if err != nil {
			return nil, err
		}
		e.isAdapted = true
	}
	converted, err := connectValue(value.NewNested(value.Row, result), value.Type{Kind: value.Row, Fields: e.columns}, e.schema)
	if err != nil {
		return nil, err
	}
	encoded, err := e.converter.Encode(e.schema, converted)
	return append(b, encoded...), err
}

// adapt changes the results' schema to suit a registered one, which may be nil. An instant is text, unless the registered schema
// counts time. A field that it lacks is an error, because the converter would drop it.
func adapt(own, registered *connect.Schema) error {
	if own == nil || registered == nil {
		return nil
	}
	if countsTime := registered.Type == connect.TypeInt64 && registered.Name != ""; countsTime && own.Name == zonedTimestamp().Name {
		*own = *microTimestamp()
		own.Optional = true
	}
	for _, f := range own.Fields {
		other := registered.Items // a struct can be written as a map
		if i := registered.Field(f.Name); i >= 0 {
			other = registered.Fields[i].Schema
		} else if registered.Type == connect.TypeStruct {
			return fmt.Errorf("it has no field %s", value.QuoteName(f.Name))
		}
		if err := adapt(f.Schema, other); err != nil {
			return err
		}
	}
	return adapt(own.Items, registered.Items)
}

func zonedTimestamp() *connect.Schema {
	return debezium.Named(connect.TypeString, "time.ZonedTimestamp")
}
func microTimestamp() *connect.Schema {
	return debezium.Named(connect.TypeInt64, "time.MicroTimestamp")
}

var (
	fieldName  = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	plainTypes = map[value.Kind]connect.Type{value.Null: connect.TypeString, value.Boolean: connect.TypeBoolean, value.Bigint: connect.TypeInt64,
		value.Double: connect.TypeFloat64, value.String: connect.TypeString, value.Bytes: connect.TypeBytes}
)

func structSchema(name string, fields []value.Field) (*connect.Schema, error) {
	s := &connect.Schema{Type: connect.TypeStruct, Name: name}
	for _, f := range fields {
		if !fieldName.MatchString(f.Name) {
			return nil, fmt.Errorf("%s is no valid name there", value.QuoteName(f.Name))
		}
		field, err := fieldSchema(name+"_"+f.Name, f)
		if err != nil {
			return nil, err
		}
		s.Fields = append(s.Fields, connect.Field{Name: f.Name, Schema: field})
	}
	return s, nil
}

// fieldSchema uses Debezium's types for times, because those of Kafka Connect end at milliseconds.
func fieldSchema(name string, f value.Field) (s *connect.Schema, err error) {
	switch t := f.Type; t.Kind {
	case value.Decimal:
		if t.Precision == 0 {
			return nil, fmt.Errorf("%s has no fixed scale, such as that of DECIMAL(38, 2)", value.QuoteName(f.Name))
		}
		s = debezium.DecimalSchema(t.Precision, t.Scale)
	case value.Date:
		s = connect.DateSchema()
	case value.Time:
		s = debezium.Named(connect.TypeInt64, "time.MicroTime")
	case value.Timestamp:
		s = microTimestamp()
	case value.TimestampLTZ:
		s = zonedTimestamp()
	case value.JSON:
		s = debezium.Named(connect.TypeString, "data.Json")
	case value.Row:
		s, err = structSchema(name, t.Fields)
	case value.Array:
		s = &connect.Schema{Type: connect.TypeArray}
		s.Items, err = fieldSchema(name, value.Field{Name: f.Name, Type: *t.Item})
	case value.Map:
		s = &connect.Schema{Type: connect.TypeMap, Keys: &connect.Schema{Type: connect.TypeString}}
		s.Items, err = fieldSchema(name, value.Field{Name: f.Name, Type: *t.Item})
	default:
		s = &connect.Schema{Type: plainTypes[t.Kind]}
	}
	if err != nil {
		return nil, err
	}
	optional := *s
	optional.Optional = true
	return &optional, nil
}

var errNanoseconds = errors.New("a time has nanoseconds, which the output's schema cannot hold; cast it to STRING")

func connectValue(v value.Value, t value.Type, s *connect.Schema) (_ any, err error) {
	switch v.Kind() {
	case value.Null:
		return nil, nil
	case value.Boolean:
		return v.IsTrue(), nil
	case value.Bigint:
		return v.Int(), nil
	case value.Double:
		return v.Float(), nil
	case value.Decimal:
		fitted, fits := value.Fit(v, t)
		if !fits {
			return nil, fmt.Errorf("a number does not fit %s", t)
		}
		digits, scale := fitted.Digits()
		return connect.Decimal{Unscaled: digits, Scale: scale}, nil
	case value.Bytes:
		return []byte(v.Text()), nil
	case value.Date:
		return v.Time(), nil
	case value.Time, value.Timestamp, value.TimestampLTZ:
		if s.Type == connect.TypeString {
			return v.Time().Format(time.RFC3339Nano), nil
		}
		if v.Time().Nanosecond()%1000 != 0 {
			return nil, errNanoseconds
		}
		return v.Time().UnixMicro(), nil
	case value.Row, value.Array, value.Map:
		return nestedValue(v, t, s)
	}
	return v.Text(), nil
}

func nestedValue(v value.Value, t value.Type, s *connect.Schema) (_ any, err error) {
	items := make([]any, len(v.Items()))
	for i, item := range v.Items() {
		if t.Kind == value.Row {
			items[i], err = connectValue(item, t.Fields[i].Type, s.Fields[i].Schema)
		} else {
			items[i], err = connectValue(item, *t.Item, s.Items) // a map's keys are text, whatever the type
		}
		if err != nil {
			return nil, err
		}
	}
	switch t.Kind {
	case value.Row:
		return &connect.Struct{Schema: s, Values: items}, nil
	case value.Array:
		return items, nil
	}
	entries := map[string]any{}
	for entry := range slices.Chunk(items, 2) {
		entries[entry[0].(string)] = entry[1]
	}
	return entries, nil
}
