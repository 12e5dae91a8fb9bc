package streams

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/engine"
)

// A handler can only decide about a rejected record while its input is being processed. But a broker answers later, and
// rejects a whole batch. The app has two ways around that.
//
// It foresees the two usual reasons, the size and the timestamp, before it writes a record or changes a store.
//
// After any other rejection, such as by a topic's schema validation, the tasks restart from the last commit. They then
// write to that topic one record at a time, and wait for each answer.

// isRejection reports whether err is about the content of a record.
func isRejection(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge) ||
		errors.Is(err, kerr.InvalidRecord) || errors.Is(err, kerr.InvalidTimestamp)
}

// rejectingTopics has the time of the last rejection for each topic that gets one record at a time. While there is such a
// topic, only one task runs at a time, because the tasks share their batches.
type rejectingTopics map[string]time.Time

// rejectingTime is how long a topic gets one record at a time after a rejection.
const rejectingTime = 10 * time.Minute

func (r rejectingTopics) expire() {
	maps.DeleteFunc(r, func(_ string, last time.Time) bool { return time.Since(last) > rejectingTime })
}

// isolateRejection reports whether err is a rejection that a handler can decide about once the tasks have restarted.
func (in *instance) isolateRejection(err error) bool {
	failed, isWrite := errors.AsType[*writeError](err)
	if !isWrite || !isRejection(failed) || in.config.Errors.OnEncode == nil {
		return false
	}
	if failed.changelog || failed.topic == in.config.Errors.DeadLetterTopic || errors.As(err, new(*RecordError)) {
		return false
	}
	in.logger.Warn("a topic has rejected a batch, and now gets one record at a time", "error", err)
	in.rejecting[failed.topic] = time.Now()
	return true
}

// sendAlone writes a record in a batch of its own. It fails the current node if the topic rejects it.
func (p *taskOutput) sendAlone(m engine.Message) {
	answer := make(chan error, 1)
	p.produce(&m, func(r *kgo.Record, err error) {
		if !isRejection(err) {
			p.onSent(r, err)
		}
		answer <- err
	})
	ctx, cancel := context.WithTimeout(context.Background(), commitTimeout)
	defer cancel()
	if p.client.Flush(ctx) != nil { // fails only with its context
		p.err.CompareAndSwap(nil, &writeError{topic: m.Topic, err: errStalled})
		panic(nodeError{notTheRecord{p.err.Load()}, producing})
	}
	if err := <-answer; isRejection(err) {
		p.rejecting[m.Topic] = time.Now()
		panic(nodeError{fmt.Errorf("write to %s: %w", m.Topic, err), producing})
	}
}
