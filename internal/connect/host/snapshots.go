package host

// A topic that has lost its start has all rows again after a complete snapshot. The rows cannot say that: an incremental snapshot
// has no first and last marks, and compaction would remove them. So its end is noted in a topic of its own, which SQL reads.

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// SnapshotsTopic has the SnapshotStart of each topic's last complete snapshot, under the topic's id.
const SnapshotsTopic = kafka.SnapshotsTopic

const noteTimeout = 30 * time.Second

// SnapshotStart is where a topic ended before a snapshot. It is zero if no note is needed.
type SnapshotStart struct {
	TopicID string          `json:"topic_id"`
	Ends    map[int32]int64 `json:"ends"`
}

// BeginSnapshot takes the topic that gets the rows. A snapshot goes on without its note, so errors are only logged.
func BeginSnapshot(ctx context.Context, topic string) (start SnapshotStart) {
	Of(ctx).tryNote(ctx, func(ctx context.Context, _ *kgo.Client, cluster *admin.Client) error {
		topics, err := cluster.Topics(ctx, topic)
		if _, isMissing := errors.AsType[*admin.NotFoundError](err); isMissing {
			return nil
		} else if err != nil {
			return err
		}
		var partitions []admin.TopicPartition
		for _, p := range topics[0].Partitions {
			partitions = append(partitions, admin.TopicPartition{Topic: topic, Partition: p.Partition})
		}
		ranges, err := cluster.Ranges(ctx, partitions, admin.Position{Kind: admin.Earliest}, nil, false)
		if err != nil {
			return err
		}
		ends, hasLostStart := map[int32]int64{}, false
		for _, r := range ranges {
			ends[r.Partition], hasLostStart = r.To, hasLostStart || r.From > 0
		}
		if hasLostStart {
			start = SnapshotStart{TopicID: topics[0].ID, Ends: ends}
		}
		return nil
	})
	return start
}

// Complete notes that all rows of the snapshot are in the topic.
func (s SnapshotStart) Complete(ctx context.Context) {
	Of(ctx).tryNote(ctx, func(ctx context.Context, client *kgo.Client, cluster *admin.Client) error {
		if _, err := cluster.Topics(ctx, SnapshotsTopic); err != nil {
			configs := map[string]*string{"cleanup.policy": new("compact")}
			_, err = cluster.CreateTopic(ctx, admin.NewTopic{Name: SnapshotsTopic, Partitions: 1, Replication: -1, Configs: configs})
			if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
				return err
			}
		}
		value, _ := json.Marshal(s) // it has only plain fields
		return client.ProduceSync(ctx, &kgo.Record{Topic: SnapshotsTopic, Key: []byte(s.TopicID), Value: value}).FirstErr()
	})
}

func (h Host) tryNote(ctx context.Context, use func(context.Context, *kgo.Client, *admin.Client) error) {
	if h.Client == nil {
		return
	}
	limited, cancel := context.WithTimeout(ctx, noteTimeout)
	defer cancel()
	client, err := h.Client()
	if err == nil {
		defer client.Close()
		err = use(limited, client, admin.New(client, noteTimeout))
	}
	if err != nil && ctx.Err() == nil {
		h.Logger.Warn("cannot note a snapshot, so SQL will not know of it; remove the cause, and repeat it", "topic", SnapshotsTopic,
			"error", admin.AdviseServiceRole(err))
	}
}
