package web

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/logtail"
	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

const (
	// connectPath is where the HTTP port serves the REST API for connectors.
	connectPath = "/connect"

	// connectorsInterval is how often a node whose worker is not running checks whether the cluster has connectors.
	connectorsInterval = time.Second
	// connectorsRetry is the delay between attempts to start the worker.
	connectorsRetry = time.Second
	// connectorsTimeout limits how long a stopping node waits for its connectors.
	connectorsTimeout = 10 * time.Second
)

// connectorsTopic contains the configurations of all connectors. It exists if the cluster has ever had a connector.
const connectorsTopic = monitor.ConnectorsTopic

// connectors is this node's Kafka Connect worker. It starts as soon as the cluster has a connector.
//
// A separate Connect cluster may use the same topics, so the worker runs only the connectors that nodes have stored.
type connectors struct {
	node    *node.Node
	link    *host.Link
	gate    *gate
	options worker.Options
	onDisk  bool            // otherwise, the state directory is temporary
	ctx     context.Context // cancelled when the node stops
	cancel  context.CancelFunc
	stopped chan struct{} // closed when the worker has stopped
	// configured is a signal that the connectors may have changed.
	configured chan struct{}
	changes    atomic.Int64 // counts those signals

	mu      sync.RWMutex
	worker  *worker.Worker // nil before the first request
	running bool
}

// newConnectors returns this node's worker.
func newConnectors(h *host.Host, own Config, l config.Layers, clients *gate, schemas http.RoundTripper) *connectors {
	options, _, _, err := worker.ParseOptions(map[string]string{
		"group.id": wire.ConnectGroup, "config.storage.topic": connectorsTopic,
		"offset.storage.topic": kafka.ConnectorOffsetsTopic, "status.storage.topic": kafka.ConnectorStatusTopic,
		"offset.storage.partitions": "5", "status.storage.partitions": "1",
		"config.providers": "file", "config.providers.file.class": "FileConfigProvider", "plugin.path": l.String("plugin.path"),
	})
	must.NoError(err, "connector settings")
	options.Logger = logtail.ForConnectors(h.Config.Logger)
	options.Plugins, options.Version, options.Files = own.Connectors, kafka.Level+".0", l.String(worker.FilesSetting)
	if own.ConnectorArgs != nil {
		options.Children = &worker.Children{Args: own.ConnectorArgs, MemoryBytes: connectorMemory(l), ClientID: kit.OwnClients + "connect",
			Dial: h.Link.DialAsNode, Broker: h.Link.Own}
	}
	options.RealmsFile = l.String(config.RealmsFile)
	options.StateDir = stateDirOf(h)
	options.OnlyOwn = true
	options.NamesTasks = true
	options.Masks = l.List("console.mask")
	options.Rack = l.String("broker.rack")
	options.Registry = convert.Registry{URL: "http://registry", Transport: schemas}
	options.Client, options.URL = h.Link.ClientsAsNode().As(kit.OwnClients+"connect"), "http://"+h.Link.Own
	options.Access = kit.AccessThrough(h.Link.Own, h.Link.DialAsNode)
	c := &connectors{node: h.Node, link: h.Link, gate: clients, options: options, onDisk: h.OnDisk, stopped: make(chan struct{})}
	c.options.Idle, c.options.Start, c.options.Transport = c.idle, c.start, c
	c.options.NodesBelow = c.nodesBelow
	c.options.Configured, c.configured = c.noteConfigured, make(chan struct{}, 1)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

func connectorMemory(l config.Layers) int64 {
	if bytes := l.Int(worker.MemorySetting); bytes >= 0 {
		return bytes
	}
	available, _ := host.AvailableMemory()
	return available / 2
}

// stateDirOf returns the place for the caches of tasks. Neither the broker nor a backup looks there.
func stateDirOf(h *host.Host) string {
	if !h.OnDisk {
		return filepath.Join(os.TempDir(), "gregor-connectors-"+rand.Text())
	}
	return filepath.Join(h.Config.Dir, "connector-state")
}

// idle reports whether the cluster has never had connectors. Those that a link still copies belong to its source.
func (c *connectors) idle() bool {
	image := c.node.Image()
	linked, ok := image.LinkedTopic(connectorsTopic)
	return image.Topic(connectorsTopic) == nil || ok && !linked.State.Open()
}

// nodesBelow implements worker.Options.NodesBelow.
func (c *connectors) nodesBelow(level int) (nodes []string) {
	for b := range c.node.Image().Brokers {
		if max(b.ConnectorLevel(), wire.OldestPeerLevel) < level { // an older node cannot return without an upgrade
			nodes = append(nodes, fmt.Sprint("node ", b.ID))
		}
	}
	return nodes
}

// get returns the worker, which may not be running yet.
func (c *connectors) get() (_ *worker.Worker, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err = c.ctx.Err(); err == nil && c.worker == nil {
		c.worker, err = worker.New(c.ctx, c.options)
	}
	return c.worker, err
}

// start starts the worker if it is not already running.
func (c *connectors) start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.running && c.ctx.Err() == nil {
		c.running = true
		go c.run(c.worker)
		go c.recordSinkGroups(c.worker)
	}
}

func (c *connectors) run(w *worker.Worker) {
	defer close(c.stopped)
	if c.node.Image().Archive().Held { // the cluster that was backed up may still run the connectors
		w.Suspend()
		go c.resumeAfterHold(w)
	}
	for c.ctx.Err() == nil {
		if err := w.Run(c.ctx); err != nil && c.ctx.Err() == nil {
			c.options.Logger.Warn("cannot start connectors; retrying", "error", err)
			select {
			case <-c.ctx.Done():
			case <-time.After(connectorsRetry):
			}
		}
	}
}

