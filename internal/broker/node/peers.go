package node

import (
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// peerDirectory holds the addresses of the other nodes. They come from the metadata, from --join, and from a file of
// last known addresses.
//
// The file has one HOST:PORT line per node, and lets a node find the cluster at startup. A stale address only costs a
// connection attempt.
type peerDirectory struct {
	node     *Node
	loop     loop.Loop
	listener string // the name of the inter-broker listener; "" selects each broker's first listener
	seeds    []peer.Address

	stopped bool // set by stop, so that checkCopy no longer starts the node

	mu       sync.Mutex
	known    []peer.Address // the content of the file
	previous string         // the address at which another process with this node's identity runs; "" if none does
}

const (
	peersFile    = "nodes"
	maxPeersFile = 1 << 20
	// addressFile contains this node's own address, as HOST:PORT. See checkCopy.
	addressFile = "address"
)

func newPeerDirectory(n *Node, listener string) *peerDirectory {
	d := &peerDirectory{node: n, loop: n.o.Runtime.Loop("peers"), listener: listener, seeds: n.o.Seeds}
	if data, err := vfs.ReadFile(n.o.FS, d.file(), maxPeersFile); err == nil {
		for line := range strings.Lines(string(data)) {
			if a, err := ParseAddress(strings.TrimSpace(line)); err == nil {
				d.known = append(d.known, a)
			}
		}
	}
	n.follower.Subscribe(d.brokersChanged)
	return d
}

func (d *peerDirectory) file() string { return path.Join(d.node.o.Dir, peersFile) }

// ParseAddress parses HOST:PORT.
func ParseAddress(text string) (peer.Address, error) {
	at := strings.LastIndexByte(text, ':')
	if at <= 0 {
		return peer.Address{}, fmt.Errorf("invalid address %q: use HOST:PORT", text)
	}
	port, err := strconv.ParseUint(text[at+1:], 10, 16)
	if err != nil || port == 0 {
		return peer.Address{}, fmt.Errorf("invalid address %q: the port must be a number from 1 to 65535", text)
	}
	host := text[:at]
	if bare, ok := strings.CutPrefix(host, "["); ok {
		host = strings.TrimSuffix(bare, "]")
		if _, err := netip.ParseAddr(host); err != nil {
			return peer.Address{}, fmt.Errorf("invalid address %q: use HOST:PORT", text)
		}
	}
	return peer.Address{Host: host, Port: uint16(port)}, nil
}

// endpoint selects the inter-broker endpoint from a broker's endpoints, and returns its address.
func (d *peerDirectory) endpoint(endpoints []metadata.Endpoint) (peer.Address, bool) {
	if len(endpoints) == 0 {
		return peer.Address{}, false
	}
	e := endpoints[0]
	for _, one := range endpoints {
		if one.Listener == d.listener {
			e = one
		}
	}
	return peer.Address{Host: e.Host, Port: e.Port}, true
}

// address returns the address at which other nodes reach a broker.
func (d *peerDirectory) address(b *metadata.Broker) (peer.Address, bool) {
	return d.endpoint(b.Endpoints)
}

// LeaderOf returns the address of the broker that leads a partition. If that broker is this node, other is false and
// the address is empty. If the partition has no leader, other is true and the address is empty. If the partition does
// not exist, other is false.
func (n *Node) LeaderOf(topic string, partition int32) (a peer.Address, other bool) {
	image := n.publisher.Image()
	p := image.Partition(topic, partition)
	if p == nil || p.Leader == n.id {
		return a, false
	}
	if b := image.Broker(p.Leader); b != nil {
		a, _ = n.peers.address(b)
	}
	return a, true
}

// AddressOf returns the address of a broker. If the broker is this node, other is false.
func (n *Node) AddressOf(id kafka.NodeID) (a peer.Address, other bool) {
	if b := n.publisher.Image().Broker(id); b != nil {
		a, _ = n.peers.address(b)
	}
	return a, id != n.id
}

// BrokerFor chooses a broker for a name, and returns the broker's address. If the chosen broker is this node, other is
// false. The HTTP gateway uses BrokerFor to keep all of a group's consumers on one node, which need not be the group's
// coordinator. Only active brokers are considered. All nodes choose the same broker, and most names stay on the same
// broker as other brokers come and go (rendezvous hashing).
func (n *Node) BrokerFor(name string) (a peer.Address, other bool) {
	var chosen *metadata.Broker
	highest := uint64(0)
	n.publisher.Image().Brokers(func(b *metadata.Broker) bool {
		hash := fnv.New64a()
		_, _ = fmt.Fprintf(hash, "%d %s", b.ID, name)
		if weight := hash.Sum64(); !b.Fenced && !b.ShuttingDown && (chosen == nil || weight > highest) {
			chosen, highest = b, weight
		}
		return true
	})
	if chosen == nil || chosen.ID == n.id {
		return a, false
	}
	return n.peers.address(chosen)
}

// BrokersAt returns the brokers that are registered with the given address. There may be several, because a broker that
// is down keeps its registration.
func (n *Node) BrokersAt(a peer.Address) (found []*metadata.Broker) {
	n.follower.Image().Brokers(func(b *metadata.Broker) bool {
		if slices.ContainsFunc(b.Endpoints, func(e metadata.Endpoint) bool { return e.Host == a.Host && e.Port == a.Port }) {
			found = append(found, b)
		}
		return true
	})
	return found
}

// Brokers returns the brokers in the metadata.
func (d *peerDirectory) Brokers() (all []raft.Broker) {
	d.node.follower.Image().Brokers(func(b *metadata.Broker) bool {
		address, _ := d.address(b)
		all = append(all, raft.Broker{ID: b.RaftID, Node: b.ID, Address: address, Rack: b.Rack,
			Alive: b.Active(), Excluded: b.ExcludedFromQuorum})
		return true
	})
	return all
}

// Addresses returns addresses of other nodes. Some may be out of date.
func (d *peerDirectory) Addresses() (all []peer.Address) {
	self, _ := d.endpoint(d.node.o.Endpoints)
	add := func(a peer.Address) {
		if a != self && a != (peer.Address{}) && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	for _, b := range d.Brokers() {
		if b.Node != d.node.id {
			add(b.Address)
		}
	}
	d.mu.Lock()
	known := d.known
	d.mu.Unlock()
	for _, a := range slices.Concat(known, d.seeds) {
		add(a)
	}
	return all
}

// OtherAddresses returns addresses of other nodes. Some may be out of date.
func (n *Node) OtherAddresses() []peer.Address { return n.peers.Addresses() }

// OtherNodes returns how many other brokers the cluster had when this node last saw its metadata.
func (n *Node) OtherNodes() int {
	n.peers.mu.Lock()
	defer n.peers.mu.Unlock()
	return len(n.peers.known)
}

// knowsOthers reports whether the cluster had other brokers when this node last saw its metadata.
func (d *peerDirectory) knowsOthers() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.known) > 0
}

