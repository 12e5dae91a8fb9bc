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
func mountSmallDisk(n *node) {
	c, mount := n.Cluster, n.Dir
	c.Run("truncate -s 64M %s.img && mkfs.ext4 -q -m 0 %[1]s.img && mkdir %[1]s && mount -o loop %[1]s.img %[1]s", mount)
	c.Cleanup(func() { c.Check(syscall.Unmount(mount, syscall.MNT_DETACH)) })
	n.Dir = filepath.Join(mount, "data")
}

func startOnSmallDisks(t *testing.T, size int, flags ...string) *cluster {
	c := newCluster(t)
	for i := range size {
		n := c.Add(append([]string{"--set", "offsets.topic.num.partitions=1"}, flags...)...)
		if i > 0 {
			n.Flags = append(n.Flags, "--join", c.Nodes[0].Address)
		}
		mountSmallDisk(n)
		n.Start()
	}
	c.AwaitHealthy()
	return c
}

func freeBytes(n *node) int64 {
	var s syscall.Statfs_t
	n.Cluster.Check(syscall.Statfs(n.Dir, &s))
	return int64(s.Bavail) * s.Bsize
}

// takeRest takes all free bytes of the node's disk, as another program would. A running node may free more at any time.
func takeRest(n *node) {
	f, err := os.OpenFile(filepath.Join(filepath.Dir(n.Dir), "other"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	n.Cluster.Check(err)
	defer f.Close()
	n.Cluster.Eventually("the disk is full", func() bool {
		for size := 1 << 20; size >= 512; {
			if _, err := f.Write(make([]byte, size)); err != nil {
				size /= 2
				n.Cluster.Check(f.Sync())
			}
		}
		return freeBytes(n) <= 4096
	})
}

// startOnFullDisks starts nodes, and waits until they serve. They need not become ready: the disks do not fill up at the same
// moment, so a follower may lack records that it cannot store.
func startOnFullDisks(nodes ...*node) {
	for _, n := range nodes {
		n.Launch()
	}
	for _, n := range nodes {
		n.Cluster.Eventually("the node at "+n.Address+" serves", func() bool {
			status, reason := n.Get("/readyz")
			return status == http.StatusOK || strings.TrimSpace(reason) == "catching up"
		})
	}
}

func TestFullDiskCanBeFreed(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		c := startOnSmallDisks(t, size)
		c.Run("gregor topic create a b c -c segment.bytes=2000000 && gregor topic create one-segment && gregor topic create filler -p 20")
		for topic, count := range map[string]int{"a": 6000, "b": 12000, "c": 4000, "one-segment": 3000} {
			c.Produce(topic, count, 1000)
		}
		c.Run("gregor group reset readers --topic a --to earliest --create")
		c.Produce("filler", 1000, 1000)
		fill := func() {
			for _, n := range c.Nodes {
				takeRest(n)
			}
		}
		freed := func(how string) {
			t.Helper()
			for _, n := range c.Nodes {
				c.Eventually(how+" frees space", func() bool { return freeBytes(n) > 1<<20 })
			}
		}

		fill()
		if c.TryProduce("filler", 20_000, 1000, 2*time.Second) == nil {
			t.Fatal("the disk is not full")
		}
		c.Nodes[0].Kill()
		startOnFullDisks(c.Nodes[0])
		fill()
		stopAll(c)
		fill()
		startOnFullDisks(c.Nodes...)
		c.ExpectAll("a", "b", "c", "filler")
		expect(c, c.Run("gregor consume a --group readers -n 10 | wc -l"), "10")

		fill()
		status := c.AwaitProblem("has a full disk")
		if _, ofLagging, lags := strings.Cut(status, "to catch up with"); lags {
			status = ofLagging
		}
		c.Run("%s", command(c, status, "gregor config set --topic=b"))
		for _, n := range c.Nodes {
			n.AwaitReady() // the remedy also makes room for what a follower lacks
		}
		freed("retention")
		fill()
		c.Run("gregor topic trim a --before 5000")
		freed("trimming")
		fill()
		c.Run("gregor topic trim one-segment --before latest")
		freed("trimming the active segment")
		fill()
		c.Run("gregor topic delete c")
		freed("deleting a topic")

		c.AwaitHealthy()
		c.Produce("a", 100, 1000)
		c.ExpectAll("filler")
		if lost := c.Lost("a"); len(lost) != 5000 || lost[4999].Offset != 4999 {
			t.Errorf("%d records of a are missing; want the 5000 that were trimmed", len(lost))
		}
	})
}

// A follower's backlog takes the space that a remedy frees.
func TestRemedyEndsTheFullDiskOfALaggingFollower(t *testing.T) {
	t.Parallel()
	c := startOnSmallDisks(t, 3, "--set", "log.retention.check.interval.ms=1000") // the remedy names this wait
	c.Run("gregor topic create large missed -c segment.bytes=1048576")
	c.Produce("large", 16_000, 1000)
	follower := c.Nodes[2]
	follower.Stop()
	takeRest(follower)
	c.Produce("missed", 9000, 1000)
	startOnFullDisks(follower)
	takeRest(follower)
	status := c.AwaitProblem("has a full disk")
	c.Run("%s", command(c, status, "gregor config set --topic=large"))
	follower.AwaitReady()
	c.AwaitHealthy()
	c.Produce("missed", 100, 1000)
	c.ExpectAll("missed")
}

