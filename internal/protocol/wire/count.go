package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka's protocol can say neither how many records lie between two offsets, nor which connectors a cluster runs. Gregor
// adds both as tagged fields, which other brokers and older nodes ignore.
const (
	// CountTag in a partition of a ListOffsets request holds pairs of offsets: the first offset of a range, and the one
	// after its last. The partition in the response has a pair for each under the same tag: the number of records in the
	// range, and one of the Count constants. All are unsigned varints.
	CountTag = 10_000
	// ConnectorsTag in a DescribeLogDirs request asks for the states of the cluster's connectors. The response has them
	// as JSON under the same tag, unless the node does not know them.
	ConnectorsTag = 10_001
)

// How accurate a number under CountTag is. Clients take other values for upper bounds.
const (
	CountExact   = iota
	CountPartial // an upper bound, because the leader has not examined all offsets yet
	CountTimed   // an upper bound, because it includes records that are delayed or have expired
)

// MaxCounts is the number of ranges in one request that a node counts.
const MaxCounts = 5000

// SetCounts stores pairs of numbers that are not negative under CountTag.
func SetCounts(tags *kmsg.Tags, pairs [][2]int64) {
	var data []byte
	for _, pair := range pairs {
		data = binary.AppendUvarint(binary.AppendUvarint(data, uint64(pair[0])), uint64(pair[1]))
	}
	tags.Set(CountTag, data)
}

// Counts returns up to limit of the pairs under CountTag. It stops at the first one that is invalid.
func Counts(tags *kmsg.Tags, limit int) (pairs [][2]int64) {
	tags.Each(func(key uint32, data []byte) {
		for key == CountTag && len(pairs) < limit {
			var pair [2]int64
			for i := range pair {
				n, size := binary.Uvarint(data)
				if size <= 0 || int64(n) < 0 {
					return
				}
				pair[i], data = int64(n), data[size:]
			}
			pairs = append(pairs, pair)
		}
	})
	return pairs
}
