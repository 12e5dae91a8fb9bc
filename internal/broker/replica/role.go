package replica

import "github.com/gregorhq/gregor/internal/cluster/metadata"

// role is what this node's replica does for its partition.
type role uint8

const (
	// roleFollower copies the leader's log, or waits for a leader. Each replica begins with it.
	roleFollower role = iota
	// roleLeader means that the metadata names this process as the leader. It serves only with a usable log.
	roleLeader
	// roleDeleted is final: the topic is gone, or the replica has moved to another node.
	roleDeleted
)

// resigned returns the role after a leadership, if there was one.
func (r role) resigned() role {
	if r == roleLeader {
		return roleFollower
	}
	return r
}

// roleIn returns the replica's role in a new state. The partition's lock is held.
func (p *Partition) roleIn(state *metadata.Partition) role {
	switch {
	case p.role == roleDeleted:
		return roleDeleted
	case state.Leader == p.manager.node && p.manager.registered.Load():
		return roleLeader
	}
	return roleFollower
}
