package connector

// This file notices what has happened to a query's topics, also while it did not run.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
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
	if config[continuous.LossOption] != continuous.Continue || q.keepsOldRows(topic) {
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
			return stop{q.needsRebuild(config["name"],
				"the query's state is incomplete, because the failover came before the link had caught up")}
		}
	}
	return nil
}

// checkTombstones stops the query if compaction may have removed deletions from a table before the query could read them.
func (q *query) checkTombstones(
	ctx context.Context, cluster *tables.Cluster, config connect.Config, commits map[admin.TopicPartition]int64,
) error {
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
			return q.noteStale(config, "the query has not run for longer than the delete.retention.ms of "+s.Table.Name+
				", so it may keep rows that were deleted meanwhile")
		}
	}
	return nil
}

// stale says why a table has wrong rows, which a rebuild mends.
type stale struct{ error }

// noteStale returns an error, unless the query tolerates losses or has an earlier plan version.
func (q *query) noteStale(config connect.Config, problem string) error {
	if q.Version.Has(planversion.TopicChecks) && config[continuous.LossOption] != continuous.Continue {
		if q.Output.IsUpdating {
			return stop{stale{errors.New(problem)}}
		}
		remedy := fmt.Sprintf("to continue without these records, set the query's option %s to %s",
			continuous.LossOption, continuous.Continue)
		return stop{&host.Failure{Cause: problem, Remedies: []string{remedy}, Fixes: []host.Fix{acceptLoss}, Recurs: true}}
	}
	q.tally.stale.add(0, problem+"; "+q.rebuildRemedy(config["name"]))
	return nil
}

func (q *query) rebuildRemedy(name string) string {
	if q.Output.IsUpdating {
		return rebuildRemedy(name)
	}
	return fmt.Sprintf("to start over, which writes all results again, run SET '%s' = 'true'; RESET QUERY %s;", plan.ForceSetting, tables.QuoteTopic(name))
}

func rebuildRemedy(name string) string {
	return "RESET QUERY " + tables.QuoteTopic(name) + "; rebuilds it"
}

// lookAtTopics checks the cleanup policies and the output, and notes that the query runs. What it cannot see now, it sees next time.
// An earlier plan version, and Flink's tables, get warnings instead of the error.
func (q *query) lookAtTopics(ctx context.Context, h host.Host, config connect.Config) (warnings []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	err := withCluster(h, func(cluster *tables.Cluster) error {
		if err := q.checkNotCompacted(ctx, cluster); err != nil {
			return err
		}
		warnings = q.changedPolicies(ctx, cluster)
		if warnings != nil && q.Version.Has(planversion.TopicChecks) && q.Output.Sink == nil && q.Sources[0].Table.Flink == nil {
			return stop{errors.New(warnings[0])}
		}
		if configs, err := cluster.Configs(ctx, q.Output.Topic); err == nil {
			q.noteOutputRetention(configs)
		}
		if err := q.followOutput(ctx, cluster, config); isStop(err) {
			return err
		}
		return q.journal.write(ctx, cluster, ranKey, "")
	})
	if isStop(err) {
		return nil, err
	}
	return warnings, nil
}

// findSpread notes the multisets whose events can take back a row from another partition.
func (q *query) findSpread(ctx context.Context, cluster *tables.Cluster) error {
	q.isSpread = map[*continuous.Operator]bool{}
	for _, o := range q.Operators {
		if scan, isTable := o.Node.(*tree.Scan); isTable && scan.Source.WholeRow != nil {
			topic, _, err := continuous.Ranges(ctx, cluster, scan.Source)
			if err != nil {
				return err
			}
			q.isSpread[o] = len(topic.Partitions) > 1
		}
	}
	return nil
}

// checkNotCompacted stops a query whose input has change events with shared keys, and has become compacted.
func (q *query) checkNotCompacted(ctx context.Context, cluster *tables.Cluster) error {
	for _, s := range q.Sources {
		if !s.Table.UsesBefore {
			continue
		}
		if configs, err := cluster.Configs(ctx, s.Table.Name); err == nil && tables.IsCompacted(configs) {
			return stop{fmt.Errorf("%s has become compacted, which can remove rows, because its keys do not identify them", s.Table.Name)}
		}
	}
	return nil
}

func isStop(err error) bool {
	_, is := errors.AsType[stop](err)
	return is
}

func (q *query) changedPolicies(ctx context.Context, cluster *tables.Cluster) (problems []string) {
	for _, s := range q.Sources {
		if s.Table.Read != tables.Stream || s.Table.IsReadDeclared {
			continue
		}
		if configs, err := cluster.Configs(ctx, s.Table.Name); err == nil && tables.IsCompacted(configs) {
			problems = append(problems, fmt.Sprintf("%s has become compacted, but the query still reads each record as a new row; "+
				"to keep that, declare it WITH ('read' = 'stream'), or else drop the query and create it again", s.Table.Name))
		}
	}
	if !q.Output.IsUpdating {
		return problems
	}
	if configs, err := cluster.Configs(ctx, q.Output.Topic); err == nil && !tables.IsCompacted(configs) {
		problems = append(problems, q.Output.Topic+" is not compacted, so its readers see outdated results, "+
			"and retention deletes current ones; set its cleanup.policy to compact")
	}
	return problems
}

// followOutput checks an output of updates, which is right only as a whole.
func (q *query) followOutput(ctx context.Context, cluster *tables.Cluster, config connect.Config) error {
	if !q.Output.IsUpdating || q.role.staging != "" {
		return nil
	}
	return q.journal.followTopic(ctx, cluster, q.Output.Topic, func() error {
		return q.noteStale(config, q.Output.Topic+" was deleted and created again, so it lacks the rows that have not changed since")
	})
}
