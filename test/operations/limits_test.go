//go:build integration

package operations

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// mountSmallDisk puts the node's data directory on an ext4 file system of 64 MB, without blocks reserved for root.
func (n *node) mountSmallDisk() {
	c, mount := n.c, n.dir
	c.run("truncate -s 64M %s.img && mkfs.ext4 -q -m 0 %[1]s.img && mkdir %[1]s && mount -o loop %[1]s.img %[1]s", mount)
	c.Cleanup(func() { c.check(syscall.Unmount(mount, syscall.MNT_DETACH)) })
	n.dir = filepath.Join(mount, "data")
}

func startOnSmallDisks(t *testing.T, size int, flags ...string) *cluster {
	c := newCluster(t)
	for i := range size {
		n := c.add(append([]string{"--set", "offsets.topic.num.partitions=1"}, flags...)...)
		if i > 0 {
			n.flags = append(n.flags, "--join", c.nodes[0].address)
		}
		n.mountSmallDisk()
		n.start()
	}
	c.awaitHealthy()
	return c
}

func (n *node) freeBytes() int64 {
	var s syscall.Statfs_t
	n.c.check(syscall.Statfs(n.dir, &s))
	return int64(s.Bavail) * s.Bsize
}

// takeRest takes all free bytes of the node's disk, as another program would. A running node may free more at any time.
func (n *node) takeRest() {
	f, err := os.OpenFile(filepath.Join(filepath.Dir(n.dir), "other"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	n.c.check(err)
	defer f.Close()
	n.c.eventually("the disk is full", func() bool {
		for size := 1 << 20; size >= 512; {
			if _, err := f.Write(make([]byte, size)); err != nil {
				size /= 2
				n.c.check(f.Sync())
			}
		}
		return n.freeBytes() <= 4096
	})
}

func TestFullDiskCanBeFreed(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		c := startOnSmallDisks(t, size)
		c.run("gregor topic create a b c -c segment.bytes=2000000 && gregor topic create one-segment && gregor topic create filler -p 20")
		for topic, count := range map[string]int{"a": 6000, "b": 12000, "c": 4000, "one-segment": 3000} {
			c.produce(topic, count, 1000)
		}
		c.run("gregor group reset readers --topic a --to earliest --create")
		c.produce("filler", 1000, 1000)
		fill := func() {
			for _, n := range c.nodes {
				n.takeRest()
			}
		}
		freed := func(how string) {
			t.Helper()
			for _, n := range c.nodes {
				c.eventually(how+" frees space", func() bool { return n.freeBytes() > 1<<20 })
			}
		}

		fill()
		if c.tryProduce("filler", 20_000, 1000, 2*time.Second) == nil {
			t.Fatal("the disk is not full")
		}
		c.nodes[0].kill()
		c.nodes[0].start()
		fill()
		c.stopAll()
		fill()
		c.startAll()
		c.expectAll("a", "b", "c", "filler")
		c.expect(c.run("gregor consume a --group readers -n 10 | wc -l"), "10")

		fill()
		c.run("%s", c.command(c.awaitProblem("has a full disk"), "gregor config set --topic=b"))
		freed("retention")
		fill()
		c.run("gregor topic trim a --before 5000")
		freed("trimming")
		fill()
		c.run("gregor topic trim one-segment --before latest")
		freed("trimming the active segment")
		fill()
		c.run("gregor topic delete c")
		freed("deleting a topic")

		c.awaitHealthy()
		c.produce("a", 100, 1000)
		c.expectAll("filler")
		if lost := c.lost("a"); len(lost) != 5000 || lost[4999].offset != 4999 {
			t.Errorf("%d records of a are missing; want the 5000 that were trimmed", len(lost))
		}
	})
}

