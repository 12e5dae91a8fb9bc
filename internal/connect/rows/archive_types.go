package rows

// Debezium's types for times and for numbers without a fixed scale are numbers, strings and structs in a record. A
// Parquet file stores what they stand for, so that query engines can compare them. The file's footer lists their names,
// so that the source can restore the original values.

import (
	"fmt"
	"math"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// typesKey is the footer entry that holds a JSON array with the schema name of each column.
const typesKey = "gregor.types"

var parquetUnits = map[time.Duration]parquet.TimeUnit{time.Millisecond: parquet.Millisecond, time.Microsecond: parquet.Microsecond, time.Nanosecond: parquet.Nanosecond}

// newLogicalLeaf is like newLeaf for dates, times, and numbers without a fixed scale. It returns nil for other types.
func newLogicalLeaf(schema *connect.Schema) (parquet.Node, func(any) (parquet.Value, error)) {
	unit := debezium.Unit(schema)
	switch debezium.Logical(schema) {
	case "numeric": // Parquet's decimals have a fixed scale and at most 38 digits, so only text can hold every value
		return parquet.Encoded(parquet.String(), &parquet.Plain), func(value any) (parquet.Value, error) {
			d, ok := debezium.Number(value)
			if !ok {
				return parquet.Value{}, mismatch(value)
			}
			return parquet.ValueOf(d.String()), nil
		}
	case "date":
		return parquet.Date(), func(value any) (parquet.Value, error) {
			if sign := debezium.Infinite(schema, value); sign != 0 {
				return parquet.Int32Value(int32(sign) * math.MaxInt32), nil
			}
			return number32(schema, value)
		}
	case "time":
		return parquet.TimeAdjusted(parquetUnits[unit], schema.Name == connect.TimeName), func(value any) (parquet.Value, error) {
			d, ok := debezium.Duration(schema, value)
			switch {
			case !ok:
				return parquet.Value{}, mismatch(value)
			case d < 0 || d > 24*time.Hour:
				return parquet.Value{}, fmt.Errorf("%v is not a time of day, which Parquet needs; use AvroFormat or JsonFormat", d)
			case unit == time.Millisecond:
				return parquet.Int32Value(int32(d / unit)), nil
			}
			return parquet.Int64Value(int64(d / unit)), nil
		}
	case "timestamp":
		return parquet.TimestampAdjusted(parquetUnits[unit], !debezium.Zoneless(schema)), func(value any) (parquet.Value, error) {
			if sign := debezium.Infinite(schema, value); sign != 0 {
				return parquet.Int64Value(int64(sign) * math.MaxInt64), nil
			}
			n, err := number(schema, value)
			return parquet.Int64Value(n), err
		}
	case "zoned":
		return parquet.Timestamp(parquet.Microsecond), func(value any) (parquet.Value, error) {
			if sign := debezium.Infinite(schema, value); sign != 0 {
				return parquet.Int64Value(int64(sign) * math.MaxInt64), nil
			}
			t, ok := debezium.Time(schema, value)
			n, exact := microseconds(t)
			if !ok || !exact {
				return parquet.Value{}, fmt.Errorf("%.100v is not a timestamp that 64 bits can hold as microseconds", value)
			}
			return parquet.Int64Value(n), nil
		}
	}
	return nil, nil
}

// names appends the schema name of each of the node's columns.
func (n *parquetNode) names(all []string) []string {
	if n.leaf != nil {
		return append(all, n.schema.Name)
	}
	for _, child := range n.children {
		all = child.names(all)
	}
	return all
}

// readLogicalLeaf is the inverse of newLogicalLeaf for Debezium's types. It returns nil for other names, and for names
// that do not fit the column's physical type.
func readLogicalLeaf(name string, kind parquet.Kind) (*connect.Schema, func(parquet.Value) (any, error)) {
	schema := &connect.Schema{Type: connect.TypeInt64, Name: name, Version: 1}
	switch logical := debezium.Logical(schema); {
	case name == connect.DateName || name == connect.TimeName || name == connect.TimestampName:
	case logical == "numeric" && kind == parquet.ByteArray:
		schema.Type, schema.Fields = connect.TypeStruct, []connect.Field{debezium.Field("scale", connect.TypeInt32), debezium.Field("value", connect.TypeBytes)}
		return schema, func(v parquet.Value) (any, error) {
			d, err := connect.ParseDecimal(string(v.ByteArray()))
			if err != nil {
				return nil, err
			}
			return &connect.Struct{Schema: schema, Values: []any{int32(d.Scale), convert.DecimalBytes(d)}}, nil
		}
	case (logical == "date" || logical == "time") && kind == parquet.Int32:
		schema.Type = connect.TypeInt32
		return schema, func(v parquet.Value) (any, error) {
			return orInfinity(v.Int32(), math.MaxInt32, infiniteDate, minusInfiniteDate, v.Int32()), nil
		}
	case (logical == "timestamp" || logical == "time") && kind == parquet.Int64:
		return schema, func(v parquet.Value) (any, error) {
			return orInfinity(v.Int64(), math.MaxInt64, debezium.InfiniteTimestamp, debezium.MinusInfiniteTimestamp, v.Int64()), nil
		}
	case logical == "zoned" && kind == parquet.Int64:
		schema.Type = connect.TypeString
		return schema, func(v parquet.Value) (any, error) {
			t := time.UnixMicro(v.Int64()).UTC()
			return orInfinity(v.Int64(), math.MaxInt64, "infinity", "-infinity", debezium.Year(t.Year())+t.Format("-01-02T15:04:05.000000Z")), nil
		}
	}
	return nil, nil
}

// The numbers that Debezium writes for infinite dates.
const infiniteDate, minusInfiniteDate = -2147472692, -2147472691

// orInfinity returns after if n is largest, before if n is -largest, and otherwise finite.
func orInfinity[N int32 | int64, T any](n, largest N, after, before, finite T) T {
	switch n {
	case largest:
		return after
	case -largest:
		return before
	}
	return finite
}
