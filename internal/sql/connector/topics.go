package connector

// This file notices what has happened to a query's topics, also while it did not run.

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// checkInputs treats an input that has another id than before as a gap. The streams library does that for applications with state.
func (q *query) checkInputs(ctx context.Context, cluster *tables.Cluster, config connect.Config) error {
	if hasState := len(q.Meanings()) > 0; hasState {
		return nil
	}
	for _, name := range q.Inputs() {
		if err := q.journal.followTopic(ctx, cluster, name, func() error { return q.noteRecreated(name, config) }); err != nil {
			return err
		}
	}
	return nil
}

// noteRecreated returns an error unless the query continues after gaps.
func (q *query) noteRecreated(topic string, config connect.Config) error {
	gap := "topic " + topic + " was deleted and created again, and any unread records of the old one are lost"
	if config[continuous.LossOption] != continuous.Continue {
		return stop{q.gapError(config["name"], gap, q.readsTable(topic))}
	}
	q.tally.gaps.add(0, gap)
	return nil
}

// checkCopiedState stops a query that a failover has started with a part of its state.
func (q *query) checkCopiedState(ctx context.Context, cluster *tables.Cluster, config connect.Config) error {
	brokers := cluster.Admin()
	inputs, _ := brokers.Topics(ctx, q.Inputs()...) // the query reports a missing input later
	for _, input := range inputs {
		if brokers.Links.LacksState(ctx, config[wire.QueryApplicationOption], input) {
			return stop{fmt.Errorf("the query's state is incomplete, because the failover came before the link had caught up; %s",
				q.rebuildRemedy(config["name"]))}
		}
	}
	return nil
}

// checkTombstones warns if compaction may have removed deletions from a table before the query could read them.
func (q *query) checkTombstones(ctx context.Context, cluster *tables.Cluster, name string, commits map[admin.TopicPartition]int64) error {
	ranAt, hasRun := q.journal.lastRun()
	for _, s := range q.Sources {
		if !hasRun || s.Table.Read != tables.CurrentRows {
			continue
		}
		configs, err := cluster.Configs(ctx, s.Table.Name)
		if err != nil {
			return err
		}
		keptFor, _ := strconv.ParseInt(configs["delete.retention.ms"], 10, 64) // 0 is shorter than any pause
		if !tables.IsCompacted(configs) || time.Since(ranAt).Milliseconds() <= keptFor {
			continue
		}
		_, ranges, err := continuous.Ranges(ctx, cluster, s)
		if err != nil {
			return err
		}
		isUnread := func(r admin.Range) bool {
			offset, hasRead := commits[r.TopicPartition]
			return hasRead && offset < r.To
		}
		if slices.ContainsFunc(ranges, isUnread) {
			q.tally.stale.add(0, fmt.Sprintf("the query has not run for longer than the delete.retention.ms of %s, "+
				"so it may keep rows that were deleted meanwhile; %s", s.Table.Name, q.rebuildRemedy(name)))
		}
	}
	return nil
}

func (q *query) rebuildRemedy(name string) string {
	if q.Output.IsUpdating {
		return fmt.Sprintf("to compute all results again, reset the query, delete the topic %s, and resume the query", q.Output.Topic)
	}
	return resetRemedy(name)
}

// lookAtTopics returns warnings of changed cleanup policies, and notes that the query runs. What it cannot see now, it sees next time.
func (q *query) lookAtTopics(ctx context.Context, h host.Host, name string) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	_ = withCluster(h, func(cluster *tables.Cluster) error {
		for _, s := range q.Sources {
			if s.Table.Read != tables.Stream || s.Table.IsReadDeclared {
				continue
			}
			if configs, err := cluster.Configs(ctx, s.Table.Name); err == nil && tables.IsCompacted(configs) {
				warnings = append(warnings, fmt.Sprintf("%s has become compacted, but the query still reads each record as a new row; "+
					"to keep that, declare it WITH ('read' = 'stream'), or else drop the query and create it again", s.Table.Name))
			}
		}
		if configs, err := cluster.Configs(ctx, q.Output.Topic); err == nil {
			q.noteOutputRetention(configs)
		}
		if q.Output.IsUpdating {
			warnings = append(warnings, q.lookAtOutput(ctx, cluster, name)...)
		}
		return q.journal.write(ctx, cluster, ranKey, "")
	})
	return warnings
}

// lookAtOutput takes an output of updates, which is right only as a whole.
func (q *query) lookAtOutput(ctx context.Context, cluster *tables.Cluster, name string) (warnings []string) {
	output := q.Output.Topic
	_ = q.journal.followTopic(ctx, cluster, output, func() error {
		q.tally.stale.add(0, fmt.Sprintf("%s was deleted and created again, so it lacks the rows that have not changed since; %s",
			output, q.rebuildRemedy(name)))
		return nil
	})
	if configs, err := cluster.Configs(ctx, output); err == nil && !tables.IsCompacted(configs) {
		return []string{output + " is not compacted, so its readers see outdated results, and retention deletes current ones; set its cleanup.policy to compact"}
	}
	return nil
}
