package pgwire

// This file has what a job asks the node about its topics.

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// feed asks once for each topic. That is before its sample, so a job that waits for a view also samples its results.
func (j *job) feed(ctx context.Context, topic string) (feed sql.Feed, err error) {
	feed, isKnown := j.feeds[topic]
	if isKnown {
		return feed, nil
	}
	if feed, err = j.reader.Feed(ctx, topic, j.waits); err == nil {
		j.feeds[topic] = feed
	}
	return feed, err
}

// The next three are for tables.Cluster. checkFeeds reports the errors that they leave out.

func (j *job) expected(ctx context.Context, topic string) *tables.Table {
	feed, _ := j.feed(ctx, topic)
	return continuous.Expected(feed.Configs, topic)
}

func (j *job) viewColumns(ctx context.Context, topic string) (present, dropped []string) {
	feed, _ := j.feed(ctx, topic)
	return continuous.ViewColumns(feed.Configs, topic)
}

func (j *job) stamp(ctx context.Context, topic string) string {
	feed, _ := j.feed(ctx, topic)
	stamp := fmt.Sprint(feed.IsDenied, feed.CleanupPolicy)
	for _, config := range feed.Configs {
		stamp += continuous.ColumnsOf(config)
	}
	return stamp
}

// checkFeeds warns of the views that are behind, and refuses those that have failed.
func (j *job) checkFeeds(ctx context.Context, q *plan.Query) error {
	var topics []string
	for _, source := range q.AllSources() {
		topics = append(topics, source.Table.Name)
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	j.read.Store(&topics)
	for _, topic := range topics {
		feed, err := j.feed(ctx, topic)
		if err != nil {
			return err
		} else if feed.Failure != "" {
			return failf(syntax.NotInPrerequisiteState, "%s", feed.Failure)
		}
		for _, warning := range feed.Warnings {
			j.Options.Warn(warning)
		}
	}
	return nil
}

// checkAccess fails if the user may no longer see what the job has read. It can be called while that runs.
func (j *job) checkAccess(ctx context.Context) error {
	present, err := j.reader.Cluster(ctx)
	topics := j.read.Load()
	if err != nil || topics == nil {
		return err
	}
	for _, topic := range *topics {
		feed, err := j.reader.Feed(ctx, topic, false)
		if err != nil {
			return err
		}
		hasOtherMasks := fmt.Sprint(browse.MaskedFields(present.Masks, topic)) != fmt.Sprint(browse.MaskedFields(j.Cluster.Masks, topic))
		if feed.IsDenied || hasOtherMasks {
			return failf(syntax.InsufficientPrivilege, "permission denied: the user's access to %s has changed since the cursor was opened", topic)
		}
	}
	return nil
}
