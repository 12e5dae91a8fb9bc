package convert

// A number in a record does not say what it stands for: 1234 can be 12.34 or 0.1234, and a time can count milliseconds
// or microseconds. Readers take that from the registered schema. With use.latest.version, the record has a different
// schema, so a converter has to translate the number, or refuse it.

import (
	"fmt"
	"math/big"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// timeUnit says what a number that stands for a time counts. The zero value is for other numbers.
type timeUnit struct {
	length time.Duration
	clock  bool // the number counts from midnight, not from 1970
}

const day = 24 * time.Hour

// timeUnits contains the units of Connect's, Debezium's and Avro's logical types, by name.
var timeUnits = map[string]timeUnit{
	connect.DateName: {day, false}, "io.debezium.time.Date": {day, false}, "date": {day, false},

	connect.TimeName: {time.Millisecond, true}, "io.debezium.time.Time": {time.Millisecond, true}, "time-millis": {time.Millisecond, true},
	"io.debezium.time.MicroTime": {time.Microsecond, true}, "time-micros": {time.Microsecond, true},
	"io.debezium.time.NanoTime": {time.Nanosecond, true},

	connect.TimestampName: {time.Millisecond, false}, "io.debezium.time.Timestamp": {time.Millisecond, false},
	"timestamp-millis": {time.Millisecond, false}, "local-timestamp-millis": {time.Millisecond, false},
	"io.debezium.time.MicroTimestamp": {time.Microsecond, false}, "timestamp-micros": {time.Microsecond, false}, "local-timestamp-micros": {time.Microsecond, false},
	"io.debezium.time.NanoTimestamp": {time.Nanosecond, false}, "timestamp-nanos": {time.Nanosecond, false}, "local-timestamp-nanos": {time.Nanosecond, false},
}

// in returns the time n in another unit. ok is false if that unit cannot express it. If either number is not a time, n
// stays as it is.
func (from timeUnit) in(to timeUnit, n int64) (_ int64, ok bool) {
	switch {
	case from == to || from.length == 0 || to.length == 0:
		return n, true
	case from.clock != to.clock:
		return 0, false
	case from.length > to.length:
		factor := int64(from.length / to.length)
		return n * factor, n*factor/factor == n
	}
	factor := int64(to.length / from.length)
	return n / factor, n%factor == 0
}

// precisionOf returns the number of digits that a decimal schema allows in Avro.
func precisionOf(s *connect.Schema) int {
	precision, err := strconv.Atoi(s.Parameters[precisionParameter])
	if err != nil {
		return defaultPrecision
	}
	return precision
}

// hasDigits reports whether n has at most the given number of decimal digits.
func hasDigits(n *big.Int, digits int) bool {
	return n.BitLen() <= 3*digits || len(new(big.Int).Abs(n).String()) <= digits // 8^digits is less than 10^digits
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
	case from != to && from.length != 0 && to.length != 0, !isDecimal && record.Type == connect.TypeBytes && registered.Name == connect.DecimalName:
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
