//go:build integration

package operations

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/volume"
)

// doomed is the text by which the device knows the writes that it must fail.
const doomed = "doomed"

// startOnFailingVolume starts a node on ext4. The last records of its topic "t" are durable only in the journal.
func startOnFailingVolume(t *testing.T) (*cluster, *node, *volume.Volume) {
	const partitions, records = 32, 6000
	c := newCluster(t)
	n := c.Add()
	disk, err := volume.New(volume.Cached, n.Dir, 2<<30)
	c.Check(err)
	c.Cleanup(func() { c.Check(disk.Close()) })
	n.Dir = filepath.Join(n.Dir, "data")
	n.Start()
	c.Run("gregor topic create t -p %d", partitions)
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	defer client.Close()
	for len(c.Acked) < records || unwrittenSegments(n) < partitions {
		var round []*kgo.Record
		for p := range int32(partitions) {
			round = append(round, &kgo.Record{Topic: "t", Partition: p, Value: fmt.Append(nil, harness.Unique(), strings.Repeat(doomed, 40))})
		}
		c.Check(client.ProduceSync(c.Context(), round...).FirstErr())
		for _, r := range round {
			c.Acked[harness.PositionOf(r)] = string(r.Value)
		}
		if len(c.Acked) > 10*records {
			t.Fatal("the journal is not in use")
		}
	}
	return c, n, disk
}

func eachSegment(n *node, visit func(fd int)) {
	names, err := filepath.Glob(filepath.Join(n.Dir, "logs", "t-*", "*.log"))
	n.Cluster.Check(err)
	for _, name := range names {
		file, err := os.Open(name)
		n.Cluster.Check(err)
		visit(int(file.Fd()))
		n.Cluster.Check(file.Close())
	}
}

// unwrittenSegments counts the segments that have several dirty pages. It needs Linux 6.5.
func unwrittenSegments(n *node) (count int) {
	eachSegment(n, func(fd int) {
		var pages unix.Cachestat_t
		n.Cluster.Check(unix.Cachestat(uint(fd), &unix.CachestatRange{}, &pages, 0))
		if pages.Dirty > 2 {
			count++
		}
	})
	return count
}

// writeBack makes the kernel write the segments, and waits until it has. Unlike a sync, it leaves the errors unreported.
func writeBack(n *node) {
	eachSegment(n, func(fd int) {
		n.Cluster.Check(unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE))
		n.Cluster.Eventually("the writes have ended", func() bool {
			var pages unix.Cachestat_t
			n.Cluster.Check(unix.Cachestat(uint(fd), &unix.CachestatRange{}, &pages, 0))
			return pages.Writeback == 0
		})
	})
}

// It runs alone, because the mount namespace of another test would keep the volume mounted.
func TestPassingWriteErrorLosesNothing(t *testing.T) {
	for name, fail := range map[string]func(*node, *volume.Volume){
		"stop": func(n *node, disk *volume.Volume) {
			disk.Set(volume.Faults{FailWritesOf: doomed})
			n.Cluster.Check(n.Process.Signal(syscall.SIGTERM))
			n.Cluster.Find(n.AwaitExit(), "check the disk and restart the node")
		},
		"killed": func(n *node, disk *volume.Volume) {
			n.Kill()
			disk.Set(volume.Faults{FailWritesOf: doomed})
			writeBack(n)
		},
		"trim": func(n *node, disk *volume.Volume) {
			c := n.Cluster
			disk.Set(volume.Faults{FailWritesOf: doomed, Full: true})
			_, _ = c.Try("gregor topic trim t --before 1 --yes --timeout 3s") // the node may answer before it exits
			c.Find(n.AwaitExit(), "check the disk and restart the node.*no space left")
			for p := range c.Acked {
				if p.Offset == 0 {
					delete(c.Acked, p)
				}
			}
		},
		"metadata": func(n *node, disk *volume.Volume) {
			disk.Set(volume.Faults{FailWritesOf: "unlucky"})
			runRefused(n.Cluster, "gregor topic create unlucky --timeout 3s")
			n.Cluster.Find(n.AwaitExit(), "write the metadata log")
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, n, disk := startOnFailingVolume(t)
			fail(n, disk)
			disk.Set(volume.Faults{})
			n.Start()
			c.Run("gregor topic create later")
			c.Produce("t", 64, 100)
			c.Produce("later", 1, 100)
			n.Stop() // which removes the journal
			c.Check(disk.Remount())
			n.Start()
			c.AwaitHealthy()
			c.ExpectAll("t", "later")
		})
	}
}
