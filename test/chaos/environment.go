package main

import (
	"context"
	"net"
	"os/exec"
)

// environment is where nodes and clients run: in network namespaces, or on the loopback interface.
type environment interface {
	address(node int) string
	startNode(node int, command *exec.Cmd) error
	startClient(command *exec.Cmd) error
	// dial opens a connection for a client that runs in this process.
	dial(ctx context.Context, network, address string) (net.Conn, error)
	close()
}

// loopback runs nodes on free ports on 127.0.0.1. It cannot inject network faults.
type loopback struct{ addresses []string }

func newLoopback(nodes int) (*loopback, error) {
	l := &loopback{}
	for range nodes {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer listener.Close()
		l.addresses = append(l.addresses, listener.Addr().String())
	}
	return l, nil
}

func (l *loopback) address(node int) string              { return l.addresses[node] }
func (l *loopback) startNode(_ int, cmd *exec.Cmd) error { return cmd.Start() }
func (l *loopback) startClient(cmd *exec.Cmd) error      { return cmd.Start() }
func (l *loopback) close()                               {}
func (l *loopback) dial(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, network, address)
}
