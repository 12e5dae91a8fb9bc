package streams

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	retryPause = 100 * time.Millisecond
	// quietRetryTime is how long retries go on without a warning. Brokers need a moment to learn of a new topic.
	quietRetryTime = 5 * time.Second
	// missingTopicTime is how long the app waits for a topic that does not exist.
	missingTopicTime = time.Minute
)

// retry calls f until it succeeds, or fails with an error that is not retriable. It outlasts an outage of any length, and
// the open transaction of a task's previous owner.
func (b *brokers) retry(ctx context.Context, f func() error) error {
	start := time.Now()
	missingSince := start
	for {
		err := f()
		if !isMissing(err) {
			missingSince = time.Now()
		}
		if !isRetriable(err) || time.Since(missingSince) > missingTopicTime {
			return err
		}
		if time.Since(start) > quietRetryTime {
			b.warnings.log("waiting for the brokers", "error", err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(retryPause):
		}
	}
}

// isRetriable reports whether a request that has failed with err may succeed later. That includes all requests that got no
// answer.
func isRetriable(err error) bool {
	if answer, ok := errors.AsType[*kerr.Error](err); ok {
		return answer.Retriable
	}
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		return isRetriable(shards.Errs[0].Err)
	}
	final := errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) || errors.As(err, &layoutError{})
	return err != nil && !final
}
