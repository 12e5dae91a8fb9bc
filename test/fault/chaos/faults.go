package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/test/harness/network"
)

// fault describes a fault that has ended.
type fault struct {
	kind       string
	start, end time.Duration
}

// injector injects faults one after another. The seed determines their order and parameters. Their effect also depends
// on timing, so a seed does not reproduce a run exactly.
type injector struct {
	cluster *cluster
	links   *links         // nil without network faults
	pods    podEnvironment // zero unless the nodes are pods
	rand    *rand.Rand
	now     func() time.Duration
	out     io.Writer
	kinds   []string
	left    []string // the kinds that have not been used in this round
	faults  []fault

	bulk        *bulkLoad // nil unless the disks are volumes
	interrupted int       // the writes that were in flight in power cuts
}

var (
	processFaults = []string{"kill", "pause", "restart", "kill-all", "replace"}
	networkFaults = []string{"isolate", "one-way", "slow"}
)

// faultKinds splits a comma-separated list of faults. For an empty list, it returns all faults that the network and the
// disks support.
func faultKinds(list string, hasLinks, hasPods bool, d disks) ([]string, error) {
	supported := slices.Clone(processFaults)
	if hasLinks {
		supported = append(supported, networkFaults...)
	}
	if d != nil {
		supported = append(supported, diskFaults...)
		if d.device(0) != nil {
			supported = append(supported, deviceFaultKinds...)
		}
	}
	if hasPods {
		supported = slices.DeleteFunc(supported, func(kind string) bool { return slices.Contains(unmountingFaults, kind) })
		supported = append(supported, podFaults...)
	}
	if list == "" {
		return supported, nil
	}
	kinds := strings.Split(list, ",")
	for _, kind := range kinds {
		if !slices.Contains(supported, kind) {
			return nil, fmt.Errorf("fault %q is unknown or not supported by this network or these disks (see -loopback, -pods and -disks); use %s", kind, strings.Join(supported, ", "))
		}
	}
	return kinds, nil
}

// run injects faults until ctx is done. Then it removes all network faults and starts all nodes.
func (i *injector) run(ctx context.Context) error {
	for i.wait(ctx, time.Second, 5*time.Second) {
		if err := i.inject(ctx, i.nextKind()); err != nil {
			return err
		}
	}
	if i.links != nil {
		i.links.Heal()
	}
	return i.cluster.startAll()
}

// nextKind returns a random kind of fault. It uses each kind once before it repeats any, so that even short runs cover
// all of them.
func (i *injector) nextKind() string {
	if len(i.left) == 0 {
		i.left = slices.Clone(i.kinds)
	}
	n := i.rand.IntN(len(i.left))
	kind := i.left[n]
	i.left = slices.Delete(i.left, n, n+1)
	return kind
}

// wait waits for a random time. It returns false if ctx is done first.
func (i *injector) wait(ctx context.Context, least, most time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(least + time.Duration(i.rand.Int64N(int64(most-least)))):
		return true
	}
}

func (i *injector) logf(format string, args ...any) {
	fmt.Fprintf(i.out, "%7.1fs  %s\n", i.now().Seconds(), fmt.Sprintf(format, args...))
}

func (i *injector) randomNode() *node { return i.cluster.nodes[i.rand.IntN(len(i.cluster.nodes))] }

// inject injects a fault and returns when it is over.
func (i *injector) inject(ctx context.Context, kind string) error {
	start := i.now()
	err := i.injectKind(ctx, kind)
	if kind != "restart" { // rollingRestart records one fault for each node
		i.faults = append(i.faults, fault{kind, start, i.now()})
	}
	return err
}

func (i *injector) injectKind(ctx context.Context, kind string) error {
	switch kind {
	case "kill":
		n := i.randomNode()
		i.logf("kill -9 node %d", n.id)
		i.cluster.kill(n)
		i.wait(ctx, 100*time.Millisecond, 8*time.Second)
		return i.cluster.start(n, true)
	case "pause":
		n := i.randomNode()
		i.logf("pause node %d", n.id)
		i.cluster.pause(n)
		i.wait(ctx, 500*time.Millisecond, 14*time.Second)
		i.cluster.resume(n)
		return nil
	case "restart":
		i.logf("rolling restart")
		return i.rollingRestart(ctx)
	case "kill-all":
		i.logf("kill -9 all nodes")
		i.cluster.killAll()
		i.wait(ctx, 100*time.Millisecond, 2*time.Second)
		return i.cluster.startAll()
	case "replace":
		return i.replace(ctx)
	case "isolate", "one-way", "slow":
		return i.injectNetworkFault(ctx, kind)
	}
	if slices.Contains(podFaults, kind) {
		return i.injectPodFault(ctx, kind)
	}
	return i.injectDiskFault(ctx, kind)
}

