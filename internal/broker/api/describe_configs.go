package api

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/broker/telemetry"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// brokerLoggerResource is the resource type of a broker's loggers (KIP-412).
const brokerLoggerResource = 8

// handleDescribeConfigs returns configs along with the source of each value (KIP-133, KIP-226, KIP-569).
func handleDescribeConfigs(a *API, r *request) {
	req := r.body.(*kmsg.DescribeConfigsRequest)
	req.Resources = distinct(req.Resources, func(c *kmsg.DescribeConfigsRequestResource) configResource {
		return configResource{c.ResourceType, c.ResourceName}
	})
	var refused []kmsg.DescribeConfigsResponseResource
	req.Resources = permitted(a, req.Resources, func(c *kmsg.DescribeConfigsRequestResource) bool {
		return r.isReaderAskingForPolicy(c) || r.checkConfigs(auth.DescribeConfigs, c.ResourceType, c.ResourceName) == kafka.None
	}, func(c *kmsg.DescribeConfigsRequestResource) {
		refused = append(refused, kmsg.DescribeConfigsResponseResource{ResourceType: c.ResourceType, ResourceName: c.ResourceName, ErrorCode: refusedConfigs(c.ResourceType)})
	})
	size := a.describedSize(req)
	if a.Memory != nil && size > 2*a.Memory.Limit() {
		refuseDescribeConfigs(r, req, fmt.Sprintf("the response would need about %s of memory, which this node does not have: describe fewer resources, or only the configs that you need", bytesize.Format(size)))
		return
	}
	if !r.reserve(size) {
		return
	}
	a.build(size, func() {
		resp := kmsg.NewPtrDescribeConfigsResponse()
		for i := range req.Resources {
			resp.Resources = append(resp.Resources, a.describeResource(req, &req.Resources[i]))
		}
		resp.Resources = append(resp.Resources, refused...)
		r.reply(resp)
	})
}

// isReaderAskingForPolicy reports whether a client that may read a topic asks only whether it is compacted. Without that, it cannot
// know what the records mean.
func (r *request) isReaderAskingForPolicy(c *kmsg.DescribeConfigsRequestResource) bool {
	asksForPolicy := c.ResourceType == kmsg.ConfigResourceTypeTopic && slices.Equal(c.ConfigNames, []string{"cleanup.policy"})
	return asksForPolicy && r.sees(auth.Read, auth.Topic, c.ResourceName)
}

// configResource is a resource that has configs.
type configResource struct {
	kind kmsg.ConfigResourceType
	name string
}

// checkConfigs returns an error if the client may not perform an operation on a resource's configs.
func (r *request) checkConfigs(o auth.Operation, kind kmsg.ConfigResourceType, name string) kafka.ErrorCode {
	resource := auth.Cluster
	switch int8(kind) {
	case int8(metadata.RoleResource):
		// A role can grant any permission, so reading or changing a role requires the same permissions as reading or
		// changing ACLs.
		if name = auth.ClusterName; o == auth.DescribeConfigs {
			o = auth.Describe
		} else {
			o = auth.Alter
		}
	case int8(metadata.TopicResource):
		resource = auth.Topic
	case int8(metadata.GroupResource):
		resource = auth.Group
	case int8(metadata.BrokerResource), brokerLoggerResource, int8(metadata.ClientMetricsResource), auth.RefusalsResource:
		name = auth.ClusterName
	default:
		return kafka.None // the handler refuses resources of unknown types
	}
	if !r.may(o, resource, name) {
		return notAuthorized[resource]
	}
	return kafka.None
}

// refusedConfigs returns the error code for a client that may not access a resource's configs.
func refusedConfigs(kind kmsg.ConfigResourceType) int16 {
	resource := auth.Cluster
	switch int8(kind) {
	case int8(metadata.TopicResource):
		resource = auth.Topic
	case int8(metadata.GroupResource):
		resource = auth.Group
	}
	return notAuthorized[resource].Code()
}

