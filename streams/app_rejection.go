package streams

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// A handler can only decide about a rejected record while its input is being processed. But a broker answers later, and
// rejects a whole batch. The app has two ways around that.
//
// It foresees the two usual reasons, the size and the timestamp, before it writes a record or changes a store.
//
// After any other rejection, such as by a topic's schema validation, the tasks restart from the last commit. They then
// write to that topic one record at a time, and wait for each answer.

// batchOverhead is the size of a batch without records, and of its length in a request.
const batchOverhead = 61 + 4

// outputTopics knows the limits and the partitions of the topics that tasks write to. It is safe for concurrent use.
type outputTopics struct {
	brokers       *brokers.Client
	running       context.Context // ends the wait for a missing topic
	lifetime      context.Context // ends the wait for the brokers
	maxAge        time.Duration   // of the cached numbers
	maxBatchBytes func(topic string) int32

	leadLimits, partitionCounts topicNumbers
}

// newOutputTopics needs brokers that are open.
func newOutputTopics(running, lifetime context.Context, b *brokers.Client, maxAge time.Duration) *outputTopics {
	maxBatchBytes := b.Kafka.OptValue(kgo.ProducerBatchMaxBytesFn).(func(string) int32)
	return &outputTopics{brokers: b, running: running, lifetime: lifetime, maxAge: maxAge, maxBatchBytes: maxBatchBytes}
}

// admit implements taskConfig.admit.
func (o *outputTopics) admit(topic string, size int, ahead time.Duration) error {
	if limit := int(o.maxBatchBytes(topic)); size+batchOverhead > limit {
		return fmt.Errorf("write %d bytes to %s, with a kgo.ProducerBatchMaxBytes of %d: %w", size, topic, limit, kerr.MessageTooLarge)
	}
	if ahead <= ordinaryLead {
		return nil
	}
	limit, err := o.leadLimits.get(o, topic, o.maxLeadOf)
	if err == nil && ahead.Milliseconds() > limit { // after an error, the broker decides
		return fmt.Errorf("write a timestamp that is %v ahead to %s, with a message.timestamp.after.max.ms of %d: %w",
			ahead.Round(time.Second), topic, limit, kerr.InvalidTimestamp)
	}
	return nil
}

// maxLeadOf returns how many milliseconds a timestamp in a topic may be ahead, as far as the app can find out.
func (o *outputTopics) maxLeadOf(ctx context.Context, topic string) (int64, error) {
	configs, err := o.brokers.ConfigsOf(ctx, topic)
	if brokers.IsRetriable(err) {
		return 0, err
	}
	limit, err := strconv.ParseInt(configs["message.timestamp.after.max.ms"], 10, 64)
	if err != nil || configs["message.timestamp.type"] != "CreateTime" {
		return math.MaxInt64, nil
	}
	return limit, nil
}

// partitionsOf returns the number of partitions of a topic, for sinks with a partitioner.
func (o *outputTopics) partitionsOf(topic string) int {
	n, err := o.partitionCounts.get(o, topic, func(ctx context.Context, topic string) (int64, error) {
		s, err := follow.Describe(ctx, o.brokers.Kafka, follow.Cursor{Topic: topic, Fixed: true})
		return int64(s.Partitions), err
	})
	if err != nil {
		must(notTheRecord{err})
	}
	if n == 0 {
		must(fmt.Errorf("topic %s: %w", topic, kerr.UnknownTopicOrPartition))
	}
	return int(n)
}

// topicNumbers caches a number for each topic that tasks write to.
type topicNumbers struct {
	mu      sync.Mutex
	numbers map[string]int64
	since   time.Time
}

// get returns a topic's number. It waits while the brokers cannot be reached.
func (c *topicNumbers) get(o *outputTopics, topic string, load func(context.Context, string) (int64, error)) (n int64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.since) > o.maxAge {
		c.numbers, c.since = map[string]int64{}, time.Now()
	}
	if n, known := c.numbers[topic]; known {
		return n, nil
	}
	err = o.brokers.Retry(o.lifetime, func() (err error) {
		n, err = load(o.lifetime, topic)
		return err
	})
	if err == nil {
		c.numbers[topic] = n
	}
	return n, err
}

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
func (s *session) isolateRejection(err error) bool {
	failed, isWrite := errors.AsType[*writeError](err)
	if !isWrite || !isRejection(failed) || s.config.Errors.OnEncode == nil {
		return false
	}
	if failed.changelog || failed.topic == s.config.Errors.DeadLetterTopic || errors.As(err, new(*RecordError)) {
		return false
	}
	s.logger.Warn("a topic has rejected a batch, and now gets one record at a time", "error", err)
	s.rejecting[failed.topic] = time.Now()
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
