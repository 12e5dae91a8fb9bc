package kit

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
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/keyed"
)

// HasKeyIndex reports whether a topic has key.index.enable. The answer is false if the topic does not exist, or if the
// user has neither DescribeConfigs nor Read on it.
func HasKeyIndex(ctx context.Context, client *kgo.Client, topic string) (bool, error) {
	if indexed, known := configuresKeyIndex(ctx, client, topic); known {
		return indexed, nil
	}
	// A read also waits for brokers to learn of a new topic.
	_, err := keyed.New(client).Read(ctx, keyed.Query{Topic: topic, Key: []byte{}, Last: true})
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

// configuresKeyIndex looks for key.index.enable in a topic's configs. known is false if it cannot read them.
func configuresKeyIndex(ctx context.Context, client *kgo.Client, topic string) (indexed, known bool) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}}
	response, err := request.RequestWith(ctx, client)
	if err != nil || len(response.Resources) != 1 || response.Resources[0].ErrorCode != 0 {
		return false, false
	}
	for _, c := range response.Resources[0].Configs {
		if c.Name == config.KeyIndex && c.Value != nil {
			return strings.EqualFold(strings.TrimSpace(*c.Value), "true"), true
		}
	}
	return false, true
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

const (
	// destinationAge is how long Destinations trusts an answer.
	destinationAge = time.Second
	// destinationTimeout is how long it waits for one.
	destinationTimeout = 30 * time.Second
)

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

// Indexed is like HasKeyIndex. If the cluster does not answer, the last answer stands.
func (d *Destinations) Indexed(ctx context.Context, client *kgo.Client, topic string) (bool, error) {
	stored, _ := d.topics.Load(topic)
	last, known := stored.(destination)
	if known && time.Since(last.at) < destinationAge {
		return last.indexed, nil
	}
	ctx, cancel := context.WithTimeout(ctx, destinationTimeout)
	defer cancel()
	indexed, err := HasKeyIndex(ctx, client, topic)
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
