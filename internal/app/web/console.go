package web

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/gateway"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/service/registry"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// apiPath is where the HTTP port serves the console's API.
const apiPath = "/v1/"

// webConsole is the node's console and the monitor behind it. It implements console.Host. It does nothing until it is
// used.
type webConsole struct {
	node       *node.Node
	link       *host.Link
	gate       *gate
	registry   *webRegistry
	connectors *connectors // may be nil
	postgres   *postgresPort
	stats      *nodeStats
	logger     *slog.Logger

	name    string            // the cluster's name
	names   []string          // the host names that browsers may use if the HTTP port requires no login
	clients metadata.Endpoint // the listener that the console recommends to Kafka clients
	tls     bool              // whether that listener uses TLS
	secrets *pki.Secrets      // nil unless the cluster is secure
	super   []auth.Principal  // super.users
	connect kit.Connect       // creates clients that authenticate as this node
	monitor *monitor.Monitor

	ctx      context.Context // cancelled by close
	cancel   context.CancelFunc
	watchers sync.WaitGroup // the goroutines that take samples and send notifications

	options console.Options
	once    sync.Once
	console *console.Console // nil until it is used
	used    atomic.Bool      // true once the console field has been set
}

func (s *Server) newConsole(h *host.Host, l config.Layers, schemas *webRegistry) *webConsole {
	c := &webConsole{node: h.Node, link: h.Link, gate: s.gate, registry: schemas, connectors: s.connectors, stats: s.stats,
		postgres: &s.postgres,
		logger:   h.Config.Logger, name: cmp.Or(l.String("console.name"), "gregor"), connect: h.Link.ClientsAsNode(),
		names: slices.Concat(s.gate.hosts, h.Keys.Hosts), clients: h.Endpoints[min(1, len(h.Endpoints)-1)]}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.tls, c.secrets = h.TLS[c.clients.Listener] != nil, h.Keys.Secrets
	c.super, _ = auth.ParseSuperUsers(l.String("super.users")) // the node itself reports an invalid value
	for _, e := range h.Endpoints {
		c.names = append(c.names, e.Host)
	}
	c.monitor = monitor.New(monitor.Options{Connect: c.connect, Stats: c.statsOf, Connectors: c.connectorStates,
		Subjects: c.subjects, LagLimit: time.Duration(l.Int("console.lag.warning.ms")) * time.Millisecond})
	c.options = console.Options{Monitor: c.monitor, Host: c, SQL: new(SQL), Name: c.name, Version: s.stats.version,
		ReadOnly: l.String("console") == "read-only", HideMessages: l.String("console.messages") == "off",
		Masks: s.masks, MaskCopies: c.maskCopies,
		Connect: func(client console.Client) kit.Connect {
			return kit.Clients(c.link.Own, c.link.DialAs(identityOf(gatewayClient(client)), client.Address))
		}}
	return c
}

func gatewayClient(c console.Client) gateway.Client {
	return gateway.Client{Principal: c.Principal, Host: c.Address, Groups: c.Groups}
}

// get returns the console, and creates it on first use. It returns nil if close was called before the first use.
func (c *webConsole) get() *console.Console {
	c.once.Do(func() { c.console = console.New(c.options); c.used.Store(true) })
	return c.console
}

func (c *webConsole) close() {
	c.cancel()
	if c.once.Do(func() {}); c.console != nil {
		c.console.Close()
	}
	c.monitor.Close()
	c.watchers.Wait()
}

// activity is like console.Console.Activity, but does not create the console.
func (c *webConsole) activity() (searches int, read int64) {
	if !c.used.Load() {
		return 0, 0
	}
	return c.get().Activity()
}

// queries returns the counts of the console's queries, without creating it.
func (c *webConsole) queries() (running int, ended map[string]int64) {
	q := new(console.Queries)
	if c.used.Load() {
		q = c.get().Queries()
	}
	return q.Running(), q.Ended()
}

// gaps returns the gaps that the console has met, without creating it.
func (c *webConsole) gaps() *follow.Tally {
	if !c.used.Load() {
		return new(follow.Tally)
	}
	return &c.get().Gaps
}

// problems returns the problems that nobody has dismissed.
func (c *webConsole) problems(v *monitor.View) []diagnose.Problem {
	problems, _ := console.SplitDismissed(v.Found, c.Config(console.DismissedKey))
	return problems
}

func unavailable(message string) *console.Error {
	return &console.Error{Status: http.StatusServiceUnavailable, Code: "unavailable", Message: message, Hint: "try again"}
}

