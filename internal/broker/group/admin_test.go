package group

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// A large group's offset tombstones do not fit in one batch.
func TestDeleteLargeGroup(t *testing.T) {
	t.Parallel()
	const count = 2500
	id := strings.Repeat("g", member.MaxIDBytes)
	var offsets []member.Record
	for n := range int32(count) {
		tp := kafka.TopicPartition{Topic: strings.Repeat("t", 249), Partition: n}
		offsets = append(offsets, offsetRecord(id, tp, offset{expires: -1}))
	}
	world := sim.New(1)
	log := &grouptest.Log{Epoch: 1, MaxBytes: 1048588, Later: func(f func()) { world.Schedule(time.Millisecond, f) }}
	for records := range slices.Chunk(offsets, 500) {
		batch, err := codec{}.Encode(records, 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := log.Append(1, batch); err != nil {
			t.Fatal(err)
		}
	}
	// deleteGroup starts a new coordinator, deletes the group, and returns how many offsets the group had before.
	deleteGroup := func() (before int) {
		t.Helper()
		s := NewService(world, defaultConfig(), grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
		s.Elect(0, 1, log)
		world.Run(time.Second)
		s.Offsets(func(string, kafka.TopicPartition, int64) { before++ })
		code := kafka.ErrorCode(-2)
		s.DeleteGroups(&kmsg.DeleteGroupsRequest{Groups: []string{id}}, func(r *kmsg.DeleteGroupsResponse) {
			code = kafka.ErrorCode(r.Groups[0].ErrorCode)
		})
		// This request arrives during the deletion.
		fetch := &kmsg.OffsetFetchRequest{Version: 8, Groups: []kmsg.OffsetFetchRequestGroup{{Group: id}}}
		s.OffsetFetch(fetch, nil, func(r *kmsg.OffsetFetchResponse) {
			if len(r.Groups[0].Topics) > 0 {
				t.Errorf("OffsetFetch still returns %d offsets", len(r.Groups[0].Topics[0].Partitions))
			}
		})
		world.Run(time.Second)
		if code != kafka.None {
			t.Fatalf("with %d offsets: %v", before, code)
		}
		s.Offsets(func(string, kafka.TopicPartition, int64) { t.Fatal("an offset remains") })
		s.Resign(0)
		return before
	}
	written := len(log.Batches)
	if n := deleteGroup(); n != count {
		t.Fatalf("the group had %d offsets", n)
	}
	// Any prefix of the batches may survive a crash. The next coordinator can delete the rest.
	batches := log.Batches
	for n := written + 1; n < len(batches); n++ {
		log.Batches, log.End = batches[:n:n], batches[n].BaseOffset()
		log.Committed = log.End
		if left := deleteGroup(); left != count-(n-written)*maxTombstones {
			t.Errorf("after %d of %d batches, the group had %d offsets", n-written, len(batches)-written, left)
		}
	}
}
