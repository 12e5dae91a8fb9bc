package storage

import (
	"fmt"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestInspectReadsSegmentFiles(t *testing.T) {
	rt, fs, d, l := newLog(t, smallSegments())
	for i := range 20 {
		mustAppend(t, l, 0, idempotentBatch(7, 0, int32(i), 1))
	}
	rt.run()
	first := l.list()[0]
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	positions := map[int64]int64{}
	if err := InspectLog(fs, first.path+".log", func(at int64, b record.Batch) error {
		positions[b.LastOffset()] = at
		return nil
	}); err != nil || len(positions) == 0 {
		t.Fatal(err)
	}
	entries := 0
	if err := InspectIndex(fs, first.path+".index", func(offset, position int64) error {
		entries++
		if positions[offset] != position {
			return fmt.Errorf("the batch at offset %d starts at %d, not %d", offset, positions[offset], position)
		}
		return nil
	}); err != nil || entries == 0 {
		t.Fatal(err, entries)
	}
	times := 0
	if err := InspectTimeIndex(fs, first.path+".timeindex", func(ms, offset int64) error { times++; return nil }); err != nil || times == 0 {
		t.Fatal(err)
	}
	list, err := InspectSnapshot(fs, snapshotName("/data/orders-0", 20))
	if err != nil || len(list) != 1 || list[0].LastOffset != 19 || list[0].FirstSequence != 19 {
		t.Fatalf("%+v %v", list, err)
	}
}
