package follow

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func (f *Follower) groupOptions() []kgo.Opt {
	start := kgo.NewOffset().AtStart()
	if f.options.Latest {
		start = kgo.NewOffset().AtEnd()
	}
	return []kgo.Opt{kgo.ConsumerGroup(f.options.Group), kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.ConsumeStartOffset(start), kgo.AdjustFetchOffsetsFn(f.assigned)}
}

// IsDropped reports whether err means that the group has gone on without a member, for example because its session has timed
// out. The client then joins again by itself, and reads from the committed offsets.
func IsDropped(err error) bool {
	return errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.RebalanceInProgress)
}

// assigned notes where a member starts to read its new partitions. The offsets of revoked partitions stay in the
// cursors. They do no harm, because the follower compares an offset with its log only after a failed fetch.
func (f *Follower) assigned(ctx context.Context, offsets Offsets) (Offsets, error) {
	f.eachAssigned(offsets, func(t *topic, partition int32, next int64) {
		isNew := t.firstNew >= 0 && partition >= t.firstNew
		if next == unknown && isNew {
			offsets[t.Topic][partition] = kgo.NewOffset().At(0)
		}
	})
	if f.options.Assigned != nil {
		if err := f.options.Assigned(ctx, f.Client(), offsets); err != nil {
			return nil, err
		}
	}
	f.eachAssigned(offsets, (*topic).place)
	return offsets, nil
}

// eachAssigned calls visit for each partition, with f.mu held. It adds the topics that the follower does not know.
func (f *Follower) eachAssigned(offsets Offsets, visit func(t *topic, partition int32, next int64)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for name, partitions := range offsets {
		if f.topics[name] == nil {
			f.topics[name] = newTopic(Cursor{Topic: name, Fixed: true, Latest: f.options.Latest})
			f.suspect = true
			f.wake()
		}
		for partition, offset := range partitions {
			visit(f.topics[name], partition, max(offset.EpochOffset().Offset, unknown))
		}
	}
}

// rejoin replaces a member's client. Removing the topic from the client and adding it again is not enough: if both
// happen before the next rebalance, the assignment stays the same, and the client does not fetch the partitions again.
func (f *Follower) rejoin() error {
	f.Client().CloseAllowingRebalance()
	return f.dial()
}
