package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// Resource is something that has configs: a topic, a broker, all brokers, a group or a client metrics subscription.
type Resource struct {
	kind kmsg.ConfigResourceType
	name string
}

// TopicResource returns the config resource for a topic.
func TopicResource(name string) Resource { return Resource{kmsg.ConfigResourceTypeTopic, name} }

// ClientMetricsResource returns the config resource for a client metrics subscription (KIP-714).
func ClientMetricsResource(name string) Resource {
	return Resource{kmsg.ConfigResourceTypeClientMetrics, name}
}

// GroupResource returns the config resource for a group.
func GroupResource(name string) Resource { return Resource{kmsg.ConfigResourceTypeGroupConfig, name} }

// BrokerResource returns the config resource for one broker.
func BrokerResource(id int32) Resource {
	return Resource{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(id))}
}

// AllBrokers is the config resource for the cluster-wide broker defaults.
var AllBrokers = Resource{kmsg.ConfigResourceTypeBroker, ""}

// AnyBroker returns the config resource for an arbitrary unfenced broker.
func (c *Client) AnyBroker(ctx context.Context) (Resource, error) {
	cluster, err := c.Nodes.brokers(ctx)
	if err != nil {
		return Resource{}, err
	}
	for _, b := range cluster.Brokers {
		if !b.Fenced {
			return BrokerResource(b.ID), nil
		}
	}
	return Resource{}, errors.New("all brokers are fenced")
}

// Name returns the name of the topic, the group or the broker.
func (r Resource) Name() string { return r.name }

// IsTopic reports whether the resource is a topic.
func (r Resource) IsTopic() bool { return r.kind == kmsg.ConfigResourceTypeTopic }

// IsBroker reports whether the resource is one broker or all brokers.
func (r Resource) IsBroker() bool { return r.kind == kmsg.ConfigResourceTypeBroker }

func (r Resource) String() string {
	switch {
	case r.kind == kmsg.ConfigResourceTypeTopic:
		return "topic " + r.name
	case r.kind == kmsg.ConfigResourceTypeGroupConfig:
		return "group " + r.name
	case r.kind == kmsg.ConfigResourceTypeClientMetrics:
		return "client metrics subscription " + r.name
	case r.name == "":
		return "all brokers"
	}
	return "broker " + r.name
}

// Config is one config of a resource: its key, its value, and where the value was set.
type Config struct {
	Key       string  `json:"key"`
	Value     *string `json:"value"`  // nil if unset or secret
	Source    string  `json:"source"` // one of the values of configSources
	Default   *string `json:"default"`
	Type      string  `json:"type"`
	ReadOnly  bool    `json:"read_only"`
	Sensitive bool    `json:"sensitive"`
	Doc       string  `json:"doc,omitempty"`

	KafkaSource string    `json:"-"` // the source as Kafka names it, such as DYNAMIC_TOPIC_CONFIG
	Synonyms    []Synonym `json:"-"` // all values that are set, starting with the effective one
}

// Synonym is the value that a config has at one level, such as the topic, the broker or the default. A value at a more
// specific level overrides it.
type Synonym struct {
	Key    string
	Value  *string
	Source string // as Kafka names it
}

var configSources = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceDynamicTopicConfig:         "topic",
	kmsg.ConfigSourceDynamicBrokerConfig:        "broker",
	kmsg.ConfigSourceDynamicDefaultBrokerConfig: "broker-defaults",
	kmsg.ConfigSourceStaticBrokerConfig:         "start",
	kmsg.ConfigSourceDefaultConfig:              "default",
	kmsg.ConfigSourceDynamicBrokerLoggerConfig:  "logger",
	kmsg.ConfigSourceClientMetricsConfig:        "client-metrics",
	kmsg.ConfigSourceGroupConfig:                "group",
}

// Configs returns the configs of a resource, sorted by key. For AllBrokers, it returns only the configs that are
// set.
func (c *Client) Configs(ctx context.Context, of Resource) ([]Config, error) {
	return c.NamedConfigs(ctx, of, nil)
}

// NamedConfigs is like Configs for some keys. Nil stands for all.
func (c *Client) NamedConfigs(ctx context.Context, of Resource, keys []string) ([]Config, error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.IncludeSynonyms, request.IncludeDocumentation = true, true
	one := kmsg.NewDescribeConfigsRequestResource()
	one.ResourceType, one.ResourceName, one.ConfigNames = of.kind, of.name, keys
	request.Resources = append(request.Resources, one)
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return nil, err
	}
	if len(response.Resources) != 1 {
		return nil, fmt.Errorf("%s: the broker returned no configs", of)
	}
	answer := response.Resources[0]
	if answer.ErrorCode != 0 {
		return nil, c.configError(ctx, of, answer.ErrorCode, answer.ErrorMessage)
	}
	entries := []Config{}
	for _, e := range answer.Configs {
		entries = append(entries, configOf(of.kind, e))
	}
	slices.SortFunc(entries, func(a, b Config) int { return cmp.Compare(a.Key, b.Key) })
	return entries, nil
}

