package sharestate

import (
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// alone is a cluster of node 0 with one topic.
type alone struct {
	route.Cluster
	topic kafka.TopicID
}

func (a *alone) NameOf(id kafka.TopicID) (string, bool) { return "t", id == a.topic }
func (*alone) PartitionCount(string) int32              { return 1 }
func (*alone) Leader(kafka.TopicPartition) kafka.NodeID { return 0 }

func TestStatesReturnFromTheTrash(t *testing.T) {
	old, restored := kafka.SharePartition{Group: "g", Topic: kafka.TopicID{1}}, kafka.SharePartition{Group: "g", Topic: kafka.TopicID{2}}
	world, cluster, pool, trashed := sim.New(1), &alone{topic: old.Topic}, memory.NewPool(1<<20), true
	s := NewService(world, Config{UpdatesPerSnapshot: 2, PruneInterval: time.Minute, Memory: pool, Prune: func(int32, int64) {},
		Trashed: func(id kafka.TopicID) bool { return trashed && id == old.Topic }}, cluster, slog.New(slog.DiscardHandler))
	log := sim.NewLog(world)
	s.Elect(0, log.Epoch(), log)
	client := NewClient(world, 0, s, cluster, func() {})
	do := func(op Operation, p kafka.SharePartition, arg State) (result Result) {
		client.Do(op, p, arg, func(r Result) { result = r })
		world.Run(time.Second)
		return result
	}
	batches := []Batch{{3, 3, Available, 2}, {4, 6, Acknowledged, 1}}
	do(Initialize, old, State{StateEpoch: 2})
	do(Write, old, State{2, 5, 3, 3, batches})
	cluster.topic = restored.Topic
	s.TopicsDeleted("t")
	world.Run(2 * time.Minute)
	if code := do(Read, old, State{LeaderEpoch: 5}).Code; code != kafka.UnknownTopicOrPartition {
		t.Errorf("a leader of the deleted topic gets %v", code)
	}
	for _, epoch := range []int32{7, 7, 8} {
		client.Copy([]kafka.SharePartition{old}, restored.Topic, nil, epoch, func([]Result) {})
		world.Run(time.Second)
		if got, want := do(Read, restored, State{}), (Result{State: State{epoch, 0, 3, 3, batches}}); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	for i, want := range []State{{9, 0, 3, 1, []Batch{{3, 3, Available, 2}, {4, 4, Acknowledged, 1}}}, {StateEpoch: 10, Start: 2}} {
		client.Copy([]kafka.SharePartition{old}, restored.Topic, []int64{5 - 3*int64(i)}, want.StateEpoch, func([]Result) {})
		world.Run(time.Second)
		if got := do(Read, restored, State{}); got.Start != want.Start || !slices.Equal(got.Batches, want.Batches) {
			t.Errorf("after a partial restore, got %+v, want %+v", got, want)
		}
	}
	trashed = false
	do(Delete, restored, State{})
	if world.Run(2 * time.Minute); pool.Used() != 0 {
		t.Errorf("%d bytes are in use after the trash was emptied", pool.Used())
	}
}
