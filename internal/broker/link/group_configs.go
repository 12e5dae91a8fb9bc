package link

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// groupConfigs are the configs of a group on the source.
type groupConfigs struct {
	effective map[string]string
	set       map[string]string // on the group itself
}

func (c groupConfigs) forShareGroup() bool {
	return slices.ContainsFunc(slices.Sorted(maps.Keys(c.set)), func(key string) bool { return strings.HasPrefix(key, "share.") })
}

// configurable returns the groups whose configs concern the link. A group can have configs before it exists.
func (r *round) configurable(t *task) ([]string, error) {
	names := slices.Collect(maps.Keys(r.groups))
	request := &kmsg.ListConfigResourcesRequest{Version: 1, ResourceTypes: []int8{int8(metadata.GroupResource)}}
	listed, err := call[*kmsg.ListConfigResourcesResponse](t, r.source.Call, kafka.NoNode, request)
	if err != nil && !errors.Is(err, kafka.UnsupportedVersion) {
		return nil, err
	}
	if f, _ := newFilter(r.link.Groups, r.link.ExcludeGroups); err == nil && listed.Version > 0 {
		for _, resource := range listed.ConfigResources {
			if f.has(resource.Name) {
				names = append(names, resource.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		g := r.groups[name]
		return g != nil && len(g.theirs) > 0 && g.own == nil // it reads only other topics
	}), nil
}

// syncGroupConfigs reads the configs of the source's groups, and copies those that are set on a group.
func (r *round) syncGroupConfigs(t *task) error {
	names, err := r.configurable(t)
	if err != nil {
		return err
	}
	all, denied := map[string]groupConfigs{}, []string(nil)
	err = eachBatch(t, names, func(t *task, some []string) error {
		request := &kmsg.DescribeConfigsRequest{Version: 4}
		for _, name := range some {
			request.Resources = append(request.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name})
		}
		response, err := call[*kmsg.DescribeConfigsResponse](t, r.source.Call, kafka.NoNode, request)
		if err != nil {
			return err
		}
		for _, d := range response.Resources {
			switch kafka.ErrorCode(d.ErrorCode) {
			case kafka.None:
				all[d.ResourceName] = groupConfigsOf(d)
			case kafka.InvalidRequest: // before Kafka 4.0, groups have no configs
			case kafka.GroupAuthorizationFailed:
				denied = append(denied, d.ResourceName)
			default:
				return refusal(d.ErrorCode, "DescribeConfigs")
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.facts.groupConfigs, r.facts.deniedGroups = all, denied
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := r.copyGroupConfigs(t, name, all[name].set); err != nil {
			return err
		}
	}
	return nil
}

func groupConfigsOf(d kmsg.DescribeConfigsResponseResource) groupConfigs {
	c := groupConfigs{effective: valuesOf(d), set: map[string]string{}}
	for _, one := range d.Configs {
		if one.Value != nil && config.Source(one.Source) == config.FromGroup {
			c.set[one.Name] = *one.Value
		}
	}
	return c
}

// copyGroupConfigs leaves a config alone that was changed here, and all configs of a group that reads an open topic.
func (r *round) copyGroupConfigs(t *task, group string, set map[string]string) error {
	if g := r.groups[group]; g != nil {
		for tp := range g.own { // any order
			if topic, ok := r.Image().LinkedTopic(tp.Topic); ok && topic.State.Open() {
				return nil
			}
		}
	}
	var outdated []string
	for _, key := range config.GroupKeys() {
		own, _ := r.Image().Config(metadata.GroupResource, group, key.Name)
		if written, _ := r.mark(group, configMark+key.Name); written != set[key.Name] && (own == written || own == set[key.Name]) {
			outdated = append(outdated, key.Name)
		}
	}
	return editAll(t, outdated, func(e *controller.Editor, key string) error {
		var value *string
		if text := set[key]; text != "" {
			value = &text
		}
		if e.ConfigureGroup(group, map[string]*string{key: value}) == nil { // the comparison shows a value that is refused
			e.Add(&metadata.ConfigRecord{Resource: groupMarks(r.name, group), Key: configMark + key, Value: value})
		}
		return nil
	})
}
