package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// facts are what the source has last said besides its topics and positions. They outlive it, for a failover.
type facts struct {
	settings     fact[map[string]string]
	quotas       fact[map[string]map[string]float64]
	schemas      fact[int64] // the end of the registry's topic, if no link copies it
	leftOut      []string    // topics that the filters select in vain
	refused      []string    // topics without a copy that the source hides; see refused.go
	groupConfigs map[string]groupConfigs
	deniedGroups []string // whose configs the link may not read
	groupsErr    error    // of the last attempt to read those configs
	acls         []auth.ACL
	aclsKnown    bool
}

// fact is an answer of the source, or the reason why there has never been one.
type fact[T any] struct {
	value T
	known bool
	err   error
}

func (f *fact[T]) set(value T, err error) {
	if f.err = err; err == nil {
		f.value, f.known = value, true
	}
}

var errNoAnswer = errors.New("the source has not told this controller")

func (f *fact[T]) problem() error {
	if f.known {
		return nil
	}
	return cmp.Or(f.err, errNoAnswer)
}

// readFacts returns an error only for what decides which records a group gets. A source may withhold the rest for good.
func (r *round) readFacts(t *task) error {
	if _, r.facts.leftOut = r.selection(); r.link.State.Open() {
		return nil
	}
	r.facts.schemas.set(r.readSchemas(t))
	if !r.thorough && (r.facts.groupConfigs != nil || r.facts.groupsErr != nil && !r.hasShareGroups()) {
		return nil
	}
	r.facts.settings.set(r.readSettings(t))
	r.facts.quotas.set(r.readQuotas(t))
	r.facts.groupsErr = r.syncGroupConfigs(t)
	if r.facts.groupsErr != nil && r.hasShareGroups() {
		return fmt.Errorf("cannot copy the configs of share groups: %w", r.facts.groupsErr)
	}
	return nil
}

func (r *round) hasShareGroups() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(r.groups)), func(g *seenGroup) bool { return g.share })
}

func valuesOf(d kmsg.DescribeConfigsResponseResource) map[string]string {
	values := map[string]string{}
	for _, c := range d.Configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	return values
}

func (r *round) readSettings(t *task) (map[string]string, error) {
	if len(r.layout.brokers) == 0 {
		return nil, errNoAnswer
	}
	broker := r.layout.brokers[0]
	request := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(int32(broker)),
			ConfigNames: slices.Concat(inventory.SettingKeys, inventory.ProtectionKeys)}}}
	response, err := call[*kmsg.DescribeConfigsResponse](t, r.source.Call, broker, request)
	if err != nil || len(response.Resources) != 1 {
		return nil, cmp.Or(err, errNoAnswer)
	}
	values := valuesOf(response.Resources[0])
	for _, c := range response.Resources[0].Configs {
		if c.IsSensitive && c.Source != kmsg.ConfigSourceDefaultConfig {
			values[c.Name] = inventory.Hidden
		}
	}
	return values, refusal(response.Resources[0].ErrorCode, "DescribeConfigs for the cluster")
}

func (r *round) readQuotas(t *task) (map[string]map[string]float64, error) {
	response, err := call[*kmsg.DescribeClientQuotasResponse](t, r.source.Call, kafka.NoNode, &kmsg.DescribeClientQuotasRequest{Version: 1})
	if err != nil {
		return nil, err
	}
	all := map[string]map[string]float64{}
	for _, entry := range response.Entries {
		var components []quota.Component
		for _, c := range entry.Entity {
			components = append(components, quota.Component{Type: c.Type, Name: c.Name})
		}
		entity, err := quota.NewEntity(components)
		if err != nil {
			return nil, fmt.Errorf("the source has a quota that this cluster cannot have: %w", err)
		}
		limits := map[string]float64{}
		for _, v := range entry.Values {
			limits[v.Key] = v.Value
		}
		all[entity.String()] = limits
	}
	return all, refusal(response.ErrorCode, "DescribeConfigs for the cluster")
}

// copiesSchemas reports whether this link, or another from the same source, has the registry's topic.
func (r *round) copiesSchemas() bool {
	topic, linked := r.Image().LinkedTopic(schemasTopic)
	owner, _ := r.Image().Link(topic.Link)
	return linked && owner.Cluster == r.link.Cluster
}

func (r *round) readSchemas(t *task) (end int64, err error) {
	if r.copiesSchemas() {
		return 0, nil
	}
	topic := r.layout.topics[schemasTopic]
	if topic == nil { // the source lists only the topics that the link may describe
		l, err := describe(t, r.source, false, schemasTopic)
		if topic = l.topics[schemasTopic]; err != nil || topic == nil || topic.ErrorCode == kafka.UnknownTopicOrPartition.Code() {
			return 0, err
		}
	}
	if err := refusal(topic.ErrorCode, "Describe for the topic "+schemasTopic); err != nil {
		return 0, err
	}
	first := placeOf(topic, 0)
	ends, err := listOffsets(t, r.source, []place{first}, replica.LatestTimestamp, 0)
	return ends[first.TopicPartition], err
}
