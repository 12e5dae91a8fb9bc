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
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/keyed"
)

// KeyIndexRules explains an INVALID_RECORD from a topic with a key index. The Kafka client drops the broker's message.
const KeyIndexRules = "with " + config.KeyIndex + ", a record needs a key, must go to that key's partition, " +
	"and is refused if its header expected-offset is not the key's version"

func isTrue(value *string) bool {
	return value != nil && strings.EqualFold(strings.TrimSpace(*value), "true")
}

// HasKeyIndex reports whether a topic has key.index.enable. The answer is false if the topic does not exist, or if the
// user has neither DescribeConfigs nor Read on it.
func (c *Client) HasKeyIndex(ctx context.Context, topic string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	configs, err := c.Configs(ctx, TopicResource(topic))
	if err == nil {
		return slices.ContainsFunc(configs, func(c Config) bool { return c.Key == config.KeyIndex && isTrue(c.Value) }), nil
	}
	// A read also waits for brokers to learn of a new topic.
	_, err = keyed.New(c.kafka).Read(ctx, keyed.Query{Topic: topic, Key: []byte{}, Last: true})
	for _, no := range []error{keyed.ErrNoIndex, keyed.ErrUnsupported, kerr.TopicAuthorizationFailed, kerr.UnknownTopicOrPartition} {
		if errors.Is(err, no) {
			return false, nil
		}
	}
	if err != nil {
		return false, fmt.Errorf("look up %s of topic %s: %w", config.KeyIndex, topic, err)
	}
	return true, nil
}

// HistoryLoss returns the configs by which a topic with a key index drops old records, as KEY=VALUE.
func HistoryLoss(configs map[string]*string) (limits []string) {
	if policy := configs["cleanup.policy"]; !isTrue(configs[config.KeyIndex]) || policy != nil && !strings.Contains(*policy, "delete") {
		return nil
	}
	for _, key := range []string{"retention.ms", "retention.bytes"} {
		if value := configs[key]; value != nil && !strings.HasPrefix(*value, "-") {
			limits = append(limits, key+"="+*value)
		}
	}
	return limits
}

func isCondition(h kgo.RecordHeader) bool { return keyed.IsCondition(h.Key) }

// RemoveConditions removes the headers of a conditional append, and reports whether there were any. Records that share
// the slice keep them.
func RemoveConditions(r *kgo.Record) bool {
	found := slices.ContainsFunc(r.Headers, isCondition)
	if found {
		r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), isCondition)
	}
	return found
}

// destinationAge is how long Destinations trusts an answer.
const destinationAge = time.Second

// Destinations remembers which topics have a key index, for programs that copy records. A stored record keeps the
// condition under which it was appended, which does not hold at another offset. The zero value is ready, and is safe for
// concurrent use.
type Destinations struct {
	topics sync.Map // by name: destination
}

type destination struct {
	indexed bool
	at      time.Time
}

// Indexed is like Client.HasKeyIndex. If the cluster does not answer, the last answer stands.
func (d *Destinations) Indexed(ctx context.Context, client *kgo.Client, topic string) (bool, error) {
	stored, _ := d.topics.Load(topic)
	last, known := stored.(destination)
	if known && time.Since(last.at) < destinationAge {
		return last.indexed, nil
	}
	indexed, err := New(client, 30*time.Second).HasKeyIndex(ctx, topic)
	if err != nil && !known {
		return false, err
	} else if err != nil {
		indexed = last.indexed
	}
	d.topics.Store(topic, destination{indexed, time.Now()})
	return indexed, nil
}

// Unconditional removes a copy's conditions if its topic would check them. In any other topic, headers with those names
// belong to the user. A record without such headers costs no request.
func (d *Destinations) Unconditional(ctx context.Context, client *kgo.Client, r *kgo.Record) error {
	if !slices.ContainsFunc(r.Headers, isCondition) {
		return nil
	}
	indexed, err := d.Indexed(ctx, client, r.Topic)
	if indexed {
		RemoveConditions(r)
	}
	return err
}

// Fit is like Unconditional, but also has an ExplicitPartitioner choose the partition by the key, as an index requires.
func (d *Destinations) Fit(ctx context.Context, client *kgo.Client, r *kgo.Record) error {
	if r.Partition < 0 {
		return d.Unconditional(ctx, client, r)
	}
	indexed, err := d.Indexed(ctx, client, r.Topic)
	if indexed {
		RemoveConditions(r)
		r.Partition = -1
	}
	return err
}
