package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/gateway"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/service/registry"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// apiPath is where the HTTP port serves the console's API.
const apiPath = "/v1/"

// webConsole is the node's console and the monitor behind it. It implements console.Host. It does nothing until it is
// used.
type webConsole struct {
	*Daemon
	name    string            // the cluster's name
	names   []string          // the host names that browsers may use if the HTTP port requires no login
	clients metadata.Endpoint // the listener that the console recommends to Kafka clients
	super   []auth.Principal  // super.users
	connect admin.Connect     // creates clients that authenticate as this node
	monitor *monitor.Monitor

	options console.Options
	once    sync.Once
	console *console.Console // nil until it is used
	used    atomic.Bool      // true once the console field has been set
}

// newConsole returns the node's console. endpoints lists the node's listeners, starting with the listener that other
// nodes connect to.
func (d *Daemon) newConsole(l config.Layers, endpoints []metadata.Endpoint) *webConsole {
	own := endpoints[0]
	c := &webConsole{Daemon: d, name: cmp.Or(l.String("console.name"), "gregor"), connect: d.clientsAsNode(own),
		names: slices.Concat(l.List("console.hosts"), d.hosts), clients: endpoints[min(1, len(endpoints)-1)]}
	c.super, _ = auth.ParseSuperUsers(l.String("super.users")) // the node itself reports an invalid value
	for _, e := range endpoints {
		c.names = append(c.names, e.Host)
	}
	c.monitor = monitor.New(monitor.Options{Connect: c.connect, Stats: c.statsOf, Connectors: c.connectorStates,
		Subjects: c.subjects, LagLimit: time.Duration(l.Int("console.lag.warning.ms")) * time.Millisecond})
	c.options = console.Options{Monitor: c.monitor, Host: c, Name: c.name, Version: d.stats.version,
		ReadOnly: l.String("console") == "read-only", HideMessages: l.String("console.messages") == "off", Masks: d.masks,
		Connect: func(client console.Client) admin.Connect {
			return admin.Clients(peer.Address{Host: own.Host, Port: own.Port}.String(), d.dialAs(gatewayClient(client)))
		}}
	return c
}

func gatewayClient(c console.Client) gateway.Client {
	return gateway.Client{Principal: c.Principal, Host: c.Address}
}

// get returns the console, and creates it on first use. It returns nil if close was called before the first use.
func (c *webConsole) get() *console.Console {
	c.once.Do(func() { c.console = console.New(c.options); c.used.Store(true) })
	return c.console
}

func (c *webConsole) close() {
	if c.once.Do(func() {}); c.console != nil {
		c.console.Close()
	}
	c.monitor.Close()
}

func unavailable(message string) *console.Error {
	return &console.Error{Status: http.StatusServiceUnavailable, Code: "unavailable", Message: message, Hint: "try again"}
}

// servePage serves the console's pages.
func (d *Daemon) servePage(w http.ResponseWriter, r *http.Request) {
	if c := d.console.get(); c != nil {
		c.ServePage(w, r)
	} else {
		http.Error(w, "stopping", http.StatusServiceUnavailable)
	}
}

// serveAPI serves /v1, with the same authentication and authorization as the Kafka port.
func (d *Daemon) serveAPI(w http.ResponseWriter, r *http.Request) {
	c := d.console.get()
	if refused := console.CheckOrigin(r); refused != nil {
		console.WriteError(w, refused)
		return
	} else if c == nil {
		console.WriteError(w, unavailable("this node is stopping"))
		return
	}
	caller, ok := d.apiCaller(w, r)
	if !ok {
		return
	}
	select {
	case <-d.ready:
		c.Serve(w, r, caller)
	default:
		console.WriteError(w, unavailable("this node is starting"))
	}
}

// apiCaller identifies the sender of a request to /v1. If it returns false, it has written the response.
func (d *Daemon) apiCaller(w http.ResponseWriter, r *http.Request) (caller console.Caller, ok bool) {
	var client *server.Peer
	if a := d.http.access; a != nil {
		if r, ok = a.changeSession(w, r); !ok {
			return caller, false
		} else if client, ok = a.login(w, r); !ok {
			return caller, false
		}
		caller.HasCookie = a.renewSession(w, r)
	}
	if client == nil {
		name, _ := os.Hostname()
		if refused := console.CheckHost(r, append([]string{name}, d.console.names...)); refused != nil {
			console.WriteError(w, refused)
			return caller, false
		}
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		if d.ownMachineOnly && !isLoopback(host) {
			console.WriteError(w, &console.Error{Status: http.StatusForbidden, Code: "not_protected",
				Message: "this port has no login, so the console answers only the node's own machine",
				Hint:    "give the node a listener with TLS and logins, or start it with --insecure"})
			return caller, false
		}
		client = &server.Peer{RemoteHost: host}
	}
	caller.Client = console.Client{Principal: principalOf(client), Address: client.RemoteHost}
	caller.Valid, caller.Local = d.http.access.stillValid(r), d.http.local()
	caller.Bootstrap = net.JoinHostPort(d.console.clients.Host, strconv.Itoa(int(d.console.clients.Port)))
	return caller, true
}

func principalOf(client *server.Peer) auth.Principal {
	if client.User == "" {
		return auth.Anonymous
	}
	return auth.Principal{Type: cmp.Or(client.Type, auth.Anonymous.Type), Name: client.User}
}

// May implements console.Host.
func (c *webConsole) May(client console.Client, o auth.Operation, kind auth.ResourceType, name string,
	quiet bool) bool {
	return c.node.API.MayUse(peerOf(gatewayClient(client)), o, kind, name, quiet)
}

