package continuous

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var converters = map[string]string{
	Avro:                                   "AvroConverter",
	followPrefix + string(schema.Avro):     "AvroConverter",
	followPrefix + string(schema.Protobuf): "ProtobufConverter",
	followPrefix + string(schema.JSON):     "JsonSchemaConverter",
}

// Encoder writes the values of results. It is not safe for concurrent use.
type Encoder struct {
	plan       *Plan
	format     string
	row        value.Type
	isPrepared bool // for the topic's own schema, if it has one

	// Avro is written directly from plan version 2, if subjects is set.
	subjects *subjects
	id       int
	avro     avroWriter

	schema    *connect.Schema // for the converter
	converter convert.Converter
}

// NewEncoder returns a *syntax.Error if the format cannot hold the columns.
func (p *Plan) NewEncoder(format string, registry convert.Registry) (_ *Encoder, err error) {
	e := &Encoder{plan: p, format: format, row: value.Type{Kind: value.Row, Fields: p.Columns}}
	isAvro := format == Avro || format == followPrefix+string(schema.Avro)
	switch {
	case format == JSON:
		return e, nil
	case isAvro && p.Version.Has(planversion.FaithfulCopies) && registry.URL != "":
		e.subjects, err = openSubjects(registry)
		return e, err
	}
	design := connectDesign{allowsUnscaled: p.Version.Has(planversion.DerivedScales)}
	if e.schema, err = design.structSchema(rowName, p.Columns); err != nil {
		return nil, p.unfitForSchemas(err)
	}
	return e, e.openConverter(isFollowing(format), convert.Options{Registry: registry})
}

func (e *Encoder) openConverter(follows bool, options convert.Options) error {
	config := map[string]string{"use.latest.version": strconv.FormatBool(follows), "auto.register.schemas": strconv.FormatBool(!follows)}
	converter, err := convert.New(converters[e.format], config, options)
	if err != nil {
		return syntax.Errorf(e.plan.Create.Output.Span, "the output needs a schema registry: %v", err).Try("write plain JSON with WITH ('format' = 'json')")
	}
	e.converter = convert.ForTopic(converter, e.plan.Output.Topic)
	return nil
}

func (p *Plan) unfitForSchemas(cause error) error {
	remedy := "cast or rename the column, or write plain JSON with WITH ('format' = 'json')"
	if scale, ok := errors.AsType[scaleError](cause); ok {
		remedy = scale.remedy()
	}
	return syntax.Errorf(p.Create.Output.Span, "the output has a schema, but %v", cause).Try("%s", remedy)
}

func errUnscaled(column string) error {
	return fmt.Errorf("%s has no fixed scale, such as that of DECIMAL(38, 2)", value.QuoteName(column))
}

// Append appends the encoding of a result. The error is a *connect.RetryError if the registry does not answer.
func (e *Encoder) Append(ctx context.Context, b []byte, result []value.Value) ([]byte, error) {
	if sink := e.plan.Output.Sink; sink != nil && e.format == JSON {
		if sink.Value.Format == flink.Raw && result[0].IsNull() && !e.plan.Version.Has(planversion.FlinkFormats) {
			return nil, fmt.Errorf("%s is NULL, which the format 'raw' cannot hold", value.QuoteName(sink.Value.Fields[0].Name))
		}
		return sink.Value.Append(b, result)
	} else if e.format == JSON {
		return value.AppendObject(b, result, e.row.Fields, e.plan.Settings.Zone), nil
	}
	if !e.isPrepared {
		if err := e.prepare(ctx); err != nil {
			return nil, err
		}
		e.isPrepared = true
	}
	row := value.NewNested(value.Row, result)
	if e.avro != nil {
		return e.avro(schema.AppendID(b, e.id), row)
	}
	converted, err := connectValue(row, e.row, e.schema)
	if err != nil {
		return nil, err
	}
	encoded, err := e.converter.Encode(e.schema, converted)
	return append(b, encoded...), err
}

// prepare finds the schema that the results have in the output.
func (e *Encoder) prepare(ctx context.Context) error {
	if e.subjects != nil {
		return e.prepareAvro(ctx)
	}
	registered, err := convert.LatestSchema(e.converter)
	if err == nil {
		err = adapt(e.schema, registered)
	}
	if err == nil && e.plan.Version.Has(planversion.DerivedScales) {
		adaptScalars(e.schema, registered, e.format == followPrefix+string(schema.JSON))
	}
	return err
}

func (e *Encoder) prepareAvro(ctx context.Context) (err error) {
	var s *schema.Schema
	if topic := e.plan.Output.Topic; isFollowing(e.format) {
		s, e.id, err = e.subjects.latest(ctx, topic)
	} else if e.id, err = e.subjects.register(ctx, valueSubject(topic), sr.Schema{Schema: e.plan.avroSchema}); err == nil {
		s, err = schema.Parse(schema.Source{Format: schema.Avro, Text: e.plan.avroSchema})
	}
	if err != nil {
		return err
	} else if s == nil || s.Avro() == nil {
		return fmt.Errorf("the subject %s has no Avro schema as its latest version", valueSubject(e.plan.Output.Topic))
	}
	e.avro, err = avroPlace{from: e.row, to: s.Avro()}.writer()
	return err
}

