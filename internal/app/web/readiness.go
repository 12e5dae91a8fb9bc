package web

// An orchestrator stops a node, for an update or an eviction, only while the others are ready. A node must therefore not
// be ready while stopping another one would interrupt clients: while it is fenced, behind, or its disk hangs.
//
// The simple approach is to look at the metadata. But a node that is cut off never learns that it has been fenced. So the
// node is ready only while the controller's answers to its heartbeats say that it is in service.
//
// That alone would take the survivors of a lost quorum out of load balancers, although they still serve their partitions,
// and an update that would repair the other nodes would wait for them for ever. Silence does not tell a lost quorum from
// a cut network. The survivors therefore stay ready only if most voters are plainly gone: their ports refuse connections,
// or their names no longer exist.
//
// The check takes no partition's lock and touches no disk, so it answers while a disk hangs.

import (
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// maxVoteWait limits how long after its start a node is not ready because it does not vote. The controller decides
	// which nodes vote, and it may have a lower controller.quorum.voters.max than this node.
	maxVoteWait = time.Minute
	// entryDelay is enough for an entry of the metadata log that is on its way.
	entryDelay = 200 * time.Millisecond
	// voterDialTimeout is below the default timeout of a Kubernetes probe.
	voterDialTimeout = 700 * time.Millisecond
)

// notReady returns the reason why the node is not ready, or "" if it is.
func (h *healthChecks) notReady() string {
	if !h.ready() {
		return "starting"
	}
	if len(h.node.HungDisks()) > 0 {
		return "a disk hangs"
	}
	if h.node.Clustered() && !h.node.InService() {
		if h.quorumIsDown() {
			return ""
		}
		return "fenced, or cut off from the controller"
	}
	if isBehind(h.node.Image(), h.node.ID()) {
		return "catching up"
	}
	if !h.wasReady.Load() && time.Since(h.started) < maxVoteWait && h.node.AwaitsVote() {
		return "joining the metadata quorum"
	}
	if h.voteStaysBehind() {
		return "catching up with the metadata log"
	}
	h.wasReady.Store(true)
	return ""
}

// voteStaysBehind looks twice, because a healthy voter may learn of a commit just before it receives the entry.
func (h *healthChecks) voteStaysBehind() bool {
	if !h.node.VoteIsBehind() {
		return false
	}
	time.Sleep(entryDelay)
	return h.node.VoteIsBehind()
}

// isBehind reports whether one of a node's replicas has to catch up with its leader. A replica that is being added does
// not count, because its partition does not rely on it yet, and a move can take days.
func isBehind(image *metadata.Image, self kafka.NodeID) (behind bool) {
	image.Topics(func(t *metadata.Topic) bool {
		for number := int32(0); !behind && t.Partition(number) != nil; number++ {
			p := t.Partition(number)
			reliedOn := slices.Contains(p.Replicas, self) && !slices.Contains(p.Adding, self)
			behind = reliedOn && p.Leader != kafka.NoNode && !slices.Contains(p.ISR, self)
		}
		return !behind
	})
	return behind
}

// quorumIsDown reports whether so many voters are gone that there can be no controller.
func (h *healthChecks) quorumIsDown() bool {
	down, _, _ := h.dials.Do("", func() (any, error) {
		voters := h.voters()
		var gone atomic.Int32
		var dials sync.WaitGroup
		for _, voter := range voters {
			dials.Go(func() {
				if h.isGone(voter) {
					gone.Add(1)
				}
			})
		}
		dials.Wait()
		return gone.Load() > 0 && 2*int(gone.Load()) >= len(voters), nil
	})
	return down.(bool)
}

// voters returns the voters of the metadata quorum. An observer does not know them, and returns all brokers.
func (h *healthChecks) voters() (voters []kafka.NodeID) {
	for _, member := range h.node.Quorum().Members {
		if member.Voter {
			voters = append(voters, member.Node)
		}
	}
	if len(voters) == 0 {
		h.node.Image().Brokers(func(b *metadata.Broker) bool {
			voters = append(voters, b.ID)
			return true
		})
	}
	return voters
}

// isGone reports whether another node's port refuses connections, or its name does not exist.
func (h *healthChecks) isGone(id kafka.NodeID) bool {
	address, other := h.node.AddressOf(id)
	if !other || address.Host == "" {
		return false
	}
	conn, err := net.DialTimeout("tcp", address.String(), voterDialTimeout)
	if err == nil {
		_ = conn.Close()
		return false
	}
	lookup, failed := errors.AsType[*net.DNSError](err)
	return failed && lookup.IsNotFound || errors.Is(err, syscall.ECONNREFUSED)
}
