package daemon

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/registry"
	"github.com/gregorhq/gregor/internal/service/schema"
)

const (
	// registryPath is where the HTTP port serves the schema registry.
	registryPath = "/registry"
	// RegistryAddress is where tools expect a schema registry. The node serves nothing else at this address.
	RegistryAddress = "127.0.0.1:8081"
)

// newRegistry returns this node's schema registry, which connects on its first request. own is the address at which
// this node reaches itself.
func (d *Daemon) newRegistry(own metadata.Endpoint) *registry.Registry {
	return registry.New(registry.Options{
		Client: d.clientsAsNode(own).As(ownClients + "registry"), Logger: d.logger,
		Local: func() bool {
			_, other := d.node.LeaderOf(registry.Topic, 0)
			return !other
		},
		Forward:   d.forwardToRegistry,
		ClusterID: func() string { return d.node.ClusterID() },
	})
}

// checkRecords returns the function that validates records for a topic with the given configs, or nil if the topic
// accepts any record. refused counts a record that has failed the check.
func (d *Daemon) checkRecords(topic string, configs config.Layers) (_ record.Check, refused func()) {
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
	return d.registry.Checker(rules), d.registry.CountReject
}

// clientsAsNode returns a function that creates Kafka clients for this cluster. The clients authenticate as this node.
// own is the address at which this node reaches itself.
func (d *Daemon) clientsAsNode(own metadata.Endpoint) admin.Connect {
	return admin.Clients(peer.Address{Host: own.Host, Port: own.Port}.String(), d.dialAsNode)
}

// serveAlone serves one of the HTTP port's APIs a second time, on its own listener at the address where tools expect
// it. path is the API's path on the HTTP port and is used only for logging. If the address is unavailable, for example
// because the port is taken, the node carries on without this listener.
func (d *Daemon) serveAlone(address, path string, handler http.HandlerFunc) {
	h := &httpHost{mux: http.NewServeMux(), access: d.http.access}
	h.handle("/", 0, handler)
	if err := h.listen(address); err != nil {
		d.logger.Info("usual port unavailable; serving this API on the HTTP port only", "path", path, "reason", err)
		return
	}
	h.serve()
	d.alone = append(d.alone, h)
}

// forwardToRegistry sends a request to the registry on the node that leads the schemas topic.
func (d *Daemon) forwardToRegistry(ctx context.Context, r registry.Request) (registry.Response, error) {
	address, other := d.node.LeaderOf(registry.Topic, 0)
	if !other || address.Host == "" {
		return registry.Response{}, registry.ErrNotLeader
	}
	response, err := d.forwardHTTP(ctx, address, peer.Schemas, &wire.RegistryRequest{Method: r.Method, Path: r.Path, Body: r.Body})
	switch {
	case errors.Is(err, peer.ErrNoConnection) || err == nil && response.ErrorCode != 0:
		return registry.Response{}, registry.ErrNotLeader
	case err != nil && ctx.Err() == nil:
		return registry.Response{}, &registry.Error{Code: registry.ForwardingFailed, Message: "the leader of topic " + registry.Topic + " did not respond: " + err.Error()}
	case err != nil:
		return registry.Response{}, err
	}
	return registry.Response{Status: int(response.Status), Body: response.Body}, nil
}

// forwardHTTP forwards an HTTP client's request to another node, on the connection for the given class.
func (d *Daemon) forwardHTTP(ctx context.Context, to peer.Address, class peer.Class, r *wire.RegistryRequest) (*wire.RegistryResponse, error) {
	type result struct {
		response kmsg.Response
		err      error
	}
	answered := make(chan result, 1)
	d.peers.Call(to, class, r, func(response kmsg.Response, err error) { answered <- result{response, err} })
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case a := <-answered:
		response, _ := a.response.(*wire.RegistryResponse)
		return response, a.err
	}
}

// answerForwarded handles a request that another node has forwarded.
func (d *Daemon) answerForwarded(r *wire.RegistryRequest, reply func(*wire.RegistryResponse)) {
	go func() {
		if path, ok := strings.CutPrefix(r.Path, connectPath); ok {
			reply(d.connectors.answer(r.Method, path, r.Body))
			return
		}
		if question, ok := strings.CutPrefix(r.Path, statsPath); ok {
			reply(d.answerQuestion(question))
			return
		}
		if path, ok := strings.CutPrefix(r.Path, gatewayPath); ok {
			reply(d.answerForGateway(path, r))
			return
		}
		response := d.registry.Do(context.Background(), registry.Request{Method: r.Method, Path: r.Path, Body: r.Body, Forwarded: true})
		if response.Status == 0 {
			reply(&wire.RegistryResponse{ErrorCode: kafka.NotLeaderOrFollower.Code()})
			return
		}
		reply(&wire.RegistryResponse{Status: int16(response.Status), Body: response.Body})
	}()
}

// httpClient returns the client that sent a request. Where no login is required, clients have the permissions of
// User:ANONYMOUS. If the client has to log in first, or if the request may have come from a cross-origin page,
// httpClient writes an error response and returns nil.
func (d *Daemon) httpClient(w http.ResponseWriter, r *http.Request) *server.Peer {
	if d.http.access != nil {
		known, ok := d.http.access.login(w, r)
		if !ok || known != nil {
			return known
		}
	}
	if !localName(r, d.consoleHosts) {
		http.Error(w, "use localhost or an IP address to reach this port", http.StatusMisdirectedRequest)
		return nil
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	if d.ownMachineOnly && !isLoopback(host) {
		http.Error(w, "this port has no login, so it answers only the node's own machine: "+
			"give the node a listener with TLS and logins, or start it with --insecure", http.StatusForbidden)
		return nil
	}
	return &server.Peer{Listener: "HTTP", RemoteHost: host}
}

// clientWhenReady is like httpClient, but also refuses requests while the node is starting.
func (d *Daemon) clientWhenReady(w http.ResponseWriter, r *http.Request) *server.Peer {
	client := d.httpClient(w, r)
	select {
	case <-d.ready:
		return client
	default:
	}
	if client != nil {
		http.Error(w, "starting", http.StatusServiceUnavailable)
	}
	return nil
}

// serveRegistry serves the schema registry, with the same authentication and authorization as the Kafka port.
func (d *Daemon) serveRegistry(w http.ResponseWriter, r *http.Request) {
	client := d.httpClient(w, r)
	if client == nil {
		return
	}
	r = r.WithContext(d.auditing(r.Context(), principalOf(client), client.RemoteHost))
	d.registry.Serve(w, r, cmp.Or(strings.TrimPrefix(r.URL.EscapedPath(), registryPath), "/"), d.mayUseSchemas(*client))
}

// mayUseSchemas returns the registry.Request.May callback for a client.
func (d *Daemon) mayUseSchemas(client server.Peer) func(auth.Operation, string, bool) bool {
	return func(o auth.Operation, topic string, quiet bool) bool {
		if topic == "" {
			return d.node.API.MayUse(client, o, auth.Cluster, auth.ClusterName, quiet)
		}
		return d.node.API.MayUse(client, o, auth.Topic, topic, quiet)
	}
}
