// Package placement plans which brokers hold which replicas. New topics, the controller's automatic moves and the commands
// all use it. It only computes: the same cluster always yields the same plan, in a time that grows with its replicas.
//
// The goals are, in this order:
//
//  1. Enough copies: no replica is on a broker that is gone (copies.go).
//  2. Racks: a partition's replicas are spread as evenly over the racks as the brokers allow (racks.go).
//  3. Room: no disk is nearly full (room.go).
//  4. Even bytes, and then even counts (even.go).
//  5. Leaders with even traffic, and then even counts (leaders.go). Changing them copies nothing.
//
// A step towards one goal never harms an earlier one, and no replica moves to a disk that it does not fit. Sizes, traffic
// and disks may be unknown, and then only the counts decide.
package placement

import "slices"

// Cluster is what the planner knows.
type Cluster struct {
	Brokers    []Broker    `json:"brokers"`
	Partitions []Partition `json:"partitions"`
	// Voters are those of the metadata quorum; none if they are unknown.
	Voters []int32 `json:"voters,omitempty"`
	// TrafficFloor is the difference between brokers, in bytes per second, below which leaders stay.
	TrafficFloor int64 `json:"traffic_floor,omitempty"`
	// RepairOff is the setting that turns the repair off, as KEY=VALUE, if there is one.
	RepairOff string `json:"repair_off,omitempty"`
	// Impaired is only for forecasts. The client that makes one finds it out.
	Impaired []Impairment `json:"-"`
}

// Layout is a node's answer to a client that asks for the Cluster.
type Layout struct {
	Again   bool     `json:"again,omitempty"` // there is no active controller at the moment
	Error   string   `json:"error,omitempty"`
	Cluster *Cluster `json:"cluster,omitempty"`
}

// Broker is a broker. One that has replicas and is not in Cluster.Brokers counts as down.
type Broker struct {
	ID   int32  `json:"id"`
	Rack string `json:"rack,omitempty"` // without one, a broker is a rack of its own; but see broker.rackUnknown
	// These brokers get no replicas.
	Down     bool `json:"down,omitempty"`
	Cordoned bool `json:"cordoned,omitempty"`
	Drained  bool `json:"drained,omitempty"`
	Full     bool `json:"full,omitempty"` // it refuses writes
	// A broker in maintenance gets no leaders, and replicas only where copies or racks need them.
	Maintenance bool `json:"maintenance,omitempty"`
	// Disks is empty if they are unknown. Anything fits then.
	Disks []Disk `json:"disks,omitempty"`
}

// Disk is a file system. Only its replicas and its free space count, because other programs may own most of it.
type Disk struct {
	Used int64 `json:"used"` // by replicas
	Free int64 `json:"free"`
	// Deleting is space that is neither, but is going to be free.
	Deleting int64 `json:"deleting,omitempty"`
	Cordoned bool  `json:"cordoned,omitempty"`
}

// Capacity returns how much the replicas on the disk can take.
func (d Disk) Capacity() int64 { return d.Used + d.Free + d.Deleting }

// Partition is a partition. The planner never modifies its slices.
type Partition struct {
	Topic  string `json:"topic"`
	Number int32  `json:"partition"`
	// Replicas are those after the move in progress, if there is one. The first is the preferred leader.
	Replicas []int32 `json:"replicas"`
	Adding   []int32 `json:"adding,omitempty"`
	Removing []int32 `json:"removing,omitempty"`
	Reason   Reason  `json:"reason,omitempty"` // of that move
	Owner    Owner   `json:"owner,omitempty"`

	Leader    int32   `json:"leader"` // -1 for none
	InSync    []int32 `json:"in_sync,omitempty"`
	Eligible  []int32 `json:"eligible,omitempty"` // not in sync, but with all committed records
	MinInSync int     `json:"min_in_sync,omitempty"`

	Size    int64 `json:"size,omitempty"`    // of the largest replica
	Traffic int64 `json:"traffic,omitempty"` // bytes per second
	// Disks has an index into Broker.Disks for each broker that does not keep the replica on its first one.
	Disks map[int32]int `json:"disks,omitempty"`
}

// Moving reports whether a move is in progress.
func (p *Partition) Moving() bool { return len(p.Adding)+len(p.Removing) > 0 }

// IsOn reports whether a broker has a replica now, even one that is still being copied or is about to go.
func (p *Partition) IsOn(broker int32) bool {
	return slices.Contains(p.Replicas, broker) || slices.Contains(p.Removing, broker)
}

// Owner says who has chosen a partition's replicas. The metadata stores it.
type Owner string

const (
	Unknown Owner = "" // an older version, which did not record it
	User    Owner = "user"
	Planner Owner = "planner"
)

// Reason says why a partition moves. The metadata stores it.
type Reason string

const (
	ForUser     Reason = "user"     // a user has chosen the replicas
	ForRepair   Reason = "repair"   // a node is gone
	ForDrain    Reason = "drain"    // a node is drained
	ForReplicas Reason = "replicas" // the number of replicas changes
	ForRacks    Reason = "racks"    // replicas share a rack
	ForDisk     Reason = "disk"     // a disk fills
	ForJoin     Reason = "join"     // a new node gets its share
	ForSpread   Reason = "spread"   // bytes or counts are uneven
	ForLeaders  Reason = "leaders"  // leaders or their traffic are uneven
)

// PlannedReasons are the reasons that a plan can give.
var PlannedReasons = []Reason{ForRepair, ForDrain, ForReplicas, ForRacks, ForDisk, ForJoin, ForSpread, ForLeaders}

// Move is a partition whose list of replicas should change.
type Move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	Reason    Reason  `json:"reason,omitempty"`
	Bytes     int64   `json:"bytes,omitempty"` // to copy
}

// Obstacle says why a replica cannot move.
type Obstacle string

const (
	NoLeader    Obstacle = "no_leader"     // there is nothing to copy from
	TooFewNodes Obstacle = "too_few_nodes" // all brokers that could take it have the partition already
	NoRoom      Obstacle = "no_room"
	Pinned      Obstacle = "pinned" // the planner is not the partition's Owner
	// TooManyDown comes only from the controller, which starts no moves while much of the cluster is down.
	TooManyDown Obstacle = "too_many_down"
)

// Stuck is a replica that should move and cannot.
type Stuck struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	Broker    int32    `json:"node"` // -1 for a new replica
	Obstacle  Obstacle `json:"obstacle"`
}
