package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// newClusterWithTwoDisks returns a cluster whose topic "t" has three partitions, with a record in each. Every node has
// partition 1 in its second log directory.
func newClusterWithTwoDisks(t *testing.T, nodes int) *nodetest.Cluster {
	c := nodetest.NewCluster(t, 1)
	c.MoreDirs, c.Config["replica.alter.log.dirs.io.max.bytes.per.second"] = []string{"/second"}, "1000"
	first := c.Create()
	for range nodes - 1 {
		c.Await("the new node is serving", c.Join(first).Serves)
	}
	if code := c.CreateTopic(first, "t", int16(nodes)); code != kafka.None {
		t.Fatal(code)
	}
	c.AwaitAgreement()
	produceToAll(c)
	return c
}

func produceOne(partition int32) *kmsg.ProduceRequest {
	b := record.NewBuilder(record.DefaultBatchOptions())
	b.Add(1, nil, make([]byte, 2000))
	return &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 5000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t",
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: b.Build()}}}}}
}

func produceCode(r kmsg.Response) int16 {
	return r.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
}

func produceToAll(c *nodetest.Cluster) {
	for p := range int32(3) {
		c.Try("Produce", "t", p, produceOne(p), produceCode)
	}
}

// logDirs describes a host's directories, such as "/gregor/logs 0 2, /second/logs offline".
func logDirs(h *nodetest.Host) string {
	var all []string
	r := h.Cluster.Request(h, &kmsg.DescribeLogDirsRequest{Version: 4})
	for _, d := range r.(*kmsg.DescribeLogDirsResponse).Dirs {
		text := d.Dir + map[bool]string{true: " offline"}[d.ErrorCode != 0]
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				text += fmt.Sprint(" ", p.Partition) + map[bool]string{true: "-future"}[p.IsFuture]
			}
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

func wantLogDirs(h *nodetest.Host, want string) {
	if h.Cluster.T.Helper(); logDirs(h) != want {
		h.Cluster.T.Fatalf("%v has %s, want %s", h, logDirs(h), want)
	}
}

// awaitISRs waits until a host is in the ISRs of exactly the given partitions.
func awaitISRs(h *nodetest.Host, want ...int32) {
	c := h.Cluster
	c.T.Helper()
	c.Await(fmt.Sprintf("%v is in the ISRs of %v", h, want), func() bool {
		return h.Serves() && !slices.ContainsFunc([]int32{0, 1, 2}, func(p int32) bool {
			return slices.Contains(h.Node().Image().Partition("t", p).ISR, h.ID()) != slices.Contains(want, p)
		})
	})
}

func TestFailedDirectoryTakesOnlyItsPartitionsOffline(t *testing.T) {
	c := newClusterWithTwoDisks(t, 3)
	h := c.Leader("t", 1)
	wantLogDirs(h, "/gregor/logs 0 2, /second/logs 1")
	h.Faulty.Add(vfs.Rule{Op: "write", Name: "/second/logs/*/*", Err: errors.New("input/output error")})
	produceToAll(c)
	awaitISRs(h, 0, 2)
	wantLogDirs(h, "/gregor/logs 0 2, /second/logs offline")
	if c.World.Run(10 * time.Second); h.Process.Failure != nil || c.Leader("t", 1) == h || committedEnd(c, 1) != 2 {
		t.Fatalf("failure %v, leader %v, end %d", h.Process.Failure, c.Leader("t", 1), committedEnd(c, 1))
	}

	h.Stop()
	_ = h.Disk.RemoveAll("/second/logs") // the disk is not mounted
	h.Start()
	awaitISRs(h, 0, 2)
	c.World.Run(10 * time.Second)
	wantLogDirs(h, "/gregor/logs 0 2, /second/logs offline")

	h.Stop()
	_ = h.Disk.MkdirAll("/second/logs") // the disk has been replaced
	h.Start()
	awaitISRs(h, 0, 1, 2)
	wantLogDirs(h, "/gregor/logs 0 2, /second/logs 1")
	if h.Node().Replicas.TopicNamed("t").Partition(1).Log().End() != 2 {
		t.Fatal("the new replica lacks records")
	}
}

func TestLastReplicaInEmptiedDirectoryDoesNotServe(t *testing.T) {
	c := newClusterWithTwoDisks(t, 3)
	last := c.Hosts[0]
	copiesTest{c}.set("min.insync.replicas", "1")
	for _, h := range c.Hosts[1:] {
		h.Faulty.Add(vfs.Rule{Name: "/second/logs/*", Err: errors.New("input/output error")})
		awaitISRs(h, 0, 2)
	}
	produceToAll(c)
	last.Stop()
	_ = last.Disk.Rename("/second/logs", "/second/backup")
	_ = last.Disk.MkdirAll("/second/logs")
	last.Start()
	c.World.Run(40 * time.Second)
	if code := kafka.ErrorCode(produceCode(c.Request(last, produceOne(1)))); code != kafka.KafkaStorageError {
		t.Fatalf("got %v from a replica that has lost its records", code)
	}
	last.Stop()
	_ = last.Disk.RemoveAll("/second/logs")
	_ = last.Disk.Rename("/second/backup", "/second/logs")
	last.Start()
	c.Await("the records are back", func() bool { return last.Serves() && committedEnd(c, 1) == 2 })
}

func TestMoveCanBeCanceledAndResumesAfterPowerCut(t *testing.T) {
	c := newClusterWithTwoDisks(t, 1)
	h := c.Hosts[0]
	move := func(partition int32, dir string, want kafka.ErrorCode) {
		t.Helper()
		r := c.Request(h, &kmsg.AlterReplicaLogDirsRequest{Version: 2,
			Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: dir,
				Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{partition}}}}}})
		got := kafka.ErrorCode(r.(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0].ErrorCode)
		if got != want {
			t.Fatalf("move partition %d to %s: got %v, want %v", partition, dir, got, want)
		}
	}
	move(0, "/third", kafka.LogDirNotFound)
	move(3, "/second", kafka.UnknownTopicOrPartition)
	move(0, "/second", kafka.None)
	move(2, "/second/logs", kafka.None)
	wantLogDirs(h, "/gregor/logs 0 2, /second/logs 0-future 1 2-future")
	move(2, "/gregor/logs", kafka.None)
	produceToAll(c)
	h.Kill()
	h.Start()
	c.Await("the node is serving", h.Serves)
	wantLogDirs(h, "/gregor/logs 0 2, /second/logs 0-future 1")
	produceToAll(c)
	c.World.Run(2 * time.Minute)
	wantLogDirs(h, "/gregor/logs 2, /second/logs 0 1")
	names, _ := h.Disk.List("/second/logs")
	if text := strings.Join(names, " "); committedEnd(c, 0) != 3 || strings.Contains(text, "-future") {
		t.Fatalf("the log ends at %d, and its directory has %s", committedEnd(c, 0), text)
	}
}