func configOf(kind kmsg.ConfigResourceType, c kmsg.DescribeConfigsResponseResourceConfig) Config {
	e := Config{Key: c.Name, Value: c.Value, Source: configSources[c.Source], Type: strings.ToLower(c.ConfigType.String()), ReadOnly: c.ReadOnly, Sensitive: c.IsSensitive, KafkaSource: c.Source.String()}
	if c.Documentation != nil {
		e.Doc = *c.Documentation
	}
	for _, s := range c.ConfigSynonyms {
		e.Synonyms = append(e.Synonyms, Synonym{s.Name, s.Value, s.Source.String()})
		if s.Source == kmsg.ConfigSourceDefaultConfig && s.Value != nil {
			e.Default = kmsg.StringPtr(config.Convert(c.Name, s.Name, *s.Value))
		}
	}
	if c.Source == kmsg.ConfigSourceDefaultConfig && e.Default == nil {
		e.Default = c.Value
	}
	if key := config.TopicKey(c.Name); e.Default == nil && key != nil && kind == kmsg.ConfigResourceTypeTopic {
		// Brokers do not return the default if it comes from a broker config with a different unit. For example, the
		// default of retention.ms comes from log.retention.hours. Use Gregor's built-in default instead.
		if value := (config.Layers{}).Values(key, true)[0]; !value.Null {
			e.Default = &value.Value
		}
	}
	return e
}

func (c *Client) configError(ctx context.Context, of Resource, code int16, message *string) error {
	err := codeError(code, message)
	if errors.Is(err, kerr.UnknownTopicOrPartition) && of.kind == kmsg.ConfigResourceTypeTopic {
		return c.topicNotFound(ctx, of.name)
	}
	return fmt.Errorf("%s: %w", of, err)
}

// ConfigChange sets a key, or resets it to its default if the value is nil.
type ConfigChange struct {
	Key   string  `json:"key"`
	Value *string `json:"value"`
}

// checkBrokerKeys returns an error for a key that looks misspelt. Without this check, brokers would store the key,
// because they accept any key.
func (c *Client) checkBrokerKeys(ctx context.Context, changes []ConfigChange) error {
	for _, change := range changes {
		if change.Value == nil || config.BrokerKey(change.Key) != nil || config.NearestKey(change.Key, config.BrokerKeys()) == "" {
			continue
		}
		broker, err := c.AnyBroker(ctx) // the cluster may run a different version with different keys
		if err != nil {
			return err
		}
		known, err := c.Configs(ctx, broker)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(known, func(k Config) bool { return k.Key == change.Key }) {
			return config.UnknownKey(change.Key, config.BrokerKeys())
		}
	}
	return nil
}

// EditList atomically adds elements to a config that is a list, or removes them.
func (c *Client) EditList(ctx context.Context, of Resource, key string, elements []string, add bool) error {
	edit := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: new(strings.Join(elements, ","))}
	if edit.Op = kmsg.IncrementalAlterConfigOpSubtract; add {
		edit.Op = kmsg.IncrementalAlterConfigOpAppend
	}
	return c.editConfigs(ctx, of, []kmsg.IncrementalAlterConfigsRequestResourceConfig{edit}, false)
}

// AlterConfigs applies the changes atomically. If dryRun is set, it only validates them.
func (c *Client) AlterConfigs(ctx context.Context, of Resource, changes []ConfigChange, dryRun bool) error {
	if len(changes) == 0 {
		return nil
	}
	if of.kind == kmsg.ConfigResourceTypeBroker {
		if err := c.checkBrokerKeys(ctx, changes); err != nil {
			return fmt.Errorf("%s: %w", of, err)
		}
	}
	var edits []kmsg.IncrementalAlterConfigsRequestResourceConfig
	for _, change := range changes {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value, c.Op = change.Key, change.Value, kmsg.IncrementalAlterConfigOpSet
		if change.Value == nil {
			c.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		edits = append(edits, c)
	}
	return c.editConfigs(ctx, of, edits, dryRun)
}

func (c *Client) editConfigs(
	ctx context.Context, of Resource, edits []kmsg.IncrementalAlterConfigsRequestResourceConfig, dryRun bool,
) error {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.ValidateOnly = dryRun
	one := kmsg.NewIncrementalAlterConfigsRequestResource()
	one.ResourceType, one.ResourceName, one.Configs = of.kind, of.name, edits
	request.Resources = append(request.Resources, one)
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return err
	}
	for _, answer := range response.Resources {
		if answer.ErrorCode != 0 {
			return c.configError(ctx, of, answer.ErrorCode, answer.ErrorMessage)
		}
	}
	return nil
}
