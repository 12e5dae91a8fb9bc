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
	"testing"
)

// segments returns the node's segment files of the partition t-0.
func (n *node) segments() []string {
	files, err := filepath.Glob(filepath.Join(n.dir, "logs", "t-0", "*.log"))
	n.c.check(err)
	return files
}

func (c *cluster) flipByte(name string, position int64) {
	data, err := os.ReadFile(name)
	c.check(err)
	c.overwrite(name, position, string([]byte{^data[position]}))
}

// damages lists what can happen to the files of t-0, which has four segments. survive is the least number of its 3500
// records that are still intact afterwards.
var damages = map[string]struct {
	survive int
	apply   func(c *cluster, segments []string)
}{
	"all segments emptied":   {0, func(c *cluster, s []string) { c.run("truncate -s 0 %s", strings.Join(s, " ")) }},
	"directory removed":      {0, func(c *cluster, s []string) { c.check(os.RemoveAll(filepath.Dir(s[0]))) }},
	"first segment removed":  {2400, func(c *cluster, s []string) { c.run("rm %s.*", strings.TrimSuffix(s[0], ".log")) }},
	"middle segment removed": {2400, func(c *cluster, s []string) { c.run("rm %s.*", strings.TrimSuffix(s[1], ".log")) }},
	"old segment cut":        {2900, func(c *cluster, s []string) { c.check(os.Truncate(s[1], 500_000)) }},
	"byte flipped":           {3480, func(c *cluster, s []string) { c.flipByte(s[1], 300_000) }},
	"topic id unreadable": {3500, func(c *cluster, s []string) {
		c.overwrite(filepath.Join(filepath.Dir(s[0]), "partition.metadata"), 0, strings.Repeat("?", 30))
	}},
}

// TestDamageIsReportedAndRepaired damages one replica. With three nodes, the cluster must repair it without any client
// reading it. With one node, every channel must report the damage, and the printed command must save the rest.
func TestDamageIsReportedAndRepaired(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		notified := new(transcript)
		hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(notified, r.Body) }))
		defer hook.Close()
		c := startCluster(t, size, "--set", "log.scrub.interval.ms=200", "--set", "notify.webhook.url="+hook.URL, "--set", "notify.delay.ms=0")
		n := c.nodes[0]
		for name, damage := range damages {
			t.Log("damage:", name)
			clear(c.acked)
			c.run("gregor topic delete t --if-exists && gregor topic create t -c segment.bytes=1048576")
			c.produce("t", 3500, 1000)
			n.stop()
			damage.apply(c, n.segments())
			n.start()
			if size > 1 {
				c.awaitMetric(n, `gregor_replica_repairs_total{how="copied"} 1`)
				c.awaitHealthy()
				c.eventually("the old log is deleted", func() bool { return strings.Contains(c.run("gregor topic adopt"), "no logs") })
				c.run("gregor partition move t:0 --to 0 --wait") // only the repaired replica is left
				c.expectAll("t")
				continue
			}
			c.expectReported(n)
			c.eventually("the webhook is called", func() bool { return strings.Contains(notified.String(), "damaged records in t:0") })
			n.stop()
			if _, err := os.Stat(filepath.Join(n.dir, "logs", ".kafka_cleanshutdown")); err != nil {
				t.Errorf("%s: the damage has prevented a clean shutdown: %v", name, err)
			}
			n.start()
			c.repairAndCompare(damage.survive)
		}
	})
}

func (c *cluster) awaitMetric(n *node, line string) {
	c.Helper()
	c.eventually("the metrics have "+line, func() bool {
		_, metrics := n.get("/metrics?names=cluster")
		return strings.Contains(metrics, line)
	})
}

func (c *cluster) expectReported(n *node) {
	c.Helper()
	c.awaitProblem("Node 0 has damaged records in t:0")
	doctor, err := c.try("gregor doctor --data-dir " + n.dir)
	if c.expect(doctor, "gregor partition repair t:0"); err == nil {
		c.Error("gregor doctor has succeeded")
	}
	c.expect(c.run("gregor partition list --unhealthy -o json"), `"damage":`)
	if out, err := c.try("gregor partition elect t:0 --unclean"); err == nil || !strings.Contains(out, "partition repair t:0") {
		c.Error("an unclean election does not point to the remedy")
	}
	c.awaitMetric(n, `gregor_problems{kind="replica_damaged",severity="critical"} 1`)
	_, problems := n.get("/v1/problems")
	c.expect(problems, "replica_damaged")
}

