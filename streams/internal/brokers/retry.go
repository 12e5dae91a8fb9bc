package brokers

import (
	"context"
	"errors"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
)

const (
	// retryPause is the longest time between two attempts.
	retryPause = 100 * time.Millisecond
	// QuietRetryTime is how long retries go on without a warning. Brokers need a moment to learn of a new topic.
	QuietRetryTime = 5 * time.Second
	// MissingTopicTime is how long the app waits for a topic that does not exist.
	MissingTopicTime = time.Minute
)

// RetryPauses returns the pauses between the attempts of a request. They do not grow, because tasks stand still meanwhile.
func RetryPauses() backoff.Backoff { return backoff.New(retryPause, retryPause) }

// Retry calls f until it succeeds, or fails with an error that is not retriable. It outlasts an outage of any length, and
// the open transaction of a task's previous owner.
func (b *Client) Retry(ctx context.Context, f func() error) error {
	start := time.Now()
	missingSince := start
	pauses := RetryPauses()
	for {
		err := f()
		if !IsMissing(err) {
			missingSince = time.Now()
		}
		if !IsRetriable(err) || time.Since(missingSince) > MissingTopicTime {
			return err
		}
		if errors.Is(err, ErrOtherInstances) {
			b.Warnings.Log("waiting for the other instances to stop", "reason", err)
		} else if time.Since(start) > QuietRetryTime {
			b.Warnings.Log("waiting for the brokers", "error", err)
		}
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
}
