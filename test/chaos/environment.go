package main

import (
	"context"
	"net"

	"github.com/gregorhq/gregor/test/harness"
)

// environment is where nodes and clients run: in network namespaces, or on the loopback interface.
type environment interface {
	address(node int) string
	// startNode and startClient call start so that the process which it starts has the right network.
	startNode(node int, start func() error) error
	startClient(start func() error) error
	// dial opens a connection for a client that runs in this process.
	dial(ctx context.Context, network, address string) (net.Conn, error)
	close()
}

// loopback runs nodes on free ports on 127.0.0.1. It cannot inject network faults.
type loopback struct{ addresses []string }

func newLoopback(nodes int) *loopback {
	l := &loopback{}
	for range nodes {
		l.addresses = append(l.addresses, harness.Address())
	}
	return l
}

func (l *loopback) address(node int) string                   { return l.addresses[node] }
func (l *loopback) startNode(_ int, start func() error) error { return start() }
func (l *loopback) startClient(start func() error) error      { return start() }
func (l *loopback) close()                                    {}
func (l *loopback) dial(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, network, address)
}