// repairAndCompare runs the remedy, and checks that exactly the offsets that it reports are lost.
func (c *cluster) repairAndCompare(survive int) {
	c.Helper()
	status := c.awaitProblem("Node 0 has damaged records in t:0")
	plan := c.run("%s", c.command(status, "gregor partition repair t:0"))
	done := c.run("%s", c.command(status, "gregor partition repair --accept-loss"))
	reported := offsetsIn(done)
	if !slices.Equal(offsetsIn(plan), reported) {
		c.Errorf("the repair has lost other offsets than it had announced")
	}
	c.awaitHealthy()
	total := len(c.acked)
	c.expect(c.run("gregor consume t -e | wc -l"), fmt.Sprint(total-len(reported)))
	c.produce("t", 10, 10)
	c.nodes[0].kill()
	c.nodes[0].start()
	var lost []int64
	for _, at := range c.lost("t") {
		lost = append(lost, at.offset)
	}
	if !slices.Equal(lost, reported) || total-len(lost) < survive || len(c.acked) != total+10 {
		c.Errorf("%d records are lost and %d reported; %d must survive; %d offsets were given twice",
			len(lost), len(reported), survive, total+10-len(c.acked))
	}
	c.awaitHealthy()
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
		n := c.nodes[size-1]
		c.run("gregor topic create t -c segment.bytes=1048576")
		c.produce("t", 2500, 1000)
		old := n.segments()[0]
		intact, err := os.ReadFile(old)
		c.check(err)
		c.flipByte(old, 400_000)
		if size > 1 {
			c.awaitMetric(n, `gregor_replica_repairs_total{how="copied"} 1`)
			c.awaitHealthy()
			if copied, _ := os.ReadFile(old); !slices.Equal(copied, intact) {
				t.Error("the segment is not as it was")
			}
			c.expectAll("t")
			return
		}
		c.awaitProblem("consumers stop at the damage")
		c.produce("t", 10, 10)
		// A backup of the file ends the problem without a loss.
		n.stop()
		c.check(os.WriteFile(old, intact, 0o644))
		n.start()
		c.awaitHealthy()
		c.expectAll("t")
	})
}

// TestDamageAfterKillIsNotCutOffInSilence damages records that no checkpoint and no journal covers yet.
func TestDamageAfterKillIsNotCutOffInSilence(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(c *cluster, segments []string){
		"wrong bytes":     func(c *cluster, s []string) { c.overwrite(s[len(s)-1], 1000, "garbage!") },
		"zeros":           func(c *cluster, s []string) { c.overwrite(s[len(s)-1], 4096, string(make([]byte, 4096))) },
		"missing segment": func(c *cluster, s []string) { c.run("rm %s.*", strings.TrimSuffix(s[1], ".log")) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 1)
			n := c.nodes[0]
			c.run("gregor topic create t -c segment.bytes=1048576")
			c.produce("t", 19, 200_000)
			n.kill()
			c.run("rm -f %s/logs/*.journal", n.dir)
			damage(c, n.segments())
			n.start()
			c.repairAndCompare(14)
		})
	}
}

// TestDamageOnAllReplicasLosesNothing damages each replica at another place, so that no copy can replace the others.
func TestDamageOnAllReplicasLosesNothing(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "--set", "log.scrub.interval.ms=200")
	c.run("gregor topic create t -r 3 -c segment.bytes=1048576 -c min.insync.replicas=1")
	c.run("gregor partition move t:0 --to 0,1 --wait")
	c.produce("t", 3500, 1000)
	for i, n := range c.nodes[:2] {
		c.flipByte(n.segments()[i], 400_000)
	}
	c.awaitProblem("consumers stop at the damage")
	c.produce("t", 10, 10)
	status := c.awaitProblem("may be damaged elsewhere")
	c.run("%s", c.command(status, "gregor topic adopt --as"))
	c.run("%s", c.command(status, "gregor partition repair --accept-loss"))
	c.run("%s", c.command(c.awaitProblem("damaged records in t-damaged:0"), "gregor partition repair --accept-loss"))
	c.awaitHealthy()
	lost, other := c.lost("t"), c.read("t-damaged")
	for _, at := range lost {
		if value := c.acked[at]; other[position{"t-damaged", 0, at.offset}] != value {
			t.Fatalf("%v is lost, although one node had it", at)
		}
	}
	if len(lost) == 0 {
		t.Error("the repair has lost nothing")
	}
}
