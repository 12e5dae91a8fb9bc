package backup

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// erasuresDir holds lists of erasures. Each is numbered like a step, and is needed while the backup has earlier objects.
const erasuresDir = "backup/erasures/"

// WriteErasures tells all restores of some erasures.
func WriteErasures(h bucket.Home, n Number, all []metadata.Erasure) error {
	return writeDocument(h, fmt.Sprintf(erasuresDir+"%016x", n), all)
}

// Erasures returns the erasures that the bucket knows of, as far as they concern the cut.
func (s *Snapshot) Erasures() (all []metadata.Erasure, err error) {
	var names []string
	err = s.source.try(func() error {
		names = nil
		return s.source.Walk(erasuresDir, func(name string) bool {
			names = append(names, name)
			return true
		})
	})
	lists := make([][]metadata.Erasure, len(names))
	read := func(i int) error {
		if err := readDocument(s.source.Home, names[i], &lists[i]); err != nil {
			return fmt.Errorf("a list of erasures, without which erased records return: %w", err)
		}
		return nil
	}
	if err = cmp.Or(err, s.source.each(len(names), read)); err != nil {
		return nil, err
	}
	ends, known := map[metadata.PartitionID]int64{}, map[int64]bool{}
	for _, p := range s.Partitions {
		ends[p.ID] = p.End
	}
	for _, e := range slices.Concat(append(lists, s.Image.Erasures())...) {
		if t := s.Image.TopicByID(e.Topic); t != nil && !known[e.Number] {
			end := func(n int32) int64 { return ends[metadata.PartitionID{Topic: e.Topic, Partition: n}] }
			e.Tombstones = slices.DeleteFunc(slices.Clone(e.Tombstones), func(n int32) bool { return e.Ends[n] >= end(n) })
			e.Ends, e.Spans = slices.Clone(e.Ends[:min(len(e.Ends), len(t.Partitions))]), nil
			for n := range e.Ends {
				e.Ends[n] = min(e.Ends[n], end(int32(n)))
			}
			all, known[e.Number] = append(all, e), true
		}
	}
	s.erasers = metadata.Erasers(all)
	return all, nil
}

// ErasuresOf returns the commands that remove the tombstones of a topic's erasures from its restored copy, each at its time.
func (s *Snapshot) ErasuresOf(topic, restoredAs string) (commands []wire.EraseBefore, err error) {
	all, err := s.Erasures()
	all = slices.AppendSeq(all, s.Image.FinishedErasures) // from before the backup began
	seen, id := map[int64]bool{}, s.Image.Topic(topic).ID
	for _, e := range all {
		if c, ok := e.ForCopy(restoredAs); ok && e.Topic == id && !seen[e.Number] {
			commands, seen[e.Number] = append(commands, c), true
		}
	}
	return commands, err
}

// erase returns some batches of a partition without the erased records.
func (s *Snapshot) erase(id metadata.PartitionID, batches []byte) (_ []byte, err error) {
	if s.erasers == nil {
		_, err = s.Erasures()
	}
	if e := s.erasers[id]; e != nil {
		batches, _, err = e.EraseAll(batches)
	}
	return batches, err
}
