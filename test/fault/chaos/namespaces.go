package main

import (
	"fmt"
	"net/netip"
	"os/exec"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness/network"
)

func newNamespaces(o options) (environment, *links, error) {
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

func (n namespaces) metrics(node int) endpoint { return endpoint{"127.0.0.1:9644", n.hosts[node].Dial} }

func (n namespaces) startNode(started *node, join []string) error {
	started.Wrapper = n.hosts[started.id].Enter()
	return started.Launch(clusterFlags(started, join)...)
}

func (n namespaces) clientCommand(_ string, line []string) *exec.Cmd {
	line = append(n.hosts[n.clients()].Enter(), line...)
	return exec.Command(line[0], line[1:]...)
}

func (n namespaces) clientOptions() []kgo.Opt {
	return []kgo.Opt{kgo.Dialer(n.hosts[n.clients()].Dial)}
}
func (n namespaces) close() { n.Close() }