// Disks do not fill up at the same moment, so the leader has records that a follower cannot store.
func TestTrimFreesAFollowerThatIsBehind(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]int64{"inside its log": 15_000, "beyond its log": 22_000} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startOnSmallDisks(t, 3, "--set", "replica.lag.time.max.ms=2000")
			c.run("gregor topic create t -c segment.bytes=2000000")
			c.produce("t", 18_000, 1000)
			c.awaitHealthy()
			c.nodes[2].takeRest()
			c.produce("t", 5000, 1000)
			c.nodes[2].takeRest()
			c.awaitProblem("has a full disk")

			c.run("gregor topic trim t --before %d", before)
			c.awaitHealthy()
			if lost := c.lost("t"); len(lost) != int(before) || lost[before-1].offset != before-1 {
				t.Errorf("%d records are missing; want the %d that were trimmed", len(lost), before)
			}
		})
	}
}

func TestMorePartitionsThanDescriptors(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		const partitions = 400
		c := newCluster(t)
		for i := range size {
			n := c.add("--set", "offsets.topic.num.partitions=1", "--set", "share.coordinator.state.topic.num.partitions=1")
			if i > 0 {
				n.flags = append(n.flags, "--join", c.nodes[0].address)
			}
			n.wrapper = []string{"prlimit", "--nofile=256:256"}
			n.start()
		}
		c.awaitHealthy()
		c.run("gregor topic create t -p %d --timeout 60s", partitions)
		last := c.nodes[size-1]
		c.eventually("the node warns", func() bool { return strings.Contains(last.log.String(), "more partitions than file descriptors") })
		if size > 1 {
			last.stop() // it will have to fetch from all partitions at once
		}
		c.produce("t", 2*partitions, 10)
		if size > 1 {
			last.start()
		}

		// This consumer's fetch reads every partition, and then waits for more.
		waiting := c.client(kgo.ConsumeTopics("t"), kgo.FetchMinBytes(1<<20), kgo.FetchMaxWait(time.Minute))
		defer waiting.Close()
		c.expectAll("t")
		c.expect(c.run("gregor consume t -e --timeout 60s | wc -l"), fmt.Sprint(2*partitions))
		for _, n := range c.nodes {
			if status, body := n.get("/healthz"); status != http.StatusOK {
				t.Errorf("/healthz: %s", body)
			}
		}

		c.run("gregor config set --group queue share.auto.offset.reset=earliest")
		worker := c.client(kgo.ConsumeTopics("t"), kgo.ShareGroup("queue"))
		defer worker.Close()
		var delivered atomic.Int64
		go func() {
			for fetches := worker.PollFetches(t.Context()); !fetches.IsClientClosed() && t.Context().Err() == nil; fetches = worker.PollFetches(t.Context()) {
				delivered.Add(int64(fetches.NumRecords()))
			}
		}()
		c.eventually("a share group has read all records", func() bool { return delivered.Load() >= 2*partitions })
		c.awaitHealthy()
	})
}

func TestDeniedPermissionNamesUserAndRemedy(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	c.run("gregor topic create t")
	c.produce("t", 10, 10)
	n.stop()
	c.run("cp $(command -v gregor) . && chmod a+rx . .. gregor")
	start := func() {
		n.launchCommand([]string{"setpriv", "--reuid=nobody", "--clear-groups", "--regid=65534",
			"./gregor", "start", "--data-dir", n.dir, "--listen", n.address, "--http", n.http})
	}
	for _, spoil := range []string{"true", "chown root %[1]s/logs/t-0 && chmod 700 %[1]s/logs/t-0"} {
		c.run("cd %[1]s && "+spoil, n.dir)
		start()
		message := c.command(n.awaitExit(), "gregor:")
		if c.expect(message, "permission denied: the node runs as user nobody"); strings.Contains(message, "cleanly") {
			t.Errorf("misleading message: %s", message)
		}
		c.run("%s", c.find(message, "as root, run: (.*)"))
		start()
		n.awaitReady()
		c.expectAll("t")
		n.stop()
	}
}

func TestTimedTopicThatOnlyGrowsIsAProblem(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--set", "log.cleanup.policy=compact")
	c.run("gregor topic create timers -c timed.delivery.enable=true && gregor topic create other")
	status := c.run("gregor status")
	c.expect(status, "timers grows for ever")
	c.run("%s", c.command(status, "gregor config set"))
	if status := c.run("gregor status"); strings.Contains(status, "grows for ever") {
		t.Error("the remedy has not ended the problem")
	}
}