// rollingRestart restarts the nodes one at a time, as in an upgrade. After each restart, it waits until all replicas
// are in sync. If that takes too long because of another fault, it skips the remaining nodes.
func (i *injector) rollingRestart(ctx context.Context) error {
	for _, n := range i.cluster.nodes {
		start := i.now()
		i.cluster.stop(n)
		err := i.cluster.start(n, true)
		i.faults = append(i.faults, fault{"restart", start, i.now()})
		if err != nil {
			return err
		}
		if i.waitInSync(ctx, 20*time.Second) != nil {
			return nil
		}
	}
	return nil
}

func (i *injector) waitInSync(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return i.cluster.waitInSync(ctx)
}

// replace restarts a node with an empty disk. All replicas must be in sync first, because otherwise the other nodes
// may lack acknowledged records.
func (i *injector) replace(ctx context.Context) error {
	n := i.randomNode()
	if err := i.waitInSync(ctx, 30*time.Second); err != nil {
		i.logf("not replacing node %d: %v", n.id, err)
		return nil
	}
	return i.startWithEmptyDisk(ctx, n)
}

// injectNetworkFault injects a network fault for a few seconds. One time in three, it adds a process fault.
func (i *injector) injectNetworkFault(ctx context.Context, kind string) error {
	defer i.links.Heal()
	switch kind {
	case "isolate":
		i.isolate()
	case "one-way":
		i.cutOneWay()
	case "slow":
		i.slowNetwork()
	}
	if i.rand.IntN(3) == 0 {
		return i.addProcessFault(ctx)
	}
	i.wait(ctx, time.Second, 15*time.Second)
	return nil
}

// otherNodes returns the ids of all nodes except one.
func (i *injector) otherNodes(id int) (all []int) {
	for _, other := range i.cluster.nodes {
		if other.id != id {
			all = append(all, other.id)
		}
	}
	return all
}

// isolate cuts a node off from all other nodes, and half of the time also from the clients.
func (i *injector) isolate() {
	id := i.randomNode().id
	others, names := i.otherNodes(id), "the other nodes"
	if i.rand.IntN(2) == 0 {
		others, names = append(others, i.links.clients()), "the other nodes and the clients"
	}
	i.logf("cut node %d off from %s", id, names)
	for _, other := range others {
		i.links.set(id, other, network.Link{Cut: true})
		i.links.set(other, id, network.Link{Cut: true})
	}
}

// cutOneWay drops all packets in one direction: from a node to the other nodes, or from them to the node. Sometimes
// this also affects the clients, or only one of the other nodes.
func (i *injector) cutOneWay() {
	id := i.randomNode().id
	others, names := i.otherNodes(id), "the other nodes"
	switch i.rand.IntN(3) {
	case 0:
		others, names = append(others, i.links.clients()), "the other nodes and the clients"
	case 1:
		others = others[i.rand.IntN(len(others)):][:1]
		names = fmt.Sprint("node ", others[0])
	}
	if i.rand.IntN(2) == 0 {
		i.logf("drop all packets from node %d to %s", id, names)
		for _, other := range others {
			i.links.set(id, other, network.Link{Cut: true})
		}
		return
	}
	i.logf("drop all packets from %s to node %d", names, id)
	for _, other := range others {
		i.links.set(other, id, network.Link{Cut: true})
	}
}

// slowNetwork delays, drops and duplicates packets between all endpoints.
func (i *injector) slowNetwork() {
	l := network.Link{
		Delay:     time.Duration(1+i.rand.IntN(100)) * time.Millisecond,
		Loss:      float64(i.rand.IntN(60)) / 1000,
		Duplicate: 0.01,
	}
	l.Jitter = l.Delay / 2
	i.logf("slow network: delay %v to %v, %.1f%% lost, 1%% duplicated", l.Delay, l.Delay+l.Jitter, l.Loss*100)
	for from := range i.links.clients() + 1 {
		for to := range i.links.clients() + 1 {
			i.links.set(from, to, l)
		}
	}
}

// addProcessFault injects a random process fault while another fault is active. It never replaces a node, because that
// requires all replicas to be in sync.
func (i *injector) addProcessFault(ctx context.Context) error {
	var kinds []string
	for _, kind := range processFaults {
		if kind != "replace" && slices.Contains(i.kinds, kind) {
			kinds = append(kinds, kind)
		}
	}
	if len(kinds) == 0 || !i.wait(ctx, time.Second, 4*time.Second) {
		return nil
	}
	return i.inject(ctx, kinds[i.rand.IntN(len(kinds))])
}
