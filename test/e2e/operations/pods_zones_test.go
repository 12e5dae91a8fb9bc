//go:build integration

package operations

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness/pods"
)

const (
	// podZones has a letter for the zone of each pod.
	podZones = "abcabc"
	// sixPods are the values for a release in those zones, which moves replicas without the usual delay.
	sixPods    = `nodes=6,config.auto\.replica\.rebalance\.delay\.ms=500,config.offsets\.topic\.num\.partitions=1`
	safeOrders = "gregor topic create orders -p 12 -r 3 -c min.insync.replicas=2"
)

// scheduleInZones labels the pods as Kubernetes 1.35 does.
func scheduleInZones(c *pods.Cluster) {
	for i, pod := range c.Pods {
		pod.Labels["topology.kubernetes.io/zone"] = podZones[i : i+1]
	}
}

// loseZone lets the pods of a zone vanish without closing their connections, checks that all partitions take writes, and
// brings the pods back.
func loseZone(c *pods.Cluster, zone byte) {
	c.Helper()
	awaitThreeRacks(c.Cluster, "orders", podZones)
	c.Eventually("the zone can fail", c.Succeeds("gregor cluster what-if --lose "+string(zone)))
	for i, pod := range c.Pods {
		if podZones[i] == zone {
			pod.Host.Detach()
			pod.Delete()
		}
	}
	c.Produce("orders", 120, 100)
	c.Start()
}

func TestSixPodsLoseEachZone(t *testing.T) {
	t.Parallel()
	c := pods.NewCluster(t, *binary, sixPods)
	scheduleInZones(c)
	c.Start()
	c.Run(safeOrders)
	stop := produceSteadily(c.Cluster, "orders", 20*time.Millisecond)
	for _, zone := range []byte("abc") {
		loseZone(c, zone)
	}
	stop()
	c.ExpectAll("orders")
}

// Tools that run "helm template" run the Jobs at every change, also before the installation and to repair an outage.
func TestShrinkJobBlocksOnlyWhatLosesPods(t *testing.T) {
	t.Parallel()
	c := pods.NewCluster(t, *binary, "nodes=2")
	_, err := c.RunHooks("pre-upgrade")
	c.Check(err)
	c.Start()
	for _, pod := range c.Pods {
		pod.Kill()
	}
	if out, err := c.RunHooks("pre-upgrade"); err != nil || !strings.Contains(out, "not checked") {
		t.Errorf("the same number of pods: %v\n%s", err, out)
	}
	if out, err := c.RunHooks("pre-rollback", "nodes=1"); err == nil {
		t.Errorf("the Job lets a pod go that it could not drain:\n%s", out)
	}
}