// brokersChanged saves the addresses of the other nodes when they have changed.
func (d *peerDirectory) brokersChanged(delta *metadata.Delta) {
	if len(delta.BrokersChanged()) == 0 {
		return
	}
	var others []peer.Address
	delta.Image().Brokers(func(b *metadata.Broker) bool {
		if a, ok := d.address(b); ok && b.ID != d.node.id {
			others = append(others, a)
		}
		return true
	})
	d.save(others)
}

func (d *peerDirectory) save(others []peer.Address) {
	d.mu.Lock()
	same := slices.Equal(others, d.known)
	d.known = others
	d.mu.Unlock()
	if same {
		return
	}
	d.loop.Do(func() {
		var text strings.Builder
		for _, a := range others {
			fmt.Fprintln(&text, a)
		}
		if err := vfs.WriteFile(d.node.reserve.FS(d.node.o.FS), d.file(), []byte(text.String())); err != nil {
			d.node.logger.Warn("cannot save the addresses of other nodes", "error", err)
		}
	})
}

// saveAddress writes this node's own address to the data directory. It is called when the node has registered with that
// address.
func (d *peerDirectory) saveAddress() {
	self, ok := d.endpoint(d.node.o.Endpoints)
	if !ok {
		return
	}
	d.loop.Do(func() {
		name := path.Join(d.node.o.Dir, addressFile)
		if old, err := vfs.ReadFile(d.node.o.FS, name, maxPeersFile); err == nil && string(old) == self.String() {
			return
		}
		if err := vfs.WriteFile(d.node.reserve.FS(d.node.o.FS), name, []byte(self.String())); err != nil {
			d.node.logger.Warn("cannot save the address of this node", "error", err)
		}
	})
}

const (
	// The process at the old address may be this node's previous process, still shutting down. checkCopy therefore
	// polls that address every copyRetryDelay, for at most copyTimeout.
	copyRetryDelay = 200 * time.Millisecond
	copyTimeout    = 10 * time.Second
	// Most processes shut down in less than copyNotice. checkCopy logs a warning only if the old process takes longer.
	copyNotice = time.Second
)

// stop keeps checkCopy from starting the node later, and then calls done.
func (d *peerDirectory) stop(done func()) {
	d.loop.Do(func() {
		d.stopped = true
		done()
	})
}

