package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// EachConfigs calls visit with the configs of each resource, or with the reason why the cluster does not describe it.
// The calls come one at a time, in any order. The configs have neither synonyms nor documentation. Without keys, it gets all.
func (c *Client) EachConfigs(ctx context.Context, resources []Resource, visit func(Resource, []Config, error), keys ...string) error {
	ctx, fail := context.WithCancel(ctx)
	defer fail()
	var mu sync.Mutex
	var failure error
	EachBatch(resources, func(batch []Resource) {
		described, err := c.describeConfigs(ctx, batch, keys)
		mu.Lock()
		defer mu.Unlock()
		if err != nil && failure == nil {
			failure = err
			fail()
		}
		for _, r := range described {
			configs := make([]Config, len(r.Configs))
			for i, one := range r.Configs {
				configs[i] = configOf(r.ResourceType, one)
			}
			visit(Resource{r.ResourceType, r.ResourceName}, configs, codeError(r.ErrorCode, r.ErrorMessage))
		}
	})
	return failure
}

func (c *Client) describeConfigs(ctx context.Context, batch []Resource, keys []string) ([]kmsg.DescribeConfigsResponseResource, error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	for _, r := range batch {
		request.Resources = append(request.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: r.kind, ResourceName: r.name, ConfigNames: keys})
	}
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return nil, err
	}
	if len(response.Resources) != len(batch) {
		return nil, fmt.Errorf("the broker described %d of %d resources", len(response.Resources), len(batch))
	}
	return response.Resources, nil
}

// Sets reports whether a config's value is set on the resource itself, rather than inherited.
func (r Resource) Sets(c Config) bool {
	source := kmsg.ConfigSourceDynamicBrokerConfig
	switch {
	case r == AllBrokers:
		source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
	case r.kind == kmsg.ConfigResourceTypeTopic:
		source = kmsg.ConfigSourceDynamicTopicConfig
	case r.kind == kmsg.ConfigResourceTypeGroupConfig:
		source = kmsg.ConfigSourceGroupConfig
	case r.kind == kmsg.ConfigResourceTypeClientMetrics:
		source = kmsg.ConfigSourceClientMetricsConfig
	}
	return c.Source == configSources[source]
}

// DeadLetterTopic returns the dead letter topic that changes to the resource ask for, or "".
func (r Resource) DeadLetterTopic(changes []ConfigChange) string { return deadLetterTopic(r, changes) }

// ConfiguredLike returns the names of the resources that have configs and are of the same kind as like. It returns
// errors.ErrUnsupported if the cluster cannot list that kind (KIP-1142).
func (c *Client) ConfiguredLike(ctx context.Context, like Resource) (names []string, err error) {
	request := kmsg.NewPtrListConfigResourcesRequest()
	request.ResourceTypes = []int8{int8(like.kind)}
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, c.kafka)
	if err == nil {
		err = codeError(versions.ErrorCode, nil)
	}
	if err != nil {
		return nil, err
	}
	listsKind := slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return k.ApiKey == request.Key() && (k.MaxVersion > 0 || like.kind == kmsg.ConfigResourceTypeClientMetrics)
	})
	if !listsKind {
		return nil, errors.ErrUnsupported
	}
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return nil, err
	}
	if response.ErrorCode == kerr.UnsupportedVersion.Code {
		return nil, errors.ErrUnsupported
	}
	for _, r := range response.ConfigResources {
		names = append(names, r.Name)
	}
	return names, codeError(response.ErrorCode, nil)
}
