package worker

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// A worker starts by reading its topics. A busy source writes millions of positions a day, of which only the last counts.
// Compaction removes the others, but never from the active segment, so that segment has to be small.

const (
	stateSegmentBytes = 8 << 20
	// longReplay is the number of records from which a start is worth a report.
	longReplay   = 100_000
	catchUpPause = time.Second
)

// keepSegmentsSmall limits the segments of the topics that running tasks write. The worker also runs if it may not do that.
func (w *Worker) keepSegmentsSmall(ctx context.Context) {
	cluster := admin.New(w.client, brokerTimeout)
	for _, topic := range []string{w.options.OffsetTopic, w.options.StatusTopic} {
		if err := shrinkSegments(ctx, cluster, admin.TopicResource(topic)); err != nil && ctx.Err() == nil {
			w.logger.Warn("cannot set segment.bytes, so later starts may be slow", "topic", topic, "bytes", stateSegmentBytes, "error", err)
		}
	}
}

// shrinkSegments sets segment.bytes, unless the topic has a value of its own, or the brokers' is small enough.
func shrinkSegments(ctx context.Context, cluster *admin.Client, topic admin.Resource) error {
	configs, err := cluster.Configs(ctx, topic)
	if err != nil {
		return err
	}
	numbers := map[string]int64{}
	for _, c := range configs {
		if c.Key == "segment.bytes" && c.KafkaSource == "DYNAMIC_TOPIC_CONFIG" {
			return nil
		}
		if c.Value != nil {
			numbers[c.Key], _ = strconv.ParseInt(*c.Value, 10, 64) // only numbers are looked up
		}
	}
	wanted := max(stateSegmentBytes, numbers["max.message.bytes"]) // a batch must fit into a segment
	if numbers["segment.bytes"] <= wanted {
		return nil
	}
	change := admin.ConfigChange{Key: "segment.bytes", Value: new(strconv.FormatInt(wanted, 10))}
	return cluster.AlterConfigs(ctx, topic, []admin.ConfigChange{change}, false)
}

// withoutOutdated leaves out the positions that a later one among the records replaces. One that is malformed replaces none.
func withoutOutdated(records []*kgo.Record, offsetTopic string) (current []*kgo.Record) {
	replaced := map[string]bool{}
	for _, r := range slices.Backward(records) {
		if r.Topic == offsetTopic {
			if replaced[string(r.Key)] {
				continue
			}
			replaced[string(r.Key)] = r.Value == nil || parseNumbers(r.Value, new(map[string]any)) == nil
		}
		current = append(current, r)
	}
	slices.Reverse(current)
	return current
}

// readState waits until the worker has read its topics. A member that did so would keep its whole group in a rebalance.
func (w *Worker) readState(ctx context.Context) {
	w.catchingUp.Store(true)
	defer w.catchingUp.Store(false)
	for {
		before := w.replayed.Load()
		err := w.topics.Sync(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		if read := w.replayed.Load(); read-before >= longReplay {
			w.logger.Info("still reading connector state", "records", read, "offsets_left", w.topics.Backlog())
			continue
		}
		w.logger.Warn("connectors wait until the worker has read their state", "error", err)
		select {
		case <-ctx.Done():
		case <-time.After(catchUpPause):
		}
	}
}

// StartProgress returns a clause about a long start, during which the worker runs no connector. Otherwise it returns "".
func (w *Worker) StartProgress() string {
	read := w.replayed.Load()
	if !w.catchingUp.Load() || read < longReplay {
		return ""
	}
	return fmt.Sprintf("the worker has read %d records of its topics, and has at most %d to go", read, w.topics.Backlog())
}
