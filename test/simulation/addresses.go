package simulation

// This file has the faults of a platform that moves nodes between addresses. A host's address is a name, so a node that
// has moved is one whose name leads to another process for a while. Connections that are made in that time last until a
// node closes them.

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// addressFaults returns the kinds that a run uses. It takes none of the run's random numbers, and runs with other planted
// bugs get none of these faults, so the seeds that find those bugs stay the same.
func (s *simulation) addressFaults() (kinds []func(*injector)) {
	if m := s.options.Mutant; m != nil || !s.multiNode() {
		if m != nil && m.Address != nil {
			kinds = append(kinds, m.Address.fault)
		}
		return kinds
	}
	r := rand.New(rand.NewPCG(s.seed, 0x646e73))
	for _, kind := range []func(*injector){(*injector).swapAddresses, (*injector).staleName, (*injector).reuseAddress} {
		if r.IntN(3) == 0 {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}

// move kills a host's node, and lets its name lead to another address for a while.
func (i *injector) move(h *host, nameLeadsTo peer.Address, stale time.Duration) {
	s := i.sim
	h.kill("to move it")
	s.network.Point(h.address(), nameLeadsTo)
	s.after(stale, func() { s.network.Point(h.address(), h.address()) })
}

func (i *injector) staleTime() time.Duration {
	return i.sim.between(500*time.Millisecond, 6*time.Second)
}

// swapAddresses restarts some or all nodes at each other's addresses.
func (i *injector) swapAddresses() {
	s := i.sim
	order := s.rand.Perm(len(s.hosts))[:2+s.rand.IntN(len(s.hosts)-1)]
	s.fault("swapped addresses", "hosts %v", order)
	stale := i.staleTime()
	for n, number := range order {
		i.move(s.hosts[number], s.hosts[order[(n+1)%len(order)]].address(), stale)
	}
}

// staleName restarts a node, whose name then leads to a node that has stayed.
func (i *injector) staleName() {
	moved, other := i.randomPair()
	i.sim.fault("stale name", "of host %d leads to host %d", moved.number, other.number)
	i.move(moved, other.address(), i.staleTime())
}

// reuseAddress restarts a node, and gives its old address to the first node of another cluster. Each cluster must leave
// the other alone.
func (i *injector) reuseAddress() {
	h := i.randomHost()
	i.sim.fault(reusedAddress, "of host %d", h.number)
	i.move(h, i.sim.startNeighbour(), i.staleTime())
}

const (
	reusedAddress = "reused address"
	// maxNeighbours limits the cost of a run. Later faults use the last one again.
	maxNeighbours = 2
)

func neighbourAddress(number int) peer.Address {
	return peer.Address{Host: fmt.Sprint("neighbour", number), Port: 9092}
}

// neighbour is a process with a cluster of its own.
type neighbour struct {
	*sim.Process
	bug *AddressBug
}

// startNeighbour returns the address of a new cluster, which runs until the end.
func (s *simulation) startNeighbour() peer.Address {
	count := s.faults[reusedAddress]
	address := neighbourAddress(min(count, maxNeighbours))
	if count > maxNeighbours {
		return address
	}
	p := neighbour{s.network.Start(address), s.addressBug()}
	n, err := node.Open(node.Options{
		Runtime: p, FS: vfs.NewMemory(), Dir: dataDir, Peers: p, ClusterName: "neighbour", ChosenAddress: true,
		Endpoints:  []metadata.Endpoint{{Listener: "PLAINTEXT", Host: address.Host, Port: address.Port}},
		Advertised: func(server.Peer) (string, int32) { return address.Host, int32(address.Port) },
		Failed:     func(err error) { s.expect(false, "the node of another cluster has stopped: %v", err) },
	})
	s.expect(err == nil, "open the node of another cluster: %v", err)
	p.Listen(n.API)
	n.Start(func() {})
	return address
}

// clusterName is the node.Options.ClusterName of all hosts.
func (s *simulation) clusterName() string { return s.prefix + "cluster" }

// prepareJoin makes a process check its seeds. Once a run has reused an address, the first seed also leads to the other
// cluster for a moment, because that fault and a join rarely meet by chance.
func (p *process) prepareJoin() {
	s, seed := p.sim, p.host.seeds()[0]
	if bug := s.addressBug(); bug == nil || !bug.JoinsAny {
		p.CheckSeed = func(found peer.Introduction) error { return node.CheckSeed(found, s.clusterName()) }
	}
	if s.faults[reusedAddress] > 0 && !s.healing {
		s.fault("stale seed", "of host %d", p.host.number)
		s.network.Point(seed, neighbourAddress(1))
		s.after(time.Second, func() { s.network.Point(seed, seed) })
	}
}

// AddressBug is a planted bug in the checks of who answers at an address.
type AddressBug struct {
	fault func(*injector) // the fault that shows it
	// AnyNode makes callers check only the cluster, AnyAddress makes nodes say that they have whichever address was
	// dialled, and JoinsAny makes new nodes join the first cluster that answers.
	AnyNode, AnyAddress, JoinsAny bool
}

func (s *simulation) addressBug() *AddressBug {
	if m := s.bug(); m != nil {
		return m.Address
	}
	return nil
}

var addressMutants = []Mutant{
	{
		Name: "any-node-will-do", Doc: "a connection stays open to any node of the cluster", First: 36, Seeds: 60, Nodes: 3,
		Address: &AddressBug{fault: (*injector).swapAddresses, AnyNode: true},
	},
	{
		Name: "stale-name-believed", Doc: "a node that a stale name leads to counts as having moved there", First: 91, Seeds: 150, Nodes: 3,
		Address: &AddressBug{fault: (*injector).staleName, AnyAddress: true},
	},
	{
		Name: "claim-without-name", Doc: "a cluster claims the node that has got a member's old address", First: 16, Seeds: 60, Nodes: 3,
		Address: &AddressBug{fault: (*injector).reuseAddress, AnyAddress: true},
	},
	{
		Name: "join-without-name", Doc: "a new node joins the cluster that has got a seed's old address", First: 247, Seeds: 200, Nodes: 3,
		Address: &AddressBug{fault: (*injector).reuseAddress, JoinsAny: true},
	},
}

// VerifyWith implements peer.Verifiable, and plants the run's bug.
func (p *process) VerifyWith(v peer.Verifier) { p.Process.VerifyWith(p.sim.addressBug().plant(v)) }

// VerifyWith is like that of process.
func (p neighbour) VerifyWith(v peer.Verifier) { p.Process.VerifyWith(p.bug.plant(v)) }

func (b *AddressBug) plant(v peer.Verifier) peer.Verifier {
	if b == nil {
		return v
	}
	return buggyVerifier{v, b}
}

type buggyVerifier struct {
	peer.Verifier
	bug *AddressBug
}

func (v buggyVerifier) Expect(a peer.Address) peer.Expectation {
	expected := v.Verifier.Expect(a)
	if v.bug.AnyNode {
		expected.Node = kafka.NoNode
	}
	return expected
}

func (v buggyVerifier) Introduce(dialled peer.Address) peer.Introduction {
	own := v.Verifier.Introduce(dialled)
	own.HasAddress = own.HasAddress || v.bug.AnyAddress
	return own
}