// checkCopy calls start, unless the data directory is a copy of a directory that another process is using. Two
// processes with the same identity would vote twice in the metadata quorum, and each would replace the other's broker
// registration.
//
// If the node's address has changed, checkCopy asks the process at the old address for its identity.
func (d *peerDirectory) checkCopy(start func()) {
	n := d.node
	self, _ := d.endpoint(n.o.Endpoints)
	text, err := vfs.ReadFile(n.o.FS, path.Join(n.o.Dir, addressFile), maxPeersFile)
	last, invalid := ParseAddress(string(text))
	if n.o.Peers == nil || err != nil || invalid != nil || last == self || n.o.OwnAddress != nil && n.o.OwnAddress(last) {
		start()
		return
	}
	began := n.o.Runtime.Now()
	var ask func()
	ask = func() {
		d.isSelfAt(last, func(same bool, err error) {
			d.loop.Do(func() {
				switch {
				case d.stopped:
				case errors.Is(err, peer.ErrNoConnection), err == nil && !same:
					d.setPrevious("")
					start()
				case n.o.Runtime.Now().Before(began.Add(copyTimeout)):
					// The process may be shutting down or still starting.
					if err == nil && n.o.Runtime.Now().After(began.Add(copyNotice)) && d.setPrevious(last.String()) {
						n.logger.Warn("waiting for the process running this node at its previous address to stop", "node", n.id, "address", last.String())
					}
					d.loop.After(copyRetryDelay, ask)
				case err != nil:
					d.setPrevious("")
					n.logger.Warn("cannot check whether the data directory is a copy: no response from the node's previous address", "address", last.String(), "error", err)
					start()
				default:
					n.fail(fmt.Errorf("the data directory %s is a copy: node %d of the cluster is running at %s; "+
						"to add another node, use an empty --data-dir and --join %s", n.o.Dir, n.id, last, last))
				}
			})
		})
	}
	ask()
}

// isSelfAt asks the process at an address whether it runs this node.
//
// A node answers a RaftRequest even while it starts, so nodes that have swapped addresses do not wait for each other.
// But it may accept such requests only from some callers, and Apache Kafka does not know them.
func (d *peerDirectory) isSelfAt(address peer.Address, answered func(same bool, err error)) {
	n := d.node
	n.o.Peers.Call(address, peer.Quorum, &wire.RaftRequest{Cluster: n.ClusterID(), To: n.quorum.ID()}, func(response kmsg.Response, err error) {
		if r, ok := response.(*wire.RaftResponse); ok || errors.Is(err, peer.ErrNoConnection) {
			answered(ok && (r.ErrorCode == kafka.None.Code() || len(r.Members) > 0 && r.Node == int32(n.id)), err)
			return
		}
		n.o.Peers.Call(address, peer.Control, kmsg.NewPtrDescribeClusterRequest(), func(response kmsg.Response, err error) {
			// In DescribeCluster responses, each node names itself as the controller, because any node can forward
			// requests to the active controller. ControllerID therefore identifies the responding node.
			r, ok := response.(*kmsg.DescribeClusterResponse)
			answered(ok && r.ClusterID == n.ClusterID() && r.ControllerID == int32(n.id), err)
		})
	})
}

// setPrevious sets d.previous, and reports whether it changed.
func (d *peerDirectory) setPrevious(address string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	changed := d.previous != address
	d.previous = address
	return changed
}

// checkSeeds checks that the nodes named by --join belong to this node's cluster. If one does not, the operator has
// made a mistake, and the node stops. An address of one of the cluster's own nodes is no mistake: that node may have
// lost its disk, and created a second cluster.
func (d *peerDirectory) checkSeeds() {
	n := d.node
	if n.o.Peers == nil {
		return
	}
	d.mu.Lock()
	known := d.known
	d.mu.Unlock()
	for _, seed := range d.seeds {
		if slices.Contains(known, seed) {
			continue
		}
		request := &wire.FetchMetadataRequest{Cluster: n.ClusterID(), Node: int32(kafka.NoNode), Offset: math.MaxInt64}
		n.o.Peers.Call(seed, peer.Metadata, request, func(response kmsg.Response, err error) {
			if n.isOtherCluster(response, err) {
				n.fail(fmt.Errorf("the data directory %s belongs to cluster %s, but the node at %s belongs to a different cluster: "+
					"use an empty --data-dir to join that one, or leave out --join", n.o.Dir, n.ClusterID(), seed))
			}
		})
	}
}

// isOtherCluster reports whether the outcome of a request to a seed shows that the seed stands for a node of another
// cluster. A cluster with a name has seeds that its nodes advertise, so any other node has only got a stale name's address.
func (n *Node) isOtherCluster(response kmsg.Response, err error) bool {
	unnamed := n.o.ClusterName == ""
	if wrong, ok := errors.AsType[*peer.WrongNodeError](err); ok {
		found := wrong.Found
		return !found.Empty && found.Cluster != n.ClusterID() && (unnamed || found.HasAddress)
	}
	r, ok := response.(*wire.FetchMetadataResponse)
	return ok && unnamed && r.ErrorCode == kafka.InconsistentClusterID.Code()
}
