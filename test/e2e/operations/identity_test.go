//go:build integration

package operations

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/pods"
)

const wrongNodeWarning = "the wrong node answers at an address"

// openAndSecure runs a test twice, in parallel with other tests. The second argument is for the chart.
func openAndSecure(t *testing.T, test func(t *testing.T, security string)) {
	t.Parallel()
	for _, security := range []string{"security.enabled=false", "security.enabled=true"} {
		t.Run(security, func(t *testing.T) {
			t.Parallel()
			test(t, security)
		})
	}
}

// awaitLog waits until a pod has logged the words. It ends the test if the pod exits.
func awaitLog(c *pods.Cluster, pod *pods.Pod, words string) {
	c.Helper()
	logged := func() bool { return strings.Contains(pod.Process.Log(), words) }
	c.Check(pod.Process.Await(c.Context(), harness.Patience, harness.Until(fmt.Sprintf("%s logs %q", pod.Name, words), logged)))
}

func clusterOf(c *pods.Cluster, pod *pods.Pod) string {
	c.Helper()
	return c.Find(c.Run("cat %s/metadata/identity", pod.Volume), `cluster (\S+)`)
}

// expectOneCluster fails the test unless all pods run, and belong to the same cluster.
func expectOneCluster(c *pods.Cluster) {
	c.Helper()
	ids := map[string]bool{}
	for _, pod := range c.Pods {
		c.Check(pod.Alive())
		ids[clusterOf(c, pod)] = true
	}
	if len(ids) != 1 {
		c.Fatalf("the pods belong to the clusters %v", ids)
	}
}

func TestFirstPodLosesItsVolumeWhileTheOthersAreSilent(t *testing.T) {
	openAndSecure(t, func(t *testing.T, security string) {
		c := pods.StartCluster(t, *binary, security)
		c.Run("gregor topic create t -p 3 -r 3 -c min.insync.replicas=2")
		c.Produce("t", 30, 10)
		first := c.Pods[0]
		c.Check(first.LoseVolume())
		first.Isolate()
		c.Check(first.Start())
		awaitLog(c, first, "start this node with --cluster-size 1")
		c.Check(first.Alive()) // or Kubernetes would restart it
		if first.Ready() == nil {
			t.Fatal("a pod without a cluster is ready")
		}
		c.Heal()
		c.Start()
		expectOneCluster(c)
		c.Produce("t", 30, 10)
		c.ExpectAll("t")
	})
}

// Most pods are empty, and the one that has the records is down.
func TestEmptyPodsWaitForTheLastOne(t *testing.T) {
	t.Parallel()
	c := pods.NewCluster(t, *binary, "nodes=5", "security.enabled=true")
	for _, pod := range c.Pods[:4] {
		c.Check(pod.Start())
	}
	awaitLog(c, c.Pods[0], `no_answer="`+c.Pods[4].KafkaAddress())
	c.Check(c.Pods[1].Alive())
	c.Start()
	expectOneCluster(c)
}

func TestOverrideCreatesAClusterWithoutTheOthers(t *testing.T) {
	t.Parallel()
	c := pods.NewCluster(t, *binary)
	first := c.Pods[0]
	c.Check(first.Start())
	awaitLog(c, first, "start this node with")
	first.Flags = strings.Fields(c.Find(first.Process.Log(), `start this node with (--cluster-size \d)`))
	first.Kill()
	c.Check(first.Start())
	c.AwaitReady(first)
	c.Start()
	expectOneCluster(c)
}

func TestPodsSwapAddressesWhileNamesAreStale(t *testing.T) {
	openAndSecure(t, func(t *testing.T, security string) {
		c := pods.StartCluster(t, *binary, security)
		c.Run("gregor topic create t -p 3 -r 3 -c min.insync.replicas=2")
		for _, moved := range [][]*pods.Pod{c.Pods, c.Pods[1:]} {
			c.Produce("t", 30, 10)
			c.DNS.Freeze()
			c.Check(pods.Swap(moved...))
			c.Check(c.StartAll())
			c.Eventually("a pod has reached a wrong node", func() bool {
				log := moved[0].Process.Log()
				return strings.Contains(log, wrongNodeWarning) || strings.Contains(log, "instead of node")
			})
			c.Heal()
			c.Start()
		}
		c.Produce("t", 30, 10)
		c.ExpectAll("t")
	})
}

