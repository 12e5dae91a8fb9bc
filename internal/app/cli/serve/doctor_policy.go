package serve

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func effectiveValues(configs []admin.Config) config.Values {
	return func(key string) string {
		if at := slices.IndexFunc(configs, func(c admin.Config) bool { return c.Key == key && c.Value != nil }); at >= 0 {
			return *configs[at].Value
		}
		return ""
	}
}

// checkPolicy lists the topics that break the topic policy, usually because they are older.
func (d *doctor) checkPolicy(ctx context.Context) {
	if d.view.Failure != "" {
		return
	}
	cluster := admin.New(d.client, d.Timeout)
	var settings []admin.Config
	broker, err := cluster.AnyBroker(ctx)
	if err == nil {
		settings, err = cluster.Configs(ctx, broker)
	}
	if policy := config.ReadPolicy(effectiveValues(settings)); !policy.IsEmpty() {
		err = cmp.Or(d.judgeDefaults(ctx, cluster), d.judgeTopics(ctx, cluster, policy))
	} else if len(d.view.Topics) == 0 {
		return
	}
	if err != nil {
		d.skip("policy", "whether the topics meet a policy", admin.ConfigsReason(err))
	}
}

func (d *doctor) judgeDefaults(ctx context.Context, cluster *admin.Client) error {
	warning, err := cluster.DefaultsAgainstPolicy(ctx, nil)
	if warning != "" {
		d.add("policy", "warning", "%s", warning)
	}
	return err
}

func (d *doctor) judgeTopics(ctx context.Context, cluster *admin.Client, policy config.Policy) (failure error) {
	var topics []admin.Resource
	for _, t := range d.view.Topics {
		topics = append(topics, admin.TopicResource(t.Name))
	}
	earlier := len(d.findings)
	err := cluster.EachConfigs(ctx, topics, func(r admin.Resource, configs []admin.Config, err error) {
		t := d.view.Topic(r.Name())
		if failure = cmp.Or(failure, err); err != nil || len(t.Partitions) == 0 {
			return
		}
		replicas := func(p diagnose.Partition) int { return len(p.Replicas) - len(p.Adding) }
		worst := max(slices.IndexFunc(t.Partitions, func(p diagnose.Partition) bool { return policy.CheckReplicas(replicas(p)) != nil }), 0)
		if broken := policy.CheckTopic(t.Name, len(t.Partitions), replicas(t.Partitions[worst]), effectiveValues(configs)); broken != nil {
			d.add("policy", "warning", "topic %s: %v", t.Name, broken)
		}
		cleanup := effectiveValues(configs)("cleanup.policy")
		if policy.For(t.Name).LimitsRetention() && !strings.Contains(cleanup, "delete") {
			d.add("policy", "warning", "topic %s: with cleanup.policy=%s, the policy's limit on retention deletes nothing; "+
				"if that is intended, add the topic to topic.policy.exempt", t.Name, cleanup)
		}
	})
	if failure = cmp.Or(err, failure); failure == nil && len(d.findings) == earlier {
		d.add("policy", "ok", "all topics that you may see meet it")
	}
	return failure
}
