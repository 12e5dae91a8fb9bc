//go:build integration

package main

// A cluster of a version before 0.9 must be stopped for its upgrade. Version 0.4 is the last one that knows no greetings, and 0.8
// differs from 0.9 only in its registration.

import (
	"flag"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var (
	release04 = flag.String("release-0.4", "", "path of the binary of version 0.4")
	release08 = flag.String("release-0.8", "", "path of the binary of version 0.8")
)

const (
	mustStop = `runs a version before 0\.9, and such a cluster must be stopped for its upgrade`
	// committed is how many records of the topic t the group has read.
	committed = 40
)

// oldCluster has three nodes, the topic t, and the group readers.
type oldCluster struct {
	*harness.Cluster
	release string
}

func startOldCluster(t *testing.T, release string) oldCluster {
	if release == "" {
		t.Fatal(`run this test with "make upgrade-stopped"`)
	}
	c := oldCluster{harness.NewCluster(t, "../../../bin/gregor"), release}
	for i, rack := range []string{"a", "b", "c"} {
		n := c.Add("--set", "offsets.topic.num.partitions=3", "--set", "broker.rack="+rack)
		if i > 0 {
			n.Flags = append(n.Flags, "--join", c.Nodes[0].Address)
		}
		n.Binary = release
		n.Start()
	}
	c.Settle()
	c.Run("%s topic create t -p 6 -r 3 -c min.insync.replicas=2", release)
	c.Produce("t", 600, 100)
	c.Run("%s consume t --group readers --from-beginning --count %d >/dev/null", release, committed)
	c.Settle()
	return c
}

func (c oldCluster) stopAll() {
	for _, n := range c.Nodes {
		if n.Running() {
			n.Stop()
		}
	}
}

func (c oldCluster) startUpgraded(nodes ...*harness.Node) {
	for _, n := range nodes {
		n.Binary = c.Binary
		n.Launch()
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
}

// expectWhole checks the records and the group, and that the cluster takes more records.
func (c oldCluster) expectWhole() {
	c.Settle()
	c.AwaitHealthy()
	c.Produce("t", 60, 100)
	c.ExpectAll("t")
	client := c.Client()
	defer client.Close()
	offsets, err := kadm.NewClient(client).FetchOffsets(c.Context(), "readers")
	c.Check(err)
	var read int64
	offsets.Each(func(o kadm.OffsetResponse) { read += o.At })
	if read != committed {
		c.Errorf("the group has read %d records, want %d", read, committed)
	}
}

func TestStoppedClusterOf04(t *testing.T) {
	c := startOldCluster(t, *release04)
	c.stopAll()
	c.startUpgraded(c.Nodes...)
	c.expectWhole()

	// Programs may rely on a deletion to remove data, so the cluster keeps nothing until its operator asks for that.
	c.Run("gregor topic create deleted kept -p 1 && gregor produce deleted record && gregor produce kept record")
	c.Find(c.Run("gregor trash list"), "the trash is off")
	if out := c.Run("gregor topic delete deleted"); strings.Contains(out, "trash restore") {
		t.Errorf("the command offers a way back: %s", out)
	}
	c.Run("gregor config set --broker-defaults trash.retention.ms=3600000")
	c.Run("%s --timeout 100s", c.Find(c.Run("gregor topic delete kept"), `gregor trash restore \w+`))
	c.Find(c.Run("gregor consume kept -e"), "^record$")

	// It also keeps its consumers with the leaders.
	c.Eventually("other racks lead partitions", c.Succeeds("gregor partition elect"))
	if c.readsFromFirstNodeOnly() {
		t.Error("the upgrade has sent consumers to followers")
	}
	c.Run("gregor config set --broker-defaults fetch.from.follower.enable=true")
	c.Eventually("the consumer reads from its rack", c.readsFromFirstNodeOnly)
}

func (c oldCluster) readsFromFirstNodeOnly() bool {
	from := new(servers)
	consumer := c.Client(kgo.ConsumeTopics("t"), kgo.Rack("a"), kgo.WithHooks(from))
	defer consumer.Close()
	for left := len(c.Read("t")); left > 0; {
		fetches := consumer.PollFetches(c.Context())
		c.Check(fetches.Err())
		left -= fetches.NumRecords()
	}
	for id := range from.ids.Range {
		if id != int32(0) {
			return false
		}
	}
	return true
}

// servers is a client hook that records which nodes have served batches.
type servers struct{ ids sync.Map }

func (s *servers) OnFetchBatchRead(m kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	s.ids.Store(m.NodeID, true)
}

func TestStoppedClusterOf08(t *testing.T) {
	c := startOldCluster(t, *release08)
	const order = `%s produce orders '{"customer":"ann","cents":%d}'`
	hasTotal := func(cents string) func() bool {
		return c.Succeeds("gregor consume totals --from-beginning -e --isolation committed | tail -1 | grep '\"cents\":" + cents + "}'")
	}
	c.Run("%s topic create orders -p 2 -r 3", c.release)
	c.Run(order, c.release, 100)
	c.Run("%s sql 'CREATE TABLE totals AS SELECT customer, SUM(cents) AS cents FROM orders GROUP BY customer'", c.release)
	c.Eventually("the query has counted the first order", hasTotal("100"))

	c.stopAll()
	c.startUpgraded(c.Nodes...)
	c.expectWhole()
	c.Run(order, "gregor", 23)
	c.Eventually("the query has continued with its state", hasTotal("123"))
}

func TestStoppedClusterIsRequiredFor08(t *testing.T) {
	c := startOldCluster(t, *release08)
	first, forgotten, early := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	early.Stop()
	early.Binary = c.Binary
	early.Launch()
	c.Produce("t", 60, 100)
	c.Find(early.AwaitExit(), "node [01] "+mustStop)
	c.Produce("t", 60, 100)

	// The last node to stop is never fenced, and its registration stays.
	c.stopAll()
	c.startUpgraded(first, early)
	c.Find(forgotten.Refuses(), "node 1 "+mustStop)
	c.startUpgraded(forgotten)
	c.expectWhole()
}

func TestStoppedClusterIsRequiredFor04(t *testing.T) {
	c := startOldCluster(t, *release04)
	early := c.Nodes[2]
	early.Stop()
	early.Binary = c.Binary
	early.Launch()
	c.Eventually("the node names the others", func() bool { return strings.Contains(early.Process.Log(), "cannot work with another node") })
	c.Find(early.Process.Log(), mustStop)
	c.Produce("t", 60, 100)

	c.stopAll()
	c.startUpgraded(c.Nodes...)
	c.expectWhole()
}
