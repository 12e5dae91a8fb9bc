//go:build integration

package operations

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/pods"
)

// startPodsWithOrders starts three pods with a topic that needs two of them.
func startPodsWithOrders(t *testing.T, values ...string) *pods.Cluster {
	c := pods.StartCluster(t, *binary, values...)
	c.Run("gregor topic create orders -p 3 -r 3 -c min.insync.replicas=2")
	c.Produce("orders", 30, 10)
	return c
}

func awaitNotReady(c *pods.Cluster, pod *pods.Pod, reason string) {
	c.Helper()
	c.Eventually(pod.Name+" is not ready: "+reason, func() bool {
		err := pod.Ready()
		return err != nil && strings.Contains(err.Error(), reason)
	})
	c.Check(pod.Alive())
}

func TestCutOffPodDoesNotCountTowardsTheBudget(t *testing.T) {
	t.Parallel()
	for name, input := range map[string]struct {
		values string
		cut    int
	}{
		"the controller": {"security.enabled=true", 0},
		"an observer":    {`config.controller\.quorum\.voters\.max=1`, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startPodsWithOrders(t, input.values)
			cut, evicted := c.Pods[input.cut], c.Pods[2]
			cut.CutOff()
			awaitNotReady(c, cut, "cut off")
			c.Eventually("only the cut-off pod may be evicted", func() bool { return c.MayEvict(cut) })
			if c.MayEvict(evicted) {
				t.Error("the budget allows the eviction of a second pod")
			}
			if slices.Contains(c.Endpoints("gregor-ready"), cut) {
				t.Error("the Service of the ready pods has the cut-off pod")
			}

			c.Heal()
			c.Eventually("the budget allows the eviction", func() bool { return c.MayEvict(evicted) })
			c.Check(evicted.Stop())
			c.Produce("orders", 30, 10)
			c.ExpectAll("orders")
		})
	}
}

func TestPodThatFallsBehindIsNotReady(t *testing.T) {
	t.Parallel()
	c := startPodsWithOrders(t, `config.replica\.lag\.time\.max\.ms=2000`, `config.controller\.quorum\.voters\.max=1`)
	c.Network.Cut(c.Pods[1].Host, c.Pods[2].Host) // both still reach the controller
	c.Produce("orders", 30, 10)
	awaitNotReady(c, c.Pods[2], "catching up")
	c.AwaitReady(c.Pods[0])
	c.Heal()
	c.AwaitReady(c.Pods...)
}

func TestNodeWithHungDiskIsNotReady(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.Run("gregor topic create orders -p 3 -r 3")
	hung := c.Nodes[1]
	end := hung.Hang(harness.Syncs + "," + harness.Writes)
	c.Produce("orders", 30, 10)
	c.Eventually("the node is not ready", func() bool {
		status, body := hung.Get("/readyz")
		return status == http.StatusServiceUnavailable && strings.Contains(body, "hangs")
	})
	if status, body := hung.Get("/livez"); status != http.StatusOK {
		t.Errorf("the liveness probe fails: %s", body)
	}
	c.Nodes[0].AwaitReady()
	end()
	hung.AwaitReady()
}

func TestLostQuorumStaysReachable(t *testing.T) {
	t.Parallel()
	c := startPodsWithOrders(t)
	survivor, lost := c.Pods[2], c.Pods[:2]
	for _, pod := range lost {
		pod.Isolate()
		pod.Kill()
	}
	awaitNotReady(c, survivor, "cut off") // it cannot tell that the others have failed
	if !slices.Contains(c.Endpoints("gregor"), survivor) {
		t.Error("the Service does not have the survivor")
	}
	c.Find(c.Run("! gregor status"), "no controller")
	c.Eventually("the console has the problem", func() bool {
		_, problems := survivor.Get("/v1/problems")
		return strings.Contains(problems, "no controller")
	})

	for _, pod := range lost {
		pod.Delete()
	}
	c.AwaitReady(survivor)
	survivor.Delete()
	c.Heal()
	c.Start() // a cold start
	c.ExpectAll("orders")
}

func TestPodsStayReadyWhileReplicasMove(t *testing.T) {
	t.Parallel()
	c := pods.StartCluster(t, *binary, "nodes=2", `config.replica\.move\.bytes\.per\.second=1024`)
	c.Run("gregor topic create orders -p 2 -r 1")
	c.Produce("orders", 2000, 10_000)
	isMoving := c.Succeeds(`gregor topic describe orders -o json | jq -e 'any(.[0].partition_list[]; .replicas | length == 2)'`)
	c.Eventually("a replica is moving", func() bool {
		_, _ = c.Try("timeout 2 gregor cluster drain 1") // the cluster goes on with it, if the command got that far
		return isMoving()
	})
	c.Check(c.RollOut(c.Context(), harness.Patience, nil))
	if !isMoving() {
		t.Error("the update has waited for the move")
	}
}

// The update repairs the broken pods, but the controller replaces the others first if they have higher numbers.
func TestUpdateGoesThroughWithBrokenPods(t *testing.T) {
	t.Parallel()
	for name, input := range map[string]struct {
		values string
		broken []int
	}{
		"the first pod":  {"security.enabled=true", []int{0}},
		"the middle pod": {"security.enabled=false", []int{1}},
		"the last two":   {"security.enabled=false", []int{1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startPodsWithOrders(t, input.values)
			for _, index := range input.broken {
				pod := c.Pods[index]
				pod.Kill()
				pod.Flags = []string{"--no-such-flag"}
				c.Check(pod.Start())
			}
			c.Check(c.Upgrade("createCluster=false"))
			c.Check(c.RollOut(c.Context(), harness.Patience, func(pod *pods.Pod) { pod.Flags = nil }))
			c.AwaitHealthy()
			c.ExpectAll("orders")
		})
	}
}