func TestNewReleaseGetsAnAddressThatAnotherStillDials(t *testing.T) {
	openAndSecure(t, func(t *testing.T, security string) {
		a := pods.StartCluster(t, *binary, security)
		b := a.NewNeighbour("gregor-b", security, "nodes=1")
		a.DNS.Freeze()
		address := a.Pods[2].Host.Address()
		a.Pods[2].Delete()
		b.Check(b.Pods[0].Move(address))
		b.DNS.Pin(b.Pods[0].DNSName, address)
		b.Check(b.StartAll())
		b.AwaitReady(b.Pods...)
		neighbour := "node 0 of cluster " + clusterOf(b, b.Pods[0])
		a.Eventually("a pod has reached the neighbour", func() bool {
			return strings.Contains(a.Pods[0].Process.Log()+a.Pods[1].Process.Log(), neighbour)
		})
		if status := a.AwaitProblem("Node 2 is down"); strings.Contains(status, "second cluster") {
			t.Errorf("the status blames the neighbour:\n%s", status)
		}
		a.Heal()
		a.Start()
		b.Check(b.Pods[0].Ready())
		b.AwaitHealthy()
	})
}

func TestNewPodDoesNotJoinTheReleaseAtAStaleName(t *testing.T) {
	openAndSecure(t, func(t *testing.T, security string) {
		a := pods.StartCluster(t, *binary, security, "nodes=1")
		b := a.NewNeighbour("gregor-b", security, "nodes=1")
		b.Start()
		b.Check(b.Upgrade("nodes=2", "createCluster=false"))
		b.DNS.Pin(b.Pods[0].DNSName, a.Pods[0].Host.Address())
		b.Check(b.Pods[1].Start())
		awaitLog(b, b.Pods[1], "reached a node")
		b.Heal()

		// The third seed is not one of the release's pods, so no metadata says who belongs there.
		b.DNS.Pin(strings.Replace(b.Pods[0].DNSName, "-0.", "-2.", 1), a.Pods[0].Host.Address())
		b.Start()
		b.Pods[1].Kill()
		b.Start()
		expectOneCluster(b)
		a.Run("gregor cluster describe -o json | jq -e '.brokers | length == 1'")
	})
}

func TestCertificateFromAFastClockIsReplaced(t *testing.T) {
	t.Parallel()
	c := pods.NewCluster(t, *skewedBinary, "security.enabled=true")
	moved := c.Pods[1]
	clock := c.OwnClock(moved)
	c.Start()
	moved.Delete()
	clock.Shift(48 * time.Hour)
	c.Check(moved.Start()) // at a new address, for which it issues a certificate
	awaitLog(c, moved, "still starting")
	c.Find(moved.Process.Log(), "still starting.*rejects this node's certificate.*compare their clocks")
	if strings.Contains(moved.Process.Log(), "cluster recover") {
		t.Error("a node that is refused advises a recovery")
	}
	clock.Shift(0)
	c.Start()
}

func TestClusterCreatedByAFastClockOutlastsItsCorrection(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t, *skewedBinary)
	n := c.Add("--secure")
	clock := n.OwnClock()
	clock.Shift(48 * time.Hour)
	n.Launch()
	c.Eventually("the node serves", func() bool { return strings.Contains(n.Process.Log(), "serving") })
	n.Stop()
	clock.Shift(0)
	n.Start()
	c.Run("GREGOR_CLIENT=%s/secrets/admin.properties gregor topic create t", n.Dir)
}

func TestCommandsPassOverASilentBootstrapAddress(t *testing.T) {
	t.Parallel()
	c := pods.StartCluster(t, *binary, "security.enabled=true")
	c.Run("gregor topic create t -p 1 -r 3")
	c.Pods[0].Isolate()
	c.Eventually("node 0 is fenced", c.Succeeds("gregor cluster describe -o json -b "+c.Pods[1].KafkaAddress()+
		" | jq -e '[.brokers[] | select(.fenced)] | length == 1'"))
	// A client that keeps coming back to the first address uses up the timeout of this command.
	status, _ := c.Try("gregor status")
	c.Find(status, "Node 0 is down")
	c.Find(c.Run("echo hello | gregor produce t && gregor topic list && gregor consume t -e"), "hello")
	if _, err := c.Try("gregor health --timeout 1s"); err == nil {
		t.Error("another node has answered the health check of the first")
	}
}

func TestNodeThatMissedARotationSaysSo(t *testing.T) {
	t.Parallel()
	for name, stopsFirst := range map[string]bool{"whole": true, "switch": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newSecureCluster(t, 3)
			absent := c.Nodes[2]
			if !stopsFirst {
				c.Run(rotate)
				c.Eventually("the node trusts both authorities", c.Succeeds("cmp data-0/secrets/ca.pem data-2/secrets/ca.pem"))
			}
			absent.Stop()
			c.Run("%s && %[1]s --switch --without 2 && %[1]s --finish --without 2", rotate)
			message := absent.Refuses()
			c.Find(message, "node 2 has missed a replacement of the certificate authority.*--join INVITATION")
			status := c.AwaitProblem("replaced its certificate authority while it was down")
			if strings.Contains(message+status, "cluster recover") || strings.Contains(status, "Start the node again") {
				t.Error("the advice does not work")
			}
			absent.Start("--join", c.Find(c.Run("%s", c.Find(status, "gregor cluster invite")), `--join (\S+)`))
			c.AwaitHealthy()
		})
	}
}
