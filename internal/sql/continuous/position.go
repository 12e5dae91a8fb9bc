package continuous

// A group without offsets does not show that its query has never started, because offsets expire, and a group can be deleted. The
// stream application repeats each commit in a topic, and goes on from there. That topic exists before a task runs, so if the
// journal knows of a run, but the topic is missing, then it was deleted, or the run was one of release 0.8.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const (
	// JournalSuffix follows the application in the name of a query's journal.
	JournalSuffix = "-gregor-journal-changelog"
	// RanKey is the key that a journal has once a task has run.
	RanKey = "ran"
	// StartPrefix and an input's name are the key of where the query began in that.
	StartPrefix = "start "
)

// Position says how far a stored query has read. The zero value is that of a query that is new, or has been reset.
type Position struct {
	Offsets map[admin.TopicPartition]int64
	Queues  map[admin.TopicPartition]streamcommit.Queue // of the task that reads each
	IsLost  bool                                        // it may have written results or state, but it is unknown for which input
}

func newPosition() Position {
	return Position{Offsets: map[admin.TopicPartition]int64{}, Queues: map[admin.TopicPartition]streamcommit.Queue{}}
}

// HasOffsets reports whether a stored query may have committed anything since it was created or reset.
func HasOffsets(ctx context.Context, cluster *tables.Cluster, config map[string]string) (bool, error) {
	p, err := PositionOf(ctx, cluster, config)
	return len(p.Offsets) > 0 || p.IsLost, err
}

// PositionOf returns the offsets of a query's group, or else their copy.
func PositionOf(ctx context.Context, cluster *tables.Cluster, config map[string]string) (Position, error) {
	application := config[wire.QueryApplicationOption]
	commits, err := cluster.Admin().Groups.Commits(ctx, application)
	if _, isMissing := errors.AsType[*admin.NotFoundError](err); err != nil && !isMissing {
		return Position{}, fmt.Errorf("read the query's offsets: %w", err)
	} else if len(commits) > 0 {
		p := newPosition()
		for partition, c := range commits {
			p.Offsets[partition], p.Queues[partition] = c.Offset, streamcommit.QueueOf(*c.Metadata)
		}
		return p, nil
	}
	p, hasCopy, err := copiedPosition(ctx, cluster, application)
	if err != nil || hasCopy {
		return p, err
	}
	hasRun := false
	_, err = cluster.ReadAll(ctx, application+JournalSuffix, func(r *browse.Record) { hasRun = hasRun || string(r.Key) == RanKey })
	if err != nil || !hasRun {
		return Position{}, err
	}
	p.IsLost, err = mayHaveResults(ctx, cluster, config)
	return p, err
}

// copiedPosition leaves out the topics that have been created again, as the application does.
func copiedPosition(ctx context.Context, cluster *tables.Cluster, application string) (p Position, hasCopy bool, err error) {
	type input struct {
		manifest.Position
		manifestID int64
	}
	latest := map[admin.TopicPartition]input{}
	hasCopy, err = cluster.ReadAll(ctx, application+manifest.PositionsSuffix, func(r *browse.Record) {
		var kept manifest.Positions
		_ = json.Unmarshal(r.Value, &kept) // the application ignores such a record too
		for _, in := range kept.Inputs {
			latest[admin.TopicPartition{Topic: in.Topic, Partition: kept.Partition}] = input{in, kept.ManifestID}
		}
	})
	if err != nil || len(latest) == 0 {
		return p, hasCopy, err
	}
	topics, err := cluster.Admin().FreshTopics(ctx)
	ids := map[string]int64{}
	for _, t := range topics {
		ids[t.Name] = browse.TopicID(t).Short()
	}
	p = newPosition()
	for partition, in := range latest {
		if in.manifestID != ids[application+manifest.TopicSuffix] { // it is deleted, or the topics come from another cluster
			p.IsLost = true
		} else if in.TopicID == ids[in.Topic] {
			p.Offsets[partition], p.Queues[partition] = in.Offset, streamcommit.QueueOf(in.Metadata)
		}
	}
	return p, true, err
}

// mayHaveResults is false if a query would repeat nothing by starting over.
func mayHaveResults(ctx context.Context, cluster *tables.Cluster, config map[string]string) (bool, error) {
	first, _, _ := strings.Cut(config[wire.QueryInputsOption], ",")
	needed := []string{first}
	if hasState := config[storesOption] != "0"; !hasState {
		needed = append(needed, config[wire.QueryOutputOption])
	}
	for _, name := range needed {
		topics, err := cluster.Admin().Topics(ctx, name)
		if _, isMissing := errors.AsType[*admin.NotFoundError](err); isMissing {
			return false, nil
		} else if err != nil {
			return false, err
		}
		ranges, err := cluster.Ranges(ctx, topics[0], admin.Position{Kind: admin.Earliest}, false)
		var written int64
		for _, r := range ranges {
			written += r.To
		}
		if err != nil || written == 0 {
			return false, err
		}
	}
	return true, nil
}
