// Package raft implements the metadata quorum: a replicated log of all changes to the cluster's metadata. Some of the
// nodes are members, which elect a leader and store the log. All other nodes are observers, which only follow the log.
// The algorithm comes from go.etcd.io/raft; the file formats are Gregor's own.
//
// The package guarantees that
//   - no vote and no entry is acknowledged before it is synced to disk;
//   - each node's Machine receives all committed batches in order, and each of them exactly once between restarts; a
//     snapshot may take the place of older batches;
//   - damage on disk is reported, never repaired, except for a torn write at the end of the log;
//   - after a disk error, the node acknowledges nothing more, and Options.Failed is called.
//
// Package node opens a Node and passes it to the active controller, which uses it as its statemachine.Log.
//
// The package does not interpret batches. What it needs to know about brokers comes from a PeerDirectory. No other
// package imports go.etcd.io/raft. DESIGN.md describes the components.
package raft

import (
	"log/slog"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// Machine is the state machine to which committed batches are applied. Its methods are called one at a time.
type Machine interface {
	// Reset clears the state. Apply is then called with the batches of a snapshot.
	Reset()
	// Apply applies a committed batch. An error stops the node.
	Apply(offset int64, batch []byte) error
	// Publish is called after all batches committed so far have been applied.
	Publish()
	// Snapshot freezes the published state and returns a function that dumps it as batches. The function runs later, on
	// another goroutine.
	Snapshot(now time.Time) func(visit func(batch []byte) error) error
}

// PeerDirectory provides the brokers of the cluster and their addresses.
type PeerDirectory interface {
	// Brokers returns the registered brokers, sorted by node id.
	Brokers() []Broker
	// Addresses returns addresses of other nodes, from which this node can pull committed batches. It may return none.
	Addresses() []peer.Address
}

// Broker is a registered broker, which may become a member of the quorum.
type Broker struct {
	ID       uint64 // its raft id; 0 if it has none
	Node     kafka.NodeID
	Address  peer.Address
	Rack     string // empty for none
	Alive    bool   // neither fenced nor shutting down
	Excluded bool   // an operator has excluded it from the quorum
}

// Claim describes the member that another node expects at this node's address.
type Claim struct {
	Cluster string
	Node    kafka.NodeID // kafka.NoNode if the sender has not said
	From    peer.Address // the sender's address
}

// Options configures a Node.
type Options struct {
	Runtime loop.Runtime
	FS      vfs.FS
	Dir     string // the metadata directory; it must not contain any other files
	Node    kafka.NodeID
	// ClusterID is the id of the cluster. If it is empty, a new cluster gets a random id.
	ClusterID string
	// RaftID is set if the node has a new directory and is joining the existing cluster that ClusterID names. It is the
	// node's raft id, and comes from NewID. If RaftID is 0 and the directory is new, Open creates a new cluster.
	RaftID uint64
	// Bootstrap returns the initial state of a new cluster, as batches.
	Bootstrap func(clusterID string) [][]byte
	Machine   Machine
	// OnLeader is called with true when this node has become the leader for an epoch and has applied everything that
	// was committed in earlier epochs. It is called with false when the node stops leading. It must not block.
	OnLeader func(epoch int32, leads bool)

	// Peers and PeerDirectory connect to other nodes. Both are nil if the node never has peers.
	Peers         peer.Network
	PeerDirectory PeerDirectory
	Address       peer.Address // where other nodes reach this one
	MaxVoters     int          // 1, 3 or 5; 0 means the default of 3
	// Generation returns the generation of the machine's state, or 0 while the machine is empty. Each recovery of the
	// quorum (see Stopped.Recover) begins a higher generation, and nodes of different generations never work together. It may be
	// nil, and is called from any goroutine.
	Generation func() int64
	// DiskHangs reports whether a disk of this node hangs. Raft delivers only entries that are on disk, so the node then pulls
	// them from others. It may be nil.
	DiskHangs func() bool
	// AwaitSpace makes writes to the log wait while the disk is full. Otherwise, the node fails. The wait blocks a loop, so it needs a
	// runtime whose loops run in parallel.
	AwaitSpace bool
	// Claimed is called, from any goroutine, when another node addresses this one as a member that it is not. It
	// reports whether this node has wrongly created a cluster in that member's place. It may be nil.
	Claimed func(Claim) bool
	// Unreachable is called each time the leader fails to reach a member. It may be nil.
	Unreachable func(kafka.NodeID)

	// Failed is called once, after a fatal error. The process must then exit.
	Failed func(error)
	// SnapshotBytes is how much the log grows before the next snapshot is written; 0 means 16 MiB.
	SnapshotBytes int64
	Log           *slog.Logger // nil for slog.Default

	transport transport // for tests; nil for a messenger that uses Peers
	tail      uint64    // see defaultTail
}
