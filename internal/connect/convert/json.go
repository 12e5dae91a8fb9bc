package convert

import (
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/connect"
)

const (
	// maxSchemas is the number of schemas that a converter caches.
	maxSchemas = 1000
	// maxBuffer is the size in bytes of the largest buffer that a converter reuses.
	maxBuffer = 256 << 10
)

var (
	errNull       = errors.New("the value is null, but the schema is not optional")
	errNoField    = errors.New("the schema has no such field, so the value would be lost; add the field to the schema")
	errNoScale    = errors.New(`the decimal schema has no valid "scale" parameter`)
	errNoEnvelope = errors.New(`expected an object with the fields "schema" and "payload"; set schemas.enable=false for plain JSON`)
)

// jsonConverter is Kafka Connect's JsonConverter. Unlike the Java converter, it returns an error if a value's type does
// not match its schema, if an object has a property that its schema lacks, or if there is text after the value.
type jsonConverter struct {
	schemas       bool            // each record contains its schema
	content       *connect.Schema // if not nil, the schema of all records; records then omit their schema
	numeric       bool            // decimal numbers are JSON numbers instead of base64
	plain         bool            // so are Debezium's decimals without a fixed scale
	defaultOfNull bool            // null is replaced with the schema's default
	fillsGaps     bool            // so is a missing field, and a null that the schema does not allow
	described     bool            // a JSON Schema describes the values; see jsonSchemas
	exact         bool            // see ExactOption
	spelled       bool            // see spelledValue
	checking      bool            // valueOf only checks types, so it loses nothing by ignoring unknown properties

	encoded map[*connect.Schema][]byte
	decoded map[string]*connect.Schema
	kept    cost // the cost of the schemas in c.decoded
	spent   cost // the cost of the value that is being converted

	buffer []byte // scratch space, so that Encode allocates only once
	// last is the schema of the most recently decoded record. start is the text that precedes the payload in records
	// with that schema.
	start []byte
	last  *connect.Schema
}

func newJSON(config map[string]string) (Converter, error) {
	c := &jsonConverter{encoded: map[*connect.Schema][]byte{}, decoded: map[string]*connect.Schema{}}
	var err error
	if c.schemas, err = boolOption(config, "schemas.enable", true); err != nil {
		return nil, err
	}
	if c.exact, err = boolOption(config, ExactOption, false); err != nil {
		return nil, err
	}
	if c.defaultOfNull, err = boolOption(config, replaceNullOption, false); err != nil {
		return nil, err
	}
	c.fillsGaps = config[replaceNullOption] == "" && !c.exact
	switch format := config["decimal.format"]; format {
	case "", "BASE64":
	case "NUMERIC":
		c.numeric = true
	default:
		return nil, fmt.Errorf("invalid value %q for decimal.format: use BASE64 or NUMERIC", format)
	}
	if text := config["schema.content"]; text != "" {
		if c.content, err = ParseSchema([]byte(text)); err != nil {
			return nil, fmt.Errorf("invalid schema.content: %w", err)
		}
	}
	return c, nil
}
