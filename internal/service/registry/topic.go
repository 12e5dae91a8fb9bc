package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// prepareTopic creates the topic, or makes sure that the existing one keeps its schemas. It returns the topic's first offset.
func prepareTopic(ctx context.Context, client *kgo.Client) (start int64, err error) {
	cluster := kadm.NewClient(client)
	_, err = cluster.CreateTopic(ctx, 1, -1, map[string]*string{"cleanup.policy": new("compact")}, Topic)
	if !errors.Is(err, kerr.TopicAlreadyExists) {
		return 0, err
	}
	if err := keepSchemas(ctx, admin.New(client, timeout)); err != nil {
		return 0, err
	}
	starts, err := cluster.ListStartOffsets(ctx, Topic)
	if err != nil {
		return 0, err
	}
	first, isListed := starts.Lookup(Topic, 0)
	if !isListed {
		return 0, kerr.UnknownTopicOrPartition
	}
	return first.Offset, first.Err
}

// keepSchemas turns off the topic's retention. Gregor's brokers do that themselves, but Apache Kafka's do not. A registry that may
// not see the configs leaves them to the operator.
func keepSchemas(ctx context.Context, cluster *admin.Client) error {
	configs, err := cluster.Configs(ctx, admin.TopicResource(Topic))
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil
	}
	expires := func(c admin.Config) bool { return c.Key == "cleanup.policy" && c.Value != nil && *c.Value != "compact" }
	if err != nil || !slices.ContainsFunc(configs, expires) {
		return err
	}
	change := admin.ConfigChange{Key: "cleanup.policy", Value: new("compact")}
	if err := cluster.AlterConfigs(ctx, admin.TopicResource(Topic), []admin.ConfigChange{change}, false); err != nil {
		return fmt.Errorf("retention would delete the schemas; run \"gregor topic alter %s -c cleanup.policy=compact\": %w", Topic, err)
	}
	return nil
}
