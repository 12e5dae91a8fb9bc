package sharestate

import "github.com/gregorhq/gregor/internal/protocol/kafka"

// TopicStates holds the share partitions of one topic, for a reader of the coordinators' logs such as a restore.
type TopicStates struct {
	Topic  kafka.TopicID
	States map[kafka.SharePartition]State
}

// Replay applies the next batch of a partition of __share_group_state, as Machine.Replay does.
func (t *TopicStates) Replay(batch []byte) error {
	if t.States == nil {
		t.States = map[kafka.SharePartition]State{}
	}
	return codec{}.Decode(0, batch, func(_ int64, r Record) {
		old, exists := t.States[r.partition]
		switch {
		case r.partition.Topic != t.Topic:
		case r.kind == tombstoneRecord:
			delete(t.States, r.partition)
		case r.kind == snapshotRecord:
			r.Batches = merge(nil, r.Batches, max(r.Start, 0))
			t.States[r.partition] = r.State
		case exists:
			t.States[r.partition] = old.with(r.State)
		}
	})
}

// Unfinished returns the first offset that is not done, and how many later ones are. It is negative if the group has not read
// the partition yet.
func (s State) Unfinished() (first, doneAfter int64) {
	first = s.Start
	for _, b := range s.Batches {
		if b.State.Done() && b.First == first {
			first = b.Last + 1
		} else if b.State.Done() {
			doneAfter += b.Last - b.First + 1
		}
	}
	return first, doneAfter
}
