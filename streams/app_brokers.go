package streams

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
)

// brokers sends an app's requests that neither read nor write records. It is safe for concurrent use between open and
// close.
type brokers struct {
	config     *Config
	warnings   *warnings
	topicCheck chan struct{} // requests a check of the source topics

	client *kgo.Client
	admin  *kadm.Client // uses client
}

// open connects to the cluster.
func (b *brokers) open(ctx context.Context) (err error) {
	if err := b.probe(ctx); err != nil {
		return err
	}
	if b.client, err = b.newAdminClient(kgo.AlwaysRetryEOF()); err != nil {
		return err
	}
	b.admin = kadm.NewClient(b.client)
	return nil
}

func (b *brokers) close() { b.client.Close() }

// probe fails if the app's settings do not let it reach the cluster.
//
// By default, franz-go takes a connection that closes before its first response for wrong TLS or SASL settings, and
// gives up. That suits only the first client. For all later ones, it means that a broker has stopped, so they retry.
func (b *brokers) probe(ctx context.Context) error {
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

func (b *brokers) newAdminClient(options ...kgo.Opt) (*kgo.Client, error) {
	options = append(options, kgo.SeedBrokers(b.config.Brokers...), kgo.MetadataMaxAge(b.config.MetadataMaxAge))
	options = append(options, kgo.MetadataMinAge(min(b.config.metadataMinAge(), adminMetadataAge)))
	return kit.NewClient(append(options, b.config.ClientOptions...)...)
}

// features returns the features of the cluster. It waits until the brokers respond, because the previous session may
// have ended after losing contact with them.
func (b *brokers) features(ctx context.Context) (*kmsg.ApiVersionsResponse, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "gregor-streams", "1"
	for {
		resp, err := req.RequestWith(ctx, b.client)
		if err == nil {
			return resp, nil
		} else if isFatal(err) {
			return nil, fmt.Errorf("streams: get cluster features: %w", err)
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(rejoinDelay):
		}
	}
}

// requestTopicCheck triggers a check of the source topics.
func (b *brokers) requestTopicCheck() {
	select {
	case b.topicCheck <- struct{}{}:
	default:
	}
}

// describe returns the logs of a cursor's partitions. It waits for their leaders. If the name belongs to another topic
// now, it waits for the check of the topics to end the session.
func (b *brokers) describe(ctx context.Context, c follow.Cursor) (s follow.State, err error) {
	err = b.retry(ctx, func() error {
		s, err = follow.Describe(ctx, b.client, c)
		switch {
		case err != nil:
			return err
		case !s.Exists() || c.ID.Differs(s.ID):
			b.requestTopicCheck()
			return fmt.Errorf("topic %s: %w", c.Topic, kerr.UnknownTopicID)
		case len(s.Logs) < len(c.Next):
			return fmt.Errorf("topic %s: %w", c.Topic, kerr.LeaderNotAvailable)
		}
		return nil
	})
	return s, err
}

// listEnds returns the offsets up to which partitions can be read, as far as their leaders answer. With
// Config.ExactlyOnce, these are the last stable offsets.
func (b *brokers) listEnds(ctx context.Context, inputs []partition) map[partition]int64 {
	ends := map[partition]int64{}
	b.addEnds(ctx, ends, inputs, b.readsCommitted())
	return ends
}

// readsCommitted reports whether the app's clients wait for open transactions. Config.ClientOptions can ask for that too.
func (b *brokers) readsCommitted() bool {
	const readCommitted = int8(1)
	return b.config.ExactlyOnce || b.client.OptValue(kgo.FetchIsolationLevel) == readCommitted
}

// addEnds adds the last stable offsets or the high watermarks of partitions, as far as their leaders answer.
func (b *brokers) addEnds(ctx context.Context, ends map[partition]int64, inputs []partition, stable bool) {
	if len(inputs) == 0 {
		return
	}
	const latest, readCommitted = -1, 1
	req := kmsg.NewPtrListOffsetsRequest()
	if stable {
		req.IsolationLevel = readCommitted
	}
	for topic, numbers := range byTopic(inputs) {
		asked := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, n := range numbers {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = n, latest
			asked.Partitions = append(asked.Partitions, p)
		}
		req.Topics = append(req.Topics, asked)
	}
	for _, shard := range b.client.RequestSharded(ctx, req) {
		if errors.Is(shard.Err, context.Canceled) {
			continue
		}
		if shard.Err != nil {
			b.warnings.log("waiting for the brokers", "error", shard.Err)
			continue
		}
		for _, topic := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range topic.Partitions {
				if p.ErrorCode == 0 {
					ends[partition{topic.Topic, p.Partition}] = p.Offset
				}
			}
		}
	}
}

func (b *brokers) allCommits(ctx context.Context) (commits kadm.OffsetResponses, err error) {
	err = b.retry(ctx, func() error {
		commits, err = b.admin.FetchOffsets(ctx, b.config.ApplicationID)
		return errors.Join(err, commits.Error())
	})
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("streams: read committed offsets: %w", err)
	}
	return commits, nil
}

func (b *brokers) configsOf(ctx context.Context, topic string) (map[string]string, error) {
	described, err := b.admin.DescribeTopicConfigs(ctx, topic)
	configs := map[string]string{}
	for _, resource := range described {
		err = errors.Join(err, resource.Err)
		for _, c := range resource.Configs {
			configs[c.Key] = c.MaybeValue()
		}
	}
	return configs, err
}

func (b *brokers) setTopicConfig(ctx context.Context, topic, key string, value *string) error {
	results, err := b.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: key, Value: value}}, topic)
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	return err
}
