package released

import (
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Some clients write a wrong largest timestamp into the header of a compressed batch, and releases up to format 3 stored
// it. misdatedTopics have such batches.
var (
	misdatedTopics = []string{"misdated-local", "misdated-tiered"}
	longAgo        = time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)
)

// The partitions of misdatedTopics.
const (
	headerUnknown = iota // the records are of the day of writing, but the headers say -1
	headerTooOld         // the same, but the headers say 1999
	trulyOld             // both the records and the headers are of 1999
)

func TestRetentionKeepsStoredRecordsWithWrongHeaders(t *testing.T) {
	t.Parallel()
	n := startToday(t, 3, unpack(t, 3), promptRetention...)
	retention := time.Since(longAgo.AddDate(10, 0, 0)) // between the headers' age and the records', in any year
	for _, topic := range misdatedTopics {
		n.command("config", "set", "--topic", topic, fmt.Sprint("retention.ms=", retention.Milliseconds()))
		for range 3 { // each deletion takes a later pass over all partitions
			last := n.produceBatch(topic, trulyOld, gzipBatch(longAgo, longAgo.UnixMilli()))
			n.eventually("retention has deleted the old records of "+topic, func() bool {
				return must(n.admin.ListStartOffsets(n.ctx(), topic))(n)[topic][trulyOld].Offset > last
			})
		}
		for _, partition := range []int32{headerUnknown, headerTooOld} {
			if kept := len(n.read(topic, partition, kgo.ReadUncommitted())); kept != 6 {
				t.Errorf("%s-%d has %d of its 6 records", topic, partition, kept)
			}
		}
	}
}

func TestLookupFindsStoredRecordsWhoseHeadersHaveNoTime(t *testing.T) {
	t.Parallel()
	n := startToday(t, 3, unpack(t, 3))
	for _, topic := range misdatedTopics {
		n.eventually("a lookup finds the first record of "+topic, func() bool {
			offsets, err := n.admin.ListOffsetsAfterMilli(n.ctx(), longAgo.UnixMilli(), topic)
			found, ok := offsets.Lookup(topic, headerUnknown)
			return err == nil && ok && found.Err == nil && found.Offset == 0
		})
	}
}

func (r release) fillMisdated() {
	r.run("topic create misdated-local -p 3 -c retention.ms=-1 -c segment.ms=1000")
	r.run("topic create misdated-tiered -p 3 -c retention.ms=-1 -c remote.storage.enable=true -c local.retention.bytes=0")
	r.writeMisdated(longAgo)
	r.eventually("the segments are sealed", func() bool { return len(r.files("*/logs/misdated-local-*/*3.log")) == 3 })
}

// writeMisdated adds a batch to each partition of misdatedTopics.
func (r release) writeMisdated(old time.Time) {
	for _, topic := range misdatedTopics {
		r.produceBatch(topic, headerUnknown, gzipBatch(time.Now(), -1))
		r.produceBatch(topic, headerTooOld, gzipBatch(time.Now(), old.UnixMilli()))
		r.produceBatch(topic, trulyOld, gzipBatch(old, old.UnixMilli()))
	}
	r.awaitEmptyDisks(r.dir, "misdated-tiered")
}

// gzipBatch returns a batch of records with the given time, whose header has the largest timestamp claimed.
func gzipBatch(at time.Time, claimed int64) record.Batch {
	const maxTimestampPosition = 35
	options := record.DefaultBatchOptions()
	options.Codec = record.Gzip
	builder := record.NewBuilder(options)
	for _, value := range []string{"first", "second", "third"} {
		builder.Add(at.UnixMilli(), nil, []byte(value))
	}
	batch := builder.Build()
	binary.BigEndian.PutUint64(batch[maxTimestampPosition:], uint64(claimed))
	batch.UpdateCRC()
	return batch
}
