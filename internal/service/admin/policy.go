package admin

import (
	"context"
	"fmt"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// maxDefaultReplicas is what a topic gets in a large cluster without default.replication.factor.
const maxDefaultReplicas = 3

// DefaultsAgainstPolicy returns a warning if the topic policy refuses a topic with the default settings, and otherwise "".
// It judges the configs that a broker has with the given changes for all brokers.
func (c *Client) DefaultsAgainstPolicy(ctx context.Context, changes []ConfigChange) (string, error) {
	set, err := c.brokerSettings(ctx)
	if err != nil {
		return "", err
	}
	for _, change := range changes {
		delete(set, change.Key)
		if change.Value != nil {
			set[change.Key] = config.WithoutUnits(change.Key, *change.Value)
		}
	}
	l := config.Layers{Static: set.Layer()}
	replicas := int(l.Int("default.replication.factor"))
	if set["default.replication.factor"] == "" {
		cluster, err := c.Nodes.brokers(ctx)
		if err != nil {
			return "", err
		}
		replicas = min(len(cluster.Brokers), maxDefaultReplicas)
	}
	broken := config.ReadPolicy(l.String).CheckSettings(int(l.Int("num.partitions")), replicas, l.TopicString)
	if broken == nil {
		return "", nil
	}
	return fmt.Sprintf("the defaults break the policy, so a topic without settings of its own is rejected: %v; "+
		"change the rule or the brokers' default", broken), nil
}

// brokerSettings returns the configs that are set for an arbitrary broker.
func (c *Client) brokerSettings(ctx context.Context) (config.Static, error) {
	broker, err := c.AnyBroker(ctx)
	if err != nil {
		return nil, err
	}
	entries, err := c.Configs(ctx, broker)
	set := config.Static{}
	for _, e := range entries {
		if e.Value != nil && e.Source != "default" {
			set[e.Key] = *e.Value
		}
	}
	return set, err
}
