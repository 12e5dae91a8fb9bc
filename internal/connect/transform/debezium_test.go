package transform_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/transform"
)

func TestExtractNewRecordState(t *testing.T) {
	changes := debezium.NewChanges(connect.Config{"topic.prefix": "shop", "tombstones.on.delete": "true"}, "postgresql")
	table, err := changes.NewTable("public", "orders", []connect.Field{debezium.Field("id", connect.TypeInt64)}, []string{"id"})
	if err != nil {
		t.Fatal(err)
	}
	row, origin := connect.NewStruct(table.Row).Set("id", int64(7)), changes.Origin(time.UnixMilli(5), "false", "db1")
	records := changes.Records(table, "c", nil, row, nil, origin)
	records = append(records, changes.Records(table, "d", row, nil, table.Key(row), origin)...)
	records = append(records, changes.Records(table, "t", nil, nil, nil, origin)...)
	const mode = "delete.tombstone.handling.mode="
	for options, want := range map[string]string{
		"":                              "id=7; null;",
		mode + "drop":                   "id=7;",
		mode + "rewrite":                "id=7 __deleted=false; id=7 __deleted=true;",
		mode + "rewrite-with-tombstone": "id=7 __deleted=false; id=7 __deleted=true; null;",
		"add.fields=op,db:from,source.ts_ms,transaction.id": "id=7 __op=c __from=db1 __source_ts_ms=5 __transaction_id=<nil>; null;",
		"add.headers=op add.headers.prefix=":                "id=7 header op=c; null header op=d;",
		"drop.tombstones=false":                             "id=7; null;",
		"drop.tombstones=true":                              "id=7;",
		"drop.tombstones=false delete.handling.mode=none":   "id=7; null; null;",
		"delete.handling.mode=rewrite":                      "id=7 __deleted=false; id=7 __deleted=true;",
		"route.by.field=id":                                 "id=7 to 7; null to 7;",
	} {
		config := map[string]string{"transforms": "t", "transforms.t.type": "io.debezium.transforms.ExtractNewRecordState"}
		for _, option := range strings.Fields(options) {
			key, value, _ := strings.Cut(option, "=")
			config["transforms.t."+key] = value
		}
		chain, err := transform.New(config)
		if err != nil {
			t.Fatal(err)
		}
		var got string
		for _, r := range records {
			if result, err := chain.Apply(&r.Record); err != nil && !errors.As(err, new(transform.Skip)) {
				t.Fatalf("%s: %v", options, err)
			} else if result != nil {
				got += summary(result, &r.Record) + ";"
			}
		}
		if got = strings.TrimSpace(got); got != want {
			t.Errorf("%s:\n got %s\nwant %s", options, got, want)
		}
	}
}

// summary describes a record's value, and how the record's headers and topic differ from the original.
func summary(r, original *connect.Record) (text string) {
	if row, ok := r.Value.(*connect.Struct); ok {
		for i, f := range r.ValueSchema.Fields {
			text += fmt.Sprintf(" %s=%v", f.Name, row.Values[i])
		}
	} else {
		text = " null"
	}
	for _, h := range r.Headers[len(original.Headers):] {
		text += fmt.Sprintf(" header %s=%v", h.Name, h.Value)
	}
	if r.Topic != original.Topic {
		text += " to " + r.Topic
	}
	return text
}
