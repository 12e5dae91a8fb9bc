package jdbc

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

const (
	dateLayout      = "2006-01-02"
	clockLayout     = "15:04:05.999999"
	timestampLayout = dateLayout + " " + clockLayout
)

// values converts record values to types that all databases accept: nil, int64, float64, bool, string and []byte.
type values struct {
	zone     *time.Location
	objects  convert.Plain
	keepNull bool // null stays null in optional fields that have a default
}

// convert converts a value for a column of the given type. A list becomes a PostgreSQL array literal if the column has
// an array type, and JSON otherwise.
func (c *values) convert(schema *connect.Schema, value any, dataType string) (any, error) {
	if value == nil && schema != nil && !(c.keepNull && schema.Optional) {
		value = schema.Default
	}
	if kind := debezium.Logical(schema); value != nil && kind != "" {
		if t, ok := debezium.Time(schema, value); ok {
			switch kind {
			case "date":
				return t.UTC().Format(dateLayout), nil
			case "time":
				return t.UTC().Format(clockLayout), nil
			}
			return c.timestamp(t), nil
		}
	}
	switch v := value.(type) {
	case string:
		if isJSON(dataType) && !json.Valid([]byte(v)) {
			return nil, fmt.Errorf("the column has type %s, but the string is not valid JSON", dataType)
		}
		return value, nil // returning v would allocate a new interface value
	case nil, int64, float64, bool, []byte:
		return v, nil
	case int8:
		return int64(v), nil
	case int16:
		return int64(v), nil
	case int32:
		return int64(v), nil
	case float32:
		return float64(v), nil
	case connect.Decimal:
		return v.String(), nil
	case time.Time:
		return c.timestamp(v), nil
	case []any:
		if strings.HasSuffix(dataType, "[]") {
			return c.array(schema, v, dataType)
		}
	}
	text, err := c.objects.Encode(schema, value)
	return string(text), err
}

// timestamp formats t according to timestampLayout. It formats t as RFC 3339 and then adjusts the text, because the two
// layouts are nearly identical and package time formats RFC 3339 several times faster.
func (c *values) timestamp(t time.Time) string {
	_, offset := t.In(c.zone).Zone()
	local := time.Unix(t.Unix()+int64(offset), int64(t.Nanosecond()/1000*1000)).UTC()
	text := local.AppendFormat(make([]byte, 0, 40), time.RFC3339Nano)
	text[bytes.IndexByte(text, 'T')] = ' '
	return string(text[:len(text)-len("Z")])
}

func isJSON(dataType string) bool { return dataType == "json" || dataType == "jsonb" }

// array returns a PostgreSQL array literal.
func (c *values) array(schema *connect.Schema, items []any, dataType string) (any, error) {
	var itemSchema *connect.Schema
	if schema != nil {
		itemSchema = schema.Items
	}
	parts := make([]string, len(items))
	for i, item := range items {
		value, err := c.convert(itemSchema, item, strings.TrimSuffix(dataType, "[]"))
		if err != nil {
			return nil, err
		}
		switch v := value.(type) {
		case nil:
			parts[i] = "NULL"
		case []byte:
			parts[i] = fmt.Sprintf(`"\\x%x"`, v)
		default:
			parts[i] = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(fmt.Sprint(v)) + `"`
		}
	}
	return "{" + strings.Join(parts, ",") + "}", nil
}