func TestRemediesThatDeleteRecordsEndAFullDisk(t *testing.T) {
	t.Parallel()
	for remedy, policy := range map[string]string{"config set": "delete", "topic trim": "delete", "topic delete": "compact"} {
		t.Run(remedy, func(t *testing.T) {
			c := startOnSmallDisks(t, 1)
			c.Run("gregor topic create t -c segment.bytes=2000000 -c cleanup.policy=%s && gregor topic create other", policy)
			c.Run("head -c 20M /dev/urandom | base64 -w 1000 | nl -s : | gregor produce t --key-delimiter :")
			takeRest(c.Nodes[0])
			c.Run("%s", command(c, c.AwaitProblem("has a full disk"), "gregor "+remedy))
			c.AwaitHealthy()
			c.Produce("other", 100, 1000)
		})
	}
}

// Disks do not fill up at the same moment, so the leader has records that a follower cannot store.
func TestTrimFreesAFollowerThatIsBehind(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]int64{"inside its log": 15_000, "beyond its log": 22_000} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startOnSmallDisks(t, 3, "--set", "replica.lag.time.max.ms=2000")
			c.Run("gregor topic create t -c segment.bytes=2000000")
			c.Produce("t", 18_000, 1000)
			c.AwaitHealthy()
			takeRest(c.Nodes[2])
			c.Produce("t", 5000, 1000)
			takeRest(c.Nodes[2])
			c.AwaitProblem("has a full disk")

			c.Run("gregor topic trim t --before %d", before)
			c.AwaitHealthy()
			if lost := c.Lost("t"); len(lost) != int(before) || lost[before-1].Offset != before-1 {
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
			n := c.Add("--set", "offsets.topic.num.partitions=1", "--set", "share.coordinator.state.topic.num.partitions=1")
			if i > 0 {
				n.Flags = append(n.Flags, "--join", c.Nodes[0].Address)
			}
			n.Wrapper = []string{"prlimit", "--nofile=256:256"}
			n.Start()
		}
		c.AwaitHealthy()
		c.Run("gregor topic create t -p %d --timeout 60s", partitions)
		last := c.Nodes[size-1]
		c.Eventually("the node warns", func() bool { return strings.Contains(last.Process.Log(), "more partitions than file descriptors") })
		if size > 1 {
			last.Stop() // it will have to fetch from all partitions at once
		}
		c.Produce("t", 2*partitions, 10)
		if size > 1 {
			last.Start()
		}

		// This consumer's fetch reads every partition, and then waits for more.
		waiting := c.Client(kgo.ConsumeTopics("t"), kgo.FetchMinBytes(1<<20), kgo.FetchMaxWait(time.Minute))
		defer waiting.Close()
		c.ExpectAll("t")
		expect(c, c.Run("gregor consume t -e --timeout 60s | wc -l"), fmt.Sprint(2*partitions))
		for _, n := range c.Nodes {
			if status, body := n.Get("/healthz"); status != http.StatusOK {
				t.Errorf("/healthz: %s", body)
			}
		}

		c.Run("gregor config set --group queue share.auto.offset.reset=earliest")
		worker := c.Client(kgo.ConsumeTopics("t"), kgo.ShareGroup("queue"))
		defer worker.Close()
		var delivered atomic.Int64
		go func() {
			for fetches := worker.PollFetches(t.Context()); !fetches.IsClientClosed() && t.Context().Err() == nil; fetches = worker.PollFetches(t.Context()) {
				delivered.Add(int64(fetches.NumRecords()))
			}
		}()
		c.Eventually("a share group has read all records", func() bool { return delivered.Load() >= 2*partitions })
		c.AwaitHealthy()
	})
}

func TestDeniedPermissionNamesUserAndRemedy(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.Nodes[0]
	c.Run("gregor topic create t")
	c.Produce("t", 10, 10)
	n.Stop()
	c.Run("cp $(command -v gregor) . && chmod a+rx . .. gregor")
	n.Binary = "./gregor"
	n.Wrapper = []string{"setpriv", "--reuid=nobody", "--clear-groups", "--regid=65534"}
	for _, spoil := range []string{"true", "chown root %[1]s/logs/t-0 && chmod 700 %[1]s/logs/t-0"} {
		c.Run("cd %[1]s && "+spoil, n.Dir)
		n.Launch()
		message := command(c, n.AwaitExit(), "gregor:")
		if expect(c, message, "permission denied: the node runs as user nobody"); strings.Contains(message, "cleanly") {
			t.Errorf("misleading message: %s", message)
		}
		c.Run("%s", c.Find(message, "as root, run: (.*)"))
		n.Start()
		c.ExpectAll("t")
		n.Stop()
	}
}

func TestTimedTopicThatOnlyGrowsIsAProblem(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--set", "log.cleanup.policy=compact")
	c.Run("gregor topic create timers -c timed.delivery.enable=true && gregor topic create other")
	status := c.Run("gregor status")
	expect(c, status, "timers grows for ever")
	c.Run("%s", command(c, status, "gregor config set"))
	if status := c.Run("gregor status"); strings.Contains(status, "grows for ever") {
		t.Error("the remedy has not ended the problem")
	}
}
