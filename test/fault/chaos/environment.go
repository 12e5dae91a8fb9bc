package main

import (
	"context"
	"net"
	"os/exec"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// environment is where nodes and clients run: in network namespaces, in pods, or on the loopback interface.
type environment interface {
	address(node int) string
	// startNode starts a node, and sets its Process. Join is empty if the node creates the cluster.
	startNode(n *node, join []string) error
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

// clusterFlags returns the flags with which a node that is no pod joins or creates the cluster.
func clusterFlags(n *node, join []string) []string {
	flags := []string{"--node-id", strconv.Itoa(n.id)}
	if len(join) == 0 {
		return append(flags, "--insecure")
	}
	return append(flags, "--join", strings.Join(join, ","))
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

func (l *loopback) startNode(n *node, join []string) error {
	return n.Launch(clusterFlags(n, join)...)
}

func (l *loopback) clientCommand(_ string, line []string) *exec.Cmd {
	return exec.Command(line[0], line[1:]...)
}
