package transform_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
	"github.com/gregorhq/gregor/internal/connect/transform"
)

// TestTransformationsMatchJava compares all results with those of Kafka Connect.
func TestTransformationsMatchJava(t *testing.T) {
	lines := recorded.Read(t, "../testkit/recorded/testdata/transforms.jsonl.gz")
	compared := 0
	for _, line := range lines {
		if differs(line) != "" {
			continue
		}
		compared++
		config := map[string]string{"transforms": "t", "transforms.t.type": line.Class}
		config["transforms.t.replace.null.with.default"] = "true" // Java's default
		for key, value := range line.Config {
			config["transforms.t."+key] = value
		}
		name := line.Class[strings.LastIndexByte(line.Class, '.')+1:]
		input := recorded.Record(t, line.Input)
		before := recorded.RecordText(input)
		chain, err := transform.New(config)
		if (err != nil) != (line.Error == "ConfigException") {
			t.Errorf("%s %v: got error %v; Java: %s", name, line.Config, err, line.Message)
		}
		if err != nil {
			continue
		}
		got, err := chain.Apply(input)
		if errors.As(err, new(transform.Skip)) {
			err = nil
		}
		if name := strings.TrimSuffix(strings.TrimSuffix(name, "$Value"), "$Key"); name == "Cast" && err != nil &&
			(strings.Contains(err.Error(), "out of range for the new type") || strings.Contains(err.Error(), "neither true nor false")) {
			compared-- // Java changes such values; see TestValuesAreNotChangedInSilence
			continue
		}
		if recorded.RecordText(input) != before {
			t.Errorf("%s %v: changed its input %s", name, line.Config, before)
		}
		if line.Error != "" {
			if err == nil {
				t.Errorf("%s %v: accepted\n%s\nJava: %s", name, line.Config, before, line.Message)
			}
			continue
		}
		want := "no record"
		if line.Output != nil {
			want = recorded.RecordText(recorded.Record(t, line.Output))
		}
		if err != nil || recorded.RecordText(got) != want {
			t.Errorf("%s %v:\n got %s %v\nwant %s", name, line.Config, recorded.RecordText(got), err, want)
		}
	}
	if compared < len(lines)*9/10 {
		t.Errorf("compared only %d of %d results", compared, len(lines))
	}
}

// differs returns the reason if a result deliberately differs from Java's.
func differs(line recorded.Line) string {
	name := strings.TrimPrefix(line.Class, "org.apache.kafka.connect.transforms.")
	switch {
	case strings.HasPrefix(name, "SetSchemaMetadata$") && line.Message == "Cannot list fields on non-struct type":
		return "Java changes only the schemas of structs"
	case strings.HasPrefix(name, "Cast$") && !strings.Contains(line.Config["spec"], ":") && strings.Contains(string(line.Input), `{"schema":{"type":"int64","optional":false,"name":"org.apache.kafka.connect.data.Timestamp"`):
		return "Java keeps the logical type's name even though the type no longer matches it"
	case line.Config["table.field.event.timestamp"] == "zoned" || line.Config["table.fields.additional.error.on.missing"] == "false":
		return "Debezium fails, although the configuration is clear"
	case line.Config["table.expand.json.payload"] == "true" && slices.ContainsFunc([]string{`[]}`, `[[]]`, `[null]`, `{\"x\":null}`, `{\"q\":2}`, `0.1234567890`},
		func(part string) bool { return strings.Contains(string(line.Input), part) }):
		return "Debezium loses a part of the payload, or orders merged fields by their hashes; see TestExpandedPayloadsStayWhole"
	}
	return ""
}
