package web

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/registry"
)

// registryPath is where the HTTP port serves the schema registry.
const registryPath = "/registry"

// webRegistry gives HTTP clients and converters access to the node's schema registry.
type webRegistry struct {
	*registry.Registry
	node *node.Node
	gate *gate
}

// serve serves the schema registry, with the same authentication and authorization as the Kafka port.
func (s *webRegistry) serve(w http.ResponseWriter, r *http.Request) {
	client := s.gate.httpClient(w, r)
	if client == nil {
		return
	}
	r = r.WithContext(s.gate.auditing(r.Context(), *client))
	s.Serve(w, r, cmp.Or(strings.TrimPrefix(r.URL.EscapedPath(), registryPath), "/"), s.mayUseSchemas(*client))
}

// mayUseSchemas returns the registry.Request.May callback for a client.
func (s *webRegistry) mayUseSchemas(client server.Peer) func(auth.Operation, string, bool) bool {
	return func(o auth.Operation, topic string, quiet bool) bool {
		if topic == "" {
			return s.node.API.MayUse(client, o, auth.Cluster, auth.ClusterName, quiet)
		}
		return s.node.API.MayUse(client, o, auth.Topic, topic, quiet)
	}
}

// RoundTrip implements http.RoundTripper for the converters' requests.
func (s *webRegistry) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		defer r.Body.Close()
	}
	w := &recorder{header: http.Header{}}
	r = r.WithContext(s.gate.auditing(r.Context(), server.Peer{Type: auth.NodeType, User: fmt.Sprint(s.node.ID())}))
	s.Serve(w, r, r.URL.EscapedPath(), nil)
	return w.response(r), nil
}
