//go:build integration

package operations

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/harness/pods"
)

// A fault that has no effect would let every test of pods pass.
func TestPlatformFaultsTakeEffect(t *testing.T) {
	t.Parallel()
	a := pods.NewCluster(t, *binary, "nodes=1")
	b := a.NewNeighbour("gregor-b", "nodes=1")
	a.Check(b.StartAll())
	a.Start()
	b.Start()
	a.Run("gregor topic create of-a")
	expectUnreachable := func(fault string) {
		t.Helper()
		if _, err := a.Try("gregor topic list --timeout 1s"); err == nil {
			t.Errorf("%s: a client has reached a node", fault)
		}
	}

	a.Pods[0].Isolate()
	expectUnreachable("isolated")
	a.Check(a.Pods[0].Alive())
	a.Heal()
	a.DNS.Silence()
	expectUnreachable("no DNS")
	a.Heal()

	a.DNS.Freeze()
	a.Check(pods.Swap(a.Pods[0], b.Pods[0]))
	for _, c := range []*pods.Cluster{a, b} {
		c.Check(c.StartAll())
		c.AwaitReady(c.Pods...)
	}
	name, _, _ := strings.Cut(a.Seeds[0], ":")
	resolvesTo := func(pod *pods.Pod) {
		t.Helper()
		if out := a.Run("getent ahostsv4 %s", name); !strings.HasPrefix(out, pod.Host.Address().String()+" ") {
			t.Errorf("%s does not resolve to the address of pod %s", name, pod.Name)
		}
	}
	resolvesTo(b.Pods[0])
	a.Heal()
	resolvesTo(a.Pods[0])
	a.Run("gregor topic describe of-a")

	a.Check(a.Pods[0].LoseVolume())
	a.Start()
	if out := a.Run("gregor topic list"); strings.Contains(out, "of-a") {
		t.Error("a topic has survived the loss of the only volume")
	}
}
