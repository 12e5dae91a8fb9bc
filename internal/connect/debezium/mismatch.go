package debezium

// The mismatches that do not depend on the kind of database. Each event is a host.Mismatch.Event.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// topicCheckTimeout limits how long ReportOldTopics reads.
const topicCheckTimeout = 2 * time.Minute

// ExemptSignals returns a context whose host ignores mismatches of the signal table, which has no copies.
func ExemptSignals(ctx context.Context, config connect.Config) context.Context {
	inner, signals := host.Of(ctx), SignalTable(config)
	outer := inner
	outer.OnMismatch = func(m host.Mismatch) {
		if !strings.EqualFold(m.Table, signals) {
			inner.ReportMismatch(m)
		}
	}
	return host.With(ctx, outer)
}

// NewlyFollowed returns the mismatch for a table that is not in the Ledger, and has rows that the log will not bring.
func NewlyFollowed(table, event string) host.Mismatch {
	return host.Mismatch{Table: table, Reason: "the table had rows before the connector began to follow it", Event: event}
}

// ReportOldTopics reports the tables whose topics already have records. A source calls it before a snapshot, which does not
// delete the rows that are gone. If the snapshot repeats an interrupted one, the rows of a table without a key would count
// twice, so that is an error. Of the transformations, it knows only those that go by the topic's name.
func ReportOldTopics(ctx context.Context, tables []*Table, event string, isRepeated bool) error {
	h := host.Of(ctx)
	if h.Client == nil || len(tables) == 0 {
		return nil
	}
	var topics []string
	for _, t := range tables {
		topics = append(topics, h.Route(t.Topic))
	}
	ctx, cancel := context.WithTimeout(ctx, topicCheckTimeout)
	defer cancel()
	filled, err := filledTopics(ctx, h, topics)
	if err != nil {
		return &connect.RetryError{Err: fmt.Errorf("look for earlier records in the tables' topics: %w", err)}
	}
	var doubled []string
	for i, t := range tables {
		switch {
		case !filled[topics[i]]:
		case t.key != nil:
			reason := "a new snapshot went to a topic with earlier records, which may keep deleted rows"
			h.ReportMismatch(host.Mismatch{Table: t.name, Reason: reason, Event: event, Extent: host.RemovedRows})
		case isRepeated && h.ExactlyOnce && !h.AddsKeys(t.Topic):
			doubled = append(doubled, topics[i])
		}
	}
	if len(doubled) > 0 {
		return fmt.Errorf("the snapshot was interrupted, and would repeat the rows of tables without keys in the topics %s; "+
			"delete those topics and their copies, and restart the connector; to accept the duplicates, reset its offsets",
			strings.Join(doubled, ", "))
	}
	return nil
}

// filledTopics returns the topics that have committed records. Offsets do not tell, because an interrupted snapshot leaves
// an aborted transaction. A topic that the connector may not read counts as empty, and one that takes too long as filled.
func filledTopics(ctx context.Context, h host.Host, topics []string) (map[string]bool, error) {
	client, err := h.Client(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	unread, err := nonEmptyPartitions(ctx, kadm.NewClient(client), topics)
	if err != nil {
		return nil, err
	}
	for topic, partitions := range unread {
		for partition := range partitions {
			client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}})
		}
	}
	filled := map[string]bool{}
	for len(unread) > 0 {
		fetches := client.PollFetches(ctx)
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			for topic := range unread {
				filled[topic] = true
			}
			break
		}
		for _, failed := range fetches.Errors() {
			if !errors.Is(failed.Err, kerr.TopicAuthorizationFailed) {
				return nil, failed.Err
			}
			delete(unread, failed.Topic)
		}
		for r := range fetches.RecordsAll() {
			if r.Offset+1 >= unread[r.Topic][r.Partition] {
				delete(unread[r.Topic], r.Partition)
			}
			filled[r.Topic] = filled[r.Topic] || !r.Attrs.IsControl()
			if _, isOpen := unread[r.Topic]; isOpen && (filled[r.Topic] || len(unread[r.Topic]) == 0) {
				delete(unread, r.Topic)
				client.PauseFetchTopics(r.Topic)
			}
		}
	}
	return filled, nil
}

// nonEmptyPartitions returns the last stable offsets of the partitions that have anything before them.
func nonEmptyPartitions(ctx context.Context, cluster *kadm.Client, topics []string) (map[string]map[int32]int64, error) {
	found, err := cluster.ListTopics(ctx, topics...)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(found, func(_ string, t kadm.TopicDetail) bool { return t.Err != nil })
	if len(found) == 0 {
		return nil, nil
	}
	topics = slices.Collect(maps.Keys(found))
	starts, err := cluster.ListStartOffsets(ctx, topics...)
	if err != nil {
		return nil, err
	}
	ends, err := cluster.ListCommittedOffsets(ctx, topics...)
	if err != nil {
		return nil, err
	}
	partitions := map[string]map[int32]int64{}
	ends.Each(func(end kadm.ListedOffset) {
		if start, _ := starts.Lookup(end.Topic, end.Partition); end.Offset > start.Offset {
			if partitions[end.Topic] == nil {
				partitions[end.Topic] = map[int32]int64{}
			}
			partitions[end.Topic][end.Partition] = end.Offset
		}
	})
	return partitions, errors.Join(starts.Error(), ends.Error())
}
