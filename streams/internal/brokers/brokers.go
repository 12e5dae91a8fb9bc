// Package brokers sends the requests of a stream application that are not part of processing, and retries them.
package brokers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/streams/internal/buffers"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

type partition = engine.Partition

// Config has the settings of an app that a Client needs.
type Config struct {
	ApplicationID                  string
	Brokers                        []string
	ExactlyOnce                    bool
	MetadataMinAge, MetadataMaxAge time.Duration
	ClientOptions                  []kgo.Opt
}

// Client is safe for concurrent use between Open and Close.
type Client struct {
	Kafka      *kgo.Client
	Admin      *kadm.Client  // uses Kafka
	TopicCheck chan struct{} // requests a check of the source topics
	Warnings   *Warnings
	Buffers    *buffers.Share // may be nil

	config Config
}

// New returns a client that is not open yet.
func New(c Config, w *Warnings) *Client {
	return &Client{config: c, Warnings: w, TopicCheck: make(chan struct{}, 1)}
}

// Isolation returns the option that makes clients skip records from aborted transactions if ExactlyOnce is set.
func (b *Client) Isolation() kgo.Opt {
	if b.config.ExactlyOnce {
		return kgo.FetchIsolationLevel(kgo.ReadCommitted())
	}
	return kgo.FetchIsolationLevel(kgo.ReadUncommitted())
}

// Open connects to the cluster.
func (b *Client) Open(ctx context.Context) (err error) {
	if err := b.probe(ctx); err != nil {
		return err
	}
	if b.Kafka, err = b.newAdminClient(kgo.AlwaysRetryEOF()); err != nil {
		return err
	}
	b.Admin = kadm.NewClient(b.Kafka)
	return nil
}

// Close closes the connections.
func (b *Client) Close() { b.Kafka.Close() }

// probe fails if the app's settings do not let it reach the cluster.
//
// By default, franz-go takes a connection that closes before its first response for wrong TLS or SASL settings, and
// gives up. That suits only the first client. For all later ones, it means that a broker has stopped, so they retry.
func (b *Client) probe(ctx context.Context) error {
	client, err := b.newAdminClient()
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).BrokerMetadata(ctx); err != nil {
		return fmt.Errorf("streams: connect: %w", err)
	}
	return nil
}

// adminMetadataAge is short, because the app compares the ids of topics that may just have been created again.
const adminMetadataAge = 100 * time.Millisecond

func (b *Client) newAdminClient(options ...kgo.Opt) (*kgo.Client, error) {
	options = append(options, kgo.SeedBrokers(b.config.Brokers...), kgo.MetadataMaxAge(b.config.MetadataMaxAge))
	options = append(options, kgo.MetadataMinAge(min(b.config.MetadataMinAge, adminMetadataAge)))
	return kit.NewClient(append(options, b.config.ClientOptions...)...)
}

// Features returns the features of the cluster. It waits until the brokers respond, because the previous session may
// have ended after losing contact with them.
func (b *Client) Features(ctx context.Context) (*kmsg.ApiVersionsResponse, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "gregor-streams", "1"
	pauses := RetryPauses()
	for {
		resp, err := req.RequestWith(ctx, b.Kafka)
		if err == nil {
			return resp, nil
		} else if IsFatal(err) {
			return nil, fmt.Errorf("streams: get cluster features: %w", err)
		}
		if err := pauses.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// RequestTopicCheck triggers a check of the source topics.
func (b *Client) RequestTopicCheck() {
	select {
	case b.TopicCheck <- struct{}{}:
	default:
	}
}

// Describe returns the logs of a cursor's partitions. It waits for their leaders. If the name belongs to another topic
// now, it waits for the check of the topics to end the session.
func (b *Client) Describe(ctx context.Context, c follow.Cursor) (s follow.State, err error) {
	err = b.Retry(ctx, func() error {
		s, err = follow.Describe(ctx, b.Kafka, c)
		switch {
		case err != nil:
			return err
		case !s.Exists() || c.ID.Differs(s.ID):
			b.RequestTopicCheck()
			return fmt.Errorf("topic %s: %w", c.Topic, kerr.UnknownTopicID)
		case len(s.Logs) < len(c.Next):
			return fmt.Errorf("topic %s: %w", c.Topic, kerr.LeaderNotAvailable)
		}
		return nil
	})
	return s, err
}

// ListEnds returns the offsets up to which partitions can be read, as far as their leaders answer. With
// transactions, these are the last stable offsets.
func (b *Client) ListEnds(ctx context.Context, inputs []partition) map[partition]int64 {
	ends := map[partition]int64{}
	b.AddEnds(ctx, ends, inputs, b.ReadsCommitted())
	return ends
}

// ReadsCommitted reports whether the app's clients wait for open transactions. Config.ClientOptions can ask for that too.
func (b *Client) ReadsCommitted() bool {
	const readCommitted = int8(1)
	return b.config.ExactlyOnce || b.Kafka.OptValue(kgo.FetchIsolationLevel) == readCommitted
}

// AddEnds adds the last stable offsets or the high watermarks of partitions, as far as their leaders answer.
func (b *Client) AddEnds(ctx context.Context, ends map[partition]int64, inputs []partition, stable bool) {
	if len(inputs) == 0 {
		return
	}
	const latest, readCommitted = -1, 1
	req := kmsg.NewPtrListOffsetsRequest()
	if stable {
		req.IsolationLevel = readCommitted
	}
	for topic, numbers := range ByTopic(inputs) {
		asked := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, n := range numbers {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = n, latest
			asked.Partitions = append(asked.Partitions, p)
		}
		req.Topics = append(req.Topics, asked)
	}
	for _, shard := range b.Kafka.RequestSharded(ctx, req) {
		if errors.Is(shard.Err, context.Canceled) {
			continue
		}
		if shard.Err != nil {
			b.Warnings.Log("waiting for the brokers", "error", shard.Err)
			continue
		}
		for _, topic := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range topic.Partitions {
				if p.ErrorCode == 0 {
					ends[partition{Topic: topic.Topic, Number: p.Partition}] = p.Offset
				}
			}
		}
	}
}

// CurrentTopics describes some topics, or all if there are no names. It gives only the numbers of their partitions. Unlike
// Admin.ListTopics, it never answers from the client's cache.
func (b *Client) CurrentTopics(ctx context.Context, names []string) (kadm.TopicDetails, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, b.Kafka)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	topics := kadm.TopicDetails{}
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		detail := kadm.TopicDetail{Topic: *t.Topic, IsInternal: t.IsInternal, Err: kerr.ErrorForCode(t.ErrorCode)}
		detail.Partitions = kadm.PartitionDetails{}
		for _, p := range t.Partitions {
			detail.Partitions[p.Partition] = kadm.PartitionDetail{Topic: *t.Topic, Partition: p.Partition}
		}
		topics[*t.Topic] = detail
	}
	return topics, nil
}

