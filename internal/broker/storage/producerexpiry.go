package storage

// Recovery rebuilds the producers from the batches, which do not show that a producer has been forgotten. It cannot expire them
// again by their timestamps either: a producer of old records may have written just before the crash, and be about to retry.
// So a log that forgets producers asks for a snapshot, and recovery leaves out those that the newest snapshot lacks.

import (
	"maps"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// noteForgotten asks for a snapshot if the log has just forgotten any producers.
func (s *snapshots) noteForgotten(producers int) {
	if producers > 0 {
		s.outdated = true
		s.askForBookmark()
	}
}

// dropForgotten removes the producers that the newest snapshot lacks, unless they have written since. The table was recovered
// from the snapshot at the given offset, which is an older one until a checkpoint has passed the newest.
func (s *snapshots) dropForgotten(p *ProducerTable, from int64) {
	if len(s.offsets) == 0 || len(p.byID) == 0 {
		return
	}
	offset := s.offsets[len(s.offsets)-1]
	if offset <= from {
		return
	}
	data, _ := vfs.ReadFile(s.dir.fs, snapshotName(s.path, offset), maxSnapshotBytes)
	newest, err := decodeProducers(data)
	if err != nil {
		return // the crash has torn it, and the producers expire again later
	}
	maps.DeleteFunc(p.byID, func(id int64, state *producerState) bool {
		return newest.byID[id] == nil && state.appliedOffset < offset && state.txnFirstOffset < 0
	})
}