// Features implements console.Host.
func (c *webConsole) Features() []string {
	features := []string{"schemas"}
	if c.connectors != nil {
		features = append(features, "connectors")
	}
	if c.node.API.Authorizer != nil {
		features = append(features, "acls")
	}
	if c.audit != nil {
		features = append(features, "audit")
	}
	return features
}

// Roles implements console.Host.
func (c *webConsole) Roles(user auth.Principal) (roles []string) {
	c.node.Image().Memberships(func(m auth.Membership) {
		if m.Member == user {
			roles = append(roles, m.Role)
		}
	})
	return roles
}

// SuperUsers implements console.Host.
func (c *webConsole) SuperUsers() (names []string) {
	for _, p := range c.super {
		if p.Type == auth.Anonymous.Type {
			names = append(names, p.Name)
		}
	}
	return names
}

// Config implements console.Host.
func (c *webConsole) Config(key string) string {
	value, _ := c.node.Image().Config(metadata.BrokerResource, "", key)
	return value
}

// Registry implements console.Host.
func (c *webConsole) Registry(ctx context.Context, client console.Client, path string) (int, []byte) {
	return getFrom(ctx, path, func(w http.ResponseWriter, r *http.Request) {
		c.registry.Serve(w, r, r.URL.EscapedPath(), c.mayUseSchemas(peerOf(gatewayClient(client))))
	})
}

// getFrom sends a GET request to a handler, and returns the status and the body of the response.
func getFrom(ctx context.Context, path string, handler http.HandlerFunc) (int, []byte) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, path, http.NoBody)
	if err != nil {
		return http.StatusBadRequest, nil
	}
	w := &recorder{header: http.Header{}}
	handler(w, request)
	return w.status, w.body.Bytes()
}

// Schema implements console.Host.
func (c *webConsole) Schema(ctx context.Context, client console.Client, id int) (*schema.Schema, error) {
	if c.node.Image().Topic(registry.Topic) == nil { // common: binary values often only appear to have a schema id
		return nil, nil
	}
	return c.gateway.Schema(ctx, gatewayClient(client), id)
}

// Series implements console.Host.
func (c *webConsole) Series(ctx context.Context, node int32, names []string, span time.Duration) (
	series map[string]monitor.Samples, err error) {
	query := url.Values{"name": names, "for": {span.String()}}
	err = c.askNode(ctx, node, "series?"+query.Encode(), &series)
	return series, err
}

// Tasks implements console.Host.
func (c *webConsole) Tasks(ctx context.Context, node int32) (tasks []console.ConnectorActivity, err error) {
	err = c.askNode(ctx, node, "tasks", &tasks)
	return tasks, err
}

// ownTasks describes the connector tasks that run on this node.
func (d *Daemon) ownTasks() (tasks []console.ConnectorActivity) {
	m := d.connectors.metrics()
	if m == nil {
		return nil
	}
	for _, t := range m.Tasks[:min(len(m.Tasks), maxConnectMetrics)] {
		if a := t.Activity; a != nil {
			tasks = append(tasks,
				console.ConnectorActivity{Name: t.Connector, Records: a.Writes.Rate(), Skipped: a.Skipped.Load()})
		}
	}
	return tasks
}

// Audit implements console.Host.
func (c *webConsole) Audit(ctx context.Context, node int32) (lines []byte, err error) {
	err = c.askNode(ctx, node, "audit", &lines)
	return lines, err
}

// TLS implements console.Host.
func (c *webConsole) TLS() (used bool, authority string) {
	if c.secrets != nil {
		authority = string(certificatePEM(c.secrets.authority.Raw))
	}
	return c.tls[c.clients.Listener] != nil, authority
}

func (c *webConsole) statsOf(ctx context.Context, node int32) (*monitor.Stats, error) {
	stats := new(monitor.Stats)
	return stats, c.askNode(ctx, node, "stats", stats)
}

func (c *webConsole) subjects(ctx context.Context) (subjects []string, err error) {
	if c.node.Image().Topic(registry.Topic) == nil {
		return nil, nil
	}
	_, body := getFrom(ctx, "/subjects", func(w http.ResponseWriter, r *http.Request) {
		c.registry.Serve(w, r, r.URL.Path, nil)
	})
	err = json.Unmarshal(body, &subjects) // fails for an error response, which is a JSON object
	slices.Sort(subjects)
	return subjects, err
}

// connectorStates asks this node's worker, which knows the states of all connectors.
func (c *webConsole) connectorStates(ctx context.Context) ([]diagnose.Connector, error) {
	if c.connectors == nil || c.connectors.idle() {
		return nil, nil
	} else if c.connectors.metrics() == nil {
		return nil, errors.New("the worker is starting")
	}
	status, body := getFrom(ctx, monitor.ConnectorsPath, func(w http.ResponseWriter, r *http.Request) {
		c.connectors.serve(w, r, func(auth.Operation) bool { return true })
	})
	if status != http.StatusOK {
		return nil, fmt.Errorf("the worker answered with status %d", status)
	}
	return monitor.ParseConnectors(body)
}

// reportTimeout limits how long a Kafka client waits for the states of the connectors.
const reportTimeout = 2 * time.Second

// reportConnectors implements api.ConnectorStates.
func (c *webConsole) reportConnectors(done func(json.RawMessage)) {
	go func() {
		ctx, cancel := context.WithTimeout(c.connectors.ctx, reportTimeout)
		defer cancel()
		states, err := c.connectorStates(ctx)
		if err != nil {
			done(nil)
			return
		}
		for i := range states { // problems show only the beginning of a trace
			states[i].Trace = diagnose.Clip(states[i].Trace, 1000)
			for j, t := range states[i].Tasks {
				states[i].Tasks[j].Trace = diagnose.Clip(t.Trace, 1000)
			}
		}
		text, _ := json.Marshal(states) // cannot fail
		done(text)
	}()
}