// pendingCommitTime is how long AllCommits waits for the offsets of transactions. Those of a crashed instance stay pending for
// longer, and are then aborted.
const pendingCommitTime = 2 * time.Second

// AllCommits returns the group's offsets. Brokers confirm a transaction before they apply its offsets, so it waits for pending
// ones. Otherwise, the next version of an app could take records for unprocessed that the last one has just committed.
func (b *Client) AllCommits(ctx context.Context) (kadm.OffsetResponses, error) {
	began, pauses := time.Now(), RetryPauses()
	commits, err := b.fetchCommits(kadm.RequireStable(ctx))
	for err == nil && commits.Error() != nil {
		if err := pauses.Wait(ctx); err != nil {
			return nil, fmt.Errorf("streams: read committed offsets: %w", err)
		}
		asking := ctx
		if time.Since(began) < pendingCommitTime {
			asking = kadm.RequireStable(ctx)
		}
		var later kadm.OffsetResponses
		later, err = b.fetchCommits(asking)
		// Among many running instances, one always has a pending commit. So an offset that was stable once is enough.
		later.Each(func(o kadm.OffsetResponse) {
			if earlier, known := commits.Lookup(o.Topic, o.Partition); known && isPending(o) {
				later[o.Topic][o.Partition] = earlier
			}
		})
		commits = later
	}
	return commits, err
}

func isPending(o kadm.OffsetResponse) bool { return errors.Is(o.Err, kerr.UnstableOffsetCommit) }

// fetchCommits asks for the group's offsets. Only pending ones have an error.
func (b *Client) fetchCommits(ctx context.Context) (commits kadm.OffsetResponses, err error) {
	err = b.Retry(ctx, func() error {
		commits, err = b.Admin.FetchOffsets(ctx, b.config.ApplicationID)
		commits.Each(func(o kadm.OffsetResponse) {
			if err == nil && !isPending(o) {
				err = o.Err
			}
		})
		return err
	})
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("streams: read committed offsets: %w", err)
	}
	return commits, nil
}

// ConfigsOf returns the configs of a topic.
func (b *Client) ConfigsOf(ctx context.Context, topic string) (map[string]string, error) {
	described, err := b.Admin.DescribeTopicConfigs(ctx, topic)
	configs := map[string]string{}
	for _, resource := range described {
		err = errors.Join(err, resource.Err)
		for _, c := range resource.Configs {
			configs[c.Key] = c.MaybeValue()
		}
	}
	return configs, err
}

// SetTopicConfigs sets some configs of a topic, all at once.
func (b *Client) SetTopicConfigs(ctx context.Context, topic string, configs map[string]string) error {
	var changes []kadm.AlterConfig
	for key, value := range configs {
		changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
	}
	results, err := b.Admin.AlterTopicConfigs(ctx, changes, topic)
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	return err
}

// ByTopic returns the numbers of the partitions of each topic.
func ByTopic(partitions []partition) map[string][]int32 {
	numbers := map[string][]int32{}
	for _, p := range partitions {
		numbers[p.Topic] = append(numbers[p.Topic], p.Number)
	}
	return numbers
}

// FeatureLevel returns the level of a feature in the result of Features, or 0.
func FeatureLevel(features *kmsg.ApiVersionsResponse, name string) int16 {
	for _, f := range features.FinalizedFeatures {
		if f.Name == name {
			return f.MaxVersionLevel
		}
	}
	return 0
}
