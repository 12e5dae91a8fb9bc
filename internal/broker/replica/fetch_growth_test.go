package replica_test

import (
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// pair has a topic "wide", all of whose partitions one broker leads and the other copies.
type pair struct {
	*cluster
	source, copier *broker
}

func newPair(t *testing.T, partitions int32) pair {
	c := pair{cluster: newCluster(t, 1, 2, func(s *replica.Settings) { s.MinInsync, s.Storage.SegmentBytes = 1, 1<<30 })}
	c.source = c.leader()
	c.copier = c.brokers[c.source.id%2]
	topic := kmsg.CreateTopicsRequestTopic{Topic: "wide", NumPartitions: -1, ReplicationFactor: -1}
	for n := range partitions {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: n, Replicas: []int32{int32(c.source.id), int32(c.copier.id)}})
	}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = append(create.Topics, topic)
	c.controller.CreateTopics(create, func(*kmsg.CreateTopicsResponse) {})
	c.world.Run(2 * time.Second)
	return c
}

func (b *broker) wide(number int32) *replica.Partition {
	return b.process.replicas.TopicNamed("wide").Partition(number)
}

// write writes a record with acks=all, and waits for the acknowledgement.
func (c pair) write(number int32, size int) {
	c.t.Helper()
	now, answered := c.world.Now().UnixMilli(), false
	builder := record.NewBuilder(record.DefaultBatchOptions())
	builder.Add(now, nil, make([]byte, size))
	r := &replica.Produce{Done: func() { answered = true }}
	r.Begin(-1, 20_000, 1)
	r.Stage(0, c.source.wide(number), builder.Build(), now)
	conn := c.source.process.replicas.NewConnection()
	conn.Produce(r)
	conn.Flush()
	c.await("the write is answered", func() bool { return answered })
	if code := r.Batches[0].Err; code != kafka.None {
		c.t.Fatal(code)
	}
}

func (c pair) inSync(number int32) bool {
	return len(c.follower.Image().Partition("wide", number).ISR) == 2
}

func (c pair) allInSync() bool {
	return !slices.ContainsFunc(c.follower.Image().Topic("wide").Partitions, func(p *metadata.Partition) bool { return len(p.ISR) < 2 })
}

func (c pair) copied() int64 { return c.copier.process.replicas.Stats.BytesReplicated.Load() }

// fallBehind restarts the follower with a backlog in the first partitions.
func (c pair) fallBehind(partitions int32, batches, size int) {
	c.copier.stop(false)
	c.await("the follower is out of the ISR", func() bool { return !c.inSync(0) })
	for n := range partitions {
		for range batches {
			c.write(n, size)
		}
	}
	c.copier.start()
}

// tail makes a consumer follow all partitions in a session. It returns the number of responses with records.
func (c pair) tail(partitions int32) (deliveries *int) {
	deliveries = new(int)
	var fetch func(session, epoch int32, changed []replica.FetchPartition)
	at := func(number int32, offset int64) replica.FetchPartition {
		return replica.FetchPartition{Topic: "wide", Number: number, Offset: offset, Epoch: -1, LastEpoch: -1, MaxBytes: 1 << 20}
	}
	fetch = func(session, epoch int32, changed []replica.FetchPartition) {
		r := &replica.FetchRequest{SessionID: session, SessionEpoch: epoch, Partitions: changed, MinBytes: 1, MaxBytes: 1 << 20, MaxWait: time.Second}
		c.source.process.replicas.Fetch(r, func(response *replica.FetchResponse) {
			var next []replica.FetchPartition
			for _, result := range response.Results {
				if result.Size() > 0 {
					*deliveries++
					next = append(next, at(result.Partition, result.HighWatermark))
				}
				result.Release()
			}
			c.world.Schedule(time.Microsecond, func() { fetch(response.SessionID, epoch+1, next) })
		})
	}
	var all []replica.FetchPartition
	for n := range partitions {
		all = append(all, at(n, 0))
	}
	fetch(0, replica.InitialEpoch, all)
	return deliveries
}

