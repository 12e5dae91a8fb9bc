package raft

import (
	"fmt"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// applier applies committed batches to the state machine, in order and exactly once, even though they come from two
// sources. Members of the quorum receive the batches from raft, and all other nodes receive them from the puller, which
// fetches them from another node. A node that is joining or leaving the quorum may receive a batch from both, so
// applier skips batches that the machine already has.
type applier struct {
	machine Machine
	// advanced is called after more batches have been committed and applied.
	advanced func()

	// The fields below are used on the raft loop only.

	known    uint64     // the machine has all committed batches up to this entry
	applied  snapshotID // the last entry that raft has delivered; the puller may be ahead of it
	logBytes int64      // the total size of the entries from raft
	recent   recentBatches

	mu       sync.Mutex         // guards the fields below
	end      int64              // the offset after the last applied entry
	listener func(offset int64) // see Node.OnCommitted
}

// newApplier returns an applier for a machine that has been restored from a snapshot.
func newApplier(machine Machine, s snapshotID) *applier {
	return &applier{machine: machine, known: s.index, applied: s, recent: recentBatches{after: s.index},
		end: int64(s.index) + 1}
}

// applyEntry applies an entry from raft.
func (a *applier) applyEntry(e *raftpb.Entry) error {
	if isBatch(e) {
		if err := a.apply(e.GetIndex(), e.GetData()); err != nil {
			return err
		}
	}
	a.applied = snapshotID{e.GetIndex(), e.GetTerm()}
	a.known = max(a.known, e.GetIndex())
	a.logBytes += int64(len(e.GetData())) + entryHeader
	return nil
}

// apply applies an entry's batch, unless the machine already has it.
func (a *applier) apply(index uint64, batch []byte) error {
	if index <= a.known {
		return nil
	}
	if err := a.machine.Apply(int64(index), batch); err != nil {
		return fmt.Errorf("apply the metadata batch at offset %d: %w", index, err)
	}
	a.known = index
	a.recent.add(index, batch)
	return nil
}

// isBatch reports whether an entry is for the machine. Each election appends an empty entry, and membership changes are
// for raft itself.
func isBatch(e *raftpb.Entry) bool { return e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0 }

// load replaces the machine's state with a snapshot.
func (a *applier) load(index uint64, batches [][]byte) error {
	if err := loadMachine(a.machine, index, batches); err != nil {
		return err
	}
	a.known, a.recent = index, recentBatches{after: index}
	return nil
}

func loadMachine(machine Machine, index uint64, batches [][]byte) error {
	machine.Reset()
	for _, batch := range batches {
		if err := machine.Apply(int64(index), batch); err != nil {
			return fmt.Errorf("apply the metadata snapshot at offset %d: %w", index, err)
		}
	}
	machine.Publish()
	return nil
}

// announce publishes the offset after the last applied entry, and calls a.listener and a.advanced.
func (a *applier) announce() {
	a.mu.Lock()
	a.end = int64(a.known) + 1
	end, listener := a.end, a.listener
	a.mu.Unlock()
	if listener != nil {
		listener(end)
	}
	a.advanced()
}

// committed returns the offset after the last applied entry.
func (a *applier) committed() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.end
}

func (a *applier) listen(f func(offset int64)) {
	a.mu.Lock()
	a.listener = f
	end := a.end
	a.mu.Unlock()
	if f != nil {
		f(end)
	}
}

// maxRecentBytes is roughly how many bytes of batches are kept for nodes that pull.
const maxRecentBytes = 8 << 20

// recentBatches holds the most recently applied batches: all those with index > after.
type recentBatches struct {
	after   uint64
	batches []wire.MetadataBatch
	size    int
}

// add adds a batch. When the batches exceed maxRecentBytes, it drops the older half.
func (r *recentBatches) add(index uint64, batch []byte) {
	r.batches = append(r.batches, wire.MetadataBatch{Offset: int64(index), Bytes: batch})
	r.size += len(batch) + entryHeader
	if r.size <= maxRecentBytes {
		return
	}
	dropped := 0
	for r.size > maxRecentBytes/2 && dropped < len(r.batches)-1 {
		r.size -= len(r.batches[dropped].Bytes) + entryHeader
		r.after = uint64(r.batches[dropped].Offset)
		dropped++
	}
	r.batches = append([]wire.MetadataBatch(nil), r.batches[dropped:]...)
}

// from returns the batches starting at offset, up to maxBytes but always including the first. It also returns the
// offset at which the caller must continue, which equals the end argument if no batches remain.
func (r *recentBatches) from(offset int64, maxBytes int, end int64) ([]wire.MetadataBatch, int64) {
	first := len(r.batches)
	for first > 0 && r.batches[first-1].Offset >= offset {
		first--
	}
	last, size := first, 0
	for ; last < len(r.batches); last++ {
		if size += len(r.batches[last].Bytes); size > maxBytes && last > first {
			return r.batches[first:last], r.batches[last-1].Offset + 1
		}
	}
	return r.batches[first:], end
}