// changes returns the operation required to change the given configs. Changing authorizer.mode can disable all
// permission checks, so that key requires the same operation as changing ACLs.
func changes[T any](configs []T, key func(*T) string) auth.Operation {
	for i := range configs {
		if key(&configs[i]) == authorizerMode {
			return auth.Alter
		}
	}
	return auth.AlterConfigs
}

// describedSize estimates the size of a response before it is built.
func (a *API) describedSize(req *kmsg.DescribeConfigsRequest) int64 {
	perConfig := 250
	if req.IncludeSynonyms {
		perConfig += 250
	}
	if req.IncludeDocumentation {
		perConfig += 150
	}
	size := 0
	for i := range req.Resources {
		want := &req.Resources[i]
		configs := 0
		switch int8(want.ResourceType) {
		case int8(metadata.TopicResource):
			if a.Image().Topic(want.ResourceName) != nil {
				configs = len(config.TopicKeys())
			}
		case int8(metadata.BrokerResource):
			if want.ResourceName == strconv.Itoa(int(a.Node)) {
				configs = len(config.BrokerKeys())
			}
		case int8(metadata.GroupResource):
			configs = len(config.GroupKeys())
		case int8(metadata.ClientMetricsResource):
			configs = 3
		case auth.RefusalsResource:
			configs = a.refusalsOf(want.ResourceName).count()
		}
		if n := len(want.ConfigNames); n > 0 {
			configs = min(configs, n)
		}
		size += 100 + configs*perConfig
	}
	return int64(size)
}

func refuseDescribeConfigs(r *request, req *kmsg.DescribeConfigsRequest, why string) {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	for i := range req.Resources {
		resource := kmsg.NewDescribeConfigsResponseResource()
		resource.ResourceType, resource.ResourceName = req.Resources[i].ResourceType, req.Resources[i].ResourceName
		resource.ErrorCode, resource.ErrorMessage = kafka.InvalidRequest.Code(), &why
		resp.Resources = append(resp.Resources, resource)
	}
	r.reply(resp)
}

func (a *API) describeResource(req *kmsg.DescribeConfigsRequest, want *kmsg.DescribeConfigsRequestResource) kmsg.DescribeConfigsResponseResource {
	resource := kmsg.NewDescribeConfigsResponseResource()
	resource.ResourceType, resource.ResourceName = want.ResourceType, want.ResourceName
	d := describer{api: a, image: a.Committed(), req: req, want: want}
	code, why := kafka.None, ""
	switch int8(want.ResourceType) {
	case int8(metadata.TopicResource):
		resource.Configs, code, why = d.topic()
	case int8(metadata.BrokerResource):
		resource.Configs, code, why = d.broker()
		a.markFixedLogLevel(resource.Configs)
	case brokerLoggerResource:
		resource.Configs, code, why = d.loggers()
	case int8(metadata.GroupResource), int8(metadata.ClientMetricsResource):
		if want.ResourceName == "" {
			code, why = kafka.InvalidRequest, "missing resource name"
			break
		}
		if want.ResourceType == kmsg.ConfigResourceTypeClientMetrics {
			resource.Configs = d.subscription()
		} else {
			resource.Configs = d.group()
		}
	case int8(metadata.RoleResource):
		// The protocol defines no config source for roles, so use the source for groups.
		resource.Configs = d.setOnly(metadata.RoleResource, want.ResourceName, config.FromGroup)
	case auth.RefusalsResource:
		resource.Configs = d.refusals()
	default:
		code, why = kafka.InvalidRequest, fmt.Sprintf("unknown config resource type %d", want.ResourceType)
	}
	resource.ErrorCode, resource.ErrorMessage = code.Code(), message(why)
	return resource
}

// describer builds the response for one resource.
type describer struct {
	api   *API
	image *metadata.Image
	req   *kmsg.DescribeConfigsRequest
	want  *kmsg.DescribeConfigsRequestResource
}

type describedConfigs = []kmsg.DescribeConfigsResponseResourceConfig

func (d *describer) wants(name string) bool {
	return len(d.want.ConfigNames) == 0 || slices.Contains(d.want.ConfigNames, name)
}

