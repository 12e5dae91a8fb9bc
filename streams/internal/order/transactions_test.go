package order

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The input "held" always has an open transaction. A record of the other input waits for the one that was open when it arrived.
func TestRecordWaitsOnlyForEarlierTransactions(t *testing.T) {
	for _, isTable := range []bool{false, true} {
		stream, held := NewQueue(Partition{Topic: "stream"}), NewQueue(Partition{Topic: "held"})
		sources := []*Source{{Partitions: []Partition{stream.Partition}}, {Partitions: []Partition{held.Partition}, LoadsFirst: isTable}}
		task := NewTask(TaskID{}, &worker{}, &Trace{})
		task.SetInputs(NewPlan(sources, Settings{}), []*Queue{stream, held})
		held.First = 0
		list := func(stable, highWatermark int64) {
			ends := map[Partition]int64{stream.Partition: stream.Fetched, held.Partition: stable}
			task.SetEnds(ends, map[Partition]int64{stream.Partition: stream.Fetched, held.Partition: highWatermark}, time.Now())
		}
		task.Push(stream, []*kgo.Record{{Offset: 0}})
		list(0, 5)
		if task.Next() != nil || held.HiddenSince().IsZero() {
			t.Fatalf("table %v: the record does not wait", isTable)
		}
		task.Push(stream, []*kgo.Record{{Offset: 1}})
		for _, end := range []int64{10, 20} {
			held.Fetched = end // aborted records and their marker
			list(end, end+5)
			if task.Next() != stream {
				t.Fatalf("table %v: at %d, a record waits for a later transaction", isTable, end)
			}
			task.Pop(stream)
			if task.Next() != nil {
				t.Fatalf("table %v: at %d, the next record does not wait", isTable, end)
			}
		}
	}
}
