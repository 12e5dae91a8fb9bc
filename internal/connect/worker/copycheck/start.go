package copycheck

// A topic of change events that has lost its oldest records lacks the rows that have not changed since. It has them all again if it
// still has everything since the beginning of a snapshot that has ended; see host.SnapshotStart.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

// noteBytes limits one fetch of the snapshots' notes.
const noteBytes = 1 << 20

// HasAllRows reports whether a topic has all rows of its table, although its partitions start at the given offsets.
func HasAllRows(ctx context.Context, brokers *admin.Client, id kafka.TopicID, starts map[int32]int64) (bool, error) {
	var note host.SnapshotStart
	err := readNotes(ctx, brokers, func(r *kgo.Record) {
		if string(r.Key) == id.String() {
			note = host.SnapshotStart{}
			_ = json.Unmarshal(r.Value, &note) // any other value is no note
		}
	})
	_, isMissing := errors.AsType[*admin.NotFoundError](err)
	if err != nil && !isMissing && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return false, fmt.Errorf("read the topic %s: %w", host.SnapshotsTopic, err)
	}
	for partition, start := range starts {
		if start > note.Ends[partition] {
			return false, nil
		}
	}
	return true, nil
}

func readNotes(ctx context.Context, brokers *admin.Client, visit func(*kgo.Record)) error {
	topics, err := brokers.FreshTopics(ctx, host.SnapshotsTopic)
	if err == nil {
		_, err = brokers.PartitionReader(topics[0].Locate(0), direct.Uncommitted, noteBytes).ReadToEnd(ctx, 0, visit)
	}
	return err
}

// SnapshotRemedy says how a sink gets the rows that a topic has lost.
func SnapshotRemedy(sink, topic, table string) string {
	return fmt.Sprintf(`run "%s" and "%s"`,
		diagnose.Command("connector", "snapshot", host.SourceOf(topic), table), diagnose.Command("connector", "restart", sink))
}

// LostStart returns why a new copy stops, as a clause.
func LostStart(topic string) string {
	return fmt.Sprintf("topic %q has lost its oldest records, and with them the rows that have not changed since", topic)
}

// MissedTombstones returns why a copy stops at a hole, as a clause.
func MissedTombstones(topic string) string {
	return fmt.Sprintf("it was behind topic %q for longer than delete.retention.ms, so it may have missed tombstones", topic)
}
