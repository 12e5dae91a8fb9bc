package convert_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
)

// TestConvertersMatchJava compares the converters' results with results recorded from Kafka Connect.
func TestConvertersMatchJava(t *testing.T) {
	lines := recorded.Read(t, "../testkit/recorded/testdata/converters.jsonl.gz")
	compared := 0
	for _, line := range lines {
		if differs(line) != "" {
			continue
		}
		compared++
		config := map[string]string{"replace.null.with.default": "true"} // Java's default
		maps.Copy(config, line.Config)
		c, err := convert.New(line.Class, config, convert.Options{})
		if err != nil {
			t.Fatal(err)
		}
		name := line.Class[strings.LastIndexByte(line.Class, '.')+1:]
		if line.Kind == "decode" {
			schema, value, err := c.Decode(line.Bytes)
			if line.Error != "" {
				if err == nil {
					t.Errorf("%s %v accepts %q; Java: %s", name, line.Config, line.Bytes, line.Message)
				}
				continue
			}
			want := recorded.Text(recorded.Typed(t, line.Output))
			if got := recorded.Text(schema, value); err != nil || got != want {
				t.Errorf("%s %v: %q\n got %s %v\nwant %s", name, line.Config, line.Bytes, got, err, want)
			}
			continue
		}
		schema, value := recorded.Typed(t, line.Input)
		got, err := c.Encode(schema, value)
		if line.Error != "" {
			if err == nil {
				t.Errorf("%s %v accepts %s; Java: %s", name, line.Config, line.Input, line.Message)
			}
			continue
		}
		if err != nil || (got == nil) != (line.Bytes == nil) || string(got) != string(line.Bytes) && !sameJSON(got, line.Bytes) {
			t.Errorf("%s %v: %s\n got %q %v\nwant %q", name, line.Config, line.Input, got, err, line.Bytes)
		}
	}
	if compared < len(lines)*9/10 {
		t.Errorf("compared only %d of %d results", compared, len(lines))
	}
}

func TestMixedNumbersInHeadersKeepDigits(t *testing.T) {
	for text, want := range map[string]string{
		"[1, 2.5]":                "[1 2.5] float32",
		"[0.1, 47.123456789]":     "[0.1 47.123456789] float64",
		"[16777217, 0.5]":         "[1.6777217e+07 0.5] float64",
		"[9007199254740993, 0.5]": "[9007199254740993 0.5] int64", // no type can hold both
	} {
		_, value := convert.ParseText(text)
		if got := fmt.Sprintf("%v %T", value, value.([]any)[0]); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func sameJSON(a, b []byte) bool {
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}

// differs returns the reason if a result deliberately differs from Java's.
func differs(line recorded.Line) string {
	_, class, _ := strings.Cut(line.Class, "connect.")
	input := string(line.Input)
	switch {
	case line.Kind == "decode" && class == "json.JsonConverter":
		return map[string]string{
			`{"a":1}x`:             "Java ignores text after the value",
			"12345678901234567890": "Java returns a different number",
		}[string(line.Bytes)]
	case line.Kind == "decode" && class == "storage.SimpleHeaderConverter":
		if slices.Contains([]string{"3.4e39", "1e3", "1e400", "007", "+5", "1.0", "1.", " 5", "5 "}, string(line.Bytes)) {
			return "Java returns a number, which sinks write as a different text"
		}
		return map[string]string{
			"null":       "Java throws a NullPointerException",
			"2026-13-02": "Java returns a date in the next year",
			"03:04:05":   "Java returns the number 3",
			"1,2":        "Java returns the number 1",
		}[string(line.Bytes)]
	case class == "storage.SimpleHeaderConverter" && strings.Contains(input, `"struct"`):
		return "Java returns invalid JSON if there are dates, times, or maps whose keys are not strings"
	case class == "storage.StringConverter" && strings.Contains(input, `["time",1767323045678]`):
		return "Java drops the milliseconds"
	case class == "storage.StringConverter" && strings.Contains(input, `["bytes"`):
		return "Java returns the byte array's memory address"
	case class == "storage.StringConverter" && strings.Contains(input, `["map",[[`):
		return "Java does not sort map entries"
	case class == "converters.BooleanConverter" || class == "converters.ByteArrayConverter":
		if strings.Contains(input, `"schema"`) && !strings.Contains(input, `"value"`) {
			return "Java rejects null if the schema has a different type, but only in these two converters"
		}
	}
	return ""
}
