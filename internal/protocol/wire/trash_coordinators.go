package wire

// PositionsQuery is the body of RestorePositions and CheckTransactions. Both are safe to repeat.
type PositionsQuery struct {
	Offset int64  // a node applies the metadata up to here before it acts
	Entry  string // the id of the trash's entry
}

// RestoredPositions answers a PositionsQuery.
type RestoredPositions struct {
	Pending []string // phrases for what is still awaited
	Groups  []string // that have their positions back
	Notes   []string // sentences about what does not come back
	// Covered has the coordinators' partitions that the node has handled completely and durably, by internal topic.
	Covered map[string][]int32
}
