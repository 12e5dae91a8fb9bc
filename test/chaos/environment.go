package main

import (
	"cmp"
	"context"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// environment is where nodes and clients run: in network namespaces, in pods, or on the loopback interface.
type environment interface {
	address(node int) string
	startNode(n *node, s nodeStart) (*harness.Process, error)
	// clientCommand returns the command for the client program with the given name and command line.
	clientCommand(name string, line []string) *exec.Cmd
	// clientOptions returns the options with which a client in this process reaches the nodes.
	clientOptions() []kgo.Opt
	close()
}

// observable is an environment in which a node can serve its metrics to this process, whatever the network's faults.
type observable interface{ metrics(node int) endpoint }

// endpoint is an address on a node's loopback interface, and the way to reach it.
type endpoint struct {
	address string
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
}

// newEnvironment returns the environment, and its links if they can fail. It may keep files in dir.
func newEnvironment(o options, dir string) (environment, *links, error) {
	switch {
	case o.loopback:
		return newLoopback(o.nodes), nil, nil
	case o.pods:
		return newPodEnvironment(o, dir)
	}
	return newNamespaces(o)
}

// nodeStart describes one start of a node.
type nodeStart struct {
	binary, log string
	http        string   // where the node serves its metrics; "" for nowhere
	settings    []string // flags
	join        []string // empty if the node creates the cluster
}

// launch starts a node that is no pod. Wrapper is a command that runs gregor.
func (s nodeStart) launch(wrapper []string, n *node, address string) (*harness.Process, error) {
	line := slices.Concat(wrapper,
		[]string{s.binary, "start", "--node-id", strconv.Itoa(n.id), "--data-dir", n.dataDir, "--listen", address, "--http", cmp.Or(s.http, "off")}, s.settings)
	if len(s.join) > 0 {
		line = append(line, "--join", strings.Join(s.join, ","))
	} else {
		line = append(line, "--insecure")
	}
	return harness.Start(harness.Detached(exec.Command(line[0], line[1:]...)), s.log)
}

// loopback runs nodes on free ports on 127.0.0.1. It cannot inject network faults.
type loopback struct{ addresses, httpAddresses []string }

func newLoopback(nodes int) *loopback {
	l := &loopback{}
	for range nodes {
		l.addresses = append(l.addresses, harness.Address())
		l.httpAddresses = append(l.httpAddresses, harness.Address())
	}
	return l
}

func (l *loopback) address(node int) string  { return l.addresses[node] }
func (l *loopback) clientOptions() []kgo.Opt { return nil }
func (l *loopback) close()                   {}

func (l *loopback) metrics(node int) endpoint {
	return endpoint{l.httpAddresses[node], new(net.Dialer).DialContext}
}

func (l *loopback) startNode(n *node, s nodeStart) (*harness.Process, error) {
	return s.launch(nil, n, l.address(n.id))
}

func (l *loopback) clientCommand(_ string, line []string) *exec.Cmd {
	return exec.Command(line[0], line[1:]...)
}
