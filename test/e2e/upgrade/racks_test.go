//go:build integration && platform

package main

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var impatient = flag.String("impatient", "", "path of a released binary whose controller moves replicas before all nodes have a rack")

// The nodes restart from the last to the first, as pods do, so the active controller is the last to be upgraded.
func TestUpgradeThatAddsRacksMovesNothingUntilAllNodesHaveOne(t *testing.T) {
	if *impatient == "" {
		t.Fatal(`run this test with "make platform"`)
	}
	t.Parallel()
	const racks, settleDelay = "abcabc", 200 * time.Millisecond
	released, err := filepath.Abs(*impatient)
	if err != nil {
		t.Fatal(err)
	}
	c := harness.NewCluster(t, "../../../bin/gregor")
	for i := range racks {
		n := c.Add("--set", "offsets.topic.num.partitions=1", "--set", fmt.Sprint("auto.replica.rebalance.delay.ms=", settleDelay.Milliseconds()))
		if i > 0 {
			n.Flags = append(n.Flags, "--join", c.Nodes[0].Address)
		}
		n.Binary = released
		n.Start()
	}
	c.AwaitHealthy()
	c.Run("gregor topic create t -p 18 -r 3 -c min.insync.replicas=2")
	c.Produce("t", 180, 100)
	client := c.Client()
	defer client.Close()
	replicas := func() (all [][]int32) {
		topics, err := kadm.NewClient(client).ListTopics(c.Context(), "t")
		c.Check(err)
		for _, p := range topics["t"].Partitions.Sorted() {
			all = append(all, p.Replicas)
		}
		return all
	}
	before := fmt.Sprint(replicas())
	addRack := func(id int) {
		c.Nodes[id].Stop()
		c.Nodes[id].Binary = c.Binary
		c.Nodes[id].Set("broker.rack=" + racks[id:id+1])
		c.Nodes[id].Start()
		c.AwaitHealthy()
	}
	for id := len(racks) - 1; id > 0; id-- {
		addRack(id)
	}
	c.Run("gregor topic create meanwhile -p 6 -r 3 -c min.insync.replicas=2")
	time.Sleep(3 * time.Second) // long enough for the controller to plan
	client.PurgeTopicsFromClient("t")
	if now := fmt.Sprint(replicas()); now != before {
		t.Fatalf("the replicas have moved from %s to %s", before, now)
	}

	addRack(0)
	for _, rack := range []string{"a", "b", "c"} {
		c.Eventually("the rack can fail", c.Succeeds("gregor cluster what-if --lose "+rack))
	}
	c.Eventually("all is spread", c.Succeeds("gregor status > out && ! grep -E 'rack|moving' out"))
	c.ExpectAll("t")

	// An upgraded cluster keeps its consumers with the leaders until its operator says otherwise.
	staysInRack := func() bool {
		from := &servers{}
		consumer := c.Client(kgo.ConsumeTopics("t"), kgo.Rack("a"), kgo.WithHooks(from))
		for read := 0; read < 180; {
			fetches := consumer.PollFetches(c.Context())
			c.Check(fetches.Err())
			read += fetches.NumRecords()
		}
		consumer.Close()
		return !from.includeOtherThan(0, 3)
	}
	if staysInRack() {
		t.Error("the upgrade has sent consumers to followers")
	}
	c.Run("gregor config set --broker-defaults fetch.from.follower.enable=true")
	c.Eventually("the consumer reads from its rack", staysInRack)
}

// servers is a client hook that records which nodes have served batches.
type servers struct{ ids sync.Map }

func (s *servers) OnFetchBatchRead(m kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	s.ids.Store(m.NodeID, true)
}

func (s *servers) includeOtherThan(ids ...int32) bool {
	for id := range s.ids.Range {
		if !slices.Contains(ids, id.(int32)) {
			return true
		}
	}
	return false
}
