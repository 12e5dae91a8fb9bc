package host

import (
	"context"
	"errors"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/registry"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// newRegistry returns this node's schema registry, which connects on its first request.
func newRegistry(l *Link) *registry.Registry {
	return registry.New(registry.Options{
		Client: l.ClientsAsNode().As(kit.OwnClients + "registry"), Logger: l.logger,
		Restores:  func() int { return l.node.Image().Archive().Restores },
		Deletions: func() int { return controller.SchemaDeletions(l.node.Image()) },
		TopicID: func() (id kafka.TopicID) {
			if topic := l.node.Image().Topic(registry.Topic); topic != nil {
				id = topic.ID
			}
			return id
		},
		Link: func() string {
			if topic, ok := l.node.Image().LinkedTopic(registry.Topic); ok && !topic.State.Open() {
				return topic.Link
			}
			return ""
		},
		Local: func() bool {
			_, other := l.node.LeaderOf(registry.Topic, 0)
			return !other
		},
		Forward:   l.forwardToRegistry,
		ClusterID: func() string { return l.node.ClusterID() },
	})
}

// checkRecords returns the function that validates records for a topic with the given configs, or nil if the topic
// accepts any record. refused counts a record that has failed the check.
func (h *Host) checkRecords(topic string, configs config.Layers) (_ record.Check, refused func()) {
	strategy := func(part string) *schema.Strategy {
		s, err := schema.ParseStrategy(configs.TopicString("confluent." + part + ".subject.name.strategy"))
		if err != nil || !configs.TopicBool("confluent."+part+".schema.validation") {
			return nil
		}
		return &s
	}
	rules := registry.Rules{Topic: topic, Key: strategy("key"), Value: strategy("value")}
	if rules.Key == nil && rules.Value == nil {
		return nil, nil
	}
	return h.Registry.Checker(rules), h.Registry.CountReject
}

// forwardToRegistry sends a request to the registry on the node that leads the schemas topic.
func (l *Link) forwardToRegistry(ctx context.Context, r registry.Request) (registry.Response, error) {
	address, other := l.node.LeaderOf(registry.Topic, 0)
	if !other || address.Host == "" {
		return registry.Response{}, registry.ErrNotLeader
	}
	response, err := l.ForwardHTTP(ctx, address, peer.Schemas, &wire.RegistryRequest{Method: r.Method, Path: r.Path, Body: r.Body})
	switch {
	case errors.Is(err, peer.ErrNoConnection) || err == nil && response.ErrorCode != 0:
		return registry.Response{}, registry.ErrNotLeader
	case err != nil && ctx.Err() == nil:
		return registry.Response{}, &httpapi.Error{Code: registry.ForwardingFailed, Message: "the leader of topic " + registry.Topic + " did not respond: " + err.Error()}
	case err != nil:
		return registry.Response{}, err
	}
	return registry.Response{Status: int(response.Status), Body: response.Body}, nil
}

// answerForwarded handles a request that another node has forwarded.
func (h *Host) answerForwarded(r *wire.RegistryRequest, reply func(*wire.RegistryResponse)) {
	go func() {
		if h.hooks.Answer != nil {
			if response := h.hooks.Answer(r); response != nil {
				reply(response)
				return
			}
		}
		response := h.Registry.Do(context.Background(), registry.Request{Method: r.Method, Path: r.Path, Body: r.Body, Forwarded: true})
		if response.Status == 0 {
			reply(&wire.RegistryResponse{ErrorCode: kafka.NotLeaderOrFollower.Code()})
			return
		}
		reply(&wire.RegistryResponse{Status: int16(response.Status), Body: response.Body})
	}()
}
