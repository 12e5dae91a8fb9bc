package records

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// maxOpenTransactions limits the memory of an abortCounter.
const maxOpenTransactions = 100_000

// abortKey is the key of the control record that aborts a transaction: version 0, type 0.
var abortKey = []byte{0, 0, 0, 0}

// abortCounter counts the printed records whose transaction turns out to be aborted. It relies on the markers that
// follow them in the partition, so it needs no request, and misses a transaction that ends after the last record read.
type abortCounter struct {
	open    map[producerInPartition]int64 // records printed since the producer's last marker
	aborted int64
}

type producerInPartition struct {
	admin.TopicPartition
	id int64
}

// add takes each record that is read, including control records.
func (a *abortCounter) add(r *kgo.Record, printed bool) {
	if !r.Attrs.IsTransactional() {
		return
	}
	producer := producerInPartition{admin.TopicPartition{Topic: r.Topic, Partition: r.Partition}, r.ProducerID}
	switch {
	case r.Attrs.IsControl():
		if bytes.Equal(r.Key, abortKey) {
			a.aborted += a.open[producer]
		}
		delete(a.open, producer)
	case printed && len(a.open) < maxOpenTransactions:
		if a.open == nil {
			a.open = map[producerInPartition]int64{}
		}
		a.open[producer]++
	}
}

// skip forgets the open transactions. Call it when markers may have been missed, or a later abort would be taken for theirs.
func (a *abortCounter) skip() { clear(a.open) }
