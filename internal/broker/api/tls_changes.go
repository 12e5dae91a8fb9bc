package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Listeners take their TLS settings from the node's own configuration, and reload its files. A script that rotates a trust store
// through the API must not see a success while the old authority stays trusted. Clients send a broker's configs to that broker,
// which alone knows its configuration, so the check comes before the request goes to the controller.

// refuseTLSChanges returns the response to a request that would change a listener's TLS, or nil.
func (r *request) refuseTLSChanges(a *API) kmsg.Response {
	var refused string
	note := func(kind kmsg.ConfigResourceType, broker, key string, value *string) {
		if kind == kmsg.ConfigResourceTypeBroker && value != nil && a.changesTLS(broker, key, *value) {
			refused = key
		}
	}
	switch req := r.body.(type) {
	case *kmsg.AlterConfigsRequest:
		for _, c := range req.Resources {
			for _, one := range c.Configs {
				stored, isStored := a.Image().Config(metadata.BrokerResource, c.ResourceName, one.Name)
				if onlyKeeps := isStored && one.Value != nil && *one.Value == stored; !onlyKeeps {
					note(c.ResourceType, c.ResourceName, one.Name, one.Value)
				}
			}
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		for _, c := range req.Resources {
			for _, one := range c.Configs {
				if one.Op != kmsg.IncrementalAlterConfigOpDelete {
					note(c.ResourceType, c.ResourceName, one.Name, one.Value)
				}
			}
		}
	}
	if refused == "" || r.session.forwarded || r.checkConfigs(auth.AlterConfigs, kmsg.ConfigResourceTypeBroker, "") != kafka.None {
		return nil
	}
	return refuseConfigs(r.body, fmt.Sprintf("nothing was changed, because %.200s cannot change while the node runs: replace the files "+
		"in place, which the node reloads, or change its own configuration and restart it", refused))
}

// changesTLS is false for the value that applies, which scripts for Kafka set again to have a file reloaded.
func (a *API) changesTLS(broker, name, value string) bool {
	listener, own := config.SplitListenerKey(name)
	k := config.BrokerKey(own)
	if k == nil || !config.IsFixedTLS(k) || config.CheckBrokerChange(name, value, broker != "") != nil { // the controller refuses those
		return false
	}
	isNamed := func(e metadata.Endpoint) bool { return strings.EqualFold(e.Listener, listener) }
	if self := a.Image().Broker(a.Node); listener != "" && self != nil && !slices.ContainsFunc(self.Endpoints, isNamed) {
		return false
	}
	static := a.Layers(a.Image(), "").Static
	applied, isSet := static(name)
	if !isSet {
		applied = config.Layers{Static: static}.Get(k, false)
	}
	return broker != fmt.Sprint(a.Node) || k.Canonical(applied) != k.Canonical(value)
}

func refuseConfigs(body kmsg.Request, text string) kmsg.Response {
	code, response := kafka.InvalidRequest.Code(), body.ResponseKind()
	switch resp := response.(type) {
	case *kmsg.AlterConfigsResponse:
		for _, c := range body.(*kmsg.AlterConfigsRequest).Resources {
			resp.Resources = append(resp.Resources, kmsg.AlterConfigsResponseResource{
				ResourceType: c.ResourceType, ResourceName: c.ResourceName, ErrorCode: code, ErrorMessage: &text})
		}
	case *kmsg.IncrementalAlterConfigsResponse:
		for _, c := range body.(*kmsg.IncrementalAlterConfigsRequest).Resources {
			resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
				ResourceType: c.ResourceType, ResourceName: c.ResourceName, ErrorCode: code, ErrorMessage: &text})
		}
	}
	return response
}
