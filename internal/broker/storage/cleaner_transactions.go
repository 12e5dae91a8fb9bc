package storage

import (
	"cmp"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// findAborted collects the aborted transactions that can have records in the part of the log that is being compacted.
// Their markers may lie beyond that part.
func (c *compaction) findAborted() error {
	c.aborted = map[int64][]endedTransaction{}
	for _, s := range c.log.list() {
		_, err := s.findAborted(math.MinInt64, func(e endedTransaction) bool {
			if e.first < c.end {
				c.aborted[e.producer] = append(c.aborted[e.producer], e)
			}
			return true
		})
		if mayLackMarkers := c.rewriter.truncatedTo.Load() < math.MaxInt64; mayLackMarkers {
			return errInterrupted
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isAborted reports whether a batch belongs to an aborted transaction.
func (c *compaction) isAborted(b record.Batch) bool {
	if !b.Transactional() || len(c.aborted) == 0 {
		return false
	}
	all := c.aborted[b.Producer().ID]
	next, _ := slices.BinarySearchFunc(all, b.BaseOffset(), func(e endedTransaction, offset int64) int { return cmp.Compare(e.marker, offset) })
	return next < len(all) && b.BaseOffset() >= all[next].first
}

// writeMarker writes a transaction marker to the compacted segment, or drops it. A marker is needed as long as the log
// contains batches from its transaction, or its epoch still fences the producer. The first compaction that finds a
// marker unneeded stamps it with a delete horizon, and a compaction that runs after that time drops it.
func (c *compaction) writeMarker(file vfs.File, b record.Batch) error {
	id := b.Producer().ID
	needed := c.kept[id]
	delete(c.kept, id)
	horizon, stamped := b.DeleteHorizon()
	if needed || stamped && c.nowMs < horizon {
		return c.write(file, b)
	}
	// The epoch in a producer's last marker fences batches from older epochs.
	switch fences, err := c.isLastOfLiveProducer(b); {
	case err != nil:
		return err
	case fences, stamped && c.mayEndLog(b):
		return c.write(file, b)
	case stamped:
		return nil
	}
	options := record.BatchOptionsOf(b)
	options.DeleteHorizon = c.newHorizon()
	builder := record.NewBuilder(options)
	if err := b.Records(c.rewriter.timestamps.decompression(), func(r record.Record) error {
		builder.AddRecord(r)
		return nil
	}); err != nil {
		return err
	}
	return c.write(file, builder.Build())
}
