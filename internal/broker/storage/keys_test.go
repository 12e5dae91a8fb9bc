package storage

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestRecordAtReadsEveryRecordUnlessItsBatchHasChanged(t *testing.T) {
	o := DefaultOptions()
	o.SegmentBytes = 100_000
	rt, _, _, l := newLog(t, o)
	var want []record.Record
	var places []record.Place
	for n := range 300 {
		builder := record.NewBuilder(record.DefaultBatchOptions())
		for i := range 2 + rt.rand.IntN(1<<rt.rand.IntN(7)) {
			builder.Add(int64(n+i), fmt.Append(nil, n, i), []byte(strings.Repeat("x", rt.rand.IntN(1<<rt.rand.IntN(13)))))
		}
		b := builder.Build()
		mustAppend(t, l, 0, b)
		check(t, b.Records(record.Stored, func(r record.Record) error { want = append(want, r); return nil }))
		check(t, b.Placed(record.Stored, func(_ record.Record, p record.Place) error { places = append(places, p); return nil }))
	}
	rt.run()
	eraser := &record.Eraser{Topic: l.TopicID()}
	eraser.Add(kafka.HashKey(l.TopicID(), []byte("7 1")), record.Limit{Before: l.End()})
	at := slices.IndexFunc(want, func(r record.Record) bool { return string(r.Key) == "7 1" })
	x, err := l.Rewriter().NewErasure(eraser, want[at].Offset)
	check(t, err)
	if needed, err := x.Needed(); !needed {
		t.Fatal("nothing to erase:", err)
	}
	check(t, x.Seal())
	check(t, x.Copy())
	check(t, x.Commit())
	x.Close()
	var buffer []byte
	for i, r := range want {
		got, ok := l.RecordAt(r.Offset, places[i], &buffer)
		if changed := strings.HasPrefix(string(r.Key), "7 "); ok == changed || ok && !reflect.DeepEqual(got, r) {
			t.Fatalf("the record %s: got %s, %v", r.Key, got.Key, ok)
		}
	}
}
