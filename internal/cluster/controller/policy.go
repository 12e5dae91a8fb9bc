package controller

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Topic policies judge the requests of clients. What the cluster does by itself, such as a repair, a link or a restore from the trash,
// is not judged.

// PolicyFeature is advertised by the brokers that enforce topic policies. It has only level 0.
const PolicyFeature = "topic.policies"

// policy parses the rules again only when they have changed.
func (m *machine) policy() config.Policy {
	broker := func(key string) string { return m.options.Configs.Default(m.image(), metadata.BrokerResource, "", key) }
	var texts []string
	for _, key := range config.PolicyKeys {
		texts = append(texts, broker(key))
	}
	if !slices.Equal(texts, m.policyTexts) {
		m.parsedPolicy, m.policyTexts = config.ReadPolicy(broker), texts
	}
	return m.parsedPolicy
}

func violation(err error) *kafka.Error {
	if err == nil {
		return nil
	}
	return kafka.Errorf(kafka.PolicyViolation, "%v", err)
}

func (m *machine) effective(own config.Layer) config.Values {
	return func(key string) string {
		if value, isSet := own(key); isSet {
			return value
		}
		return m.options.Configs.Default(m.image(), metadata.TopicResource, "", key)
	}
}

// judgeCreation returns an error if a planned topic breaks the policy, or would lose Gregor's state.
func (m *machine) judgeCreation(plan *topicPlan, t *kmsg.CreateTopicsRequestTopic) *kafka.Error {
	if len(plan.records) == 0 {
		return nil
	}
	own, policy := config.Static{}, m.policy()
	if apiErr := m.checkNewState(t); apiErr != nil || policy.IsEmpty() {
		return apiErr
	}
	for _, record := range plan.records {
		if r, ok := record.(*metadata.ConfigRecord); ok {
			own[r.Key] = *r.Value
		}
	}
	isRestore := isRestoring(own.Layer()) && wire.Tag(&t.UnknownTags, wire.RestoredFromTag, new(any))
	if isRestore || m.isForDeadLetters(t) {
		return nil
	}
	return violation(policy.CheckTopic(t.Topic, plan.partitions, plan.replicas, m.effective(own.Layer())))
}

// isForDeadLetters reports whether a topic is one that the nodes need for dead letters, in the form in which they ask for it.
func (m *machine) isForDeadLetters(t *kmsg.CreateTopicsRequestTopic) bool {
	isChosen := func(c kmsg.CreateTopicsRequestTopicConfig) bool {
		return c.Name != config.AcceptsDeadLetters && c.Name != "message.timestamp.type"
	}
	if t.NumPartitions != -1 || t.ReplicationFactor != -1 || len(t.ReplicaAssignment) > 0 || slices.ContainsFunc(t.Configs, isChosen) {
		return false
	}
	onError, _ := m.image().Config(metadata.TopicResource, strings.TrimSuffix(t.Topic, ".dlq"), "schema.validation.on.error")
	isNeeded := strings.TrimSpace(onError) == "dead-letter"
	m.image().ConfiguredResources(metadata.GroupResource, func(_ string, c *metadata.Configs) bool {
		name, _ := c.Get("errors.deadletterqueue.topic.name")
		isNeeded = isNeeded || strings.TrimSpace(name) == t.Topic
		return !isNeeded
	})
	return isNeeded
}

// judgeConfigs returns an error if a client's change of a topic would lose Gregor's state, or breaks the policy.
func (m *machine) judgeConfigs(r *resourceEdit, before, after config.Layer) *kafka.Error {
	if !r.fromClient || r.kind != kmsg.ConfigResourceTypeTopic {
		return nil
	}
	if apiErr := m.checkStateConfigs(r.name, before, after); apiErr != nil {
		return apiErr
	}
	return violation(m.policy().For(r.name).CheckChange(m.effective(before), m.effective(after)))
}

// TopicDefaults returns what a new topic gets if all brokers take replicas. It may be called from any goroutine.
func (c *Controller) TopicDefaults(image *metadata.Image) (partitions, replicas int) {
	brokers := 0
	for range image.Brokers {
		brokers++
	}
	return int(c.options.Configs.NumPartitions(image)), int(c.options.Configs.ReplicationFactor(image, brokers))
}
