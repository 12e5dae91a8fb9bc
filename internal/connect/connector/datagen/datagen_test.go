package datagen_test

import (
	"reflect"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/datagen"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// generate returns a task's records, starting at the given position.
func generate(t *testing.T, kind, task string, position map[string]any) []connect.SourceRecord {
	t.Helper()
	config := connect.Config{"kafka.topic": "t", "quickstart": kind, "max.interval": "0", "iterations": "20", "random.seed": "7", "gregor.task": task}
	source, err := datagen.Plugin("1").Source(t.Context(), config, func(map[string]any) map[string]any { return position })
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	records, err := source.Poll(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return records
}

func TestAllKindsMatchTheirSchemas(t *testing.T) {
	converter, err := convert.New("org.apache.kafka.connect.json.JsonConverter", nil, convert.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, option := range datagen.Plugin("1").Options {
		if option.Name != "quickstart" {
			continue
		}
		for _, kind := range option.Allowed {
			records := generate(t, kind, "0", nil)
			if len(records) != 20 {
				t.Errorf("%s: got %d records", kind, len(records))
			}
			for _, r := range records {
				if _, err := converter.Encode(r.ValueSchema, r.Value); err != nil {
					t.Errorf("%s: %v", kind, err)
				}
				if _, err := converter.Encode(r.KeySchema, r.Key); err != nil || r.Key == nil {
					t.Errorf("%s: the key is %v, %v", kind, r.Key, err)
				}
			}
		}
	}
}

func TestSourceResumesAfterRestart(t *testing.T) {
	all, other := generate(t, "stock_trades", "0", nil), generate(t, "stock_trades", "1", nil)
	rest := generate(t, "stock_trades", "0", all[4].Position)
	if len(rest) != 15 || !reflect.DeepEqual(rest[0].Value, all[5].Value) {
		t.Errorf("got %d records, the first one %v; want %v", len(rest), rest[0].Value, all[5].Value)
	}
	if reflect.DeepEqual(other[0].Value, all[0].Value) && reflect.DeepEqual(other[1].Value, all[1].Value) {
		t.Error("two tasks write the same records")
	}
}

// TestOnlyTheTopicIsRequired checks that all other options have defaults. The examples in the documentation and in
// "gregor connector create --help" rely on that.
func TestOnlyTheTopicIsRequired(t *testing.T) {
	for _, option := range datagen.Plugin("1").Options {
		if option.Name != "kafka.topic" && option.Default == "" {
			t.Errorf("%s has no default", option.Name)
		}
	}
}

func TestQuickstartIgnoresCase(t *testing.T) {
	if got := generate(t, "Stock_Trades", "0", nil)[0].ValueSchema; got != generate(t, "stock_trades", "0", nil)[0].ValueSchema {
		t.Errorf("got the schema %s", got.Name)
	}
}
