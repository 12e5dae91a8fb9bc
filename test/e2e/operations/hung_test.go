//go:build integration

package operations

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var hangingCalls = map[string]string{"syncs": harness.Syncs, "writes": harness.Writes}

// partitionsOf returns a topic's partitions, as one node describes them.
func partitionsOf(n *node, topic string) []kadm.PartitionDetail {
	client := n.Cluster.Client(kgo.SeedBrokers(n.Address))
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(n.Cluster.Context(), topic)
	n.Cluster.Check(err)
	return topics[topic].Partitions.Sorted()
}

// patientProducer returns a function that writes a record to each of three partitions. Its client never gives up on a
// request, so it only gets past a hung disk with the node's help.
func patientProducer(c *cluster, topic string, seed *node) (produce func() error) {
	client := c.Client(kgo.SeedBrokers(seed.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProduceRequestTimeout(time.Hour))
	c.Cleanup(client.Close)
	return func() error {
		defer time.AfterFunc(harness.Patience, client.Close).Stop()
		var records []*kgo.Record
		for partition := range int32(3) {
			records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: fmt.Append(nil, harness.Unique())})
		}
		err := client.ProduceSync(c.Context(), records...).FirstErr()
		for _, r := range records {
			c.Acked[harness.PositionOf(r)] = string(r.Value)
		}
		return err
	}
}

func expectAnswer(n *node, path, words string) {
	n.Cluster.Helper()
	if status, body := n.Get(path); status != http.StatusOK || !strings.Contains(body, words) {
		n.Cluster.Errorf("%s answers %d, without %q:\n%.2000s", path, status, words, body)
	}
}

// Node 0 is the active controller. Each node leads one partition, and follows in the others.
func TestOtherNodesTakeOverFromAHungDisk(t *testing.T) {
	t.Parallel()
	for name, calls := range hangingCalls {
		for _, id := range []int32{0, 1} {
			t.Run(fmt.Sprintf("%s of node %d", name, id), func(t *testing.T) {
				t.Parallel()
				testHandover(startCluster(t, 3), id, calls)
			})
		}
	}
}

func testHandover(c *cluster, id int32, calls string) {
	hung := c.Nodes[id]
	// With ack.durability=memory, each append writes with its partition's lock held.
	c.Run("gregor topic create t -p 3 -r 3 -c min.insync.replicas=2 && gregor topic create direct -p 3 -r 3 -c ack.durability=memory")
	c.Run("gregor topic create alone -p 3 -r 1 && gregor group reset readers --topic t --to earliest --create")
	c.AwaitHealthy()
	produce, produceDirect := patientProducer(c, "t", hung), patientProducer(c, "direct", hung)
	c.Check(produce())
	c.Check(produceDirect())

	end := hung.Hang(calls)
	c.Check(produceDirect())
	c.Check(produce())
	c.AwaitProblem(fmt.Sprintf("Node %d has a hung disk", id))
	c.AwaitProblem("1 partition of alone can be neither read nor written") // the hung node learns last that it is fenced
	c.Eventually("the node tells its clients that others have taken over", func() bool {
		return !slices.ContainsFunc(partitionsOf(hung, "t"), func(p kadm.PartitionDetail) bool { return slices.Contains(p.ISR, id) })
	})
	out, _ := c.Try("gregor status -b " + hung.Address)
	c.Find(out, fmt.Sprintf("Node %d has a hung disk", id))
	out, _ = c.Try("gregor cluster what-if --lose 2")
	c.Find(out, "not safe.*hung disk")
	c.Run("gregor consume t --group readers -n 6 -b %s", hung.Address)
	expectAnswer(hung, "/livez", "ok")
	expectAnswer(hung, "/healthz", "ok")
	expectAnswer(hung, "/metrics", fmt.Sprintf("gregor_log_dir_hung{directory=%q} 1", hung.Dir+"/logs"))
	c.Find(hung.Process.Log(), "log directory hangs")

	end()
	c.Eventually("the node is back", func() bool {
		return !slices.ContainsFunc(partitionsOf(hung, "t"), func(p kadm.PartitionDetail) bool { return len(p.ISR) < 3 })
	})
	c.Check(produce())
	c.Produce("alone", 30, 10)
	c.ExpectAll("t", "direct", "alone")
	if out, _ := c.Try("gregor status"); strings.Contains(out, "hung") {
		c.Error("the problem has outlasted its cause")
	}
}

func TestSingleNodeReportsAHungDisk(t *testing.T) {
	t.Parallel()
	for name, calls := range hangingCalls {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 1, "--set", "log.dir.hang.timeout.ms=2000")
			c.Run("gregor topic create t -p 3")
			produce, produced := patientProducer(c, "t", c.Nodes[0]), make(chan error)
			c.Check(produce())
			end := c.Nodes[0].Hang(calls)
			go func() { produced <- produce() }()
			c.Find(c.AwaitProblem("Node 0 has a hung disk"), "There is no other replica")
			c.Eventually("writes get a retriable error", func() bool {
				impatient := c.Client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
				defer impatient.Close()
				return errors.Is(impatient.ProduceSync(c.Context(), &kgo.Record{Topic: "t"}).FirstErr(), kerr.KafkaStorageError)
			})
			if out, err := c.Try("gregor health"); err == nil || !strings.Contains(out, "hangs") {
				t.Errorf("gregor health returns %v", err)
			}
			end()
			c.Check(<-produced)
			c.AwaitHealthy()
			c.ExpectAll("t")
		})
	}
}

func TestDisksThatAreAllSlowMoveNoLeader(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{200 * time.Millisecond, 12 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 3)
			c.Run("gregor topic create t -p 6 -r 3 -c min.insync.replicas=2")
			c.AwaitHealthy()
			leaders := func() (all []string) {
				for _, p := range partitionsOf(c.Nodes[0], "t") {
					all = append(all, fmt.Sprintf("%d in epoch %d", p.Leader, p.LeaderEpoch))
				}
				return all
			}
			before, stop := leaders(), produceSteadily(c, "t", 20*time.Millisecond)
			var ends []func()
			for _, n := range c.Nodes {
				ends = append(ends, n.Delay(harness.Syncs, delay))
			}
			slowFor := time.After(12 * time.Second)                 // longer than the hang timeout, and than a broker's session
			_, _ = c.Try("gregor topic create other --timeout 10s") // heartbeats wait for its commit, which may take longer
			<-slowFor
			for _, end := range ends {
				end()
			}
			stop()
			c.AwaitHealthy()
			if after := leaders(); !slices.Equal(before, after) {
				t.Errorf("the leaders were %v, and are %v", before, after)
			}
			c.ExpectAll("t")
		})
	}
}
