package destination

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// OrdinaryLead is how far a timestamp may be ahead without a look at the limit of its topic.
const OrdinaryLead = time.Minute

// batchOverhead is the size of a batch without records, and of its length in a request.
const batchOverhead = 61 + 4

// Admit returns why a topic is certain to reject a record of some size, whose timestamp is some time ahead, or nil.
func (o *Topics) Admit(topic string, size int, ahead time.Duration) error {
	if limit := int(o.maxBatchBytes(topic)); size+batchOverhead > limit {
		problem := fmt.Errorf("write %d bytes to %s, with a limit of %d for a batch: %w", size, topic, limit, kerr.MessageTooLarge)
		return streamhook.Advise(problem, "raise kgo.ProducerBatchMaxBytes")
	}
	if ahead <= OrdinaryLead {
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
func (o *Topics) maxLeadOf(ctx context.Context, topic string) (int64, error) {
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

// Partitions returns the number of partitions of a topic, or 0 if it does not exist.
func (o *Topics) Partitions(topic string) (int, error) {
	n, err := o.partitionCounts.get(o, topic, func(ctx context.Context, topic string) (int64, error) {
		s, err := follow.Describe(ctx, o.brokers.Kafka, follow.Cursor{Topic: topic, Fixed: true})
		return int64(s.Partitions), err
	})
	return int(n), err
}

// topicNumbers caches a number for each topic that tasks write to.
type topicNumbers struct {
	mu      sync.Mutex
	numbers map[string]int64
	since   time.Time
}

// get returns a topic's number. It waits while the brokers cannot be reached.
func (c *topicNumbers) get(o *Topics, topic string, load func(context.Context, string) (int64, error)) (n int64, err error) {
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
