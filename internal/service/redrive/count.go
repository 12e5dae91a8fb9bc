package redrive

import (
	"context"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Count returns the number of a group's dead letters that no run has returned or given up. It reads only offsets. Other
// groups may share a topic that the group has named, so the count for such a topic is an upper bound.
func Count(ctx context.Context, brokers *admin.Client, group string) diagnose.Amount {
	unknown := diagnose.Amount{Unknown: true}
	_, topics, err := letterTopics(ctx, brokers, group)
	if err != nil {
		return unknown
	} else if len(topics) == 0 {
		return diagnose.Amount{}
	}
	commits, err := brokers.Groups.Commits(ctx, group+kafka.RedriveSuffix)
	isProgressKnown := err == nil
	var total diagnose.Amount
	for _, t := range topics {
		n, err := countIn(ctx, brokers, t, commits)
		if err != nil {
			return unknown
		}
		isExact := isProgressKnown && t.Name == kafka.OwnLetterTopic(group)
		total = total.Add(diagnose.Amount{N: n, UpTo: n > 0 && !isExact})
	}
	return total
}

func countIn(ctx context.Context, brokers *admin.Client, t admin.Topic, commits map[admin.TopicPartition]admin.Commit) (n int64, _ error) {
	starts, err := brokers.StartOffsets(ctx, t.Name)
	if err != nil {
		return 0, err
	}
	ends, err := brokers.EndOffsets(ctx, t.Name)
	if err != nil {
		return 0, err
	}
	for partition := range int32(len(t.Partitions)) {
		start, err := starts.Of(t.Name, partition)
		if err != nil {
			return 0, err
		}
		end, err := ends.Of(t.Name, partition)
		if err != nil {
			return 0, err
		}
		p, err := parsePosition(partition, commits[admin.TopicPartition{Topic: t.Name, Partition: partition}])
		if err != nil {
			return 0, err
		}
		n += p.unfinished(start, end)
	}
	return n, nil
}