// exactFloat names the schema of a number in JSON. The converter takes it as a float64, but it must keep its digits.
const exactFloat = "gregor.ExactFloat"

// adaptScalars gives the numbers and times of the results the types that a registered schema has for them, which may be nil.
func adaptScalars(own, registered *connect.Schema, isJSON bool) {
	if own == nil || registered == nil {
		return
	}
	isDecimal := own.Name == connect.DecimalName
	isExact := isDecimal || own.Type == connect.TypeInt64 && own.Name == ""
	isProtobufTime := !isJSON && own.Name == microTimestamp().Name && registered.Name == connect.TimestampName
	switch t := registered.Type; {
	case isDecimal && registered.Name == connect.DecimalName, isProtobufTime:
		*own = *registered
		own.Optional, own.Default = true, nil
	case isDecimal && slices.Contains([]connect.Type{connect.TypeInt8, connect.TypeInt16, connect.TypeInt32, connect.TypeInt64}, t):
		*own = connect.Schema{Type: connect.TypeInt64, Optional: true}
	case isDecimal && t == connect.TypeFloat64 && isJSON:
		*own = connect.Schema{Type: t, Name: exactFloat, Optional: true}
	case !isJSON && (isExact || own.Type == connect.TypeFloat64) && (t == connect.TypeFloat32 || t == connect.TypeFloat64):
		*own = connect.Schema{Type: t, Optional: true}
	}
	for _, f := range own.Fields {
		other := registered.Items
		if i := registered.Field(f.Name); i >= 0 {
			other = registered.Fields[i].Schema
		}
		adaptScalars(f.Schema, other, isJSON)
	}
	adaptScalars(own.Items, registered.Items, isJSON)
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

// connectDesign gives results the types of Kafka Connect.
type connectDesign struct {
	allowsUnscaled bool // adaptScalars will give such decimals a type
}

func (d connectDesign) structSchema(name string, fields []value.Field) (*connect.Schema, error) {
	s := &connect.Schema{Type: connect.TypeStruct, Name: name}
	for _, f := range fields {
		if !fieldName.MatchString(f.Name) {
			return nil, fmt.Errorf("%s is no valid name there", value.QuoteName(f.Name))
		}
		field, err := d.fieldSchema(name+"_"+f.Name, f)
		if err != nil {
			return nil, err
		}
		s.Fields = append(s.Fields, connect.Field{Name: f.Name, Schema: field})
	}
	return s, nil
}

// fieldSchema uses Debezium's types for times, because those of Kafka Connect end at milliseconds.
func (d connectDesign) fieldSchema(name string, f value.Field) (s *connect.Schema, err error) {
	switch t := f.Type; t.Kind {
	case value.Decimal:
		if t.IsUnscaled() && !d.allowsUnscaled {
			return nil, errUnscaled(f.Name)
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
		s, err = d.structSchema(name, t.Fields)
	case value.Array:
		s = &connect.Schema{Type: connect.TypeArray}
		s.Items, err = d.fieldSchema(name, value.Field{Name: f.Name, Type: *t.Item})
	case value.Map:
		s = &connect.Schema{Type: connect.TypeMap, Keys: &connect.Schema{Type: connect.TypeString}}
		s.Items, err = d.fieldSchema(name, value.Field{Name: f.Name, Type: *t.Item})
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
	case value.Bigint, value.Decimal, value.Double:
		return connectNumber(v, t, s)
	case value.Bytes:
		return []byte(v.Text()), nil
	case value.Date:
		return v.Time(), nil
	case value.Time, value.Timestamp, value.TimestampLTZ:
		if s.Type == connect.TypeString {
			return v.Time().Format(time.RFC3339Nano), nil
		}
		if s.Name == connect.TimestampName {
			return v.Time(), nil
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

func connectNumber(v value.Value, t value.Type, s *connect.Schema) (any, error) {
	switch s.Type {
	case connect.TypeFloat32:
		return float32(v.Float()), nil
	case connect.TypeFloat64:
		if s.Name == exactFloat && !survivesAsFloat(v) {
			return nil, errors.New("a number has more digits than a DOUBLE; round it, or cast it to DOUBLE")
		}
		return v.Float(), nil
	case connect.TypeInt64:
		if whole, fits := v.AsBigint(); fits {
			return whole.Int(), nil
		}
		return nil, errors.New("a number is no integer of 64 bits")
	}
	fitted, fits := value.Fit(v, t)
	if !fits {
		return nil, fmt.Errorf("a number does not fit %s", t)
	}
	digits, scale := fitted.Digits()
	return connect.Decimal{Unscaled: digits, Scale: scale}, nil
}

func survivesAsFloat(v value.Value) bool {
	shortest, err := value.ParseDecimal(strconv.FormatFloat(v.Float(), 'e', -1, 64))
	return err == nil && value.Compare(v, shortest) == 0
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
