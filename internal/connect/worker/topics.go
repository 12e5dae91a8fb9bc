package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// brokerTimeout limits how long a worker waits for brokers.
const brokerTimeout = 15 * time.Second

// createStateTopics creates any of the worker's topics that are missing. It returns an error if an existing topic is
// not compacted, because Kafka would then delete connector state after a few days.
func createStateTopics(ctx context.Context, client *kgo.Client, config Options) error {
	cluster := kadm.NewClient(client)
	compact := "compact"
	for _, t := range config.stateTopics() {
		answer, err := cluster.CreateTopic(ctx, t.partitions, t.replication, map[string]*string{"cleanup.policy": &compact}, t.name)
		if errors.Is(err, kerr.InvalidReplicationFactor) && !t.explicit { // too few brokers: use the default
			answer, err = cluster.CreateTopic(ctx, t.partitions, -1, map[string]*string{"cleanup.policy": &compact}, t.name)
		}
		if err == nil {
			continue // skip the check: Apache Kafka may not know the configs of the new topic yet
		} else if !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("create topic %s: %w", t.name, admin.Explain(err, answer.ErrMessage))
		}
		configs, err := admin.New(client, brokerTimeout).Configs(ctx, admin.TopicResource(t.name))
		if err != nil {
			return err
		}
		for _, c := range configs {
			if c.Key == "cleanup.policy" && c.Value != nil && *c.Value != "compact" {
				return fmt.Errorf("topic %s has cleanup.policy=%s, so Kafka would delete connector state; set it to compact", t.name, *c.Value)
			}
		}
	}
	return nil
}

// checkLetterTopic returns an error if a policy will refuse a sink's dead letter queue, which it may need only weeks later. The
// creation itself reports any other error.
func checkLetterTopic(ctx context.Context, client *kgo.Client, config connect.Config) error {
	name, replicas := config["errors.deadletterqueue.topic.name"], int16(config.Int("errors.deadletterqueue.topic.replication.factor"))
	if name == "" {
		return nil
	}
	cluster := kadm.NewClient(client)
	if found, _ := cluster.ListTopics(ctx, name); found.Has(name) {
		return nil
	}
	answers, _ := cluster.ValidateCreateTopics(ctx, 1, replicas, nil, name)
	if answer := answers[name]; errors.Is(answer.Err, kerr.PolicyViolation) && strings.Contains(answer.ErrMessage, "topic.policy.") {
		return fmt.Errorf("create the dead letter queue %s yourself, or choose another: %s", name, answer.ErrMessage)
	}
	return nil
}
