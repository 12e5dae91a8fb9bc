package tablesink

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

// keptGaps limits the size of a position, which each commit writes.
const keptGaps = 16

func clonePosition(p host.TablePosition) host.TablePosition {
	p.Partitions, p.Gaps = slices.Clone(p.Partitions), slices.Clone(p.Gaps)
	return p
}

// advance moves the position past records.
func (t *openTable) advance(p kgo.FetchTopicPartition) {
	mark := &t.position.Partitions[p.Partition]
	mark.Next, t.hasMoved = p.Records[len(p.Records)-1].Offset+1, true
	for _, r := range slices.Backward(p.Records) {
		if !r.Attrs.IsControl() {
			mark.Last, mark.Checksum = r.Offset, checksumOf(r)
			return
		}
	}
}

// addGap moves the position to an offset, and records what the table lacks.
func (t *openTable) addGap(partition int32, to int64) {
	p := &t.position
	gap := host.TableGap{Partition: partition, From: p.Partitions[partition].Next, To: to}
	if gap.From >= gap.To {
		return
	}
	p.Partitions[partition].Next = to
	p.Missing += gap.To - gap.From
	p.Gaps = append(p.Gaps, gap)
	p.Gaps = p.Gaps[max(len(p.Gaps)-keptGaps, 0):]
}

// grow gives the position at least a number of partitions. Upserts restart instead, and then stop.
func (t *openTable) grow(partitions int) error {
	added := partitions - len(t.position.Partitions)
	if added <= 0 {
		return nil
	}
	if t.state.Upserts {
		return &RestartError{fmt.Errorf("topic %q has got more partitions", t.position.Topic)}
	}
	t.position.Partitions = append(t.position.Partitions, make([]host.PartitionMark, added)...)
	return nil
}

// checksumOf never returns 0. Tables store its result, so it must not change.
func checksumOf(r *kgo.Record) uint32 {
	head := binary.BigEndian.AppendUint64(nil, uint64(r.Timestamp.UnixMilli()))
	head = binary.BigEndian.AppendUint32(head, uint32(len(r.Key)))
	var sum uint32
	for _, part := range [][]byte{head, r.Key, r.Value} {
		sum = crc32.Update(sum, crc32.IEEETable, part)
	}
	return max(sum, 1)
}

// likeness says whether a log has the last record that a table has got from it.
type likeness int

const (
	recordGone likeness = iota // deleted or compacted, which proves nothing
	recordEqual
	recordDiffers
)

func (r *Run) compare(mark host.PartitionMark, p direct.Partition, log follow.Log) (likeness, error) {
	if mark.CutTo != nil || mark.Next > log.End {
		return recordDiffers, nil
	}
	if mark.Checksum == 0 || mark.Last < log.Start {
		return recordGone, nil
	}
	fetched, err := r.brokers().PartitionReader(p, direct.Uncommitted, direct.OneBatch).Fetch(r.opening, mark.Last)
	if err != nil {
		return recordGone, err
	}
	records, _, err := fetched.Records()
	exists := len(records) > 0 && records[0].Offset == mark.Last
	switch {
	case exists && checksumOf(records[0]) == mark.Checksum:
		return recordEqual, nil
	case exists || isMarkerAt(fetched.RecordBatches, mark.Last):
		return recordDiffers, nil
	}
	return recordGone, err
}

// isMarkerAt reports whether the first batch is a transaction marker with an offset. A marker without a producer does not count:
// a broker sends it in place of a batch that compaction has emptied.
func isMarkerAt(batches []byte, offset int64) bool {
	const transactionalControl = 0x30
	var first kmsg.RecordBatch
	if first.ReadFrom(batches) != nil || first.FirstOffset != offset {
		return false
	}
	return first.ProducerID >= 0 && first.Attributes&transactionalControl == transactionalControl
}
