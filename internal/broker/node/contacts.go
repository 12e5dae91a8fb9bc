package node

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// contacts tells the network which node belongs at an address, and remembers why connections fail. It implements
// peer.Verifier.
type contacts struct {
	node *Node

	mu       sync.Mutex             // guards the fields below
	failures map[peer.Address]error // of the latest attempt, if that has failed
	warned   map[peer.Address]time.Time
}

// wrongNodeWarningInterval is the time between two warnings about one address.
const wrongNodeWarningInterval = 10 * time.Second

func newContacts(n *Node) *contacts {
	c := &contacts{node: n, failures: map[peer.Address]error{}, warned: map[peer.Address]time.Time{}}
	if network, ok := n.o.Peers.(peer.Verifiable); ok {
		network.VerifyWith(c)
	}
	return c
}

// Advertises reports whether one of the endpoints has the address.
func Advertises(endpoints []metadata.Endpoint, a peer.Address) bool {
	for _, e := range endpoints {
		if e.Port == a.Port && strings.EqualFold(e.Host, a.Host) {
			return true
		}
	}
	return false
}

// Introduce answers a greeting.
func (c *contacts) Introduce(dialled peer.Address) peer.Introduction {
	n := c.node
	return peer.Introduction{Cluster: n.ClusterID(), ClusterName: n.o.ClusterName, Node: n.id, HasAddress: Advertises(n.o.Endpoints, dialled)}
}

// Expect returns the node that was the last to register the address. A broker that is down keeps its registration.
func (c *contacts) Expect(a peer.Address) peer.Expectation {
	expected, newest := peer.Expectation{Cluster: c.node.ClusterID(), Node: kafka.NoNode}, int64(-1)
	c.node.follower.Image().Brokers(func(b *metadata.Broker) bool {
		if b.Epoch > newest && Advertises(b.Endpoints, a) {
			expected.Node, newest = b.ID, b.Epoch
		}
		return true
	})
	return expected
}

// Dialled remembers a failure, and warns of a node that is wrong or too old.
func (c *contacts) Dialled(a peer.Address, err error) {
	wrong, isWrong := errors.AsType[*peer.WrongNodeError](err)
	now := c.node.o.Runtime.Now()
	c.mu.Lock()
	if c.failures[a] = err; err == nil {
		delete(c.failures, a)
	}
	isWorthWarning := isWrong && !wrong.Found.Empty || errors.Is(err, peer.ErrTooOld)
	warn := isWorthWarning && now.Sub(c.warned[a]).Abs() >= wrongNodeWarningInterval
	if warn {
		c.warned[a] = now
	}
	c.mu.Unlock()
	switch {
	case !warn:
	case !isWrong:
		c.node.logger.Warn("cannot work with another node", "address", a.String(), "error", err)
	default:
		c.node.logger.Warn("the wrong node answers at an address; closing the connection and resolving the name again",
			"address", a.String(), "expected", wrong.Expected.String(), "found", wrong.Found.String())
	}
}

// awaitedLeader describes the wait for a quorum leader. A node that answers is not lost, whatever its answer, and a
// recovery would split the cluster, so awaitedLeader advises one only if no address refuses this node.
func (c *contacts) awaitedLeader() string {
	addresses := c.node.peers.Addresses()
	var reasons []string
	refused := false
	c.mu.Lock()
	for _, a := range addresses {
		if err := c.failures[a]; err != nil {
			reasons = append(reasons, fmt.Sprintf("%v: %v", a, err))
			refused = refused || isRefusal(err)
		}
	}
	c.mu.Unlock()
	if refused {
		return "a metadata quorum leader: other nodes answer, but this node cannot work with them: " + strings.Join(reasons, "; ")
	}
	advice := fmt.Sprintf("start more of the cluster's nodes %v", addresses)
	if len(reasons) > 0 {
		advice += " (" + strings.Join(reasons, "; ") + ")"
	}
	return "a metadata quorum leader: " + advice + "; if they have moved, give their addresses with --join; " +
		"if most of them are lost for good, stop this node and run: " + recoverCommand(c.node.o.Dir)
}

// isRefusal reports whether a connection has failed although the node that was dialled may well be running. That is not
// so if a node without data, or of another cluster, has taken its place.
func isRefusal(err error) bool {
	if wrong, ok := errors.AsType[*peer.WrongNodeError](err); ok {
		replaced := wrong.Found.HasAddress && wrong.Found.Cluster != wrong.Expected.Cluster
		return !replaced
	}
	return errors.Is(err, peer.ErrRefused) || errors.Is(err, peer.ErrTooOld)
}
