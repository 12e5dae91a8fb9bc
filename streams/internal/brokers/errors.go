package brokers

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ErrOtherInstances marks an error that lasts until other instances of the application have stopped.
var ErrOtherInstances = errors.New("other instances are running")

type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

// Permanent marks an error that no retry mends, such as a missing source topic. At startup, it stops the app immediately.
// Later, it stops the app only if it lasts: a broker that has just started may not know every topic yet, and a deleted one
// may come back.
func Permanent(err error) error { return permanent{err} }

// IsPermanent reports whether err wraps a result of Permanent.
func IsPermanent(err error) bool { return errors.As(err, &permanent{}) }

// FirstFatalError returns the first error that the client cannot recover from, or nil.
func FirstFatalError(fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		if IsFatal(e.Err) && e.Topic == "" { // a client or group error
			return fmt.Errorf("streams: %w", e.Err)
		}
		if IsFatal(e.Err) {
			return fmt.Errorf("streams: fetch %s-%d: %w", e.Topic, e.Partition, e.Err)
		}
	}
	return nil
}

// IsFatal reports whether err is an answer that the client cannot recover from.
func IsFatal(err error) bool {
	var kafkaErr *kerr.Error
	if !errors.As(err, &kafkaErr) || kafkaErr.Retriable {
		return false
	}
	switch kafkaErr {
	case kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.FencedLeaderEpoch, kerr.OffsetOutOfRange:
		return false
	}
	return true
}

// IsMissing reports whether the broker does not know a topic.
func IsMissing(err error) bool {
	return errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition) ||
		errors.Is(err, kerr.InconsistentTopicID)
}

// IsRebalance reports whether err means that the group is rebalancing, or has replaced this member.
func IsRebalance(err error) bool {
	return errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.UnknownMemberID) ||
		errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.StaleMemberEpoch)
}

// IsRetriable reports whether a request that has failed with err may succeed later. That includes all requests that got no
// answer.
func IsRetriable(err error) bool {
	if answer, ok := errors.AsType[*kerr.Error](err); ok {
		return answer.Retriable
	}
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		return IsRetriable(shards.Errs[0].Err)
	}
	final := errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) || IsPermanent(err)
	return err != nil && !final
}
