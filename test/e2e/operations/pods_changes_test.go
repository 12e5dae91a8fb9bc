//go:build integration && platform

package operations

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/pods"
)

var binaryWithoutZones = flag.String("without-zones", "", "path of the binary for the chart without zones (default: that of -gregor)")

// replicaSets returns the nodes of each partition of the topic orders, in ascending order.
func replicaSets(c *pods.Cluster) map[int32]string {
	sets := map[int32]string{}
	awaitPartitions(c.Cluster, "orders", "the topic has its partitions", func(p kadm.PartitionDetail) bool {
		sets[p.Partition] = fmt.Sprint(slices.Sorted(slices.Values(p.Replicas)))
		return true
	})
	return sets
}

func TestChartUpgradeGainsRacks(t *testing.T) {
	t.Parallel()
	c := pods.NewCluster(t, *binary, sixPods)
	scheduleInZones(c)
	c.Chart = "testdata/chart-without-zones.tgz"
	c.Check(c.Upgrade())
	old, err := filepath.Abs(cmp.Or(*binaryWithoutZones, *binary))
	c.Check(err)
	for _, pod := range c.Pods {
		pod.Binary = old
	}
	c.Start()
	c.Run(safeOrders)
	awaitProblemKind(c.Cluster, "no_racks")
	stop := produceSteadily(c.Cluster, "orders", 20*time.Millisecond)
	awaitCopies(c.Cluster, "orders", 3)
	before := replicaSets(c)

	c.Chart = ""
	c.Check(c.Upgrade())
	c.Check(c.RollOut(c.Context(), harness.Patience, func(pod *pods.Pod) {
		pod.Binary = c.Binary
		if now := replicaSets(c); !maps.Equal(now, before) {
			t.Fatalf("before pod %s had a rack, the replicas moved from %v to %v", pod.Name, before, now)
		}
	}))
	awaitThreeRacks(c.Cluster, "orders", podZones)
	if maps.Equal(replicaSets(c), before) {
		t.Error("the replicas were in three zones by chance, so nothing had a reason to move early")
	}
	loseZone(c, 'a')
	stop()
	c.ExpectAll("orders")
}

// resize changes the number of pods as "helm upgrade" does.
func resize(c *pods.Cluster, size int) {
	c.Helper()
	values := fmt.Sprint("nodes=", size)
	_, err := c.RunHooks("pre-upgrade", values)
	c.Check(err)
	c.Check(c.Upgrade(values))
	c.Check(c.StartAll())
	_, err = c.RunHooks("post-upgrade")
	c.Check(err)
}

func TestSixPodsShrinkToThreeAndGrowAgain(t *testing.T) {
	t.Parallel()
	c := pods.NewCluster(t, *binary, sixPods, "security.enabled=true")
	scheduleInZones(c)
	c.Start()
	c.Run(safeOrders)
	c.Run("gregor topic create single -p 6 -r 1 && gregor topic create deleted -p 6 -r 1")
	c.Produce("single", 60, 100)
	c.Produce("deleted", 60, 100)
	undo := c.Find(c.Run("gregor topic delete deleted --yes"), `gregor trash restore \w+`)
	stop := produceSteadily(c.Cluster, "orders", 20*time.Millisecond)

	expectRefusal := func(values, words string) {
		t.Helper()
		if out, err := c.RunHooks("pre-upgrade", values); err == nil || !strings.Contains(out, words) {
			t.Fatalf("%s: got %v, want a refusal with %q:\n%s", values, err, words, out)
		}
	}
	expectRefusal("nodes=3", "the trash needs these nodes")
	c.Run("%s && gregor trash empty --yes", undo)
	expectRefusal("nodes=2", "too few other nodes")
	resize(c, 3)
	c.AwaitHealthy()
	if nodes := c.Run("gregor cluster describe -o json | jq -c '[.brokers[].id]'"); nodes != "[0,1,2]\n" {
		t.Errorf("the cluster has the nodes %s", nodes)
	}
	c.ExpectAll("single", "deleted")

	// The new pods get the old volumes. As under a kubelet, they start again after they have learnt of their removal.
	resize(c, 6)
	c.Eventually("all pods are back", func() bool {
		c.Check(c.StartAll())
		return !slices.ContainsFunc(c.Pods, func(pod *pods.Pod) bool { return pod.Ready() != nil })
	})
	c.Eventually("the last pod has replicas again", c.Succeeds("ls "+c.Pods[5].Volume+"/logs | grep '^orders-'"))
	stop()
	c.ExpectAll("orders", "single", "deleted")
}
