package main

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/gregorhq/gregor/test/harness/pods"
)

var (
	podFaults = []string{"move", "swap", "vanish", "no-dns", "lose-volume"}
	// unmountingFaults do not work with pods, whose mount namespaces keep each other's disks mounted.
	unmountingFaults = []string{"power", "power-all", "eio", "flip"}
)

func (i *injector) injectPodFault(ctx context.Context, kind string) error {
	defer i.pods.Heal()
	switch kind {
	case "move":
		return i.movePods(ctx)
	case "swap":
		return i.swapPods(ctx)
	case "vanish":
		return i.vanishPod(ctx)
	case "no-dns":
		i.logf("silence the name server")
		i.pods.DNS.Silence()
		return i.addProcessFault(ctx)
	default:
		return i.loseVolume(ctx)
	}
}

// killSome kills at least the given number of random nodes, and returns their ids and pods.
func (i *injector) killSome(least int) (ids []int, killed []*pods.Pod) {
	all := i.rand.Perm(len(i.cluster.nodes))
	ids = all[:least+i.rand.IntN(len(all)-least+1)]
	for _, id := range ids {
		i.cluster.kill(i.cluster.nodes[id])
		killed = append(killed, i.pods.Pods[id])
	}
	return ids, killed
}

// startUnderFault starts all nodes, and returns when the active fault has lasted for some more seconds.
func (i *injector) startUnderFault(ctx context.Context) error {
	err := i.cluster.startAll()
	i.wait(ctx, time.Second, 10*time.Second)
	return err
}

// movePods starts pods at new addresses, while their names still have the old ones.
func (i *injector) movePods(ctx context.Context) error {
	i.pods.DNS.Freeze()
	ids, killed := i.killSome(1)
	i.logf("move the pods %v to new addresses, with stale names", slices.Sorted(slices.Values(ids)))
	for _, pod := range killed {
		pod.Delete()
	}
	return i.startUnderFault(ctx)
}

// swapPods starts pods at each other's addresses, while their names still have the old ones.
func (i *injector) swapPods(ctx context.Context) error {
	i.pods.DNS.Freeze()
	ids, killed := i.killSome(2)
	i.logf("give each of the pods %v the address of the next, with stale names", ids)
	if err := pods.Swap(killed...); err != nil {
		return err
	}
	return i.startUnderFault(ctx)
}

// vanishPod ends a pod without closing its connections, as the loss of its machine does, and starts it elsewhere.
func (i *injector) vanishPod(ctx context.Context) error {
	n := i.randomNode()
	i.logf("pod %d vanishes, and returns at a new address", n.id)
	i.pods.Pods[n.id].Isolate()
	i.cluster.kill(n)
	i.wait(ctx, time.Second, 10*time.Second)
	i.pods.Pods[n.id].Delete()
	i.pods.Heal()
	return i.cluster.start(n, true)
}

// loseVolume starts a pod with an empty volume while it cannot reach the others. Most often that is pod 0, which may
// create a cluster. All replicas must be in sync first, because otherwise the other nodes may lack acknowledged records.
func (i *injector) loseVolume(ctx context.Context) error {
	n := []*node{i.cluster.nodes[0], i.randomNode()}[i.rand.IntN(2)]
	if err := i.waitInSync(ctx, 30*time.Second); err != nil {
		i.logf("pod %d keeps its volume: %v", n.id, err)
		return nil
	}
	pod := i.pods.Pods[n.id]
	i.cluster.kill(n)
	pod.Delete()
	if err := os.RemoveAll(n.Dir); err != nil {
		return err
	}
	switch i.rand.IntN(3) {
	case 0:
		i.logf("pod %d loses its volume, and starts without a network", n.id)
		pod.Isolate()
	case 1:
		i.logf("pod %d loses its volume, and starts without a name server", n.id)
		i.pods.Network.Cut(pod.Host, i.pods.DNS.Host)
	case 2:
		i.logf("pod %d loses its volume, and starts while the other pods have no names", n.id)
		for _, other := range i.otherNodes(n.id) {
			i.pods.DNS.Pin(i.pods.Pods[other].DNSName)
		}
	}
	if err := i.cluster.start(n, true); err != nil {
		return err
	}
	i.wait(ctx, 4*time.Second, 12*time.Second)
	i.pods.Heal()
	i.expectReplaced(ctx, n)
	return nil
}