func (c *connectors) resumeAfterHold(w *worker.Worker) {
	for c.node.Image().Archive().Held || w.Resume(c.ctx) != nil {
		select {
		case <-c.ctx.Done():
			return
		case <-time.After(connectorsInterval):
		}
	}
}

// watch starts the worker right away if the cluster has connectors, or else when another node creates the first
// connector.
func (c *connectors) watch() {
	ticker := time.NewTicker(connectorsInterval)
	defer ticker.Stop()
	for c.idle() {
		select {
		case <-c.ctx.Done():
			return
		case <-ticker.C:
		}
	}
	if _, err := c.get(); err == nil {
		c.start()
	} else if c.ctx.Err() == nil {
		c.options.Logger.Warn("cannot start connectors", "error", err)
	}
}

// metrics returns nil if the worker is not running or its plugins are still starting.
func (c *connectors) metrics() *worker.Metrics {
	if c == nil || !c.mu.TryRLock() {
		return nil
	}
	defer c.mu.RUnlock()
	if !c.running {
		return nil
	}
	m := c.worker.Metrics()
	return &m
}

// memory returns the bytes that the connectors' processes use. c may be nil.
func (c *connectors) memory() int64 {
	if c == nil || !c.mu.TryRLock() {
		return 0
	}
	defer c.mu.RUnlock()
	if c.worker == nil {
		return 0
	}
	return c.worker.ChildMemory()
}

// isReady reports whether the worker has read the configurations of all connectors.
func (c *connectors) isReady() bool {
	own, err := c.get()
	if err != nil {
		return false
	}
	select {
	case <-own.Ready():
		return true
	default:
		return false
	}
}

// problems reports a worker whose start takes long.
func (c *connectors) problems() []wire.HostProblem {
	if !c.mu.TryRLock() { // its plugins are starting
		return nil
	}
	defer c.mu.RUnlock()
	if !c.running {
		return nil
	}
	progress := c.worker.StartProgress()
	if progress == "" {
		return nil
	}
	return []wire.HostProblem{{Kind: "connectors_starting", State: "runs no connectors yet", Detail: "because it is reading their positions",
		Cause: "So far, " + progress + ".", Remedy: "Wait. Later starts are faster once compaction has removed the old positions."}}
}

// close stops the worker, so that other nodes take over its tasks immediately. It does nothing if c is nil.
func (c *connectors) close() {
	if c == nil {
		return
	}
	c.cancel() // before locking: c.get holds c.mu while plugins start
	c.mu.Lock()
	running, own := c.running, c.worker // these fields no longer change
	c.mu.Unlock()
	if running {
		select {
		case <-c.stopped:
		case <-time.After(connectorsTimeout):
			c.options.Logger.Warn("stopping the node although some connectors have not stopped")
		}
	}
	if own != nil {
		own.Close()
	}
	if !c.onDisk {
		_ = os.RemoveAll(c.options.StateDir) // the system cleans up what remains
	}
}

// serveClient serves the Kafka Connect REST API, with the same authorization as the Kafka port.
func (c *connectors) serveClient(w http.ResponseWriter, r *http.Request, client server.Peer) {
	r = r.WithContext(c.gate.auditing(r.Context(), client))
	if !c.node.API.MayUse(client, auth.Alter, auth.Cluster, auth.ClusterName, true) {
		r = r.WithContext(worker.HideErrors(r.Context()))
	}
	c.serve(w, r, func(o auth.Operation) bool { return c.node.API.MayUseCluster(client, o) })
}

func (c *connectors) serve(w http.ResponseWriter, r *http.Request, may func(auth.Operation) bool) {
	own, err := c.get()
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	own.Serve(w, r, may)
}

// RoundTrip implements http.RoundTripper for requests to another node's worker. The requests travel over the inter-node
// connections, because a node's HTTP port may not be reachable from other machines.
func (c *connectors) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	to, err := node.ParseAddress(r.URL.Host)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	response, err := c.link.ForwardHTTP(r.Context(), to, peer.Connectors, &wire.RegistryRequest{Method: r.Method, Path: connectPath + r.URL.RequestURI(), Body: body})
	if err != nil {
		return nil, err
	}
	if response.ErrorCode != 0 {
		return nil, errors.New("the other node does not run connectors")
	}
	return (&recorder{status: int(response.Status), body: *bytes.NewBuffer(response.Body)}).response(r), nil
}

// answer handles a request forwarded by another node's worker. That node has already checked the client's permissions.
func (c *connectors) answer(method, path string, body []byte) *wire.RegistryResponse {
	refused := &wire.RegistryResponse{ErrorCode: kafka.UnsupportedVersion.Code()}
	if c == nil {
		return refused
	}
	request, err := http.NewRequestWithContext(c.ctx, method, path, bytes.NewReader(body))
	if err != nil {
		return refused
	}
	request.Header.Set(worker.Forwarded, "node")
	w := &recorder{header: http.Header{}}
	c.serve(w, request, func(auth.Operation) bool { return true })
	status := cmp.Or(w.status, http.StatusServiceUnavailable) // the worker may stop without responding
	return &wire.RegistryResponse{Status: int16(status), Body: w.body.Bytes()}
}
