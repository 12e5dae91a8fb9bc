package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
)

// ports are a node's listeners and their sockets.
type ports struct {
	Listeners []setup.Listener
	// Endpoints are the addresses at which other nodes and clients can reach this node. The first one is for other nodes.
	Endpoints []metadata.Endpoint

	secure     bool // whether the node has its own keys
	advertised map[string]setup.Listener
	sockets    []net.Listener // in the order of Listeners
	addresses  []net.Addr     // of the sockets
	boundable  []syscall.Conn // the sockets, and those of attached services; see Host.boundSockets
}

// bindPorts checks the settings of the listeners, and opens their sockets.
func bindPorts(c Config, layers config.Layers, secure bool) (_ *ports, err error) {
	p := &ports{secure: secure}
	if p.Listeners, err = setup.Listeners(layers); err == nil && secure {
		err = checkSecure(p.Listeners, c.Insecure)
	}
	if err != nil {
		return nil, err
	}
	if p.advertised, err = setup.Advertised(layers); err != nil {
		return nil, err
	}
	if err := setup.CheckProtocols(layers, p.Listeners, p.advertised); err != nil {
		return nil, err
	}
	for _, notice := range setup.UnknownListeners(layers, p.Listeners, p.advertised) {
		c.Logger.Warn(notice)
	}
	if err := p.listen(); err != nil {
		return nil, err
	}
	p.Endpoints = p.endpoints(layers)
	return p, nil
}

func (p *ports) listen() error {
	for _, l := range p.Listeners {
		socket, err := server.Listen(net.JoinHostPort(l.Host, strconv.Itoa(l.Port)))
		if err != nil {
			p.close()
			if errors.Is(err, syscall.EADDRINUSE) {
				return fmt.Errorf("cannot listen on %s: the port is in use by another program; choose a different one with --listen HOST:PORT", net.JoinHostPort(l.Host, strconv.Itoa(l.Port)))
			}
			return fmt.Errorf("cannot listen: %w", err)
		}
		p.sockets = append(p.sockets, socket)
		p.boundable = append(p.boundable, socket)
		p.addresses = append(p.addresses, socket.Addr())
	}
	return nil
}

func (p *ports) close() {
	for _, s := range p.sockets {
		_ = s.Close()
	}
}

// Addresses returns the addresses that the node listens on.
func (p *ports) Addresses() []net.Addr { return p.addresses }

func (p *ports) endpoints(layers config.Layers) []metadata.Endpoint {
	var all []metadata.Endpoint
	for i, l := range p.Listeners {
		e := metadata.Endpoint{Listener: l.Name, Protocol: setup.ProtocolIDs[l.Protocol], Host: l.Host, Port: uint16(p.addresses[i].(*net.TCPAddr).Port)}
		if a, ok := p.advertisedFor(l.Name); ok {
			e.Host, e.Port = a.Host, uint16(a.Port)
		} else if ip := net.ParseIP(l.Host); l.Host == "" || ip != nil && ip.IsUnspecified() {
			if name, err := os.Hostname(); err == nil {
				e.Host = name
			}
		}
		all = append(all, e)
	}
	internal := setup.ForNodes(layers, p.Listeners)
	return slices.Concat(all[internal:internal+1], all[:internal], all[internal+1:])
}

// inside returns the addresses at which this machine reaches the listeners.
func (p *ports) inside() setup.Inside {
	found := setup.Inside{Routes: map[string]string{}}
	for i, l := range p.Listeners {
		local := *p.addresses[i].(*net.TCPAddr)
		if local.IP.IsUnspecified() {
			local.IP = net.IPv4(127, 0, 0, 1)
		}
		e := p.Endpoints[slices.IndexFunc(p.Endpoints, func(e metadata.Endpoint) bool { return e.Listener == l.Name })]
		advertised, isForNodes := peer.Address{Host: e.Host, Port: e.Port}.String(), l.Name == p.Endpoints[0].Listener
		if isForNodes || found.Routes[advertised] == "" {
			found.Routes[advertised] = local.String()
		}
		if l.Protocol == setup.Plaintext && (isForNodes || found.Bootstrap == "") {
			found.Bootstrap = advertised
		}
	}
	return found
}

// ownAddress reports whether an address refers to one of this process's listeners.
func (p *ports) ownAddress(a peer.Address) bool {
	for _, address := range p.addresses {
		listener := address.(*net.TCPAddr)
		if listener.Port != int(a.Port) {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
		found, _ := net.DefaultResolver.LookupIPAddr(ctx, a.Host)
		cancel()
		interfaces, _ := net.InterfaceAddrs()
		for _, ip := range found {
			local := ip.IP.IsLoopback() || slices.ContainsFunc(interfaces, func(i net.Addr) bool {
				n, ok := i.(*net.IPNet)
				return ok && n.IP.Equal(ip.IP)
			})
			if listener.IP.Equal(ip.IP) || listener.IP.IsUnspecified() && local {
				return true
			}
		}
	}
	return false
}

// resolveTimeout limits how long a host name lookup may take.
const resolveTimeout = 2 * time.Second

func (p *ports) advertisedFor(name string) (setup.Listener, bool) {
	if name == setup.Plaintext && p.secure { // see openEndpoints
		name = setup.SASLSSL
	}
	if a, ok := p.advertised[name]; ok {
		return a, true
	}
	a, ok := p.advertised[""]
	return a, ok
}

// advertise returns the address to advertise to a client: the configured one, or else the one that the client connected
// to.
func (p *ports) advertise(peer server.Peer) (host string, port int32) {
	if a, ok := p.advertisedFor(peer.Listener); ok {
		return a.Host, int32(a.Port)
	}
	return peer.LocalHost, int32(peer.LocalPort)
}

// certificateHosts returns the names and IP addresses at which clients may connect to this node.
func (p *ports) certificateHosts(listens []setup.Listener) []string {
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	for _, a := range p.advertised { // any order
		hosts = append(hosts, a.Host)
	}
	for _, l := range listens {
		if ip := net.ParseIP(l.Host); l.Host != "" && (ip == nil || !ip.IsUnspecified()) {
			hosts = append(hosts, l.Host)
			continue
		}
		if name, err := os.Hostname(); err == nil {
			hosts = append(hosts, name)
		}
		interfaces, _ := net.InterfaceAddrs()
		for _, i := range interfaces {
			if n, ok := i.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
				hosts = append(hosts, n.IP.String())
			}
		}
	}
	hosts = slices.DeleteFunc(hosts, func(host string) bool { return net.ParseIP(host) == nil && !hostName.MatchString(host) })
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// hostName matches the names that a certificate can contain.
var hostName = regexp.MustCompile(`^\w[\w-]*(\.\w[\w-]*)*$`)
