package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// clusterWithTopic returns a cluster of five voters, in which topic t has one partition with ten records.
func clusterWithTopic(t *testing.T, replicas ...int32) *nodetest.Cluster {
	c := nodetest.NewClusterOfThree(t, 21)
	for range 2 {
		c.Await("the new node is serving", c.Join(c.Hosts[0]).Serves)
	}
	c.AwaitVoters(0, 1, 2, 3, 4)
	request := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}}}}
	wantCode(t, "CreateTopics", kafka.ErrorCode(c.Request(c.Hosts[0], request).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode), kafka.None)
	appendTen(c)
	return c
}

// appendTen returns the offset of the first record.
func appendTen(c *nodetest.Cluster) int64 {
	b := record.NewBuilder(record.DefaultBatchOptions())
	for range 10 {
		b.Add(c.World.Now().UnixMilli(), nil, []byte("value"))
	}
	return c.Append(0, b.Build()).BaseOffset
}

func wantRecords(c *nodetest.Cluster, want int64) {
	c.T.Helper()
	if got := appendTen(c); got != want {
		c.T.Errorf("the partition has %d records, want %d", got, want)
	}
}

// wantRefusal waits until the host's process fails with an error that has all the texts.
func wantRefusal(h *nodetest.Host, texts ...string) {
	c := h.Cluster
	c.T.Helper()
	c.Await("the node is refused", func() bool { return h.Process == nil || h.Process.Failure != nil || h.Serves() })
	err := h.Refused
	if h.Process != nil {
		err = h.Process.Failure
		h.Kill()
	}
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			c.T.Fatalf("got %v, want an error with %q", err, text)
		}
	}
}

func removeNode(c *nodetest.Cluster, id int32) {
	response := c.Request(c.Hosts[0], &kmsg.UnregisterBrokerRequest{BrokerID: id}).(*kmsg.UnregisterBrokerResponse)
	wantCode(c.T, "UnregisterBroker", kafka.ErrorCode(response.ErrorCode), kafka.None)
}

func removeMetadata(h *nodetest.Host) {
	names, err := h.Disk.List("/gregor/metadata")
	for _, name := range names {
		if err == nil {
			err = h.Disk.Remove("/gregor/metadata/" + name)
		}
	}
	if err != nil {
		h.Cluster.T.Fatal(err)
	}
}

// wantSurvivorElected checks that topic t waits for an unclean election, and runs one.
func wantSurvivorElected(c *nodetest.Cluster) {
	c.T.Helper()
	c.AwaitAgreement()
	c.World.Run(time.Second)
	if h := c.Leader("t", 0); h != nil {
		c.T.Fatalf("node %d leads without an election", h.ID())
	}
	c.Request(c.Hosts[0], &kmsg.ElectLeadersRequest{Version: 2, ElectionType: 1, TimeoutMillis: 5000,
		Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{0}}}})
}

// startFromOldCopy restarts the whole cluster, with node 3 on a copy that lacks ten of twenty records. Node 3 was the last
// leader. It returns the newest disk.
func startFromOldCopy(t *testing.T, copyWhileRunning bool) (*nodetest.Cluster, *vfs.Memory) {
	c := clusterWithTopic(t, 3, 4, 1)
	copiesTest{c}.set("min.insync.replicas", "1") // or node 1 would stay eligible
	h := c.Hosts[3]
	old := h.Disk.Clone()
	if !copyWhileRunning {
		h.Stop()
		old = h.Disk.Clone()
		h.Start()
		c.AwaitAgreement()
		c.World.Run(2 * time.Second)
	}
	appendTen(c)
	c.Hosts[4].Stop()
	c.Hosts[1].Stop()
	h.Stop()
	c.Hosts[0].Kill()
	c.Hosts[2].Kill()
	newest := h.Disk
	h.Disk = old
	for _, other := range c.Hosts {
		if other != h {
			other.Start()
		}
	}
	if copyWhileRunning { // with the copy's vote, the quorum could forget that node 3 was stopped
		c.AwaitAgreement()
	}
	h.Start()
	return c, newest
}

func TestOldCopyIsRefusedAtEveryStart(t *testing.T) {
	for _, copyWhileRunning := range []bool{false, true} {
		c, newest := startFromOldCopy(t, copyWhileRunning)
		h := c.Hosts[3]
		for range 3 {
			wantRefusal(h, "old copy")
			h.Start()
		}
		h.Kill()
		h.Disk = newest
		h.Start()
		c.World.Run(5 * time.Second)
		if h.Process.Failure != nil { // the copy has acknowledged metadata in this disk's place
			wantRefusal(h, "remove only /gregor/metadata")
			removeMetadata(h)
			h.Join(nil, c.Hosts[0])
		}
		c.Await("the newest disk is accepted", h.Serves)
		wantRecords(c, 20)
	}
}

func TestRemovedOldCopyDoesNotLeadOverSurvivors(t *testing.T) {
	c, _ := startFromOldCopy(t, false)
	h := c.Hosts[3]
	wantRefusal(h, "old copy")
	removeNode(c, 3)
	c.World.Run(10 * time.Second)
	h.Start()
	wantSurvivorElected(c)
	wantRecords(c, 20)
}

func TestOldCopyIsRefusedWithoutItsMetadata(t *testing.T) {
	c := clusterWithTopic(t, 3)
	h := c.Hosts[3]
	old := h.Disk.Clone()
	appendTen(c)
	wantCode(t, "CreateTopics", c.CreateTopic(h, "later", 3), kafka.None)
	c.World.Run(time.Second)
	h.Kill()
	newest := h.Disk
	h.Disk = old
	h.Start()
	wantRefusal(h, "old copy", "remove only /gregor/metadata")
	c.World.Run(10 * time.Second)
	removeMetadata(h)
	h.Join(nil, c.Hosts[0])
	wantRefusal(h, "old copy", "t-0", "gregor cluster remove 3 --discard-data")
	h.Disk = newest
	h.Start()
	c.Await("the newest disk is accepted", h.Serves)
	wantRecords(c, 20)
}

func TestEmptyDiskDoesNotLeadOverSurvivor(t *testing.T) {
	c := clusterWithTopic(t, 2, 4)
	h := c.Hosts[2]
	c.Hosts[4].Stop()
	h.Stop()
	c.Hosts[4].Start()
	c.World.Run(10 * time.Second)
	h.Disk = vfs.NewMemory()
	h.Join(config.Static{"node.id": "2"}, c.Hosts[0])
	wantRefusal(h, "t-0", "nodes [4]", "gregor partition elect --unclean -- t")
	removeNode(c, 2)
	h.Join(config.Static{"node.id": "2"}, c.Hosts[0])
	wantSurvivorElected(c)
	wantRecords(c, 10)
}

func TestEmptyDisksLeadIfNoReplicaSurvives(t *testing.T) {
	c := clusterWithTopic(t, 2, 4)
	c.Hosts[4].Stop()
	c.Hosts[2].Stop()
	removeNode(c, 2)
	removeNode(c, 4)
	for _, id := range []int{4, 2} {
		h := c.Hosts[id]
		h.Disk = vfs.NewMemory()
		h.Join(config.Static{"node.id": string(rune('0' + id))}, c.Hosts[0])
		c.Await("the empty node is serving", h.Serves)
	}
	wantRecords(c, 0)
}
