package records

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/browse"
)

func benchLatency(c *command.Connection) *cobra.Command {
	b := &benchOptions{records: 1}
	rate, duration := 1000, 10*time.Second
	cmd := benchmarkCommand(c, b, &cobra.Command{
		Use:   "latency",
		Short: "Measure producer-to-consumer latency at a steady rate",
		Long:  `Latency is measured from when a record is due, not from when it is sent, so a stall counts against every record that it delays.` + benchFields,
		Example: `  gregor bench latency
  gregor bench latency --rate 20000 --duration 1m --size 1024`,
	}, func(s *command.Session, topic string) (*benchResult, error) {
		return b.latency(s, topic, rate, duration)
	})
	cmd.Flags().IntVar(&rate, "rate", rate, "`RECORDS` per second")
	cmd.Flags().Var((*command.Duration)(&duration), "duration", "how much `TIME` to spend measuring")
	return cmd
}

// timestampBytes is the length of the timestamp at the start of a value. The timestamp is the time when the record was
// due, in nanoseconds since the benchmark started.
const timestampBytes = 8

func (b *benchOptions) latency(s *command.Session, topic string, rate int, duration time.Duration) (*benchResult, error) {
	count := int64(float64(rate) * duration.Seconds())
	if rate < 1 || count < 1 {
		return nil, command.WrongUsage("--rate %d for %v is less than one record: increase --rate or --duration", rate, duration)
	}
	from, err := endOfTopic(s, topic)
	if err != nil {
		return nil, err
	}
	consumer, err := s.Flags.Dial(s.Ctx, kgo.ConsumePartitions(from), kgo.FetchMinBytes(1))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	producer, err := s.Flags.Dial(s.Ctx, append(b.clientOptions(topic), kgo.ProducerLinger(0))...)
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	ctx, fail := context.WithCancelCause(s.Ctx)
	defer fail(nil)
	p := newProgress(s.Cmd.ErrOrStderr())
	p.start()
	defer p.end()
	begin := time.Now().Add(100 * time.Millisecond) // by then, the consumer is waiting for records
	go b.produceAtRate(ctx, producer, begin, rate, count, fail)
	latencies, m, err := b.receive(ctx, s, consumer, p, begin, count)
	if err != nil {
		return nil, err
	}
	m.finish(time.Since(begin), latencies)
	return m, nil
}

// endOfTopic returns the current end offset of each partition, as starting points for a consumer.
func endOfTopic(s *command.Session, topic string) (map[string]map[int32]kgo.Offset, error) {
	topics, err := s.Admin.Topics(s.Ctx, topic)
	if err != nil {
		return nil, err
	}
	ends, err := s.Admin.EndOffsets(s.Ctx, topic)
	if err != nil {
		return nil, err
	}
	from := map[string]map[int32]kgo.Offset{topic: {}}
	for _, p := range topics[0].Partitions {
		end, err := ends.Of(topic, p.Partition)
		if err != nil {
			return nil, browse.PartitionError(topic, p.Partition, err)
		}
		from[topic][p.Partition] = kgo.NewOffset().At(end)
	}
	return from, nil
}

// produceAtRate produces each record when it is due.
func (b *benchOptions) produceAtRate(ctx context.Context, producer *kgo.Client, begin time.Time, rate int, count int64, fail func(error)) {
	values := b.values()
	for i := range count {
		due := begin.Add(time.Duration(float64(i) / float64(rate) * float64(time.Second)))
		if wait := time.Until(due); wait > 0 {
			select {
			case <-time.After(wait):
			case <-ctx.Done():
				return
			}
		}
		value := make([]byte, max(b.size, timestampBytes))
		copy(value, values[i%int64(len(values))])
		binary.BigEndian.PutUint64(value, uint64(due.Sub(begin)))
		producer.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				fail(err)
			}
		})
	}
}

func (b *benchOptions) receive(ctx context.Context, s *command.Session, consumer *kgo.Client, p *progress, begin time.Time, count int64) ([]time.Duration, *benchResult, error) {
	latencies, m := make([]time.Duration, 0, count), &benchResult{}
	for m.Records < count {
		poll, cancel := context.WithTimeout(ctx, s.Flags.Timeout)
		fetches := consumer.PollFetches(poll)
		late := poll.Err() != nil
		cancel()
		if ctx.Err() != nil {
			return nil, nil, stopReason(ctx)
		}
		if err := browse.FetchError(s.Ctx, consumer, fetches); err != nil {
			return nil, nil, err
		}
		if late && fetches.Empty() {
			return nil, nil, fmt.Errorf("received nothing for %v, after %s of %s", s.Flags.Timeout, command.CountText(m.Records), command.Plural(count, "record"))
		}
		now := time.Since(begin)
		var err error
		fetches.EachRecord(func(r *kgo.Record) {
			if len(r.Value) < timestampBytes {
				err = errors.New("another producer is writing to the topic: use a topic without other producers")
				return
			}
			latencies = append(latencies, now-time.Duration(binary.BigEndian.Uint64(r.Value)))
			m.Records++
			m.Bytes += int64(len(r.Value))
			p.add(1, int64(len(r.Value)))
		})
		if err != nil {
			return nil, nil, err
		}
	}
	return latencies, m, nil
}
