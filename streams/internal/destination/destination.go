// Package destination knows the topics that tasks write to: whether they exist, their partitions, and which records they are
// certain to reject. It caches what the brokers have said.
package destination

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// A write to a topic that does not exist fails only after many seconds, and takes the transaction with it. So the app
// checks the topics that it knows at its start, and a task checks each topic before it first writes to it.

// Topics knows the limits and the partitions of the topics that tasks write to. It is safe for concurrent use.
type Topics struct {
	brokers       *brokers.Client
	running       context.Context // ends the wait for a missing topic
	lifetime      context.Context // ends the wait for the brokers
	maxAge        time.Duration   // of the cached numbers
	maxBatchBytes func(topic string) int32

	leadLimits, partitionCounts topicNumbers
}

// New needs brokers that are open.
func New(running, lifetime context.Context, b *brokers.Client, maxAge time.Duration) *Topics {
	maxBatchBytes := b.Kafka.OptValue(kgo.ProducerBatchMaxBytesFn).(func(string) int32)
	return &Topics{brokers: b, running: running, lifetime: lifetime, maxAge: maxAge, maxBatchBytes: maxBatchBytes}
}

// existencePause is the longest time between two looks for a missing topic.
const existencePause = 250 * time.Millisecond

// NewTopicTime is how long a start waits for the brokers to learn of a topic that has just been created.
const NewTopicTime = time.Second

// WaitFor returns an error if the brokers say that a topic does not exist, and it does not appear in time. A stop ends
// the wait for it to appear, and ctx the wait for the brokers.
func (o *Topics) WaitFor(ctx context.Context, topic string, patience time.Duration) error {
	if o.brokers.Kafka.OptValue(kgo.AllowAutoTopicCreation) == true {
		return nil
	}
	missing := fmt.Errorf(`output topic %s does not exist (%w): run "gregor topic create %s"`, topic, kerr.UnknownTopicOrPartition, topic)
	missing = streamhook.Advise(missing, "or add kgo.AllowAutoTopicCreation to Config.ClientOptions")
	pauses := backoff.New(existencePause, existencePause)
	for start := time.Now(); ; {
		var s follow.State
		err := o.brokers.Retry(ctx, func() (err error) {
			s, err = follow.Describe(ctx, o.brokers.Kafka, follow.Cursor{Topic: topic, Fixed: true})
			return err
		})
		if err != nil || s.Exists() { // after an error, the write itself fails with the broker's reason
			return nil
		}
		if time.Since(start) >= patience {
			return missing
		}
		if time.Since(start) > NewTopicTime {
			o.brokers.Warnings.Log("the app will stop unless a topic is created", "error", missing)
		}
		if pauses.Wait(o.running) != nil {
			return missing
		}
	}
}

// Await is WaitFor for a task that is about to write to a topic.
func (o *Topics) Await(topic string) error {
	return o.WaitFor(o.lifetime, topic, brokers.MissingTopicTime)
}
