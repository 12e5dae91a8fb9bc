package admin

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// GroupConfigValues returns the value of one config for each of the groups that have it. With an error, it still returns
// the values that it could read.
func (c *Client) GroupConfigValues(ctx context.Context, key string, groups []string) (values map[string]string, failure error) {
	if len(groups) == 0 {
		return nil, nil
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range groups {
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name, ConfigNames: []string{key}})
	}
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return nil, err
	}
	values = map[string]string{}
	for _, r := range response.Resources {
		failure = cmp.Or(failure, kerr.ErrorForCode(r.ErrorCode))
		for _, entry := range r.Configs {
			if entry.Name == key && entry.Value != nil && *entry.Value != "" {
				values[r.ResourceName] = *entry.Value
			}
		}
	}
	return values, failure
}
