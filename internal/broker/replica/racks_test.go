package replica_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// rackCluster has three brokers, each in its own rack, and a consumer in the rack of a follower.
type rackCluster struct {
	*cluster
	far, near *broker // the leader, and that follower
}

func newRackCluster(t *testing.T) rackCluster {
	c := rackCluster{cluster: newCluster(t, 1, 3, func(s *replica.Settings) { s.FetchFromFollower = true })}
	c.heal()
	c.far = c.leader()
	c.near = c.brokers[c.far.id%3]
	c.write(20, time.Millisecond)
	c.world.Run(time.Second)
	return c
}

func (c rackCluster) write(batches int, pause time.Duration) {
	for range batches {
		c.produce(-1)
		c.world.Run(pause)
	}
}

// expectServer checks that both the leader and the follower leave the consumer with one broker, without an error.
func (c rackCluster) expectServer(want *broker, offset int64) {
	c.t.Helper()
	for _, asked := range []*broker{c.far, c.near} {
		p := replica.FetchPartition{ID: asked.process.partition().TopicID, Epoch: -1, LastEpoch: -1, Offset: offset, MaxBytes: 1 << 20}
		r := asked.fetch(p, fmt.Sprint("rack ", c.near.id))
		r.Records.Release()
		server := r.PreferredReplica
		if server == kafka.NoNode {
			server = kafka.NodeID(asked.id)
		}
		if int(server) != want.id || r.Error != kafka.None {
			c.t.Errorf("broker %d leaves offset %d to broker %d, not %d; error: %v", asked.id, offset, server, want.id, r.Error)
		}
	}
}

func (c rackCluster) cutReplication(cut bool) {
	c.network.Cut(c.near.address().Host, c.far.address().Host, cut)
}

func TestFollowerThatIsCutOffSendsConsumersBack(t *testing.T) {
	c := newRackCluster(t)
	c.expectServer(c.near, 0)
	c.cutReplication(true)
	c.world.Run(4 * time.Second)
	if !slices.Contains(c.follower.Image().Partition("orders", 0).ISR, kafka.NodeID(c.near.id)) {
		t.Fatal("the follower has left the ISR, so the metadata tells it that it is cut off")
	}
	c.expectServer(c.far, 0)
	c.heal()
	c.world.Run(time.Minute) // the lost fetch has to time out
	c.expectServer(c.near, 0)
}

func TestFollowerThatLeavesTheISRSendsConsumersBack(t *testing.T) {
	c := newRackCluster(t)
	c.cutReplication(true)
	for slices.Contains(c.follower.Image().Partition("orders", 0).ISR, kafka.NodeID(c.near.id)) {
		c.write(1, 100*time.Millisecond)
	}
	c.world.Run(100 * time.Millisecond)
	c.expectServer(c.far, 0)
}

// Retention and tiering delete each replica's segments at their own time.
func TestLeaderServesWhatTheFollowerHasDeleted(t *testing.T) {
	c := newRackCluster(t)
	if err := c.near.process.partition().Log().DeleteRecordsBefore(10); err != nil {
		t.Fatal(err)
	}
	c.world.Run(time.Second)
	c.expectServer(c.far, 9)
	c.expectServer(c.near, 10)
}

func TestFollowerNeverRefusesACommittedOffset(t *testing.T) {
	c := newRackCluster(t)
	c.produce(-1)
	leader, follower := c.far.process.partition(), c.near.process.partition()
	for leader.HighWatermark() == follower.HighWatermark() {
		c.world.Run(10 * time.Microsecond)
	}
	c.expectServer(c.near, leader.HighWatermark())
}

func TestFollowerFetchesLessOftenWithoutConsumers(t *testing.T) {
	c := newRackCluster(t)
	requests := func() int64 {
		counter := &c.far.process.replicas.Stats.FetchRequests
		before := counter.Load()
		c.write(300, 4*time.Millisecond)
		return counter.Load() - before
	}
	alone := requests()
	c.expectServer(c.near, 0)
	withConsumer := requests()
	c.world.Run(2 * time.Minute)
	afterwards := requests()
	t.Logf("fetch requests: %d, with a consumer %d, afterwards %d", alone, withConsumer, afterwards)
	if 10*max(alone, afterwards) > 9*withConsumer {
		t.Error("the requests do not depend on the consumer")
	}
}
