//go:build integration

package operations

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
)

// segments returns the node's segment files of the partition t-0.
func segments(n *node) []string {
	files, err := filepath.Glob(filepath.Join(n.Dir, "logs", "t-0", "*.log"))
	n.Cluster.Check(err)
	return files
}

func flipByte(c *cluster, name string, position int64) {
	data, err := os.ReadFile(name)
	c.Check(err)
	overwrite(c, name, position, string([]byte{^data[position]}))
}

// damages lists what can happen to the files of t-0, which has four segments. survive is the least number of its 3500
// records that are still intact afterwards.
var damages = map[string]struct {
	survive int
	apply   func(c *cluster, segments []string)
}{
	"all segments emptied":   {0, func(c *cluster, s []string) { c.Run("truncate -s 0 %s", strings.Join(s, " ")) }},
	"directory removed":      {0, func(c *cluster, s []string) { c.Check(os.RemoveAll(filepath.Dir(s[0]))) }},
	"first segment removed":  {2400, func(c *cluster, s []string) { c.Run("rm %s.*", strings.TrimSuffix(s[0], ".log")) }},
	"middle segment removed": {2400, func(c *cluster, s []string) { c.Run("rm %s.*", strings.TrimSuffix(s[1], ".log")) }},
	"old segment cut":        {2900, func(c *cluster, s []string) { c.Check(os.Truncate(s[1], 500_000)) }},
	"byte flipped":           {3480, func(c *cluster, s []string) { flipByte(c, s[1], 300_000) }},
	"topic id unreadable": {3500, func(c *cluster, s []string) {
		overwrite(c, filepath.Join(filepath.Dir(s[0]), "partition.metadata"), 0, strings.Repeat("?", 30))
	}},
}

// TestDamageIsReportedAndRepaired damages one replica. With three nodes, the cluster must repair it without any client
// reading it. With one node, every channel must report the damage, and the printed command must save the rest.
func TestDamageIsReportedAndRepaired(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		var notified atomic.Bool
		hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body) // a short body does not count
			if strings.Contains(string(body), "corrupt records in t:0") {
				notified.Store(true)
			}
		}))
		defer hook.Close()
		c := startCluster(t, size, "--set", "log.scrub.interval.ms=200", "--set", "notify.webhook.url="+hook.URL, "--set", "notify.delay.ms=0")
		n := c.Nodes[0]
		for name, damage := range damages {
			t.Log("damage:", name)
			clear(c.Acked)
			c.Run("gregor topic delete t --if-exists && gregor topic create t -c segment.bytes=1048576")
			c.Produce("t", 3500, 1000)
			n.Stop()
			damage.apply(c, segments(n))
			n.Start()
			if size > 1 {
				awaitMetric(c, n, `gregor_replica_repairs_total{how="copied"} 1`)
				c.AwaitHealthy()
				c.Eventually("the old log is deleted", func() bool { return strings.Contains(c.Run("gregor topic adopt"), "no logs") })
				c.Run("gregor partition move t:0 --to 0 --wait") // only the repaired replica is left
				c.ExpectAll("t")
				continue
			}
			expectReported(c, n)
			c.Eventually("the webhook is called", notified.Load)
			n.Stop()
			if _, err := os.Stat(filepath.Join(n.Dir, "logs", ".kafka_cleanshutdown")); err != nil {
				t.Errorf("%s: the damage has prevented a clean shutdown: %v", name, err)
			}
			n.Start()
			repairAndCompare(c, damage.survive)
		}
	})
}

func TestOneRemedyRepairsAllDamagedPartitions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.Nodes[0]
	c.Run("gregor topic create t u -p 32")
	c.Produce("t", 320, 10)
	c.Produce("u", 320, 10)
	n.Stop()
	c.Run("truncate -s 0 %s/logs/[tu]-*/*.log", n.Dir)
	n.Start()
	status := c.AwaitProblem("and 61 more")
	c.Run("%s", command(c, status, "gregor partition repair"))
	c.Run("%s", command(c, status, "gregor partition repair --accept-loss"))
	c.AwaitHealthy()
}

func awaitMetric(c *cluster, n *node, line string) {
	c.Helper()
	c.Eventually("the metrics have "+line, func() bool {
		_, metrics := n.Get("/metrics?names=cluster")
		return strings.Contains(metrics, line)
	})
}

func expectReported(c *cluster, n *node) {
	c.Helper()
	c.AwaitProblem("Node 0 has corrupt records in t:0")
	doctor, err := c.Try("gregor doctor --data-dir " + n.Dir)
	if expect(c, doctor, "gregor partition repair t:0"); err == nil {
		c.Error("gregor doctor has succeeded")
	}
	expect(c, c.Run("gregor partition list --unhealthy -o json"), `"damage":`)
	if out, err := c.Try("gregor partition elect t:0 --unclean"); err == nil || !strings.Contains(out, "partition repair t:0") {
		c.Error("an unclean election does not point to the remedy")
	}
	awaitMetric(c, n, `gregor_problems{kind="replica_damaged",severity="critical"} 1`)
	_, problems := n.Get("/v1/problems")
	expect(c, problems, "replica_damaged")
}

