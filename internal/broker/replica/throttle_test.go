package replica_test

import (
	"math"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// throttledAt returns a function that changes a topic's settings to throttle the listed replicas. The rates are bytes
// per second; math.MaxInt64 sets no limit.
func throttledAt(list string, leader, follower int64) func(*replica.Settings) {
	return func(s *replica.Settings) {
		set := replica.ParseReplicaSet([]string{list})
		s.Throttle = replica.Throttle{LeaderRate: leader, FollowerRate: follower}
		if leader < math.MaxInt64 {
			s.Throttle.Leader = set
		}
		if follower < math.MaxInt64 {
			s.Throttle.Follower = set
		}
	}
}

// catchUp stops a broker while the other brokers receive records. It returns the size of the missed batches, and the
// simulated time that the restarted broker takes to get back in sync.
func catchUp(t *testing.T, adjust func(*replica.Settings)) (missed int64, took time.Duration) {
	t.Helper()
	c := newCluster(t, 7, 3, adjust)
	c.await("all are in sync", func() bool { return len(c.follower.Image().Partition("orders", 0).ISR) == 3 })
	p := c.follower.Image().Partition("orders", 0)
	away := c.brokers[p.Replicas[2]-1]
	if away == c.leader() {
		away = c.brokers[p.Replicas[1]-1]
	}
	away.stop(false)
	c.await("the broker is out of the ISR", func() bool {
		c.leader().process.replicas.CheckReplicas()
		return len(c.follower.Image().Partition("orders", 0).ISR) == 2
	})
	for range 200 {
		missed += c.produceBytes(5000)
		c.world.Run(10 * time.Millisecond)
	}
	away.start()
	began := c.world.Now()
	c.await("the broker is live", func() bool { return c.follower.Image().Broker(kafka.NodeID(away.id)).Active() })
	// While the replica catches up, producers must not wait for it.
	for len(c.follower.Image().Partition("orders", 0).ISR) < 3 {
		answered := c.answered
		c.produceBytes(100)
		if !c.world.RunUntil(400*time.Millisecond, func() bool { return c.answered > answered }) {
			t.Fatal("a producer had to wait for a replica that is not in sync")
		}
		c.world.Run(100 * time.Millisecond)
		if c.world.Now().Sub(began) > 5*time.Minute {
			t.Fatal("the broker never catches up")
		}
	}
	return missed, c.world.Now().Sub(began)
}

// produceBytes produces a record of the given size with acks=all, and returns the size of its batch.
func (c *cluster) produceBytes(size int) int64 {
	builder := record.NewBuilder(record.DefaultBatchOptions())
	builder.Add(c.world.Now().UnixMilli(), nil, make([]byte, size))
	batch := builder.Build()
	l := c.leader().process
	r := &replica.Produce{}
	r.Done = func() {
		c.answered++
		if code := r.Batches[0].Err; code != kafka.None {
			c.t.Error(code)
		}
	}
	r.Begin(-1, 5000, 1)
	r.Stage(0, l.partition(), batch, c.world.Now().UnixMilli())
	d := l.replicas.NewConnection()
	d.Produce(r)
	d.Flush()
	return int64(len(batch))
}

func TestThrottledReplicasCatchUpAtTheirRate(t *testing.T) {
	const rate = 50_000
	free := int64(math.MaxInt64)
	missed, unthrottled := catchUp(t, nil)
	atRate := time.Duration(float64(missed) / rate * float64(time.Second))
	if unthrottled > atRate/5 {
		t.Fatalf("without a throttle, %d bytes take %v, which is too long for this test", missed, unthrottled)
	}
	for _, c := range []struct {
		name   string
		adjust func(*replica.Settings)
		slow   bool
	}{
		{"the follower's rate", throttledAt("*", free, rate), true},
		{"the leader's rate", throttledAt("*", rate, free), true},
		{"a rate without replicas", func(s *replica.Settings) { s.Throttle = replica.Throttle{LeaderRate: rate, FollowerRate: rate} }, false},
		{"a rate for a replica of another partition", throttledAt("1:1", rate, rate), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			missed, took := catchUp(t, c.adjust)
			// The bounds are loose because the throttle does not delay the first second's worth of bytes, and a single
			// response can exceed the rate.
			if c.slow && (took < atRate*8/10 || took > atRate*2) || !c.slow && took > atRate/5 {
				t.Errorf("%d bytes took %v; expected %v at the throttled rate, or %v without a throttle",
					missed, took, atRate, unthrottled)
			}
		})
	}
}

func TestThrottleDelaysOnlyReplicasThatAreNotInSync(t *testing.T) {
	c := newCluster(t, 3, 3, func(s *replica.Settings) {
		s.Throttle = replica.Throttle{Leader: replica.ParseReplicaSet([]string{"0:1", "0:2", "0:3"}), LeaderRate: 0, FollowerRate: math.MaxInt64}
	})
	c.await("the leader knows about its election", func() bool {
		p := c.leader().process.partition()
		return p != nil && p.State().Leading
	})
	// Even a rate of 0 does not delay replicas that are in sync.
	for range 20 {
		c.produceBytes(1000)
		c.world.Run(100 * time.Millisecond)
	}
	c.await("all replicas have all records", func() bool {
		p := c.follower.Image().Partition("orders", 0)
		for _, id := range p.Replicas {
			if c.brokers[id-1].process.partition().HighWatermark() != 20 {
				return false
			}
		}
		return len(p.ISR) == 3
	})
	// A replica that is not in sync is throttled, because its leader is in the list of throttled leaders.
	p := c.follower.Image().Partition("orders", 0)
	away := c.brokers[others(p, p.Leader)[0]-1]
	away.stop(false)
	c.await("the broker is out of the ISR", func() bool {
		c.leader().process.replicas.CheckReplicas()
		return len(c.follower.Image().Partition("orders", 0).ISR) == 2
	})
	c.produceBytes(1000)
	away.start()
	c.world.Run(5 * time.Second)
	if end := away.process.partition().Log().End(); end != 20 || len(c.follower.Image().Partition("orders", 0).ISR) != 2 {
		t.Errorf("the replica has %d of 21 records; the ISR is %v", end, c.follower.Image().Partition("orders", 0).ISR)
	}
}

func others(p *metadata.Partition, id kafka.NodeID) (rest []kafka.NodeID) {
	for _, r := range p.Replicas {
		if r != id {
			rest = append(rest, r)
		}
	}
	return rest
}
