package transform_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/transform"
)

// applySteps applies transformations of the form "CLASS OPTION=VALUE…".
func applySteps(t *testing.T, r *connect.Record, steps ...string) *connect.Record {
	t.Helper()
	config := map[string]string{}
	for i, step := range steps {
		config["transforms"] += fmt.Sprint(i, ",")
		for option := range strings.FieldsSeq("type=" + step) {
			name, value, _ := strings.Cut(option, "=")
			config[fmt.Sprint("transforms.", i, ".", name)] = value
		}
	}
	chain, err := transform.New(config)
	if err == nil {
		r, err = chain.Apply(r)
	}
	if err != nil {
		t.Fatalf("%q: %v", steps, err)
	}
	return r
}

func nullWithDefault(name string, t connect.Type, ifNull any) connect.Field {
	return connect.Field{Name: name, Schema: &connect.Schema{Type: t, Optional: true, Default: ifNull}}
}

func recordWithNull() *connect.Record {
	s := &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{nullWithDefault("n", connect.TypeInt64, int64(7))}}
	return &connect.Record{Topic: "t", KeySchema: s, Key: connect.NewStruct(s), ValueSchema: s, Value: connect.NewStruct(s)}
}

func firstOf(value any) any {
	if s, isStruct := value.(*connect.Struct); isStruct {
		return s.Values[0]
	}
	return value
}

func TestNullStaysNullExceptInKeys(t *testing.T) {
	for _, step := range []string{
		"Cast$Value spec=n:string", "ExtractField$Value field=n", "Flatten$Value", "InsertField$Value topic.field=t",
		"HeaderFrom$Value fields=n headers=n operation=move", "MaskField$Value fields=n", "ReplaceField$Value renames=n:m",
		"SetSchemaMetadata$Value schema.name=s", "TimestampConverter$Value field=n target.type=unix",
	} {
		result := func(step string) any {
			r := applySteps(t, recordWithNull(), step)
			switch {
			case len(r.Headers) > 0:
				return r.Headers[0].Value
			case strings.Contains(step, "$Key"):
				return firstOf(r.Key)
			}
			return firstOf(r.Value)
		}
		if got := result(step); got != nil {
			t.Errorf("%s: null became %v", step, got)
		}
		if result(step+" replace.null.with.default=true") == nil {
			t.Errorf("%s ignores its option", step)
		}
		if result(strings.Replace(step, "$Value", "$Key", 1)) == nil {
			t.Errorf("%s has left null in a key", step)
		}
	}
}

func TestKeyFromNullValueHasItsDefault(t *testing.T) {
	for step, want := range map[string]any{
		"Flatten$Value": int64(7), "Cast$Value spec=n:string": "7", "MaskField$Value fields=n replacement=1": int64(1),
		"TimestampConverter$Value field=n target.type=string format=SSS": "007",
	} {
		if got := firstOf(applySteps(t, recordWithNull(), step, "ValueToKey fields=n").Key); got != want {
			t.Errorf("%s: got the key %v, want %v", step, got, want)
		}
	}
}

func TestRowsOfEventsKeepNull(t *testing.T) {
	changes := debezium.NewChanges(connect.Config{"topic.prefix": "shop"}, "postgresql")
	var columns []connect.Field
	for _, name := range []string{"payload", "id", "aggregateid", "aggregatetype"} {
		columns = append(columns, nullWithDefault(name, connect.TypeString, name))
	}
	table, err := changes.NewTable("public", "outbox", columns, nil)
	if err != nil {
		t.Fatal(err)
	}
	event := &changes.Records(table, "c", nil, connect.NewStruct(table.Row), nil, changes.Origin(time.Now(), "false", "db"))[0].Record
	for _, class := range []string{"ExtractNewRecordState", "EventRouter"} {
		for option, want := range map[string]any{"": nil, " replace.null.with.default=true": "payload"} {
			if got := firstOf(applySteps(t, event, class+option).Value); got != want {
				t.Errorf("%s%s: got %v, want %v", class, option, got, want)
			}
		}
	}
	if r := applySteps(t, event, "EventRouter"); r.Key != "aggregateid" || r.Topic != "outbox.event.aggregatetype" {
		t.Errorf("got the key %v in %s", r.Key, r.Topic)
	}
}
