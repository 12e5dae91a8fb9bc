package convert

// A number in a record does not say what it stands for: 1234 can be 12.34 or 0.1234, and a time can count milliseconds
// or microseconds. Readers take that from the registered schema. With use.latest.version, the record has a different
// schema, so a converter has to translate the number, or refuse it.

import (
	"fmt"
	"strconv"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// timeUnits contains the units of Connect's and Debezium's logical types, by name.
var timeUnits = map[string]schema.TimeUnit{
	connect.DateName: schema.Days, "io.debezium.time.Date": schema.Days,

	connect.TimeName: schema.ClockMillis, "io.debezium.time.Time": schema.ClockMillis,
	"io.debezium.time.MicroTime": schema.ClockMicros, "io.debezium.time.NanoTime": schema.ClockNanos,

	connect.TimestampName: schema.Millis, "io.debezium.time.Timestamp": schema.Millis,
	"io.debezium.time.MicroTimestamp": schema.Micros, "io.debezium.time.NanoTimestamp": schema.Nanos,
}

// precisionOf returns the number of digits that a decimal schema allows in Avro.
func precisionOf(s *connect.Schema) int {
	precision, err := strconv.Atoi(s.Parameters[precisionParameter])
	if err != nil {
		return defaultPrecision
	}
	return precision
}

// sameMeaning returns an error if a reader with the registered schema would misread the JSON of a value with the
// record's schema. It compares only what the JSON does not show: the units of times, and the content of base64 strings.
// If numeric is true, decimals are JSON numbers.
func sameMeaning(registered, record *connect.Schema, numeric bool) error {
	if registered == nil || record == nil {
		return nil
	}
	if registered.Name == jsonUnion && record.Name != jsonUnion {
		for _, branch := range registered.Fields {
			if branch.Schema.Type == record.Type {
				return sameMeaning(branch.Schema, record, numeric)
			}
		}
	}
	from, to := timeUnits[record.Name], timeUnits[registered.Name]
	isDecimal := record.Name == connect.DecimalName
	switch {
	case from != to && from.IsTime() && to.IsTime(), !isDecimal && record.Type == connect.TypeBytes && registered.Name == connect.DecimalName:
		return fmt.Errorf("the record has the type %s, but the registered schema has %s", typeText(record), typeText(registered))
	case isDecimal && !numeric && (registered.Name != record.Name || registered.Parameters[connect.ScaleParameter] != record.Parameters[connect.ScaleParameter]):
		return fmt.Errorf("the registered schema has no decimal with scale %s here; set decimal.format=NUMERIC, or register a schema that fits", record.Parameters[connect.ScaleParameter])
	}
	for _, f := range record.Fields {
		other := registered.Items // a struct can be written as a map
		if i := registered.Field(f.Name); i >= 0 {
			other = registered.Fields[i].Schema
		}
		if err := sameMeaning(other, f.Schema, numeric); err != nil {
			return fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	if err := sameMeaning(registered.Keys, record.Keys, numeric); err != nil {
		return err
	}
	return sameMeaning(registered.Items, record.Items, numeric)
}
