package worker

// Produce and NewPartitioner are exported for tests that start a node. Those tests must be external, because the node
// imports this package.
var (
	Produce        = produce
	NewPartitioner = newPartitioner
)
