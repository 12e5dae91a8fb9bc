package controller

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// reservationTime is how long an assigned node id stays reserved. If a joining node loses its new data directory before
// it has registered, it retries with a new raft id, and finds its node id blocked by its own earlier reservation. The
// reservation must therefore expire before the node gives up retrying.
const reservationTime = 10 * time.Second

// JoinRequest is a node's request to join the cluster. The node has no metadata: its data directory is new, or contains
// only logs.
type JoinRequest struct {
	Cluster string       // the expected cluster id, or empty
	Node    kafka.NodeID // the requested node id, or NoNode for any
	RaftID  uint64       // identifies the node across retries
	// Directory is the id of a log directory that the node already has, or zero.
	Directory metadata.DirectoryID
	// Machine is the SHA-256 hash of the node's certificate request if the node joins with an invitation. In that case,
	// RaftID also identifies the invitation. Machine is zero if the node has no invitation.
	Machine [32]byte
	Revoke  bool // revoke the invitation instead of joining
}

func (a *JoinRequest) invited() bool { return a.Machine != [32]byte{} }

// AssignNodeID replies with the id that a joining node can use. The node is not in the cluster until it registers.
// The error contains a kafka.ErrorCode and a message for the node's operator.
func (c *Controller) AssignNodeID(a JoinRequest, reply func(node kafka.NodeID, err error)) {
	var node kafka.NodeID
	var apiErr *kafka.Error
	c.decide(func(m *machine) (records []metadata.Record) {
		node = kafka.NoNode
		if a.invited() || a.Revoke {
			records, apiErr = m.useInvitation(&a)
		}
		if apiErr == nil && !a.Revoke {
			node, apiErr = m.assignNodeID(a)
		}
		if apiErr != nil {
			return nil
		}
		return records
	}, func(err error) {
		if err == nil && apiErr != nil {
			err = apiErr
		}
		if err != nil {
			reply(kafka.NoNode, err)
			return
		}
		reply(node, nil)
	})
}

// invitationMemory is how long the cluster remembers that an invitation was used. It exceeds the lifetime of any
// invitation.
const invitationMemory = 3 * time.Hour

// useInvitation returns the records that reserve an invitation for the first machine that uses it, or that revoke the
// invitation. The same machine may retry its request.
func (m *machine) useInvitation(a *JoinRequest) (records []metadata.Record, apiErr *kafka.Error) {
	const create = "create a new one with \"gregor cluster invite\""
	used := m.image().Invitation(a.RaftID)
	switch {
	case used != nil && used.Machine == a.Machine:
		return nil, nil
	case used != nil && used.Machine == [32]byte{}:
		return nil, kafka.Errorf(kafka.InvalidRequest, "the invitation was revoked; %s", create)
	case used != nil:
		return nil, kafka.Errorf(kafka.InvalidRequest, "the invitation has been used; %s", create)
	}
	now := m.options.Runtime.Now()
	m.image().Invitations(func(old *metadata.InvitationRecord) bool {
		if old.Until < now.UnixMilli() {
			records = append(records, &metadata.InvitationRecord{RaftID: old.RaftID, Removed: true})
		}
		return len(records) < maxRecords
	})
	return append(records, &metadata.InvitationRecord{RaftID: a.RaftID, Machine: a.Machine, Until: now.Add(invitationMemory).UnixMilli()}), nil
}

func (m *machine) assignNodeID(a JoinRequest) (kafka.NodeID, *kafka.Error) {
	image := m.image()
	if a.Cluster != "" && a.Cluster != image.ClusterID() {
		return kafka.NoNode, kafka.Errorf(kafka.InconsistentClusterID,
			"this is cluster %s, but the node wants to join cluster %s", image.ClusterID(), a.Cluster)
	}
	if a.Node == kafka.NoNode {
		return m.freeNodeID(a.RaftID), nil
	}
	old := image.Broker(a.Node)
	switch {
	case old == nil:
		if r := m.reservations[a.Node]; r.raftID != a.RaftID && m.options.Runtime.Now().Before(r.until) {
			return kafka.NoNode, kafka.Errorf(kafka.DuplicateBrokerRegistration,
				"node id %d was just assigned to another node; leave out --node-id to get a free one", a.Node)
		}
	case old.RaftID == a.RaftID && a.RaftID != 0:
	case a.invited() && !old.UsesTLS() && slices.Contains(old.Directories, a.Directory):
		return a.Node, nil // an open cluster is being secured, and this running node needs a certificate
	case m.alive(old):
		return kafka.NoNode, kafka.Errorf(kafka.DuplicateBrokerRegistration,
			"node id %d is in use by a live node; leave out --node-id to get a free one", a.Node)
	case slices.Contains(old.Directories, a.Directory):
		// Only the node's metadata is lost. Its logs are still there.
	default:
		if apiErr := m.checkDataLoss(a.Node); apiErr != nil {
			return kafka.NoNode, apiErr
		}
	}
	m.reservations[a.Node] = reservation{a.RaftID, m.options.Runtime.Now().Add(reservationTime)}
	return a.Node, nil
}

// reservation is a node id that was assigned to a node that has not registered yet.
type reservation struct {
	raftID uint64
	until  time.Time
}

// freeNodeID reserves the lowest positive id that is not reserved, not used by a broker, and not in any replica list.
func (m *machine) freeNodeID(raft uint64) kafka.NodeID {
	taken := map[kafka.NodeID]bool{}
	now := m.options.Runtime.Now()
	reserved := reservation{raft, now.Add(reservationTime)}
	for id, r := range m.reservations { // any order
		switch {
		case !now.Before(r.until):
			delete(m.reservations, id)
		case r.raftID == raft: // a retry
			m.reservations[id] = reserved
			return id
		default:
			taken[id] = true
		}
	}
	m.image().Brokers(func(b *metadata.Broker) bool {
		taken[b.ID] = true
		return true
	})
	m.image().Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				taken[id] = true
			}
		}
		return true
	})
	id := kafka.NodeID(1)
	for taken[id] {
		id++
	}
	m.reservations[id] = reserved
	return id
}

// checkDataLoss is called for a broker that has come back with an empty disk. It returns an error if the broker's
// previous disk held the only copy of a partition.
func (m *machine) checkDataLoss(id kafka.NodeID) *kafka.Error {
	names, advice := m.onlyCopies(id)
	if names == "" {
		return nil
	}
	return kafka.Errorf(kafka.InvalidRegistration, "node %d has an empty disk, but its previous disk held the only copy of %s; "+
		"restore the old data directory, or %s", id, names, advice)
}

// hasOnlyCopy reports whether a broker is the only one that can lead the partition without losing records.
func (m *machine) hasOnlyCopy(p *metadata.Partition, id kafka.NodeID) bool {
	has := false
	for _, list := range [][]kafka.NodeID{p.ISR, p.ELR} {
		for _, other := range list {
			if other != id {
				return false
			}
			has = true
		}
	}
	return has
}
