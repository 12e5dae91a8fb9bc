package debezium

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// Named returns a schema with one of Debezium's logical type names, such as "time.Date".
func Named(t connect.Type, name string) *connect.Schema {
	return &connect.Schema{Type: t, Name: "io.debezium." + name, Version: 1}
}

// PointSchema is the schema of geometric points.
var PointSchema = &connect.Schema{
	Type: connect.TypeStruct, Name: "io.debezium.data.geometry.Point", Version: 1, Doc: "Geometry (POINT)",
	Fields: []connect.Field{Field("x", connect.TypeFloat64), Field("y", connect.TypeFloat64), Optional("wkb", connect.TypeBytes), Optional("srid", connect.TypeInt32)},
}

// VariableScaleSchema is the schema of a decimal column without a fixed scale.
var VariableScaleSchema = &connect.Schema{
	Type: connect.TypeStruct, Name: "io.debezium.data.VariableScaleDecimal", Version: 1, Doc: "Variable scaled decimal",
	Fields: []connect.Field{Field("scale", connect.TypeInt32), Field("value", connect.TypeBytes)},
}

// DecimalSchema returns the schema for a column with a fixed precision and scale.
func DecimalSchema(precision, scale int) *connect.Schema {
	schema := connect.DecimalSchema(scale)
	schema.Parameters["connect.decimal.precision"] = strconv.Itoa(precision)
	return schema
}

// Decimal returns the schema of a decimal column for the given decimal.handling.mode, and a function that parses a
// number. exact is the schema for "precise" mode, in which records contain the exact number.
func Decimal(mode string, exact *connect.Schema) (*connect.Schema, func(text string) (any, error)) {
	switch mode {
	case "string":
		return &connect.Schema{Type: connect.TypeString}, func(text string) (any, error) { return text, nil }
	case "double":
		return &connect.Schema{Type: connect.TypeFloat64}, func(text string) (any, error) { return strconv.ParseFloat(text, 64) }
	}
	return exact, func(text string) (any, error) {
		d, err := connect.ParseDecimal(text)
		if err != nil {
			return nil, fmt.Errorf("%w; use decimal.handling.mode=double or string for such values", err)
		}
		return d, nil
	}
}

// Zero returns the placeholder that a record contains when the value of a NOT NULL column is missing.
func Zero(s *connect.Schema) any {
	switch {
	case s.Name == "io.debezium.time.ZonedTimestamp":
		return "1970-01-01T00:00:00.000000Z"
	case s.Name == "io.debezium.time.ZonedTime":
		return "00:00:00Z"
	case s.Name == "io.debezium.time.Interval":
		return "P0Y0M0DT0H0M0S"
	case s.Name == connect.DecimalName:
		scale, _ := strconv.Atoi(s.Parameters[connect.ScaleParameter])
		return connect.Decimal{Unscaled: new(big.Int), Scale: scale}
	case s.Name == VariableScaleSchema.Name:
		return connect.NewStruct(s).Set("scale", int32(0)).Set("value", []byte{0})
	}
	switch s.Type {
	case connect.TypeInt8:
		return int8(0)
	case connect.TypeInt16:
		return int16(0)
	case connect.TypeInt32:
		return int32(0)
	case connect.TypeInt64:
		return int64(0)
	case connect.TypeFloat32:
		return float32(0)
	case connect.TypeFloat64:
		return float64(0)
	case connect.TypeBoolean:
		return false
	case connect.TypeString:
		return ""
	case connect.TypeBytes:
		return []byte{}
	case connect.TypeArray:
		return []any{}
	}
	result := connect.NewStruct(s)
	for i, f := range s.Fields {
		if !f.Schema.Optional {
			result.Values[i] = Zero(f.Schema)
		}
	}
	return result
}

// Unwrap returns the new row from a change record's value, or nil if the row was deleted. It returns any other value
// unchanged.
func Unwrap(value any) any {
	s, ok := value.(*connect.Struct)
	if ok && strings.HasSuffix(s.Schema.Name, ".Envelope") && s.Schema.Field("after") >= 0 && s.Schema.Field("op") >= 0 {
		return s.Get("after")
	}
	return value
}
