package streams

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// errStalled means that records were not acknowledged in time. Only a new client gives them up.
var errStalled = errors.New("the brokers have not acknowledged the records in time")

// flushCheckInterval is how often a flush that waits looks for a reason to give up.
const flushCheckInterval = time.Second

// flushProducer waits until the brokers have answered all writes. It gives up once the transaction cannot be committed
// anymore, or without transactions after commitTimeout.
func (s *session) flushProducer(ctx context.Context, tasks []*runningTask) error {
	start, limit := time.Now(), commitTimeout
	if s.config.ExactlyOnce {
		limit = s.transactionTimeout
	}
	for {
		waiting, cancel := context.WithTimeout(ctx, flushCheckInterval)
		err := s.producer.Flush(waiting)
		cancel()
		if ended := s.lease.Err(); ended != nil {
			return ended
		}
		if err == nil {
			return nil
		} else if ctx.Err() != nil {
			return fmt.Errorf("streams: flush producer: %w", ctx.Err())
		}
		for _, t := range tasks {
			if err := t.writeFailure(); err != nil && s.config.ExactlyOnce {
				return err
			}
		}
		if time.Since(start) > limit {
			return fmt.Errorf("streams: flush producer for %v: %w", limit, transactionError{errStalled})
		}
		if time.Since(start) > brokers.QuietRetryTime {
			s.warnings.Log("waiting for the brokers to acknowledge records", "records", s.producer.BufferedProduceRecords())
		}
	}
}
