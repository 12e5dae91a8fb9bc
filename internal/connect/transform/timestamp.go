package transform

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// timestampConverter converts timestamps between types, such as strings and numbers.
type timestampConverter struct {
	target    string
	format    *dateFormat   // nil if the option is not set
	precision time.Duration // the unit of numeric timestamps
	explicit  bool          // the configuration names that unit
}

func newTimestampConverter(o *options, p part) function {
	field := o.get("field")
	o.required("target.type")
	c := timestampConverter{target: o.oneOf("target.type", "string", "unix", "Date", "Time", "Timestamp")}
	c.precision = map[string]time.Duration{"seconds": time.Second, "microseconds": time.Microsecond, "nanoseconds": time.Nanosecond}[o.oneOf(
		"unix.precision", "milliseconds", "seconds", "microseconds", "nanoseconds")]
	_, c.explicit = o.lookup("unix.precision")
	if c.precision == 0 {
		c.precision = time.Millisecond
	}
	if pattern := o.get("format"); pattern != "" {
		var err error
		if c.format, err = parseDateFormat(pattern); err != nil {
			o.invalid("format", pattern, err.Error())
		}
	} else if c.target == "string" {
		o.required("format")
	}
	withDefaults := o.convertedDefaults(p)
	schemas := derived{}
	return func(r *connect.Record) (*connect.Record, error) {
		schema, value := p.get(r)
		if schema == nil && value == nil {
			return r, nil
		}
		if field == "" {
			result, err := c.convert(schema, value)
			if err != nil || schema == nil {
				return p.set(r, nil, result), err
			}
			schema, _ = schemas.get(schema, func(old *connect.Schema) (*connect.Schema, error) { return c.schema(old), nil })
			return p.set(r, schema, result), nil
		}
		s, m, err := fields(schema, value)
		if err != nil {
			return nil, err
		}
		if s == nil {
			m = cloneMap(m)
			if m[field], err = c.convert(nil, m[field]); err != nil {
				return nil, fmt.Errorf("%s: %w", field, err)
			}
			return p.set(r, nil, m), nil
		}
		schema, err = schemas.get(s.Schema, func(old *connect.Schema) (*connect.Schema, error) {
			changed := append([]connect.Field(nil), old.Fields...)
			if i := old.Field(field); i >= 0 {
				from := old.Fields[i].Schema
				changed[i].Schema = p.refill(old, i, c.schema(from), func(v any) (any, error) { return c.convert(from, v) })
			}
			return withFields(old, changed)
		})
		if err != nil {
			return nil, err
		}
		result := withDefaults.copyStruct(s, schema)
		if i := s.Schema.Field(field); i >= 0 {
			if result.Values[i], err = c.convert(s.Schema.Fields[i].Schema, result.Values[i]); err != nil {
				return nil, fmt.Errorf("%s: %w", field, err)
			}
		}
		return p.set(r, schema, result), nil
	}
}

// schema returns the output schema for the given input schema.
func (c timestampConverter) schema(old *connect.Schema) *connect.Schema {
	var s *connect.Schema
	switch c.target {
	case "string":
		s = &connect.Schema{Type: connect.TypeString}
	case "unix":
		s = &connect.Schema{Type: connect.TypeInt64}
	case "Date":
		s = connect.DateSchema()
	case "Time":
		s = connect.TimeSchema()
	default:
		s = connect.TimestampSchema()
	}
	s.Optional = old.Optional
	return s
}

const day = 24 * time.Hour

func (c timestampConverter) convert(schema *connect.Schema, value any) (any, error) {
	if value == nil {
		return nil, nil
	}
	t, err := c.parse(schema, value)
	if err != nil {
		return nil, err
	}
	switch c.target {
	case "string":
		return c.format.format(t), nil
	case "unix":
		if c.precision == time.Second {
			return t.Unix(), nil
		}
		factor := int64(time.Millisecond / c.precision)
		n := t.UnixMilli() * factor
		if n/factor != t.UnixMilli() {
			return nil, errRange
		}
		return n, nil
	case "Date":
		return t.UTC().Truncate(day), nil
	case "Time":
		return time.UnixMilli(0).UTC().Add(t.Sub(t.UTC().Truncate(day))), nil
	}
	return t, nil
}

// debeziumUnits contains the units of Debezium's numeric timestamps, by schema name.
var debeziumUnits = map[string]time.Duration{
	"io.debezium.time.Timestamp": time.Millisecond, "io.debezium.time.MicroTimestamp": time.Microsecond, "io.debezium.time.NanoTimestamp": time.Nanosecond,
}

func (c timestampConverter) parse(schema *connect.Schema, value any) (time.Time, error) {
	if schema != nil && !c.explicit {
		c.precision = cmp.Or(debeziumUnits[schema.Name], c.precision)
	}
	switch v := value.(type) {
	case time.Time:
		return v, nil
	case int64:
		if c.precision == time.Second {
			return time.Unix(v, 0).UTC(), nil
		}
		return time.UnixMilli(v / int64(time.Millisecond/c.precision)).UTC(), nil
	case string:
		if c.format == nil {
			return time.Time{}, errors.New(`the "format" option is required to parse strings`)
		}
		return c.format.parse(v)
	}
	return time.Time{}, fmt.Errorf("%s is not a timestamp", describe(value))
}
