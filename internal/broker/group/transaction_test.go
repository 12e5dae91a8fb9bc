package group

import (
	"encoding/hex"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// The expected bytes were generated with the Java libraries of Apache Kafka 4.4.0.
func TestTransactionalBatchesMatchKafka(t *testing.T) {
	r := offsetRecord("g", kafka.TopicPartition{Topic: "t", Partition: 2}, offset{offset: 42, leaderEpoch: 7, metadata: "m", committed: 1000, expires: -1})
	r.Producer = &kafka.Producer{ID: 5, Epoch: 6}
	for _, test := range []struct {
		record member.Record
		want   string
	}{
		{r, `00000000000000000000005dffffffff02a123df8300100000000000000000000003e800000000000003e80000000000000005000600000000
			000000015600000018000100016700017400000002320003000000000000002a0000000700016d00000000000003e800`},
		{member.Record{Producer: r.Producer, Marker: &record.Marker{Commit: true, CoordinatorEpoch: 3}}, `000000000000000000000042ffffffff02
			6737401c00300000000000000000000003e800000000000003e800000000000000050006ffffffff000000012000000008000000010c00000000000300`},
	} {
		batch, err := codec{}.Encode([]member.Record{test.record}, 1000)
		if want := strings.Join(strings.Fields(test.want), ""); err != nil || hex.EncodeToString(batch) != want {
			t.Errorf("got\n%x, want\n%s (%v)", batch, want, err)
		}
		err = codec{}.Decode(100, batch, func(at int64, got member.Record) {
			if at != 100 || *got.Producer != *r.Producer || (got.Marker == nil) != (test.record.Marker == nil) {
				t.Errorf("decoded %+v at %d", got, at)
			}
		})
		if err != nil {
			t.Error(err)
		}
	}
}

// written is an offset record in the model of TestPendingOffsetsMatchModel.
type written struct {
	partition int32
	offset    int64 // -1 for a tombstone
	producer  int64 // 0 for none
	open      bool  // the producer's transaction has not ended
	aborted   bool
}

// history is the model: a list of all records. It computes each answer from the whole list.
type history []written

// read returns the result that a consumer sees when it requires stable offsets.
func (h history) read(partition int32) string {
	latest, unstable := int64(-1), false
	for _, w := range h {
		switch {
		case w.partition != partition || w.aborted:
		case w.offset < 0:
			latest, unstable = -1, false
		case w.open:
			unstable = true
		default:
			latest = w.offset
		}
	}
	if unstable {
		return "unstable"
	}
	return fmt.Sprint(latest)
}

func (h history) end(producer int64, commit bool) {
	for i := range h {
		if h[i].producer == producer && h[i].open {
			h[i].open, h[i].aborted = false, !commit
		}
	}
}

// TestPendingOffsetsMatchModel runs random operations: it commits offsets with and without transactions, deletes
// offsets, ends transactions and changes the coordinator.
func TestPendingOffsetsMatchModel(t *testing.T) {
	t.Parallel()
	const partitions = 4
	for seed := range uint64(50) {
		world, rng := sim.New(seed), rand.New(rand.NewPCG(seed, 3))
		config := defaultConfig()
		config.Memory = memory.NewPool(1 << 30)
		log := &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(0, f) }}
		s := NewService(world, config, grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
		s.Elect(0, 1, log)
		world.Run(time.Second)
		var model history
		epochs := map[int64]int16{}
		end := func(producer int64, commit bool) {
			epochs[producer]++
			model.end(producer, commit)
			s.WriteMarker(0, kafka.Producer{ID: producer, Epoch: epochs[producer]}, record.Marker{Commit: commit}, 2, func(code kafka.ErrorCode) {
				if code != kafka.None {
					t.Errorf("seed %d: marker: %v", seed, code)
				}
			})
		}
		for op := range int64(300) {
			partition, producer := rng.Int32N(partitions), 1+rng.Int64N(3)
			switch rng.IntN(10) {
			case 0:
				log.Depose()
				s.Elect(0, log.Epoch, log)
			case 1, 2:
				end(producer, rng.IntN(3) > 0)
			case 3:
				model = append(model, written{partition: partition, offset: -1})
				s.OffsetDelete(offsetDeleteRequest(partition), func(*kmsg.OffsetDeleteResponse) {})
			case 4, 5:
				model = append(model, written{partition: partition, offset: op})
				commit(s, "g", partition, op, func(kafka.ErrorCode) {})
			default:
				model = append(model, written{partition: partition, offset: op, producer: producer, open: true})
				txnCommit(s, kafka.Producer{ID: producer, Epoch: epochs[producer]}, partition, op, func(code kafka.ErrorCode) {
					if code != kafka.None {
						t.Errorf("seed %d: TxnOffsetCommit: %v", seed, code)
					}
				})
			}
			world.Run(10 * time.Millisecond)
			for p := range int32(partitions) {
				if got, want := readStable(world, s, p), model.read(p); got != want {
					t.Fatalf("seed %d, operation %d: partition %d is %s, want %s", seed, op, p, got, want)
				}
			}
		}
		for producer := range int64(4) {
			end(producer, true)
		}
		s.DeleteGroups(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}, func(*kmsg.DeleteGroupsResponse) {})
		world.Run(time.Second)
		if config.Memory.Used() != 0 {
			t.Fatalf("seed %d: %d bytes are in use after the group was deleted", seed, config.Memory.Used())
		}
	}
}

func offsetDeleteRequest(partition int32) *kmsg.OffsetDeleteRequest {
	return &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: "t", Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}},
	}}
}

// txnCommit commits an offset for group g in a transaction.
func txnCommit(s *Service, producer kafka.Producer, partition int32, at int64, reply func(kafka.ErrorCode)) {
	req := &kmsg.TxnOffsetCommitRequest{Version: 5, Group: "g", ProducerID: producer.ID, ProducerEpoch: producer.Epoch, Generation: -1}
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: partition, Offset: at}}},
	}
	confirm := func(_ int32, done func(kafka.ErrorCode)) { done(kafka.None) }
	s.TxnOffsetCommit(req, confirm, func(resp *kmsg.TxnOffsetCommitResponse) {
		reply(kafka.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode))
	})
}

func readStable(world *sim.World, s *Service, partition int32) (result string) {
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: "g", RequireStable: true}
	req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{partition}}}
	s.OffsetFetch(req, nil, func(resp *kmsg.OffsetFetchResponse) {
		p := resp.Topics[0].Partitions[0]
		if result = fmt.Sprint(p.Offset); kafka.ErrorCode(p.ErrorCode) == kafka.UnstableOffsetCommit {
			result = "unstable"
		}
	})
	world.Run(10 * time.Millisecond)
	return result
}

func TestPendingOffsetsAreLimitedByMemory(t *testing.T) {
	world, s, pool := leadWithMemory(100_000)
	commit(s, "g", 0, 1, func(kafka.ErrorCode) {})
	world.Run(time.Second)
	codes := map[kafka.ErrorCode]int{}
	for producer := range int64(1000) {
		txnCommit(s, kafka.Producer{ID: producer}, 0, 1, func(code kafka.ErrorCode) { codes[code]++ })
		world.Run(time.Millisecond)
	}
	if codes[kafka.None] < 100 || codes[kafka.None]+codes[kafka.InvalidCommitOffsetSize] != 1000 || pool.Used() > 110_000 {
		t.Errorf("results %v; %d bytes are in use", codes, pool.Used())
	}
}