// A leader allocates a result for each partition that it reads, so the bytes count its reads.
func TestGrowthOfAWriteBesideIdlePartitions(t *testing.T) {
	const writes = 100
	allocated := func(partitions int32) uint64 {
		c := newPair(t, partitions)
		deliveries := c.tail(partitions)
		least := ^uint64(0)
		for range 4 { // the first rounds open the session and the journal
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for range writes {
				c.write(0, 10)
			}
			runtime.ReadMemStats(&after)
			least = min(least, (after.TotalAlloc-before.TotalAlloc)/writes)
		}
		if *deliveries != 4*writes {
			t.Errorf("the consumer got %d of %d writes one by one", *deliveries, 4*writes)
		}
		return least
	}
	few, many := allocated(40), allocated(400)
	t.Logf("bytes allocated for a write: %d among 40 partitions, %d among 400", few, many)
	if many > few*3/2 {
		t.Error("a write costs by the idle partitions")
	}
}

func TestGrowthOfTheBacklogThatAWriteWaitsFor(t *testing.T) {
	const batches, size = 20, 9000
	overtaking := func(behind int32) (most int64) {
		c := newPair(t, behind+1)
		c.fetching.MaxBytes, c.network.Bandwidth = 2*size+500, 1<<20
		c.fallBehind(behind, batches, size)
		c.await("the partition without a backlog is in sync", func() bool {
			c.source.process.replicas.CheckReplicas()
			return c.inSync(behind)
		})
		for range 5 {
			before := c.copied()
			c.write(behind, 1000)
			most = max(most, c.copied()-before)
		}
		if c.allInSync() {
			t.Fatal("the backlog has ended too early")
		}
		c.await("all partitions are in sync", c.allInSync)
		return most
	}
	few, many := overtaking(10), overtaking(60)
	t.Logf("bytes copied during a write: %d with a backlog in 10 partitions, %d with one in 60", few, many)
	if many > few+4*size {
		t.Error("a write queues behind the backlog")
	}
}

func TestGrowthOfTheBacklogThatASyncWaitsFor(t *testing.T) {
	unsynced := func(batches int) (most int64) {
		c := newPair(t, 1)
		c.copier.diskDelay = 400 * time.Millisecond
		c.fallBehind(1, batches, 9000)
		c.await("the follower is in sync", func() bool {
			if p := c.copier.wide(0); p != nil && p.Log() != nil {
				most = max(most, p.Log().End()-p.Log().Durable())
			}
			return c.allInSync()
		})
		return most
	}
	few, many := unsynced(5), unsynced(30)
	t.Logf("batches that wait for a sync: %d of 5, %d of 30", few, many)
	if many > few {
		t.Error("the follower runs ahead of its disk")
	}
}

func TestNearlyCurrentReplicaJoinsBeforeTheBacklogEnds(t *testing.T) {
	const behind, batches, size = 10, 30, 30_000
	c := newPair(t, behind+1)
	c.fetching.MaxPartitionBytes, c.network.Bandwidth = 1<<20, 2<<20
	c.fallBehind(behind, batches, size)
	for i := 0; i < 1000 && !c.inSync(behind); i++ {
		c.write(behind, 100)
		c.world.Run(20 * time.Millisecond)
	}
	if copied := c.copied(); !c.inSync(behind) || copied > behind*batches*size/3 {
		t.Errorf("the replica has waited for %d of %d bytes", copied, behind*batches*size)
	}
}

func TestBacklogOfLargeBatchesFillsResponses(t *testing.T) {
	const behind = 60
	c := newPair(t, behind)
	c.fetching.MaxPartitionBytes = 1 << 20
	c.fallBehind(behind, 1, 70_000)
	responses, copied := 0, int64(0)
	c.await("all partitions are in sync", func() bool {
		if c.copied() > copied {
			responses, copied = responses+1, c.copied()
		}
		return c.allInSync()
	})
	if responses > behind/4 {
		t.Errorf("%d batches took %d responses", behind, responses)
	}
}

func TestWriteAfterLongSilenceKeepsTheISR(t *testing.T) {
	c := newPair(t, 5)
	for n := range int32(5) {
		c.world.Run(10 * time.Second)
		epoch := c.follower.Image().Partition("wide", n).PartitionEpoch
		c.write(n, 10)
		c.world.Run(time.Second)
		if c.follower.Image().Partition("wide", n).PartitionEpoch != epoch {
			t.Errorf("the ISR of partition %d has changed", n)
		}
	}
}
