package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/gregorhq/gregor/test/harness/network"
)

// newEnvironment returns the environment, and its links if they can fail.
func newEnvironment(o options) (environment, *links, error) {
	if o.loopback {
		return newLoopback(o.nodes), nil, nil
	}
	l := &links{Network: network.New(o.seed)}
	for range o.nodes + 1 {
		host, err := l.Add()
		if err != nil {
			l.Close()
			return nil, nil, fmt.Errorf("%w; use -loopback to run without network faults", err)
		}
		l.hosts = append(l.hosts, host)
	}
	return namespaces{l}, l, nil
}

// links is a fault-injecting network. It has one endpoint per node, indexed by node id, and then one for all clients.
type links struct {
	*network.Network
	hosts []*network.Host
}

// set sets the faults that apply to packets from one endpoint to another.
func (l *links) set(from, to int, link network.Link) { l.Set(l.hosts[from], l.hosts[to], link) }

// clients returns the clients' endpoint.
func (l *links) clients() int { return len(l.hosts) - 1 }

// namespaces runs each node in its own network namespace, and all clients in another one.
type namespaces struct{ *links }

const port = 9092

func (n namespaces) address(node int) string {
	return netip.AddrPortFrom(n.hosts[node].Address(), port).String()
}

func (n namespaces) startNode(node int, start func() error) error { return n.hosts[node].Run(start) }
func (n namespaces) startClient(start func() error) error         { return n.hosts[n.clients()].Run(start) }
func (n namespaces) close()                                       { n.Close() }

func (n namespaces) dial(ctx context.Context, protocol, address string) (net.Conn, error) {
	return n.hosts[n.clients()].Dial(ctx, protocol, address)
}
