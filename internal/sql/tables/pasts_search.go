package tables

// A sample has the ends of a partition, but the first schema of a column can be anywhere between them. All events of a source have
// the table's columns of their time, so a binary search finds where those change. It runs only where that can change a past.

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

const (
	// maxProbes limits the records that the searches of one table look at. A decoder reports what they have then missed.
	maxProbes = 512
	// probeSpan is how many offsets a probe fetches at first. It allows for tombstones and the markers of transactions.
	probeSpan = 16
)

// infer is like Infer, but adds to a sample of captured rows the records that begin and end their schemas.
func (c *Cluster) infer(ctx context.Context, topic admin.Topic, sample []Record) (*Table, error) {
	t, err := Infer(ctx, topic.Name, sample, c.Schemas)
	if err != nil || t.history.marks == nil {
		return t, err
	}
	found, err := c.searchChanges(ctx, topic, t.history.marks)
	if err == nil && len(found) > 0 {
		t, err = Infer(ctx, topic.Name, slices.Concat(sample, found), c.Schemas)
	}
	if err != nil {
		return nil, err
	}
	t.history.marks = nil
	return t, nil
}

func (c *Cluster) searchChanges(ctx context.Context, topic admin.Topic, marks []mark) ([]Record, error) {
	ranges, err := c.Ranges(ctx, topic, admin.Position{Kind: admin.Earliest}, true)
	if err != nil {
		return nil, err
	}
	byPartition := map[int32][]mark{}
	for _, m := range marks {
		byPartition[m.partition] = append(byPartition[m.partition], m)
	}
	found := make([][]Record, len(ranges))
	var probes, bytes atomic.Int64
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(sampleReaders)
	for i, r := range ranges {
		if own := byPartition[r.Partition]; own != nil {
			readers.Go(func() (err error) {
				defer Survive(&err)
				s := &changeSearch{topic: topic.Name, partition: r.Partition, source: browse.NewSource(c.Client, topic, c.Timeout),
					unpacker: newUnpacker(c.Schemas), probes: &probes, bytes: &bytes}
				err = s.run(ctx, own, r.To)
				found[i] = s.found
				return err
			})
		}
	}
	err = readers.Wait()
	return slices.Concat(found...), err
}

// changeSearch searches one partition.
type changeSearch struct {
	topic         string
	partition     int32
	source        *browse.Source
	unpacker      *unpacker
	probes, bytes *atomic.Int64 // of all searches
	found         []Record
}

func (s *changeSearch) run(ctx context.Context, marks []mark, end int64) error {
	const usualTail = 3 // an event, its tombstone, and the marker of their transaction
	slices.SortFunc(marks, func(a, b mark) int { return cmp.Compare(a.offset, b.offset) })
	if last := marks[len(marks)-1]; end-last.offset > usualTail { // large records have filled the sample before the end
		newest, isFound, err := s.probe(ctx, max(last.offset+1, end-probeSpan), end, true)
		if err != nil {
			return err
		} else if isFound {
			marks = append(marks, newest)
		}
	}
	for i := 1; i < len(marks); i++ {
		if err := s.between(ctx, marks[i-1], marks[i], marks[i].offset); err != nil {
			return err
		}
	}
	return nil
}

// between searches the offsets after an older mark and before an end, from which the next record is the newer mark.
func (s *changeSearch) between(ctx context.Context, older, newer mark, end int64) error {
	start := older.offset + 1
	if start >= end || !mayHideFirstSchema(older.rowSchema, newer.rowSchema) {
		return nil
	}
	middle := start + (end-start)/2
	near := min(middle+probeSpan, end)
	m, isFound, err := s.probe(ctx, middle, near, false)
	if err == nil && !isFound {
		m, isFound, err = s.probe(ctx, near, end, false)
	}
	switch {
	case err != nil:
		return err
	case !isFound:
		return s.between(ctx, older, newer, middle)
	}
	if err := s.between(ctx, older, m, middle); err != nil {
		return err
	}
	return s.between(ctx, m, newer, end)
}

// mayHideFirstSchema reports whether a schema between two others could give a column another past. A new column that has no default
// rarely had one, and a marked filling needs no first schema.
func mayHideFirstSchema(older, newer rowSchema) bool {
	for _, f := range newer.schema.Fields {
		if older.schema.Field(f.Name) >= 0 {
			continue
		}
		if text, isMarked := newer.filling(f); !isMarked && string(text) != "null" || older.vanishedIn(newer) != "" {
			return true
		}
	}
	return false
}

// probe adds the first or the last captured row of some offsets to the sample.
func (s *changeSearch) probe(ctx context.Context, from, to int64, takesLast bool) (m mark, isFound bool, err error) {
	if from >= to || s.probes.Add(1) > maxProbes || s.bytes.Load() > sampleBytes {
		return m, false, nil
	}
	var taken Record
	left := probeSpan * probeSpan // a partition may have many records of another kind
	err = s.source.Scan(ctx, s.partition, from, to, func(found *browse.Record) error {
		if left--; left < 0 {
			return browse.ErrStop
		} else if found.Transaction != "" || found.Value == nil {
			return nil
		}
		r := Record{Partition: s.partition, Offset: found.Offset, Timestamp: found.Timestamp, Value: slices.Clone(found.Value)}
		c, err := s.unpacker.unpack(ctx, browse.ValuesOf(s.topic), r.Value)
		if _, isRegistry := errors.AsType[*RegistryError](err); isRegistry {
			return err
		}
		if own, isCaptured := markOf(&r, c); isCaptured {
			taken, m, isFound = r, own, true
		}
		if isFound && !takesLast {
			return browse.ErrStop
		}
		return nil
	})
	if isFound {
		s.found = append(s.found, taken)
		s.bytes.Add(int64(len(taken.Value)))
	}
	return m, isFound, err
}
