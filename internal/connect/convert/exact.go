package convert

// Kafka Connect has fewer types than the formats that it reads. Its converters therefore turn Avro's microseconds into
// plain numbers, and refuse large unsigned integers and types that contain themselves. With ExactOption, they keep all
// of these, for sinks that choose a column for each type.

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// ExactOption makes a converter read values with all their digits and their meaning, and keep null despite a default.
const ExactOption = "exact.types"

const (
	// unitParameter is "micros" or "nanos" for a Timestamp that is finer than milliseconds.
	unitParameter = "gregor.time.unit"
	// recursiveName is the schema of the JSON text that stands for a value within a value of the same type.
	recursiveName = "gregor.Recursive"
)

// HasNanoseconds reports whether a converter has marked a Timestamp schema as having nanoseconds.
func HasNanoseconds(s *connect.Schema) bool { return s.Parameters[unitParameter] == "nanos" }

// IsUnion reports whether a schema is the struct for a union of Avro or JSON Schema, which has a field for each branch.
func IsUnion(s *connect.Schema) bool { return s != nil && (s.Name == avroUnion || s.Name == jsonUnion) }

// IsOneof reports whether a schema is the struct for a oneof of Protobuf, which has the oneof's fields.
func IsOneof(s *connect.Schema) bool { return s != nil && strings.HasPrefix(s.Name, protobufUnion) }

func fineTimestamp(unit string) *connect.Schema {
	s := connect.TimestampSchema()
	s.Parameters = map[string]string{unitParameter: unit}
	return s
}

// timestampOf returns the time that a stored number stands for.
func timestampOf(s *connect.Schema, n int64) time.Time {
	switch s.Parameters[unitParameter] {
	case "micros":
		return time.UnixMicro(n).UTC()
	case "nanos":
		return time.Unix(0, n).UTC()
	}
	return time.UnixMilli(n).UTC()
}

// zonelessNames maps Avro's logical types to Debezium's.
var zonelessNames = map[string]string{
	"time-micros": "io.debezium.time.MicroTime", "local-timestamp-millis": "io.debezium.time.Timestamp",
	"local-timestamp-micros": "io.debezium.time.MicroTimestamp", "local-timestamp-nanos": "io.debezium.time.NanoTimestamp",
}

// exactLong returns the schema for Avro's long with a logical type, which may be empty.
func exactLong(logical string) *connect.Schema {
	if logical == "timestamp-micros" || logical == "timestamp-nanos" {
		return fineTimestamp(strings.TrimPrefix(logical, "timestamp-"))
	}
	return &connect.Schema{Type: connect.TypeInt64, Name: zonelessNames[logical], Parameters: map[string]string{}}
}

func unsignedSchema() *connect.Schema {
	s := connect.DecimalSchema(0)
	s.Parameters[precisionParameter] = "20"
	return s
}

func recursiveSchema() *connect.Schema {
	return &connect.Schema{Type: connect.TypeString, Name: recursiveName}
}

// isJSONMessage reports whether a message is one of those in which Protobuf holds any JSON.
func isJSONMessage(m protoreflect.MessageDescriptor) bool {
	return m.ParentFile().Path() == "google/protobuf/struct.proto"
}

// ExactValue reads JSON without a schema as JsonConverter does with ExactOption. The text must be valid, also in its Unicode.
func ExactValue(text []byte) any {
	parsed, _ := parseJSON(text)
	return (&jsonConverter{exact: true}).plainValue(parsed)
}

// ExactNumber returns an int64, a float64 whose shortest text has the same value, or a Decimal. A number whose exponent is
// too large even for that stays as it is.
func ExactNumber(n json.Number) any {
	text := string(n)
	if !strings.ContainsAny(text, ".eE") {
		if integer, err := strconv.ParseInt(text, 10, 64); err == nil {
			return integer
		}
	} else if f, err := strconv.ParseFloat(text, 64); err == nil {
		var buffer [32]byte
		isShort := len(text) <= 15 && (math.Abs(f) > 1e-300 || !strings.ContainsAny(text, "eE"))
		if isShort || string(strconv.AppendFloat(buffer[:0], f, 'f', -1, 64)) == text {
			return f
		}
	}
	if d, err := connect.ParseDecimal(text); err == nil {
		return d
	}
	return n
}

// ExactDecoder returns a function that reads values of a registered schema as its converter does with ExactOption. The
// data follows the schema id. The function must not be used concurrently.
func ExactDecoder(s *schema.Schema) (func(data []byte) (*connect.Schema, any, error), error) {
	return newExactDecoder(s, false)
}

// The names that LiteralDecoder gives to the schemas of strings with a format.
const (
	DateTextName     = "gregor.DateText"
	DateTimeTextName = "gregor.DateTimeText"
)

var timeFormats = map[string]string{"date": DateTextName, "date-time": DateTimeTextName}

// LiteralDecoder is like ExactDecoder, but a JSON Schema's number is a Decimal without a fixed scale, unless it has a connect.type.
// Strings with the format date or date-time keep their text, and are marked by the names of their schemas.
func LiteralDecoder(s *schema.Schema) (func(data []byte) (*connect.Schema, any, error), error) {
	return newExactDecoder(s, true)
}

func newExactDecoder(s *schema.Schema, isLiteral bool) (func(data []byte) (*connect.Schema, any, error), error) {
	create := newAvro
	switch s.Format() {
	case schema.Protobuf:
		create = newProtobuf
	case schema.JSON:
		create = newJSONSchemas
	}
	f, err := create(map[string]string{ExactOption: "true"})
	if err != nil {
		return nil, err
	}
	if described, isJSON := f.(jsonSchemas); isJSON {
		described.isLiteral = isLiteral
		f = described
	}
	c, err := f.open(s, new(cost))
	if err != nil {
		return nil, err
	}
	if described, isJSON := c.(*jsonSchemaCoder); isJSON && described.hasAnyValue {
		return nil, errNoType // an export then infers the columns from the values
	}
	return func(data []byte) (*connect.Schema, any, error) {
		value, err := c.decode(data)
		if top, ok := value.(*connect.Struct); ok && err == nil && hasUntyped(top.Schema) {
			return top.Schema, value, nil
		}
		return c.schema(), value, err
	}, nil
}