// repairAndCompare runs the remedy, and checks that exactly the offsets that it reports are lost.
func repairAndCompare(c *cluster, survive int) {
	c.Helper()
	status := c.AwaitProblem("Node 0 has corrupt records in t:0")
	plan := c.Run("%s", command(c, status, "gregor partition repair t:0"))
	done := c.Run("%s", command(c, status, "gregor partition repair --accept-loss"))
	reported := offsetsIn(done)
	if !slices.Equal(offsetsIn(plan), reported) {
		c.Errorf("the repair has lost other offsets than it had announced")
	}
	c.AwaitHealthy()
	total := len(c.Acked)
	expect(c, c.Run("gregor consume t -e | wc -l"), fmt.Sprint(total-len(reported)))
	c.Produce("t", 10, 10)
	c.Nodes[0].Kill()
	c.Nodes[0].Start()
	var lost []int64
	for _, at := range c.Lost("t") {
		lost = append(lost, at.Offset)
	}
	if !slices.Equal(lost, reported) || total-len(lost) < survive || len(c.Acked) != total+10 {
		c.Errorf("%d records are lost and %d reported; %d must survive; %d offsets were given twice",
			len(lost), len(reported), survive, total+10-len(c.Acked))
	}
	c.AwaitHealthy()
}

func offsetsIn(report string) (offsets []int64) {
	for _, match := range regexp.MustCompile(`(?:loses|lost): offsets (\d+) to (\d+)`).FindAllStringSubmatch(report, -1) {
		first, _ := strconv.ParseInt(match[1], 10, 64)
		last, _ := strconv.ParseInt(match[2], 10, 64)
		for offset := first; offset <= last; offset++ {
			offsets = append(offsets, offset)
		}
	}
	return offsets
}

// TestScrubberFindsDamageWhileRunning flips a byte under a running node with the default settings.
func TestScrubberFindsDamageWhileRunning(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		c := startCluster(t, size)
		n := c.Nodes[size-1]
		c.Run("gregor topic create t -c segment.bytes=1048576")
		c.Produce("t", 2500, 1000)
		old := segments(n)[0]
		intact, err := os.ReadFile(old)
		c.Check(err)
		flipByte(c, old, 400_000)
		if size > 1 {
			awaitMetric(c, n, `gregor_replica_repairs_total{how="copied"} 1`)
			c.AwaitHealthy()
			if copied, _ := os.ReadFile(old); !slices.Equal(copied, intact) {
				t.Error("the segment is not as it was")
			}
			c.ExpectAll("t")
			return
		}
		c.AwaitProblem("consumers stop at the corruption")
		c.Produce("t", 10, 10)
		// A backup of the file ends the problem without a loss.
		n.Stop()
		c.Check(os.WriteFile(old, intact, 0o644))
		n.Start()
		c.AwaitHealthy()
		c.ExpectAll("t")
	})
}

// TestDamageAfterKillIsNotCutOffInSilence damages records that no checkpoint and no journal covers yet.
func TestDamageAfterKillIsNotCutOffInSilence(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(c *cluster, segments []string){
		"wrong bytes":     func(c *cluster, s []string) { overwrite(c, s[len(s)-1], 1000, "garbage!") },
		"zeros":           func(c *cluster, s []string) { overwrite(c, s[len(s)-1], 4096, string(make([]byte, 4096))) },
		"missing segment": func(c *cluster, s []string) { c.Run("rm %s.*", strings.TrimSuffix(s[1], ".log")) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 1)
			n := c.Nodes[0]
			c.Run("gregor topic create t -c segment.bytes=1048576")
			c.Produce("t", 19, 200_000)
			n.Kill()
			c.Run("rm -f %s/logs/*.journal", n.Dir)
			damage(c, segments(n))
			n.Start()
			repairAndCompare(c, 14)
		})
	}
}

// TestDamageOnAllReplicasLosesNothing damages each replica at another place, so that no copy can replace the others.
func TestDamageOnAllReplicasLosesNothing(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "--set", "log.scrub.interval.ms=200")
	c.Run("gregor topic create t -r 3 -c segment.bytes=1048576 -c min.insync.replicas=1")
	c.Run("gregor partition move t:0 --to 0,1 --wait")
	c.Produce("t", 3500, 1000)
	for i, n := range c.Nodes[:2] {
		flipByte(c, segments(n)[i], 400_000)
	}
	c.AwaitProblem("consumers stop at the corruption")
	c.Produce("t", 10, 10)
	status := c.AwaitProblem("may be corrupt elsewhere")
	c.Run("%s", command(c, status, "gregor topic adopt --as"))
	c.Run("%s", command(c, status, "gregor partition repair --accept-loss"))
	c.Run("%s", command(c, c.AwaitProblem("corrupt records in t-damaged:0"), "gregor partition repair --accept-loss"))
	c.AwaitHealthy()
	lost, other := c.Lost("t"), c.Read("t-damaged")
	for _, at := range lost {
		if value := c.Acked[at]; other[position{Topic: "t-damaged", Offset: at.Offset}] != value {
			t.Fatalf("%v is lost, although one node had it", at)
		}
	}
	if len(lost) == 0 {
		t.Error("the repair has lost nothing")
	}
}
