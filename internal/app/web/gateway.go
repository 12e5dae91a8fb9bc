package web

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/gateway"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/registry"
	"github.com/gregorhq/gregor/internal/service/schema"
)

const (
	// gatewayPath is where the HTTP port serves the gateway, which reads and writes records.
	gatewayPath = "/rest"
	// streamMemory is the estimated memory use of one record stream, in bytes. The node allows as many streams as fit
	// in its connection memory budget, up to maxStreams.
	streamMemory = 4 << 20
	maxStreams   = 128
	// forwardTimeout limits how long another node may take to answer a forwarded request, including any time that the
	// request spends waiting for records.
	forwardTimeout = time.Minute
)

// webGateway connects the gateway to HTTP clients and to the gateways of other nodes.
type webGateway struct {
	*gateway.Gateway
	gate *gate
	// masksOf returns the rules for a request from a session of the console.
	masksOf func(*http.Request, *server.Peer) ([]browse.MaskRule, error)
}

func newGateway(n *node.Node, link *host.Link, clients *gate, schemas *webRegistry, budget *memory.Budget) *webGateway {
	return &webGateway{gate: clients, Gateway: gateway.New(gateway.Options{
		Connect: func(c gateway.Client) kit.Connect { return kit.Clients(link.Own, link.DialAs(identityOf(c), c.Host)) },
		MayRead: func(c gateway.Client, topic string) bool {
			return n.API.MayUse(peerOf(c), auth.Read, auth.Topic, topic, false)
		},
		Schema: func(ctx context.Context, c gateway.Client, of schema.Identity) (*schema.Schema, error) {
			return schemas.Schema(ctx, of, schemas.mayUseSchemas(peerOf(c)))
		},
		Registry: func(ctx context.Context, c gateway.Client, method, path string, body []byte) (int, []byte) {
			response := schemas.Do(clients.auditing(ctx, peerOf(c)), registry.Request{Method: method, Path: path, Body: body, May: schemas.mayUseSchemas(peerOf(c))})
			return response.Status, response.Body
		},
		Rules: func(topic string) admin.RecordRules {
			image := n.Image()
			if image.Topic(topic) == nil {
				return admin.RecordRules{}
			}
			configs := n.API.Layers(image, topic)
			return admin.RecordRules{MaxBytes: int(min(configs.TopicInt("max.message.bytes"), configs.TopicInt("segment.bytes"))),
				Timed: configs.TopicBool("timed.delivery.enable"), Indexed: configs.TopicBool("key.index.enable")}
		},
		Rack:          n.API.Layers(n.Image(), "").String("broker.rack"),
		ClusterID:     n.ClusterID,
		CreatesTopics: func() bool { return n.API.Layers(n.Image(), "").Bool("auto.create.topics.enable") },
		Elsewhere: func(group string, s gateway.Session) http.RoundTripper {
			if to, other := n.BrokerFor(group); other {
				return &otherGateway{link.DialAsNode, to, s}
			}
			return nil
		},
		MaxStreams: int(min(max(budget.Connections.Limit()/streamMemory, 1), maxStreams)),
	})}
}

// identityOf returns a client as the brokers get it. The groups have no end there: the gateway and the console use the
// client's connections only for requests whose token has the same groups.
func identityOf(c gateway.Client) auth.Identity {
	return auth.Identity{Principal: c.Principal, Groups: c.Groups}
}

// peerOf converts a gateway client to a server.Peer, as if it had connected to the Kafka port.
func peerOf(c gateway.Client) server.Peer {
	p := server.Peer{Listener: "HTTP", RemoteHost: c.Host, Groups: string(c.Groups)}
	if c.Principal != auth.Anonymous {
		p.Type, p.User = c.Principal.Type, c.Principal.Name
	}
	return p
}

