package replica_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
)

// addFourthReplica copies 1 MB to a new replica, while a producer writes a record of the given size every 20 ms. It
// returns the simulated time that this takes.
func addFourthReplica(t *testing.T, sender, receiver replica.Throttle, size int) time.Duration {
	c := newCluster(t, 7, 4, func(s *replica.Settings) { s.Throttle = sender })
	c.world.Run(time.Second)
	for range 200 {
		c.produceBytes(5000)
		c.world.Run(10 * time.Millisecond)
	}
	c.settings.Throttle = receiver // only the new replica has yet to read its settings
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	request.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: "orders", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1, 2, 3, 4}}},
	}}
	c.controller.AlterPartitionReassignments(request, func(*kmsg.AlterPartitionAssignmentsResponse) {})
	began := c.world.Now()
	for len(c.follower.Image().Partition("orders", 0).ISR) < 4 && c.world.Now().Sub(began) < time.Minute {
		if size > 0 {
			c.produceBytes(size)
		}
		c.world.Run(20 * time.Millisecond)
	}
	return c.world.Now().Sub(began)
}

func TestMoveGainsOnItsLeaderAtItsRate(t *testing.T) {
	limited, free := replica.Throttle{MoveRate: 100_000}, replica.Throttle{MoveRate: -1}
	kafkas := replica.Throttle{MoveRate: 100_000, Leader: replica.ParseReplicaSet([]string{"*"}), LeaderRate: 1 << 30}
	for _, c := range []struct {
		name             string
		sender, receiver replica.Throttle
		size             int
		seconds          float64
	}{
		{"no limit", free, free, 0, 0},
		{"sender", limited, free, 0, 10},
		{"receiver", free, limited, 0, 10},
		{"producer faster than the limit", limited, limited, 5000, 10},
		{"new records smaller than the old", limited, limited, 10, 10},
		{"Kafka's throttle decides", kafkas, kafkas, 0, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			took := addFourthReplica(t, c.sender, c.receiver, c.size).Seconds()
			if took < c.seconds-1 || took > c.seconds+2 {
				t.Errorf("the move took %.1f simulated seconds, want about %v", took, c.seconds)
			}
		})
	}
}

func TestMoveRateSparesReplicaThatReturns(t *testing.T) {
	_, took := catchUp(t, func(s *replica.Settings) { s.Throttle.MoveRate = 10_000 })
	if took > 10*time.Second {
		t.Errorf("catching up took %v of simulated time", took)
	}
}

func TestLoadCountsClientsOfTheLeader(t *testing.T) {
	c := newCluster(t, 7, 3, nil)
	c.world.Run(time.Second)
	size := c.produceBytes(1000)
	c.world.Run(time.Second)
	c.leader().process.replicas.TopicNamed("orders").CountShared(0, 7)
	var traffic []int64
	for _, b := range c.brokers {
		request := &replica.FetchRequest{SessionEpoch: replica.FinalEpoch, MaxBytes: 1 << 20, AnyReplica: true,
			Partitions: []replica.FetchPartition{{Topic: "orders", Epoch: -1, LastEpoch: -1, MaxBytes: 1 << 20}}}
		b.process.replicas.Fetch(request, func(r *replica.FetchResponse) { r.Results[0].Release() })
		traffic = append(traffic, b.process.replicas.Load().Topics[0].Replicas[0].Traffic)
	}
	slices.Sort(traffic)
	if want := []int64{0, 0, 2*size + 7}; !slices.Equal(traffic, want) {
		t.Errorf("traffic %v, want %v", traffic, want)
	}
}
