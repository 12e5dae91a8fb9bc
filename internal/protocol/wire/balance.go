package wire

const (
	// PlacementTag in an AlterReplicaLogDirs request holds a PlacementCommand. The response has an Outcome.
	PlacementTag = 10_005
	// LayoutTag in an AlterReplicaLogDirs request holds a LayoutQuery. The response has a placement.Layout.
	LayoutTag = 10_006
	// ReasonTag in an AlterPartitionReassignments request holds a placement.Reason. It says that the planner has chosen the
	// replicas, not a user.
	ReasonTag = 10_000
)

// PlacementAction is what a PlacementCommand does.
type PlacementAction string

const (
	DrainNodes        PlacementAction = "drain"
	UndrainNodes      PlacementAction = "undrain"
	BeginMaintenance  PlacementAction = "begin_maintenance"
	EndMaintenance    PlacementAction = "end_maintenance"
	ReleasePartitions PlacementAction = "release"
)

// PlacementCommand tells the cluster what an operator intends for some nodes or topics. Repeating it does no harm.
type PlacementCommand struct {
	Action PlacementAction `json:"action"`
	Nodes  []int32         `json:"nodes,omitempty"`
	// AtOnce is the number of partitions that a drain moves at a time; 0 for the default.
	AtOnce int `json:"at_once,omitempty"`
	// ForMs is the time after which a maintenance ends.
	ForMs int64 `json:"for_ms,omitempty"`
	// Topics are those to release to the planner; none for all.
	Topics []string `json:"topics,omitempty"`
}

// LayoutQuery asks for all that the planner knows. It has no options.
type LayoutQuery struct{}

// LoadReport is a node's answer to ReportLoad.
type LoadReport struct {
	// Disks has one entry for each file system with a working log directory. It is empty if their sizes are unknown.
	Disks  []DiskLoad  `json:"disks,omitempty"`
	Topics []TopicLoad `json:"topics,omitempty"`
}

// DiskLoad is the space on a disk that no replica takes.
type DiskLoad struct {
	Free int64 `json:"free"` // what records can still take
	// Deleting is the size of the logs and segments that are deleted, but still on the disk.
	Deleting int64 `json:"deleting,omitempty"`
	Cordoned bool  `json:"cordoned,omitempty"`
}

// TopicLoad has a node's replicas of one topic.
type TopicLoad struct {
	ID       string        `json:"id"`
	Replicas []ReplicaLoad `json:"replicas"`
}

// ReplicaLoad describes one replica. Its keys are short, because a report has thousands.
type ReplicaLoad struct {
	Partition int32 `json:"p,omitempty"`
	Disk      int   `json:"d,omitempty"` // an index into LoadReport.Disks
	Size      int64 `json:"s,omitempty"` // on the local disk
	// Traffic counts the bytes that clients have written and read since the node opened the replica.
	Traffic int64 `json:"t,omitempty"`
}

// BalanceStatus is what the active controller does about the placement of replicas. It can be a few seconds old.
type BalanceStatus struct {
	// Automatic is auto.replica.rebalance.enable.
	Automatic bool          `json:"automatic"`
	Nodes     []NodeBalance `json:"nodes,omitempty"`
	// Moves has up to 1,000 of the Moving partitions that are being copied.
	Moves  []MoveProgress `json:"moves,omitempty"`
	Moving int            `json:"moving,omitempty"`
	// Started counts the moves that this controller has planned and started, by reason.
	Started map[string]int64 `json:"started,omitempty"`
	Stalls  []Stall          `json:"stalls,omitempty"`
}

// NodeBalance describes a registered node, or a removed one that still has replicas.
type NodeBalance struct {
	Node               int32 `json:"node"`
	Drained            bool  `json:"drained,omitempty"`
	Removed            bool  `json:"removed,omitempty"`
	Cordoned           bool  `json:"cordoned,omitempty"`
	MaintenanceUntilMs int64 `json:"maintenance_until_ms,omitempty"`
	// NoVote is set if an operator has removed the node from the metadata quorum.
	NoVote bool `json:"no_vote,omitempty"`
	// RepairAtMs is when the repair of a node that is down begins, or began. It is 0 if there is going to be none.
	RepairAtMs int64 `json:"repair_at_ms,omitempty"`
	Replicas   int   `json:"replicas"`
	// Measured is set if the node has reported its load, from which the fields below come.
	Measured bool  `json:"measured,omitempty"`
	Bytes    int64 `json:"bytes,omitempty"`
	Capacity int64 `json:"capacity,omitempty"` // Bytes and the free space
	Traffic  int64 `json:"traffic,omitempty"`  // of clients, in bytes per second
}

// MoveProgress describes a partition that is being copied.
type MoveProgress struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Adding    []int32 `json:"adding,omitempty"`
	Removing  []int32 `json:"removing,omitempty"`
	Reason    string  `json:"reason,omitempty"` // a placement.Reason; empty if an older version has started the move
	// Bytes is how much all new replicas together have to copy.
	Bytes  int64 `json:"bytes"`
	Copied int64 `json:"copied"`
}

// Stall describes replicas that should leave a node, and cannot.
type Stall struct {
	Node       int32  `json:"node"`
	Reason     string `json:"reason"`   // a placement.Reason: repair, drain or disk
	Obstacle   string `json:"obstacle"` // a placement.Obstacle
	Partitions int    `json:"partitions"`
	// Topic and Partition are one of them.
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}
