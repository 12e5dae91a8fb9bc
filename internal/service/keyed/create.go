package keyed

import (
	"cmp"
	"context"
	"errors"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// Create creates a topic with a key index and the cluster's default of replicas, unless it exists. It fails with ErrNoIndex
// if an existing one has no index.
func (c *Client) Create(ctx context.Context, name string, partitions int32, configs map[string]string) error {
	ctx, cancel := withDeadline(ctx)
	defer cancel()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: -1}
	all := map[string]string{config.KeyIndex: "true", "retention.ms": "-1"} // older brokers do not add the retention
	maps.Copy(all, configs)
	for key, value := range all {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return err
	}
	var refused error
	for _, t := range response.Topics {
		if t.ErrorCode != kerr.TopicAlreadyExists.Code {
			refused = refusal(t.ErrorCode, *cmp.Or(t.ErrorMessage, new("")))
		}
	}
	// A user who may not create topics is refused even if the topic exists.
	if refused != nil && !errors.Is(refused, kerr.TopicAuthorizationFailed) {
		return refused
	}
	if _, err = c.Read(ctx, Query{Topic: name, Key: []byte{}, Last: true}); errors.Is(err, kerr.UnknownTopicOrPartition) {
		return cmp.Or(refused, err)
	}
	return err
}
