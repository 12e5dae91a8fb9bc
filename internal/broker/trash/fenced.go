package trash

// A transaction that is open in a deleted topic completes once the running nodes have applied the deletion. It does not wait for a
// fenced node, which may never return. But that node may only be cut off from the others, and still lead for its clients. It then
// adds the producer's next records to the transaction in its log, and a restore would give them the outcome of that transaction.
//
// So the entry names the nodes that were fenced when a commit was stored. Any other replica that was in sync is a witness: it has
// all acknowledged records, and none that were sent after the commit. A restore from a fenced node's copy keeps the offsets that
// no witness has, since those with acks=1 may have been acknowledged. But their transactional batches get producer ids of their
// own, for which no outcome is known. Without a witness, nothing tells the two kinds of batches apart, and the restore says so.

import (
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// unwitnessedProducers is set in the producer ids of the transactional batches that no witness has.
const unwitnessedProducers = 1 << 61

// withWitnesses returns the sources with their Unwitnessed offsets, and a note if some need a witness and have none.
func (r reports) withWitnesses(image *metadata.Image, e *metadata.TrashEntry, sources []metadata.TrashSource) (
	checked []metadata.TrashSource, notes []string,
) {
	checked = slices.Clone(sources)
	var unchecked []int
	for n, source := range sources {
		if source.From >= source.To || !image.WasFencedAtCommit(e.ID, source.Node) {
			continue
		}
		if end, found := r.witnessedEnd(image, e, int32(n)); found {
			checked[n].Unwitnessed = max(source.To-end, 0)
		} else {
			unchecked = append(unchecked, n)
		}
	}
	if len(unchecked) == 0 {
		return checked, nil
	}
	partitions := fmt.Sprint("partition ", unchecked[0])
	if len(unchecked) > 1 {
		partitions += " and " + diagnose.Count(len(unchecked)-1, "other")
	}
	return checked, []string{fmt.Sprintf("Node %d was down or cut off when a transaction in the deleted topic was committed. "+
		"If producers could still reach it, aborted records can appear as committed at the end of %s.", sources[unchecked[0]].Node, partitions)}
}

// witnessedEnd returns the end of the longest copy that a witness has. A shorter one may be from an older copy of its disk.
func (r reports) witnessedEnd(image *metadata.Image, e *metadata.TrashEntry, n int32) (end int64, found bool) {
	for _, node := range e.Partitions[n].InSync {
		if own, has := r.copyOn(node, e.ID, n); has && !image.WasFencedAtCommit(e.ID, node) {
			end, found = max(end, own.Asked.To), true
		}
	}
	return end, found
}

// detachUnwitnessed takes the batches that no witness has out of their producers' transactions.
func detachUnwitnessed(batches []record.Batch, source metadata.TrashSource) {
	for _, b := range batches {
		if b.Transactional() && !b.Control() && b.BaseOffset() >= source.To-source.Unwitnessed {
			b.SetProducerID(b.Producer().ID | unwitnessedProducers)
		}
	}
}
