package streams

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/deploy"
)

// A user, or a retention that the app may not turn off, can delete records that a store needs. A start above zero does not show
// that, because it is what every trimmed changelog has. So each commit carries the changelog's floor, and a witness: the hash of a
// key that is in the store, and whose last record is soon after the floor. If the changelog starts beyond the floor, and no longer
// has that key, a live row is gone. A deletion that spares the witness goes unnoticed.
//
// Java copies these entries into its own commits, for which they are no longer true. So they are sealed with the stream time.

// committedProof has two entries among the task's times. Both are nil if they are not committed.
type committedProof struct{ floor, witness *int64 }

func sealOf(floor, streamTime int64) int64 {
	sealed := binary.AppendVarint(binary.AppendVarint(nil, floor), streamTime)
	return hashOfKey(sealed) & math.MaxInt32
}

func (p committedProof) set(floor, witness, streamTime int64) {
	switch {
	case p.floor == nil:
	case witness == noWitness:
		*p.floor, *p.witness = floor, noWitness
	default:
		*p.floor, *p.witness = floor, sealOf(floor, streamTime)<<32|witness
	}
}

func (p committedProof) get(streamTime int64) (floor, witness int64, ok bool) {
	ok = *p.witness != noWitness && *p.witness>>32 == sealOf(*p.floor, streamTime)
	return *p.floor, *p.witness & math.MaxUint32, ok
}

// dropProofs makes room for the times of the operators. It reports whether there were any proofs.
func (t *runningTask) dropProofs() (dropped bool) {
	for _, l := range t.trimmed {
		maps.DeleteFunc(t.times, func(_ string, at *int64) bool { return at == l.proof.floor || at == l.proof.witness })
		dropped = dropped || l.proof.floor != nil
		l.proof = committedProof{}
	}
	return dropped
}

// verifyRows returns a [*StateError] if a restored store is sure to lack rows.
func (r *restorer) verifyRows(ctx context.Context, t *runningTask) error {
	for _, topic := range t.Changelogs() {
		l := t.trimmed[topic]
		if l == nil {
			continue
		}
		l.proof.floor, _ = t.operatorTime(l.store+"/floor", 0)
		l.proof.witness, _ = t.operatorTime(l.store+"/witness", noWitness)
		changelog := partition{Topic: topic, Number: t.id.Partition}
		isLost, err := r.hasLostWitness(ctx, changelog, l, t.streamTime)
		if err != nil {
			return err
		} else if !isLost {
			continue
		}
		loss := deploy.Change{Name: l.store,
			Difference: fmt.Sprintf("rows that the store still needs were deleted from partition %d of its changelog %s", changelog.Number, topic),
			Remedy:     "restore the topic from a backup, and keep its retention.ms at -1"}
		if err := refuse(r.config.ApplicationID, []deploy.Change{loss}, r.config.AllowStateChanges); err != nil {
			return err
		}
		r.brokers.Warnings.Logger.Warn("Config.AllowStateChanges allows a change", "name", loss.Name, "difference", loss.Difference)
	}
	return nil
}

func (r *restorer) hasLostWitness(ctx context.Context, changelog partition, l *trimmedLog, streamTime int64) (bool, error) {
	floor, witness, ok := l.proof.get(streamTime)
	hasSkipped := l.marks.floor > floor // otherwise, the store has read the records before they were deleted
	if !ok || !hasSkipped {
		return false, nil
	}
	starts, _, err := r.changelogOffsets(ctx, []string{changelog.Topic}, changelog.Number)
	if err != nil || starts[changelog.Topic] <= floor {
		return false, err
	}
	isFound := false
	err = r.brokers.ReadPartition(ctx, changelog, 0, func(record *kgo.Record) bool {
		isFound = hashOfKey(record.Key) == witness
		return !isFound
	})
	return !isFound, err
}
