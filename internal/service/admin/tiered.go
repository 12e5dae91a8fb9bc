package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
)

// PartitionReader returns a reader that explains its errors, and waits for the bucket until the client's timeout.
func (c *Client) PartitionReader(p direct.Partition, isolation direct.Isolation, maxBytes int32) *direct.Reader {
	explain := func(ctx context.Context, err error) error {
		if errors.Is(err, direct.ErrInBucket) {
			return Explain(kerr.RequestTimedOut, err.Error())
		}
		return c.ExplainRead(ctx, TopicPartition{Topic: p.Topic, Partition: p.Number}, err)
	}
	return &direct.Reader{Client: c.kafka, Partition: p, Isolation: isolation, MaxBytes: maxBytes, Timeout: c.timeout, Explain: explain}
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
	return c.TieredTopics(ctx)(topic)
}

// TieredLookup is like Client.Tiered. It is safe for concurrent use.
type TieredLookup func(topic string) (*diagnose.Tiered, error)

// TieredTopics returns a lookup that asks the brokers only at its first call.
func (c *Client) TieredTopics(ctx context.Context) TieredLookup {
	probed := sync.OnceValues(func() ([]Broker, error) { return c.Nodes.probed(ctx) })
	return func(topic string) (*diagnose.Tiered, error) {
		brokers, err := probed()
		s := diagnose.Snapshot{Time: time.Now()}
		for _, b := range brokers {
			s.Nodes = append(s.Nodes, diagnose.Node{Health: b.Health})
		}
		return s.Tiered(topic), err
	}
}