func (d *describer) topic() (describedConfigs, kafka.ErrorCode, string) {
	name := d.want.ResourceName
	switch {
	case kafka.CheckTopicName(name) != nil:
		return nil, kafka.InvalidTopicException, fmt.Sprintf("%q is not a valid topic name", name)
	case d.image.Topic(name) == nil || d.api.Image().Topic(name) == nil:
		return nil, kafka.UnknownTopicOrPartition, ""
	}
	layers := d.api.Layers(d.image, name)
	var all describedConfigs
	for _, k := range config.TopicKeys() {
		if !d.wants(k.Name) {
			continue
		}
		if values := layers.Values(k, true); d.listed(k, values) {
			first := "" // the broker key that supplies the topic key's default
			if len(k.Synonyms) > 0 {
				first = k.Synonyms[0].Name
			}
			values[0].Value = k.Canonical(values[0].Value)
			if values[0].Source == config.FromTopic {
				values[0].Raw = values[0].Value
			}
			all = append(all, d.entry(k, values, first, false))
		}
	}
	return all, kafka.None, ""
}

func (d *describer) group() describedConfigs {
	g := config.Group{Own: d.image.Configs(metadata.GroupResource, d.want.ResourceName).Get,
		Broker: d.api.Layers(d.image, "")}
	var all describedConfigs
	for _, k := range config.GroupKeys() {
		if values := g.Values(k); d.wants(k.Name) && d.listed(k, values) {
			all = append(all, d.entry(k, values, values[len(values)-1].Name, false))
		}
	}
	return all
}

// subscription returns all configs of a subscription to client metrics. Like Kafka, it returns the defaults if the
// subscription does not exist.
func (d *describer) subscription() (all describedConfigs) {
	set := d.image.Configs(metadata.ClientMetricsResource, d.want.ResourceName)
	for _, name := range []string{telemetry.IntervalKey, telemetry.MatchKey, telemetry.MetricsKey} {
		k, value := &config.Key{Name: name, Type: config.List}, config.Value{Name: name, Source: config.FromDefault}
		if name == telemetry.IntervalKey {
			k.Type, value.Value = config.Int, strconv.FormatInt(telemetry.DefaultInterval.Milliseconds(), 10)
		}
		if own, ok := set.Get(name); ok {
			value.Value, value.Source = k.Canonical(own), config.FromClientMetrics
		}
		if value.Raw = value.Value; d.wants(name) {
			all = append(all, d.entry(k, []config.Value{value}, "", false))
		}
	}
	return all
}

func (d *describer) broker() (describedConfigs, kafka.ErrorCode, string) {
	if d.want.ResourceName == "" {
		return d.setOnly(metadata.BrokerResource, "", config.FromDefaultBroker), kafka.None, ""
	}
	if why := d.checkNode(); why != "" {
		return nil, kafka.InvalidRequest, why
	}
	own, defaults := d.image.Configs(metadata.BrokerResource, strconv.Itoa(int(d.api.Node))), d.image.Configs(metadata.BrokerResource, "")
	layers := d.api.Layers(d.image, "")
	// Dormant values are described too. Otherwise, a tool that keeps configs in line with a file would set them again unasked.
	layers.Broker, layers.DefaultBroker = own.Get, defaults.Get
	var all describedConfigs
	for _, k := range config.BrokerKeys() {
		if values := layers.Values(k, false); d.wants(k.Name) && d.listed(k, values) {
			values[0].Value = k.Canonical(values[0].Value)
			all = append(all, d.entry(k, values, k.Name, k.Scope == config.AtStart))
		}
	}
	all = append(all, d.unusedKeys(own, config.FromBroker, nil)...)
	return append(all, d.unusedKeys(defaults, config.FromDefaultBroker, own)...), kafka.None, ""
}

// listed reports whether a key appears in the response. Some keys appear only when they are set.
func (d *describer) listed(k *config.Key, values []config.Value) bool {
	return !k.Unlisted || values[0].Source != config.FromDefault
}

