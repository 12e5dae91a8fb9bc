package console

// Moves lists the partitions of a cluster whose replicas are being moved.
type Moves struct {
	Total int           `json:"total"` // including those that are not listed
	Items []ClusterMove `json:"items"` // up to 1,000, of the topics that the user may see
}

// ClusterMove is a move as the active controller saw it a few seconds ago.
type ClusterMove struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Adding    []int32 `json:"adding"`
	Removing  []int32 `json:"removing"`
	// Reason is user, repair, drain, replicas, racks, disk, join, spread or leaders. It is empty if it is unknown.
	Reason      string `json:"reason"`
	Bytes       int64  `json:"bytes"` // what all new replicas together have to copy
	CopiedBytes int64  `json:"copied_bytes"`
}

// Maintenance begins or extends the maintenance of a node.
type Maintenance struct {
	For string `json:"for"` // such as 30m or 4h
}

// Forecast is what happens if some nodes fail now, all at once.
type Forecast struct {
	Nodes    []int32  `json:"nodes"`
	Safe     bool     `json:"safe"`      // clients are known to go on as before
	Offline  int      `json:"offline"`   // partitions that can then be neither read nor written
	ReadOnly int      `json:"read_only"` // partitions that then refuse writes with acks=all
	Effects  []string `json:"effects"`   // in full sentences
	Repair   []string `json:"repair"`    // what happens if the nodes never return, in full sentences
	Command  string   `json:"command"`
}
