package sharestate

import (
	"encoding/hex"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// TestMergeMatchesSimpleMerge compares merge with an implementation that keeps one entry for each offset.
func TestMergeMatchesSimpleMerge(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var merged []Batch
		simple, start := map[int64]Batch{}, int64(0)
		for range 4 {
			var change []Batch
			for range r.IntN(5) {
				first := r.Int64N(30)
				b := Batch{first, first + r.Int64N(8), Delivery(2 * r.IntN(3)), int16(r.IntN(3))}
				change = append(change, b)
				for offset := b.First; offset <= b.Last; offset++ {
					if old, ok := simple[offset]; !ok || b.newer(old) {
						simple[offset] = Batch{offset, offset, b.State, b.Count}
					}
				}
			}
			start += r.Int64N(3)
			merged = merge(merged, change, start)
		}
		var want []Batch
		for offset := start; offset < 40; offset++ {
			if b, ok := simple[offset]; ok {
				want = appendBatch(want, b)
			}
		}
		if !slices.Equal(merged, want) {
			t.Fatalf("got %v, want %v", merged, want)
		}
	}
}

// TestRecordsHaveKafkasFormat uses records written by Kafka 4.4.0.
func TestRecordsHaveKafkasFormat(t *testing.T) {
	for _, c := range [][2]string{
		{"0000 000f736731373937343837393133393338 9614e16863474220b35849d689daccb2 00000000",
			"0000 00000000 00000002 00000000 ffffffffffffffff 000001a282a11135 000001a282a11135 01 00"},
		{"0001 000f6b7331373937343838323632333833 ee58f16b33294056bd5ff4f212931082 00000001",
			"0000 00000000 00000004 ffffffffffffffff 01 00"},
	} {
		key, _ := hex.DecodeString(strings.ReplaceAll(c[0], " ", ""))
		value, _ := hex.DecodeString(strings.ReplaceAll(c[1], " ", ""))
		r, ok := readRecord(key, value)
		if !ok || r.Start != -1 || r.StateEpoch+r.LeaderEpoch == 0 || !slices.Equal(r.key(), key) ||
			!slices.Equal(r.value(), value) {
			t.Errorf("%s: decoded as %+v", c[0], r)
		}
		r.Complete, r.Batches = 3, []Batch{{1, 2, Archiving, 4}}
		if again, _ := readRecord(r.key(), r.value()); !reflect.DeepEqual(again, r) {
			t.Errorf("got %+v, want %+v", again, r)
		}
		for n := range value {
			if _, ok := readRecord(key, value[:n]); ok {
				t.Errorf("a value of %d bytes is accepted", n)
			}
		}
	}
}

// oneTopic is fake metadata with a single topic of two partitions. Setting deleted removes the topic.
type oneTopic struct{ deleted bool }

func (o *oneTopic) NameOf(kafka.TopicID) (string, bool) { return "t", !o.deleted }
func (o *oneTopic) PartitionCount(topic string) int32 {
	if topic == "t" {
		return 2
	}
	return 1
}

func TestCoordinatorFencesAndReloads(t *testing.T) {
	world, topics, pool := sim.New(1), new(oneTopic), memory.NewPool(1<<20)
	log := sim.NewLog(world)
	s := NewService(world, Config{UpdatesPerSnapshot: 2, PruneInterval: time.Hour, Memory: pool,
		Prune: func(int32, int64) {}},
		topics, slog.New(slog.DiscardHandler))
	elect := func() {
		s.Elect(0, log.Epoch(), log)
		world.Run(time.Second)
	}
	do := func(op Operation, arg State, want kafka.ErrorCode) (result Result) {
		t.Helper()
		s.Do(op, kafka.SharePartition{Group: "g"}, arg, func(r Result) { result = r })
		if world.Run(time.Second); result.Code != want {
			t.Fatalf("got %v, want %v", result.Code, want)
		}
		return result
	}
	elect()
	do(Read, State{}, kafka.InvalidRequest)
	do(Initialize, State{StateEpoch: 2, Start: -1}, kafka.None)
	do(Initialize, State{StateEpoch: 1}, kafka.FencedStateEpoch)
	do(Read, State{LeaderEpoch: 5}, kafka.None)
	do(Write, State{StateEpoch: 2, LeaderEpoch: 4}, kafka.FencedLeaderEpoch)
	do(Write, State{StateEpoch: 1, LeaderEpoch: 5}, kafka.FencedStateEpoch)
	do(Write, State{2, 5, 0, 0, []Batch{{5, 1, Archived, 1}}}, kafka.InvalidRequest)
	do(Write, State{2, 5, 3, 1, []Batch{{4, 4, Acknowledged, 2}}}, kafka.None)
	do(Write, State{2, 5, 0, 0, []Batch{{2, 5, Available, 1}}}, kafka.None) // an earlier write that arrives late
	do(Initialize, State{StateEpoch: 2, Start: -1}, kafka.None)             // a retry that arrives late
	do(Write, State{2, 5, 3, 2, []Batch{{6, 6, Archived, 1}}}, kafka.None)
	do(Write, State{2, 5, 3, 1, nil}, kafka.None) // a late write with the same start offset
	log.Depose()
	elect()
	want := State{2, 5, 3, 2, []Batch{{3, 3, Available, 1}, {4, 4, Acknowledged, 2}, {5, 5, Available, 1},
		{6, 6, Archived, 1}}}
	if got := do(Read, State{LeaderEpoch: 5}, kafka.None); !reflect.DeepEqual(got.State, want) {
		t.Errorf("got %+v, want %+v", got.State, want)
	}
	topics.deleted = true
	s.TopicsDeleted("t")
	if world.Run(time.Second); pool.Used() != 0 {
		t.Errorf("%d bytes are in use after the topic was deleted", pool.Used())
	}
	topics.deleted = false
	pool.Add(pool.Limit())
	do(Initialize, State{StateEpoch: 3}, kafka.GroupMaxSizeReached)
}
