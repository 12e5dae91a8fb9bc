package host

// This file turns Kafka's settings into the server's limits on connections, anew whenever the metadata has changed.

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// spareFiles is the number of file descriptors that are reserved for purposes other than logs and clients: connections
	// to other nodes, checkpoints, and the HTTP server.
	spareFiles = 64
	// attemptBytes is the memory for connections that a node needs for each handshake or login that it allows at once.
	attemptBytes = 128 << 10
	// Host names in the limits are resolved again after lookupLifetime.
	lookupLifetime = 30 * time.Second
	lookupTimeout  = time.Second
)

// filesForClients returns how many connections the open file limit allows. Half of the file descriptors are reserved for logs.
func filesForClients() int { return int(max(vfs.MaxOpenFiles()/2-spareFiles, spareFiles)) }

// reservedPlaces returns how many connections nodes and operators may have beyond the limits. A node needs about ten.
func reservedPlaces() int { return min(max(filesForClients()/8, 32), 2048) }

// connectionLimits is the result of the settings at one time. It does not change.
type connectionLimits struct {
	server.Limits
	problems []wire.HostProblem
}

// limitCache keeps the limits for the current metadata, and the addresses of the hosts that they name.
type limitCache struct {
	mu        sync.Mutex
	offset    int64
	current   *connectionLimits   // nil if it is out of date
	addresses map[string][]string // by host
	resolved  time.Time
}

func (h *Host) connectionLimits() *connectionLimits {
	c := &h.limits
	c.mu.Lock()
	defer c.mu.Unlock()
	if image := h.Node.Image(); c.current == nil || image.Offset() != c.offset {
		layers := h.Node.API.Layers(image, "")
		c.offset, c.current = image.Offset(), &connectionLimits{Limits: listenerLimits(layers, h.listenerNames())}
		c.addAddressLimits(layers, image)
		c.current.reportZeros(layers)
	}
	if len(c.addresses) > 0 && time.Since(c.resolved) > lookupLifetime {
		c.resolved = time.Now()
		go c.refresh(slices.Collect(maps.Keys(c.addresses)))
	}
	return c.current
}

func (h *Host) listenerNames() (names []string) {
	for _, l := range h.Listeners {
		names = append(names, l.Name)
	}
	if h.Config.open {
		names = append(names, setup.Plaintext)
	}
	return names
}

// limitOf returns the value of a key, unless that is the default, which means no limit.
func limitOf(l config.Layers, key string) (limit int, limited bool) {
	limit, err := strconv.Atoi(strings.TrimSpace(l.Get(config.StoredKey(key), false)))
	return limit, err == nil && limit >= 0 && limit < math.MaxInt32
}

func listenerLimits(l config.Layers, listeners []string) server.Limits {
	limits := server.Limits{Connections: map[string]int{server.AllListeners: filesForClients()}, Rates: map[string]int{}}
	if n, limited := limitOf(l, config.MaxConnections); limited && n > 0 {
		limits.Connections[server.AllListeners] = min(n, filesForClients())
	}
	if n, limited := limitOf(l, config.MaxConnectionRate); limited && n > 0 {
		limits.Rates[server.AllListeners] = n
	}
	for _, name := range listeners {
		if n, limited := limitOf(l, config.ListenerKey(name, config.MaxConnections)); limited {
			limits.Connections[name] = n
		}
		if n, limited := limitOf(l, config.ListenerKey(name, config.MaxConnectionRate)); limited && n > 0 {
			limits.Rates[name] = n
		}
	}
	return limits
}

// addAddressLimits completes c.current. The caller holds mu.
func (c *limitCache) addAddressLimits(l config.Layers, image *metadata.Image) {
	limits := c.current
	overrides, invalid := config.ParseConnectionOverrides(l.String(config.ConnectionOverrides))
	hasOverrides := len(overrides) > 0 || invalid != nil
	if n, limited := limitOf(l, config.MaxConnectionsPerIP); limited && (n > 0 || hasOverrides) {
		limits.PerAddress = &n
	}
	var nodes []string
	if hasOverrides || len(limits.Rates) > 0 {
		nodes = hostsOfNodes(image)
	}
	hosts := slices.Sorted(maps.Keys(overrides))
	c.resolve(slices.Concat(hosts, nodes))
	limits.Overrides, limits.Nodes = map[string]int{}, map[string]bool{}
	for _, host := range hosts {
		if len(c.addresses[host]) == 0 {
			invalid = fmt.Errorf("cannot resolve the host name %.100q", host)
		}
		for _, address := range c.addresses[host] {
			limits.Overrides[address] = overrides[host]
		}
	}
	for _, host := range nodes {
		for _, address := range c.addresses[host] {
			limits.Nodes[address] = true
		}
	}
	if invalid != nil {
		limits.problems = []wire.HostProblem{{Kind: "connection_override_ignored", State: "ignores a part", Detail: "of " + config.ConnectionOverrides,
			Cause:  fmt.Sprintf("One entry has no effect (%v), so max.connections.per.ip applies to that host.", invalid),
			Remedy: "Correct the entry, or remove it."}}
	}
}

// reportZeros reports the limits that were changed to 0, which keeps clients out in Kafka. In a startup configuration, 0 is
// the established way to ask for no limit.
func (c *connectionLimits) reportZeros(l config.Layers) {
	l.Static = nil
	for _, key := range []string{config.MaxConnections, config.MaxConnectionRate, config.MaxConnectionsPerIP} {
		isAllowList := key == config.MaxConnectionsPerIP && c.PerAddress != nil
		if n, set := limitOf(l, key); set && n == 0 && !isAllowList {
			c.problems = append(c.problems, wire.HostProblem{Kind: "connection_limit_zero", Name: key,
				State: "takes " + key + "=0", Detail: "as no limit",
				Cause:  "A limit of 0 keeps clients out only on a listener, or for addresses together with " + config.ConnectionOverrides + ".",
				Remedy: "Unset the config, or give it a positive value."})
		}
	}
}

func hostsOfNodes(image *metadata.Image) (hosts []string) {
	for b := range image.Brokers {
		for _, e := range b.Endpoints {
			hosts = append(hosts, e.Host)
		}
	}
	return hosts
}

// resolve makes c.addresses hold exactly the given hosts. It waits only for new ones. The caller holds mu.
func (c *limitCache) resolve(hosts []string) {
	addresses := map[string][]string{}
	var unknown []string
	for _, host := range hosts {
		if known, ok := c.addresses[host]; ok {
			addresses[host] = known
		} else {
			unknown = append(unknown, host)
		}
	}
	maps.Copy(addresses, lookUp(unknown))
	c.addresses = addresses
}

// refresh resolves hosts again. A host keeps its addresses if that fails.
func (c *limitCache) refresh(hosts []string) {
	found := lookUp(hosts)
	c.mu.Lock()
	defer c.mu.Unlock()
	for host, addresses := range found { // any order
		if len(addresses) > 0 {
			c.addresses[host] = addresses
		}
	}
	c.current = nil
}

// lookUp returns the IP addresses of hosts, in the form of server.Peer. A host has none if its lookup fails.
func lookUp(hosts []string) map[string][]string {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	found := make([][]net.IP, len(hosts))
	var lookups sync.WaitGroup
	for i, host := range hosts {
		lookups.Go(func() { found[i], _ = net.DefaultResolver.LookupIP(ctx, "ip", host) })
	}
	lookups.Wait()
	addresses := map[string][]string{}
	for i, host := range hosts {
		addresses[host] = nil
		for _, ip := range found[i] {
			addresses[host] = append(addresses[host], ip.String())
		}
	}
	return addresses
}