// serve serves the gateway, with the same authentication and authorization as the Kafka port.
func (g *webGateway) serve(w http.ResponseWriter, r *http.Request) {
	if err := console.CheckOrigin(r); err != nil { // cross-site requests could use up the user's stream limit
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	client := g.gate.clientWhenReady(w, r)
	if client == nil {
		return
	}
	session := gateway.Session{Valid: g.gate.access.stillValid(r), URL: "http://" + r.Host}
	if _, secure := r.Context().Value(httpConnKey{}).(*httpConn); secure {
		session.URL = "https://" + r.Host
	}
	if strings.HasPrefix(r.RequestURI, gatewayPath+"/") {
		session.URL += gatewayPath
	}
	session.Client = gateway.Client{Principal: principalOf(client), Host: client.RemoteHost, Groups: auth.Groups(client.Groups)}
	session.GroupsEnd = client.GroupsEnd
	session.Masks = func() ([]browse.MaskRule, error) { return g.masksOf(r, client) }
	g.Serve(w, r, session)
}

// otherGateway is an http.RoundTripper for requests to another node's gateway. Each request uses its own connection,
// because nodes answer the requests on a connection in order, and a request that waits for records would hold up the
// others.
type otherGateway struct {
	dial    kit.Dial
	to      peer.Address
	session gateway.Session
}

// Headers that identify the original client of a forwarded request.
const (
	principalHeader = "Gregor-Principal"
	hostHeader      = "Gregor-Host"
	urlHeader       = "Gregor-Url"
)

// RoundTrip implements http.RoundTripper.
func (o *otherGateway) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	conn, err := o.dial(r.Context(), "tcp", o.to.String())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(r.Context(), func() { _ = conn.Close() })()
	client := identityOf(o.session.Client)
	client.GroupsEnd = o.session.GroupsEnd
	request := &wire.RegistryRequest{Method: r.Method, Path: gatewayPath + r.URL.RequestURI(), Body: body,
		Header: []string{principalHeader, client.Encode(), hostHeader, o.session.Host, urlHeader, o.session.URL}}
	for name := range r.Header { // any order
		request.Header = append(request.Header, name, r.Header.Get(name))
	}
	_ = conn.SetDeadline(time.Now().Add(forwardTimeout))
	if _, err := conn.Write(wire.AppendRequest(nil, 0, wire.NodeClientID, request)); err != nil {
		return nil, err
	}
	frame, err := wire.NewFrameReader(conn).Next()
	if err != nil {
		return nil, err
	}
	response := new(wire.RegistryResponse)
	if err := wire.ReadResponse(frame, 0, response); err != nil {
		return nil, err
	}
	if response.ErrorCode != 0 {
		return nil, errors.New("it may be running an older version of Gregor")
	}
	w := &recorder{header: headerOf(response.Header), status: int(response.Status), body: *bytes.NewBuffer(response.Body)}
	return w.response(r), nil
}

// headerOf returns the header of a forwarded request or response. The slice alternates names and values.
func headerOf(pairs []string) http.Header {
	header := http.Header{}
	for pair := range slices.Chunk(pairs, 2) {
		header.Add(pair[0], pair[len(pair)-1])
	}
	return header
}

// answer handles a request that another node has forwarded to the gateway.
func (g *webGateway) answer(path string, r *wire.RegistryRequest) *wire.RegistryResponse {
	refused := &wire.RegistryResponse{ErrorCode: kafka.InvalidRequest.Code()}
	header := headerOf(r.Header)
	client, err := auth.ParseIdentity(header.Get(principalHeader))
	if err != nil {
		return refused
	}
	ctx, cancel := context.WithTimeout(context.Background(), forwardTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, r.Method, path, bytes.NewReader(r.Body))
	if err != nil {
		return refused
	}
	request.Header = header
	w := &recorder{header: http.Header{}}
	g.Serve(w, request, gateway.Session{Client: gateway.Client{Principal: client.Principal, Host: header.Get(hostHeader), Groups: client.Groups},
		GroupsEnd: client.GroupsEnd, Valid: func() bool { return true }, URL: header.Get(urlHeader), Forwarded: true})
	pairs := []string{"Content-Type", w.header.Get("Content-Type"), gateway.OfferHeader, w.header.Get(gateway.OfferHeader)}
	for _, notice := range w.header.Values(gateway.NoticeHeader) {
		pairs = append(pairs, gateway.NoticeHeader, notice)
	}
	return &wire.RegistryResponse{Status: int16(cmp.Or(w.status, http.StatusOK)), Body: w.body.Bytes(), Header: pairs}
}
