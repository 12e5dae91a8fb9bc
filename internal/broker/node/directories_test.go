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
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// newClusterWithTwoDisks returns a cluster whose topic "t" has three partitions, with a record in each. Every node has
// partition 1 in its second log directory.
func newClusterWithTwoDisks(t *testing.T, nodes int) *cluster {
	c := newCluster(t, 1)
	c.moreDirs, c.config["replica.alter.log.dirs.io.max.bytes.per.second"] = []string{"/second"}, "1000"
	first := c.create()
	for range nodes - 1 {
		c.await("the new node is serving", c.join(first).serves)
	}
	if code := c.createTopic(first, "t", int16(nodes)); code != kafka.None {
		t.Fatal(code)
	}
	c.awaitAgreement()
	c.produceToAll()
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

func (c *cluster) produceToAll() {
	for p := range int32(3) {
		c.try("Produce", "t", p, produceOne(p), produceCode)
	}
}

// logDirs describes a host's directories, such as "/gregor/logs 0 2, /second/logs offline".
func (h *host) logDirs() string {
	var all []string
	r := h.cluster.request(h, &kmsg.DescribeLogDirsRequest{Version: 4})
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

func (h *host) wantLogDirs(want string) {
	if h.cluster.t.Helper(); h.logDirs() != want {
		h.cluster.t.Fatalf("%v has %s, want %s", h, h.logDirs(), want)
	}
}

// awaitISRs waits until a host is in the ISRs of exactly the given partitions.
func (h *host) awaitISRs(want ...int32) {
	c := h.cluster
	c.t.Helper()
	c.await(fmt.Sprintf("%v is in the ISRs of %v", h, want), func() bool {
		return h.serves() && !slices.ContainsFunc([]int32{0, 1, 2}, func(p int32) bool {
			return slices.Contains(h.node().Image().Partition("t", p).ISR, h.id()) != slices.Contains(want, p)
		})
	})
}

func TestFailedDirectoryTakesOnlyItsPartitionsOffline(t *testing.T) {
	c := newClusterWithTwoDisks(t, 3)
	h := c.leader("t", 1)
	h.wantLogDirs("/gregor/logs 0 2, /second/logs 1")
	h.faulty.Add(vfs.Rule{Op: "write", Name: "/second/logs/*/*", Err: errors.New("input/output error")})
	c.produceToAll()
	h.awaitISRs(0, 2)
	h.wantLogDirs("/gregor/logs 0 2, /second/logs offline")
	if c.world.Run(10 * time.Second); h.process.failure != nil || c.leader("t", 1) == h || c.committedEnd(1) != 2 {
		t.Fatalf("failure %v, leader %v, end %d", h.process.failure, c.leader("t", 1), c.committedEnd(1))
	}

	h.stop()
	_ = h.disk.RemoveAll("/second/logs") // the disk is not mounted
	h.start()
	h.awaitISRs(0, 2)
	c.world.Run(10 * time.Second)
	h.wantLogDirs("/gregor/logs 0 2, /second/logs offline")

	h.stop()
	_ = h.disk.MkdirAll("/second/logs") // the disk has been replaced
	h.start()
	h.awaitISRs(0, 1, 2)
	h.wantLogDirs("/gregor/logs 0 2, /second/logs 1")
	if h.node().Replicas.TopicNamed("t").Partition(1).Log().End() != 2 {
		t.Fatal("the new replica lacks records")
	}
}

func TestLastReplicaInEmptiedDirectoryDoesNotServe(t *testing.T) {
	c := newClusterWithTwoDisks(t, 3)
	last := c.hosts[0]
	for _, h := range c.hosts[1:] {
		h.faulty.Add(vfs.Rule{Name: "/second/logs/*", Err: errors.New("input/output error")})
		h.awaitISRs(0, 2)
	}
	c.produceToAll()
	last.stop()
	_ = last.disk.Rename("/second/logs", "/second/backup")
	_ = last.disk.MkdirAll("/second/logs")
	last.start()
	c.world.Run(40 * time.Second)
	if code := kafka.ErrorCode(produceCode(c.request(last, produceOne(1)))); code != kafka.KafkaStorageError {
		t.Fatalf("got %v from a replica that has lost its records", code)
	}
	last.stop()
	_ = last.disk.RemoveAll("/second/logs")
	_ = last.disk.Rename("/second/backup", "/second/logs")
	last.start()
	c.await("the records are back", func() bool { return last.serves() && c.committedEnd(1) == 2 })
}

func TestMoveCanBeCanceledAndResumesAfterPowerCut(t *testing.T) {
	c := newClusterWithTwoDisks(t, 1)
	h := c.hosts[0]
	move := func(partition int32, dir string, want kafka.ErrorCode) {
		t.Helper()
		r := c.request(h, &kmsg.AlterReplicaLogDirsRequest{Version: 2,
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
	h.wantLogDirs("/gregor/logs 0 2, /second/logs 0-future 1 2-future")
	move(2, "/gregor/logs", kafka.None)
	c.produceToAll()
	h.kill()
	h.start()
	c.await("the node is serving", h.serves)
	h.wantLogDirs("/gregor/logs 0 2, /second/logs 0-future 1")
	c.produceToAll()
	c.world.Run(2 * time.Minute)
	h.wantLogDirs("/gregor/logs 2, /second/logs 0 1")
	names, _ := h.disk.List("/second/logs")
	if text := strings.Join(names, " "); c.committedEnd(0) != 3 || strings.Contains(text, "-future") {
		t.Fatalf("the log ends at %d, and its directory has %s", c.committedEnd(0), text)
	}
}
