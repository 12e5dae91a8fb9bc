package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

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
		_, err := cluster.CreateTopic(ctx, t.partitions, t.replication, map[string]*string{"cleanup.policy": &compact}, t.name)
		if errors.Is(err, kerr.InvalidReplicationFactor) && !t.explicit { // too few brokers: use the default
			_, err = cluster.CreateTopic(ctx, t.partitions, -1, map[string]*string{"cleanup.policy": &compact}, t.name)
		}
		if err == nil {
			continue // skip the check: Apache Kafka may not know the configs of the new topic yet
		} else if !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("create topic %s: %w", t.name, admin.Explain(err, ""))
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
