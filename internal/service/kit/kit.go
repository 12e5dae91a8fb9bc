// Package kit has what all of Gregor's own Kafka clients need: connection settings, dialing, client ids, batch sizes,
// the partitioner, timestamps, finding a group's coordinator, and finding the records in a range of offsets.
//
// Programs that use package streams compile it, so it imports nothing of the broker or the cluster. The operators'
// tools are in package admin.
package kit

const (
	// DefaultBatch is the maximum size of a batch, in bytes, if the topic's limit is unknown. It is franz-go's default.
	DefaultBatch = 1_000_012
	// LargestBatch caps the size of a batch even if the topic allows more.
	LargestBatch = 64 << 20
)
