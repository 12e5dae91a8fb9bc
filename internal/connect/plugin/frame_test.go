package plugin

import (
	"bufio"
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
)

// TestRecordsArriveUnchanged sends records with values and schemas of all types. The records come from the test data of
// the converters and transformations.
func TestRecordsArriveUnchanged(t *testing.T) {
	var records []*connect.Record
	for _, line := range recorded.Read(t, "../testkit/recorded/testdata/transforms.jsonl.gz") {
		if line.Kind == "transform" {
			records = append(records, recorded.Record(t, line.Input))
		}
	}
	for _, line := range recorded.Read(t, "../testkit/recorded/testdata/converters.jsonl.gz") {
		if line.Kind == "encode" {
			schema, value := recorded.Typed(t, line.Input)
			records = append(records, &connect.Record{Topic: "t", ValueSchema: schema, Value: value})
		}
	}
	sent := 0
	for batch := range slices.Chunk(records, 100) {
		b := newBatch(put, convert.NewValues())
		var want []string
		for _, r := range batch {
			text := recorded.RecordText(r)
			if err := b.add(&connect.SourceRecord{Record: *r}); err != nil {
				if !strings.Contains(err.Error(), "match") && !strings.Contains(err.Error(), "null") {
					t.Errorf("%s: %v", text, err)
				}
				continue
			}
			want = append(want, text)
		}
		var frame bytes.Buffer
		if err := write(&frame, &b.message, b.data); err != nil {
			t.Fatal(err)
		}
		m, data, err := read(bufio.NewReader(&frame), maxHeader, maxData)
		if err != nil {
			t.Fatal(err)
		}
		got, err := m.records(convert.NewValues(), data)
		if err != nil || len(got) != len(want) {
			t.Fatalf("got %d of %d records: %v", len(got), len(want), err)
		}
		for i := range got {
			sent++
			if got[i].ValueSchema == nil { // JSON has no byte type, so bytes become a string
				want[i] = strings.ReplaceAll(want[i], "[]uint8([1])", "string(AQ==)")
			}
			if text := recorded.RecordText(&got[i].Record); text != want[i] {
				t.Errorf("got %s\nwant %s", text, want[i])
			}
		}
	}
	if sent < len(records)*9/10 {
		t.Errorf("sent only %d of %d records", sent, len(records))
	}
}