// servePage serves the console's pages.
func (c *webConsole) servePage(w http.ResponseWriter, r *http.Request) {
	if pages := c.get(); pages != nil {
		pages.ServePage(w, r)
	} else {
		http.Error(w, "stopping", http.StatusServiceUnavailable)
	}
}

// serveAPI serves /v1, with the same authentication and authorization as the Kafka port.
func (c *webConsole) serveAPI(w http.ResponseWriter, r *http.Request) {
	pages := c.get()
	if refused := console.CheckOrigin(r); refused != nil {
		console.WriteError(w, refused)
		return
	} else if pages == nil {
		console.WriteError(w, unavailable("this node is stopping"))
		return
	}
	caller, ok := c.gate.apiCaller(w, r, c.names)
	if !ok {
		return
	}
	caller.Bootstrap = net.JoinHostPort(c.clients.Host, strconv.Itoa(int(c.clients.Port)))
	caller.Postgres = c.postgres.urlFor(caller.Client, r.Host)
	if c.gate.ready() {
		pages.Serve(w, r, caller)
	} else {
		console.WriteError(w, unavailable("this node is starting"))
	}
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
	if len(c.node.Image().Links()) > 0 {
		features = append(features, "links")
	}
	if c.node.API.Authorizer != nil {
		features = append(features, "acls")
	}
	if c.gate.audit != nil {
		features = append(features, "audit")
	}
	return features
}

// GroupDenial implements console.Host.
func (c *webConsole) GroupDenial(client console.Client, o auth.Operation, kind auth.ResourceType, name string) string {
	return c.node.API.GroupDenial(peerOf(gatewayClient(client)), o, kind, name)
}

// Roles implements console.Host.
func (c *webConsole) Roles(client console.Client) []string {
	return c.node.Image().RolesOf(client.Principal, client.Groups)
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
		c.registry.Serve(w, r, r.URL.EscapedPath(), c.registry.mayUseSchemas(peerOf(gatewayClient(client))))
	})
}

// Schema implements console.Host.
func (c *webConsole) Schema(ctx context.Context, client console.Client, of schema.Identity) (*schema.Schema, error) {
	if c.node.Image().Topic(registry.Topic) == nil { // common: binary values often only appear to have a schema id
		return nil, nil
	}
	return c.registry.Schema(ctx, of, c.registry.mayUseSchemas(peerOf(gatewayClient(client))))
}

// TLS implements console.Host.
func (c *webConsole) TLS() (used bool, authority string) {
	if c.secrets != nil {
		authority = string(c.secrets.Trust().Bundle())
	}
	return c.tls, authority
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

// connectorStates returns the states of all connectors, in which no task runs unless the brokers confirm it.
func (c *webConsole) connectorStates(ctx context.Context) ([]diagnose.Connector, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout) // the rest of the snapshot matters most during an outage
	defer cancel()
	return c.askWorker(ctx, monitor.ConnectorsPath+"&expand=check")
}

// askWorker asks this node's worker, which knows the states of all connectors.
func (c *webConsole) askWorker(ctx context.Context, path string) ([]diagnose.Connector, error) {
	if c.connectors == nil || c.connectors.idle() {
		return nil, nil
	} else if c.connectors.metrics() == nil {
		return nil, errWorkerStarting
	}
	status, body := getFrom(ctx, path, func(w http.ResponseWriter, r *http.Request) {
		c.connectors.serve(w, r, func(auth.Operation) bool { return true })
	})
	if gaveUp := status == 0; gaveUp {
		return nil, errWorkerStarting
	} else if status != http.StatusOK {
		return nil, fmt.Errorf("the worker answered with status %d", status)
	}
	return monitor.ParseConnectors(body)
}

var errWorkerStarting = errors.New("the worker is starting")

// reportTimeout limits how long a snapshot or a Kafka client waits for the states of the connectors.
const reportTimeout = 2 * time.Second

// reportConnectors implements api.ConnectorStates.
func (c *webConsole) reportConnectors(withErrors bool, done func(json.RawMessage)) {
	go func() {
		ctx, cancel := context.WithTimeout(c.connectors.ctx, reportTimeout)
		defer cancel()
		states, err := c.askWorker(ctx, monitor.ConnectorsPath) // clients show only failures and topics, which need no check
		if err != nil {
			done(nil)
			return
		}
		if !withErrors {
			states = diagnose.HideErrors(states)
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
