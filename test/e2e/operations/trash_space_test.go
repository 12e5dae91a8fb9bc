//go:build integration

package operations

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func trashEntries(c *cluster) (entries []wire.TrashEntry) {
	c.Helper()
	c.Check(json.Unmarshal([]byte(output(c, "gregor trash list -o json --timeout 100s")), &entries))
	return entries
}

// The trash takes half of one node's disk, and none of the others'. That node must not look fuller than they do.
func TestTrashGivesWayOnASmallDisk(t *testing.T) {
	t.Parallel()
	c := startOnSmallDisks(t, 3, promptMoves...)
	client := c.Client()
	defer client.Close()
	megabytes := map[string]int{"older": 12, "newer": 14}
	// The last segment keeps the space that it has reserved. In a large one, the timing of the writes decides how much that is.
	smallSegments := []kmsg.CreateTopicsRequestTopicConfig{{Name: "segment.bytes", Value: new("1048576")}}
	for _, topic := range []string{"older", "newer"} {
		request := kmsg.NewPtrCreateTopicsRequest()
		request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: -1, ReplicationFactor: -1, Configs: smallSegments,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{0}}}}}
		response, err := request.RequestWith(c.Context(), client)
		c.Check(err)
		c.Check(kerr.ErrorForCode(response.Topics[0].ErrorCode))
		awaitCopies(c, topic, 1)
		c.Produce(topic, megabytes[topic]*1000, 1000)
		c.Find(c.Run("gregor topic delete %s", topic), "gregor trash restore")
	}
	c.Run("gregor topic create live -p 3 -r 2")
	awaitCopies(c, "live", 2)
	c.Produce("live", 3, 10)
	describe := func() (text string) {
		topics, err := kadm.NewClient(client).ListTopics(c.Context())
		c.Check(err)
		for _, topic := range topics.Sorted() {
			for _, p := range topic.Partitions.Sorted() {
				text += fmt.Sprintln(p.Topic, p.Partition, "has the replicas", p.Replicas, "in epoch", p.LeaderEpoch)
			}
		}
		for _, n := range c.Nodes { // a producer hides the errors that it retries
			_, metrics := n.Get("/metrics")
			text += c.Find(metrics, `produce_errors_total \d+`) + "\n"
		}
		return text
	}
	before := describe()
	if on := strings.Count(before, "[0 ") + strings.Count(before, " 0]"); on != 2 {
		t.Errorf("the node with the trash has got %d of 6 replicas:\n%s", on, before)
	}
	isGone := c.Succeeds("gregor trash list older | grep 'node 0 needed the space'")
	for round := 0; round == 0 || !isGone(); round++ { // or else until the disk is full
		c.Produce("live", 1000, 1000)
		if status := strings.ToLower(c.Run("gregor status")); strings.Contains(status, "warning") || strings.Contains(status, "full") {
			t.Fatalf("a warning although nothing is wrong: %s", status)
		}
	}
	if after := describe(); after != before {
		t.Errorf("got\n%s\nwant\n%s", after, before)
	}
	c.ExpectAll("live")

	entries := trashEntries(c)
	if len(entries) != 2 || entries[0].Topic != "newer" || entries[0].Gone != "" {
		t.Fatalf("want only the older entry gone, got %+v", entries)
	}
	c.Find(runRefused(c, "gregor trash restore "+entries[1].ID), "are gone: node 0 needed the space")

	const leftBytes = 15_500_000 // more than a quarter of a disk, so the entry stays
	for _, n := range c.Nodes {
		c.Run("fallocate -l %d %s/other", max(freeBytes(n)-leftBytes, 1), filepath.Dir(n.Dir))
	}
	listed := c.Run("gregor trash list -o json")
	c.Find(runRefused(c, "gregor trash restore "+entries[0].ID), `the restore needs .* which has room for`)
	if describe() != before || c.Run("gregor trash list -o json") != listed {
		t.Error("the refused restore has changed something")
	}

	for _, n := range c.Nodes {
		c.Run("rm %s/other", filepath.Dir(n.Dir))
	}
	c.Run("gregor topic delete live --permanent")
	c.Eventually("the disks have room", func() bool {
		return !slices.ContainsFunc(c.Nodes, func(n *node) bool { return freeBytes(n) < 20_000_000 })
	})
	c.Run("gregor trash restore %s --timeout 100s", entries[0].ID)
	c.ExpectAll("newer")
}

// leaveFree lets another program take all of a node's disk but the given bytes.
func leaveFree(n *node, bytes int64) {
	other := filepath.Join(filepath.Dir(n.Dir), "other")
	n.Cluster.Run("rm -f %s", other)
	n.Cluster.Run("fallocate -l %d %s", freeBytes(n)-bytes, other)
}

func TestDeletionSaysWhatTheTrashWillDo(t *testing.T) {
	t.Parallel()
	c := startOnSmallDisks(t, 1)
	for topic, kilobytes := range map[string]int{"orders": 10, "junk": 14_000, "older": 1500, "newer": 2000} {
		// A larger segment could reserve up to twice its records, depending on the sizes of the first batches.
		c.Run("gregor topic create %s -p 1 -c segment.bytes=15000000", topic)
		c.Produce(topic, kilobytes, 1000)
	}
	deleteAndAwait := func(topic, gone string) string {
		out := c.Run("gregor topic delete %s", topic)
		c.Eventually(gone+" gives way", c.Succeeds("gregor trash list "+gone+" | grep 'needed the space'"))
		return out
	}
	undoOrders := c.Find(c.Run("gregor topic delete orders"), `gregor trash restore \w+`)
	leaveFree(c.Nodes[0], 15_500_000) // more than a quarter
	c.Find(c.Run("gregor topic delete junk --dry-run"), `but a restore needs about 14 MB on node 0, which has room for`)

	leaveFree(c.Nodes[0], 10_000_000)
	older := c.Find(c.Run("gregor topic delete older"), `gregor trash restore (\w+)`)
	c.Find(c.Run("gregor topic delete newer --dry-run"), "pushes the entry "+older+" out of the trash, with 1,500 records of topic older")
	undoNewer := c.Find(deleteAndAwait("newer", "older"), `gregor trash restore \w+`)
	leaveFree(c.Nodes[0], 9_300_000) // the older entry has also freed the space that its segment had reserved
	if out := deleteAndAwait("junk", "junk"); strings.Contains(out, "push") || !strings.Contains(out, "cannot be undone") {
		t.Errorf("the forecast was wrong: %s", out)
	}
	c.Run("%s && %s", undoOrders, undoNewer)
	c.ExpectAll("orders", "newer")
}

func TestRemovalOfAStoppedNodeNamesItsEntries(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	for topic, replicas := range map[string]int{"single": 1, "double": 2} {
		c.Run("gregor topic create %s -p 3 -r %d", topic, replicas)
		c.Produce(topic, 30, 10)
		c.Run("gregor topic delete %s", topic)
	}
	c.Nodes[2].Stop()
	c.Find(c.Run("gregor cluster remove 2 --dry-run"), `the trash would lose 1 entry \w+ has at least .* of topic single .* node 2 may have`)
}
