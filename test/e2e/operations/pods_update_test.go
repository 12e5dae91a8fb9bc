//go:build integration

package operations

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

func TestUpdateOutlastsCachedNames(t *testing.T) {
	t.Parallel()
	const cached = 30 * time.Second
	c := startPodsWithOrders(t)
	stop := produceSteadily(c.Cluster, "orders", 20*time.Millisecond)
	if c.ReadinessDelay() <= cached {
		t.Fatalf("the next pod may stop after %v", c.ReadinessDelay())
	}
	for _, pod := range slices.Backward(c.Pods) {
		c.DNS.Freeze()
		c.Check(pod.Stop())
		pod.Delete()
		c.Check(pod.Start())
		time.AfterFunc(cached, c.DNS.Heal)
		time.Sleep(c.ReadinessDelay())
		c.Check(pod.Process.Await(c.Context(), harness.Patience, pod.Ready))
	}
	t.Logf("the slowest write took %v", slices.Max(stop()))
	c.ExpectAll("orders")
}

func TestUpdateThatWouldLoseTheQuorumIsRefused(t *testing.T) {
	t.Parallel()
	for down, isRefused := range map[int]bool{0: true, 2: false} {
		c := startPodsWithOrders(t)
		c.Pods[down].Kill()
		c.AwaitProblem(fmt.Sprintf("Node %d is down", down))
		if out, err := c.RunHooks("pre-upgrade"); (err != nil) != isRefused || strings.Contains(out, "allowQuorumLoss=true") != isRefused {
			t.Errorf("without pod %d: %v\n%s", down, err, out)
		}
		_, err := c.RunHooks("pre-upgrade", "allowQuorumLoss=true")
		c.Check(err)
	}
}
