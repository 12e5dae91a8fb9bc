package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// bucketWaitMs is how long a leader holds a fetch that waits for the bucket.
const bucketWaitMs = 500

// FetchPartition sends a request for one partition to its leader. If the records are in the bucket, it waits for them
// until the client's timeout. So an empty result means that there is nothing to read.
func (c *Client) FetchPartition(ctx context.Context, leader int32, request kmsg.FetchRequest) (*kmsg.FetchResponseTopicPartition, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	want := request.Topics[0].Partitions[0]
	tp := TopicPartition{Topic: request.Topics[0].Topic, Partition: want.Partition}
	for pending := false; ; request.MinBytes, request.MaxWaitMillis = 1, bucketWaitMs {
		waited := pending
		p, err := kit.SendFetch(ctx, c.kafka, leader, &request)
		if err == nil {
			pending, err = kit.AwaitsBucket(ctx, c.kafka, leader, &request, p)
		}
		if waited && errors.Is(err, context.DeadlineExceeded) {
			return nil, Explain(kerr.RequestTimedOut, fmt.Sprintf("offset %d is in the bucket, which is slow or down", want.FetchOffset))
		} else if err != nil || !pending {
			return p, c.ExplainRead(ctx, tp, err)
		}
	}
}

// ExplainRead adds the names of a partition's missing or damaged objects, or its gap between the tiers, to the error of
// a read, because Fetch and ListOffsets carry only a code. That needs the permission to describe the cluster.
// It returns other errors unchanged.
func (c *Client) ExplainRead(ctx context.Context, tp TopicPartition, err error) error {
	mayBeGap := errors.Is(err, kerr.KafkaStorageError)
	if !mayBeGap && !errors.Is(err, kerr.UnknownServerError) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	topics, _ := c.admin.ListTopicsWithInternal(ctx, tp.Topic)
	topic := topics[tp.Topic]
	p, ok := topic.Partitions[tp.Partition]
	if !ok || p.Leader < 0 {
		return err
	}
	leader := Broker{ID: p.Leader}
	if _, failed := c.Nodes.disks(ctx, &leader); failed != nil || leader.Health.Bucket == nil {
		return err
	}
	if mayBeGap {
		return explainGap(err, tp, leader.Health.Bucket.Gaps)
	}
	directory := fmt.Sprintf("/%x/%d/", topic.ID[:], tp.Partition)
	own := slices.DeleteFunc(leader.Health.Bucket.Damaged, func(message string) bool { return !strings.Contains(message, directory) })
	return Explain(err, strings.Join(own, "; "))
}

// explainGap explains a storage error if one of the leader's gaps between the tiers is in the partition.
func explainGap(err error, tp TopicPartition, gaps []string) error {
	for _, gap := range gaps {
		if offsets, own := strings.CutPrefix(gap, fmt.Sprintf("%s-%d ", tp.Topic, tp.Partition)); own {
			return Explain(err, "neither the bucket nor the local log has the records "+offsets+
				`; bring them back with "gregor backup adopt", or give them up with "gregor topic trim"`)
		}
	}
	return err
}

// Tiered returns what a topic has in the bucket, or nil if no broker reports that.
func (c *Client) Tiered(ctx context.Context, topic string) (*diagnose.Tiered, error) {
	brokers, err := c.Nodes.probed(ctx)
	s := diagnose.Snapshot{Time: time.Now()}
	for _, b := range brokers {
		s.Nodes = append(s.Nodes, diagnose.Node{Health: b.Health})
	}
	return s.Tiered(topic), err
}
