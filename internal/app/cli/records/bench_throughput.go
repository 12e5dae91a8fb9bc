package records

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

func benchProduce(c *command.Connection) *cobra.Command {
	b := &benchOptions{}
	cmd := benchmarkCommand(c, b, &cobra.Command{
		Use:   "produce",
		Short: "Measure how fast one client can produce",
		Long:  `Latency is the time from handing a record to the client until it is acknowledged. At full speed, records spend most of that time in the client's buffer. To measure the cluster's latency, use "bench latency".` + benchFields,
		Example: `  gregor bench produce
  gregor bench produce --size 1024 --records 1000000 -z lz4
  gregor bench produce --acks 1 --topic orders`,
	}, b.produce)
	cmd.Flags().Int64Var(&b.records, "records", 1_000_000, "`NUMBER` of records")
	return cmd
}

func (b *benchOptions) produce(s *command.Session, topic string) (*benchResult, error) {
	client, err := s.Flags.Dial(s.Ctx, b.clientOptions(topic)...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, fail := context.WithCancelCause(s.Ctx)
	defer fail(nil)
	var sent deliveries
	go func() { fail(sent.watch(ctx, client, max(s.Flags.Timeout, time.Second), nil)) }()
	p := newProgress(s.Cmd.ErrOrStderr())
	values, m := b.values(), &benchResult{}
	var mu sync.Mutex
	latencies := make([]time.Duration, 0, min(b.records, 1_000_000))
	p.start()
	defer p.end()
	for i := range b.records {
		if ctx.Err() != nil {
			break
		}
		given := time.Now()
		sent.given.Add(1)
		client.Produce(ctx, &kgo.Record{Value: values[i%int64(len(values))]}, func(r *kgo.Record, err error) {
			if err != nil {
				fail(err)
				return
			}
			took := time.Since(given)
			sent.acknowledged.Add(1)
			mu.Lock()
			latencies = append(latencies, took)
			mu.Unlock()
			p.add(1, int64(len(r.Value)))
		})
	}
	if err := client.Flush(ctx); err != nil || ctx.Err() != nil {
		return nil, stopReason(ctx)
	}
	took := time.Since(p.began)
	mu.Lock()
	defer mu.Unlock()
	m.Records, m.Bytes = p.records.Load(), p.bytes.Load()
	m.finish(took, latencies)
	return m, nil
}

// stopReason returns why a benchmark ended early.
func stopReason(ctx context.Context) error {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		return admin.Explain(cause, "")
	}
	return command.ErrInterrupted
}

func benchConsume(c *command.Connection) *cobra.Command {
	b := &benchOptions{}
	cmd := benchmarkCommand(c, b, &cobra.Command{
		Use:   "consume",
		Short: "Measure how fast one client can consume",
		Long:  `Without --topic, the command first fills a new topic. That step is not timed.` + benchFields,
		Example: `  gregor bench consume
  gregor bench consume --topic orders --records 1000000`,
	}, func(s *command.Session, topic string) (*benchResult, error) {
		if b.topic == "" {
			if _, err := b.produce(s, topic); err != nil {
				return nil, fmt.Errorf("fill the topic: %w", err)
			}
		}
		return b.consume(s, topic)
	})
	cmd.Flags().Int64Var(&b.records, "records", 1_000_000, "read at most this `NUMBER` of records")
	return cmd
}

func (b *benchOptions) consume(s *command.Session, topic string) (*benchResult, error) {
	unread, err := unreadIn(s, topic)
	if err != nil {
		return nil, err
	}
	client, err := s.Flags.Dial(s.Ctx, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxPartitionBytes(4<<20))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	p := newProgress(s.Cmd.ErrOrStderr())
	p.start()
	defer p.end()
	m, progressed, idle := &benchResult{}, p.began, transfer.Start(client)
	for m.Records < b.records && len(unread) > 0 {
		poll, cancel := context.WithTimeout(s.Ctx, min(s.Flags.Timeout, time.Second))
		fetches := client.PollFetches(poll)
		cancel()
		if err := browse.FetchError(s.Ctx, client, fetches); err != nil {
			return nil, err
		}
		if s.Ctx.Err() != nil {
			return nil, command.ErrInterrupted
		}
		if fetches.Empty() {
			if transfer.ExpectsRecords(client) && idle.Waited() < s.Flags.Timeout {
				continue
			}
			// The last offsets of a partition may have no records, because of compaction or transaction markers.
			left, err := s.Admin.Unread(s.Ctx, slices.Collect(maps.Values(unread)), false)
			if err == nil && len(left) == 0 {
				break
			}
			if idle.Waited() > s.Flags.Timeout {
				return nil, fmt.Errorf("received nothing for %v, after %s", s.Flags.Timeout, command.Plural(m.Records, "record"))
			}
			continue
		}
		records, bytes := m.Records, m.Bytes
		fetches.EachRecord(func(r *kgo.Record) {
			m.Records++
			m.Bytes += int64(len(r.Key) + len(r.Value))
		})
		p.add(m.Records-records, m.Bytes-bytes)
		progressed = time.Now()
		idle.Restart()
		removeRead(unread, fetches)
	}
	if m.Records == 0 {
		return nil, fmt.Errorf("topic %q is empty", topic)
	}
	m.finish(progressed.Sub(p.began), nil)
	return m, nil
}

// removeRead removes the offsets of fetched records from unread.
func removeRead(unread map[int32]admin.Range, fetches kgo.Fetches) {
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		if len(f.Records) == 0 {
			return
		}
		r := unread[f.Partition]
		if r.From = f.Records[len(f.Records)-1].Offset + 1; r.From < r.To {
			unread[f.Partition] = r
		} else {
			delete(unread, f.Partition)
		}
	})
}

// unreadIn returns the full offset range of each non-empty partition.
func unreadIn(s *command.Session, topic string) (map[int32]admin.Range, error) {
	partitions, err := s.Partitions([]string{topic})
	if err != nil {
		return nil, err
	}
	ranges, err := s.Admin.Ranges(s.Ctx, partitions, admin.Position{Kind: admin.Earliest}, nil, false)
	unread := map[int32]admin.Range{}
	for _, r := range ranges {
		if r.From < r.To {
			unread[r.Partition] = r
		}
	}
	return unread, err
}
