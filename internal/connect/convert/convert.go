// Package convert implements Kafka Connect's converters, which translate keys, values and headers between bytes and
// values with schemas.
package convert

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// Converter translates values. It must not be used concurrently.
type Converter interface {
	// Encode returns nil for a null key or value.
	Encode(schema *connect.Schema, value any) ([]byte, error)
	Decode(data []byte) (*connect.Schema, any, error)
}

// Options are what a converter needs in addition to its configuration.
type Options struct {
	Key      bool     // the converter is for keys
	Registry Registry // for converters that need a schema registry but do not configure their own
}

// registryConverters contains the constructors of the converters that need a schema registry, by Java class.
var registryConverters = map[string]func(map[string]string, Options) (Converter, error){
	"io.confluent.connect.avro.AvroConverter":         newRegistered(newAvro),
	"io.confluent.connect.protobuf.ProtobufConverter": newRegistered(newProtobuf),
	"io.confluent.connect.json.JsonSchemaConverter":   newRegistered(newJSONSchemas),
}

// converters contains the constructors of all other converters, by Java class.
var converters = map[string]func(config map[string]string) (Converter, error){
	"org.apache.kafka.connect.json.JsonConverter":            newJSON,
	"org.apache.kafka.connect.storage.StringConverter":       newText,
	"org.apache.kafka.connect.storage.SimpleHeaderConverter": func(map[string]string) (Converter, error) { return header{}, nil },
	"org.apache.kafka.connect.converters.ByteArrayConverter": newFixed(connect.TypeBytes),
	"org.apache.kafka.connect.converters.BooleanConverter":   newFixed(connect.TypeBoolean),
	"org.apache.kafka.connect.converters.ShortConverter":     newFixed(connect.TypeInt16),
	"org.apache.kafka.connect.converters.IntegerConverter":   newFixed(connect.TypeInt32),
	"org.apache.kafka.connect.converters.LongConverter":      newFixed(connect.TypeInt64),
	"org.apache.kafka.connect.converters.FloatConverter":     newFixed(connect.TypeFloat32),
	"org.apache.kafka.connect.converters.DoubleConverter":    newFixed(connect.TypeFloat64),
}

// Class returns the full name of a Java class. As in Kafka Connect, name may omit the package, and in that case also
// the "Converter" suffix.
func Class(name string) string {
	for _, class := range classes() {
		short := class[strings.LastIndexByte(class, '.')+1:]
		if name == short || name == strings.TrimSuffix(short, "Converter") {
			return class
		}
	}
	return name
}

func classes() []string {
	all := slices.Collect(maps.Keys(converters))
	for class := range registryConverters {
		all = append(all, class)
	}
	slices.Sort(all)
	return all
}

// New returns the converter for a Java class. The keys in config must not include a prefix such as "value.converter.".
func New(class string, config map[string]string, o Options) (Converter, error) {
	if o.Key {
		config = replacingNulls(config)
	}
	if create := registryConverters[Class(class)]; create != nil {
		return create(config, o)
	}
	create := converters[Class(class)]
	if create == nil {
		return nil, fmt.Errorf("unknown converter %q; use one of %s", class, strings.Join(classes(), ", "))
	}
	c, err := create(config)
	if t, ok := c.(text); ok {
		t.key = o.Key
		return t, err
	}
	return c, err
}

// boolOption returns a boolean option.
func boolOption(config map[string]string, name string, ifUnset bool) (bool, error) {
	text, ok := config[name]
	if !ok {
		return ifUnset, nil
	}
	value, err := strconv.ParseBool(strings.ToLower(strings.TrimSpace(text)))
	if err != nil {
		return false, fmt.Errorf("invalid value %q for %s: use true or false", text, name)
	}
	return value, nil
}

// typeNames contains the names that JsonConverter uses for types.
var typeNames = map[connect.Type]string{
	connect.TypeInt8: "int8", connect.TypeInt16: "int16", connect.TypeInt32: "int32", connect.TypeInt64: "int64",
	connect.TypeFloat32: "float", connect.TypeFloat64: "double", connect.TypeBoolean: "boolean", connect.TypeString: "string",
	connect.TypeBytes: "bytes", connect.TypeArray: "array", connect.TypeMap: "map", connect.TypeStruct: "struct",
}

// mismatch returns the error for a value whose type does not match its schema.
func mismatch(schema *connect.Schema, value any) error {
	return fmt.Errorf("a value of type %T does not match the schema type %s", value, typeText(schema))
}

// typeText formats a schema's type for error messages, including the schema name if there is one.
func typeText(schema *connect.Schema) string {
	text := typeNames[schema.Type]
	if schema.Name != "" {
		text += " (" + schema.Name + ")"
	}
	return text
}
