package convert_test

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
)

var (
	seeds     = flag.Int("seeds", 60, "the number of schemas that TestGeneratedValuesArriveEqual generates")
	firstSeed = flag.Uint64("seed", 1, "the seed of the first schema")
)

// TestGeneratedValuesArriveEqual writes and reads random values with each converter that supports schemas. Only
// Protobuf may refuse a value, and its error must name the field.
func TestGeneratedValuesArriveEqual(t *testing.T) {
	url := startRegistry(t)
	for name, options := range map[string][]string{
		"Json":               {"replace.null.with.default", "false"},
		"Json numeric":       {"replace.null.with.default", "false", "decimal.format", "NUMERIC"},
		"JsonSchema":         {"replace.null.with.default", "false"},
		"JsonSchema numeric": {"ignore.default.for.nullables", "true", "decimal.format", "NUMERIC"},
		"Avro":               {"ignore.default.for.nullables", "true"},
		"Protobuf":           {"optional.for.nullables", "true", "connect.meta.data", "true"},
		"Protobuf unset":     {"ignore.default.for.nullables", "true", "connect.meta.data", "true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			class, _, _ := strings.Cut(name, " ")
			converter, equal := newConverter(t, class, url, options...), 0
			for seed := *firstSeed; seed < *firstSeed+uint64(*seeds); seed++ {
				g := recorded.NewGenerator(seed)
				s := g.Row(1 + int(seed%6))
				c := convert.ForTopic(converter, fmt.Sprint(strings.ReplaceAll(name, " ", "-"), seed))
				for range 10 {
					value := g.Value(s)
					data, err := c.Encode(s, value)
					if err != nil {
						field, reason, _ := strings.Cut(err.Error(), ": ")
						if class != "Protobuf" || s.Field(field) < 0 || !strings.Contains(reason, "Protobuf") || !strings.Contains(reason, "cannot") {
							t.Fatalf("seed %d: %v", seed, err)
						}
						continue
					}
					gotSchema, got, err := c.Decode(data)
					if got, want := recorded.Text(nil, got), recorded.Text(nil, value); err != nil || got != want {
						t.Fatalf("seed %d: %v\n got %s\nwant %s", seed, err, got, want)
					}
					defaults := class != "Protobuf" // proto3 has none
					if got, want := meaning(gotSchema, defaults), meaning(s, defaults); got != want {
						t.Fatalf("seed %d: the schema changed\n got %s\nwant %s", seed, got, want)
					}
					equal++
				}
			}
			if equal < 3**seeds {
				t.Errorf("only %d of %d values were accepted", equal, 10**seeds)
			}
		})
	}
}

// meaning returns the parts of a schema that sinks need to interpret a value.
func meaning(s *connect.Schema, defaults bool) string {
	if s == nil {
		return ""
	}
	text := fmt.Sprintf("(%d %s %s", s.Type, s.Name, s.Parameters[connect.ScaleParameter])
	if defaults {
		text += fmt.Sprint(s.Optional, recorded.Text(nil, s.Default))
	}
	for _, f := range s.Fields {
		text += f.Name + meaning(f.Schema, defaults)
	}
	return text + meaning(s.Keys, false) + meaning(s.Items, defaults) + ")"
}