// unusedKeys returns the stored configs that Gregor does not use. It omits the keys that are also in overrides, which
// may be nil.
func (d *describer) unusedKeys(set *metadata.Configs, source config.Source, overrides *metadata.Configs) describedConfigs {
	var all describedConfigs
	for key, value := range set.All {
		if config.BrokerKey(key) != nil || !d.wants(key) {
			continue
		}
		if overrides != nil {
			if _, overridden := overrides.Get(key); overridden {
				continue
			}
		}
		all = append(all, d.entry(config.StoredKey(key), []config.Value{{Name: key, Value: value, Raw: value, Source: source}}, key, true))
	}
	return all
}

// checkNode returns an error message unless the resource name is this node's id.
func (d *describer) checkNode() string {
	id, err := strconv.ParseInt(d.want.ResourceName, 10, 32)
	if err != nil {
		return fmt.Sprintf("broker id must be an integer, but it is: %s", d.want.ResourceName)
	}
	if kafka.NodeID(id) != d.api.Node {
		return fmt.Sprintf("unexpected broker id, expected %d or the empty string, but received %d", d.api.Node, id)
	}
	return ""
}

// loggers returns the root logger, which is the only one.
func (d *describer) loggers() (describedConfigs, kafka.ErrorCode, string) {
	if why := d.checkNode(); why != "" {
		return nil, kafka.InvalidRequest, why
	}
	if !d.wants(rootLogger) {
		return nil, kafka.None, ""
	}
	root := kmsg.NewDescribeConfigsResponseResourceConfig()
	root.Name, root.Value, root.ReadOnly = rootLogger, new(d.api.levelName()), d.api.LogLevel == nil
	root.Source, root.ConfigType = kmsg.ConfigSource(config.FromBrokerLogger), kmsg.ConfigType(config.String)
	return describedConfigs{root}, kafka.None, ""
}

// setOnly returns only the configs that are set for a resource, such as a role or all brokers.
func (d *describer) setOnly(kind metadata.ResourceType, name string, source config.Source) describedConfigs {
	var all describedConfigs
	for key, value := range d.image.Configs(kind, name).All {
		if !d.wants(key) {
			continue
		}
		k := &config.Key{Name: key, Type: config.String}
		if kind == metadata.BrokerResource {
			k = config.StoredKey(key)
		}
		readOnly := kind == metadata.BrokerResource && config.BrokerKey(key) == nil
		all = append(all, d.entry(k, []config.Value{{Name: key, Value: value, Raw: value, Source: source}}, key, readOnly))
	}
	return all
}

// entry describes a key and its values. "first" is the name of the key's first synonym, which for a broker key is
// the key itself. As in Kafka, the defaults of other synonyms are listed only if a broker-level value is set. Each
// synonym's value is in its own unit: log.retention.hours is in hours, whereas log.retention.ms is in milliseconds.
func (d *describer) entry(k *config.Key, values []config.Value, first string, readOnly bool) kmsg.DescribeConfigsResponseResourceConfig {
	c := kmsg.NewDescribeConfigsResponseResourceConfig()
	c.Name, c.ReadOnly, c.IsSensitive = k.Name, readOnly, k.Sensitive()
	c.Value = d.value(k, values[0], values[0].Value)
	c.Source, c.ConfigType = kmsg.ConfigSource(values[0].Source), kmsg.ConfigType(k.Type)
	c.IsDefault = values[0].Source == config.FromDefault
	if d.req.IncludeSynonyms {
		onBrokers := 0 // number of broker-level values
		for _, v := range values {
			if v.Source != config.FromTopic && v.Source != config.FromDefault {
				onBrokers++
			}
			if v.Source == config.FromDefault && (v.Null || onBrokers == 0 && v.Name != first) {
				continue
			}
			s := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			s.Name, s.Value, s.Source = v.Name, d.value(k, v, v.Raw), kmsg.ConfigSource(v.Source)
			c.ConfigSynonyms = append(c.ConfigSynonyms, s)
		}
	}
	if d.req.IncludeDocumentation {
		c.Documentation = message(k.Doc)
	}
	return c
}

func (d *describer) value(k *config.Key, v config.Value, text string) *string {
	if k.Sensitive() || v.Null {
		return nil
	}
	return kmsg.StringPtr(text)
}
