package replica

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestFetchOfATimedTopicSplicesTheBatchesThatDoNotChange(t *testing.T) {
	const size = 20_000
	s := newFixture(t, 2, []kafka.NodeID{1}, func(s *Settings) { s.Limits.Timed, s.Limits.MaxDelayMs = true, math.MaxInt64 })
	f := &FetchRequest{SessionEpoch: FinalEpoch, ByTopicID: true, MaxBytes: 6*size + size/2}
	for number := range int32(2) {
		for i, key := range []string{"", kafka.DeliverAt, "", kafka.ExpiresAt, ""} {
			now, b, r := s.world.Now().UnixMilli(), record.NewBuilder(record.DefaultBatchOptions()), &request{}
			b.Add(now, nil, bytes.Repeat([]byte{byte(i)}, size), record.Header{Key: key, Value: strconv.AppendInt(nil, now+1e6, 10)})
			r.Done = func() { r.responses++ }
			r.Begin(-1, 1000, 1)
			r.Stage(0, s.partition(number), b.Build(), now)
			s.send(r)
			s.world.Run(100 * time.Millisecond)
			s.expect(r, 1, kafka.None)
		}
		f.Partitions = append(f.Partitions, FetchPartition{ID: topicT, Number: number, Epoch: -1, LastEpoch: -1, MaxBytes: 1 << 20})
	}
	w := wire.FetchResponse{Version: 11}
	frame := w.BeginTopic(w.Begin(nil, 1, 0, kafka.None, 0, 1), "t", topicT, 2)
	s.manager.Fetch(f, func(resp *FetchResponse) {
		frame = w.Partition(w.Partition(frame, &resp.Results[0]), &resp.Results[1])
	})
	frame = w.End(w.EndTopic(frame), nil)
	var copies []bool
	for _, splice := range slices.Backward(w.Splices) {
		data := make([]byte, splice.Size)
		if _, err := splice.File.ReadAt(data, splice.Position); err != nil {
			t.Fatal(err)
		}
		_, copied := splice.File.(*vfs.Buffer)
		frame, copies = slices.Insert(frame, splice.At, data...), slices.Insert(copies, 0, copied)
		splice.Release()
	}
	if want := []bool{false, false, true, false, false}; !slices.Equal(copies, want) {
		t.Errorf("the parts that were copied are %v, want %v", copies, want)
	}
	resp := kmsg.FetchResponse{Version: w.Version}
	if err := resp.ReadFrom(frame[8:]); err != nil {
		t.Fatal(err)
	}
	// All parts of the first partition count toward MaxBytes, which leaves space for two stored batches of the second.
	for number, want := range [][]int64{{0, 2, 3, 4}, {0}} {
		var got []int64
		err := record.Split(resp.Topics[0].Partitions[number].RecordBatches, func(b record.Batch) error {
			if b.Timed() || b.CRC() != b.ComputeCRC() || !bytes.Contains(b, bytes.Repeat([]byte{byte(b.BaseOffset())}, size)) {
				t.Errorf("the batch at offset %d is wrong", b.BaseOffset())
			}
			got = append(got, b.BaseOffset())
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("partition %d has the offsets %v, want %v; error: %v", number, got, want, err)
		}
	}
}

func TestFetchCopiesLittleWhileMemoryIsShort(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, func(s *Settings) { s.Limits.Timed, s.Limits.MaxDelayMs = true, math.MaxInt64 })
	pool := memory.NewPool(1 << 20)
	s.manager.responses = pool
	for _, size := range []int{1000, 500_000} {
		now, b, r := s.world.Now().UnixMilli(), record.NewBuilder(record.DefaultBatchOptions()), &request{}
		b.Add(now, nil, make([]byte, size), record.Header{Key: kafka.ExpiresAt, Value: strconv.AppendInt(nil, now+1e6, 10)})
		r.Done = func() { r.responses++ }
		r.Begin(-1, 1000, 1)
		r.Stage(0, s.partition(0), b.Build(), now)
		s.send(r)
		s.world.Run(100 * time.Millisecond)
		s.expect(r, 1, kafka.None)
	}
	fetch := func(offset int64) (size int) {
		size = -1
		s.manager.Fetch(&FetchRequest{SessionEpoch: FinalEpoch, ByTopicID: true, MinBytes: 1, MaxBytes: 1 << 20, MaxWait: time.Minute,
			Partitions: []FetchPartition{{ID: topicT, Offset: offset, Epoch: -1, LastEpoch: -1, MaxBytes: 1 << 20}},
		}, func(resp *FetchResponse) {
			if resp.Results[0].Error == kafka.None {
				size = resp.Results[0].Size()
			}
			resp.Results[0].Release()
		})
		s.world.Run(time.Second)
		return size
	}
	pool.Add(2 << 20)
	if small, large := fetch(0), fetch(1); small < 1000 || small > 2000 || large != 0 {
		t.Errorf("with a full pool, the responses have %d and %d bytes", small, large)
	}
	pool.Add(-2 << 20)
	if large := fetch(1); large < 500_000 {
		t.Errorf("with an empty pool, the response has %d bytes", large)
	}
}
