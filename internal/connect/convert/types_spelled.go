package convert

// The results of queries are JSON for people: a date is text, and a decimal is a number. With a header for their types, they become the
// same values as those of a source.

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// AnyJSONSchema returns a schema for which DecodeAs turns any value into its JSON text.
func AnyJSONSchema() *connect.Schema {
	return &connect.Schema{Type: connect.TypeString, Name: anyValueName}
}

// timeLayouts has the text forms of logical types.
var timeLayouts = map[string]string{
	"io.debezium.time.Date":           time.DateOnly,
	"io.debezium.time.MicroTime":      time.TimeOnly,
	"io.debezium.time.MicroTimestamp": "2006-01-02T15:04:05",
}

// spelledValue converts a result of parseJSON that has such a form. ok is false for all others.
func spelledValue(s *connect.Schema, value any) (_ any, ok bool, err error) {
	if s.Name == anyValueName {
		text, err := anyValueText(value)
		return text, true, err
	}
	switch v := value.(type) {
	case json.Number:
		if s.Name != variableDecimalName || len(s.Fields) != 2 {
			break
		}
		d, err := connect.ParseDecimal(string(v))
		if err != nil {
			return nil, true, err
		}
		return &connect.Struct{Schema: s, Values: []any{int32(d.Scale), DecimalBytes(d)}}, true, nil
	case string:
		if layout := timeLayouts[s.Name]; layout != "" {
			n, err := spelledTime(layout, v)
			return n, true, err
		}
	}
	return nil, false, nil
}

func spelledTime(layout, text string) (any, error) {
	t, err := time.Parse(layout, text)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the text %.40q does not match the layout %s", text, layout)
	case t.Nanosecond()%1000 != 0:
		return nil, fmt.Errorf("the time %s has nanoseconds, which its type cannot hold; cast it to STRING in the query", text)
	case layout == time.DateOnly:
		return int32(t.UnixMilli() / dayMs), nil
	case layout == time.TimeOnly:
		return t.AddDate(1970, 0, 0).UnixMicro(), nil
	}
	return t.UnixMicro(), nil
}
