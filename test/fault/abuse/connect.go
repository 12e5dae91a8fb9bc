package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"syscall"
	"time"
)

const (
	// concurrentHandshakes is how many clients of a burst or a crowd connect at the same time.
	concurrentHandshakes = 4
	// requestTimeout is how long a client waits for a connection or a response. It is the default of Kafka's clients.
	requestTimeout = 30 * time.Second
)

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// loadCertificate makes connect use TLS, with the admin's certificate.
func (t *target) loadCertificate() error {
	file := filepath.Join(filepath.Dir(t.settings), "admin.pem")
	admin, err := tls.LoadX509KeyPair(file, file)
	if err != nil {
		return err
	}
	t.tls = &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}, Certificates: []tls.Certificate{admin}}
	return nil
}

// connect opens a well-behaved client's connection. Unlike dial, it does not retry, because the node must accept such clients.
func (t *target) connect(ctx context.Context) (net.Conn, error) {
	return t.connectTo(ctx, "tcp", t.address)
}

// connectTo is like connect, for any node of the cluster.
func (t *target) connectTo(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	dial := t.dialer
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	c, err := dial(ctx, network, address)
	if err != nil || t.tls == nil {
		return c, err
	}
	secured := tls.Client(c, t.tls)
	if err := secured.HandshakeContext(ctx); err != nil {
		c.Close()
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	return secured, nil
}

// through returns a target whose connect uses another dialer.
func (t *target) through(dialer dialFunc) *target {
	other := *t
	other.dialer = dialer
	return &other
}

// withBuffer returns a dialer that sets SO_RCVBUF or SO_SNDBUF. It does so before the handshake, which announces the window.
func withBuffer(option, bytes int) dialFunc {
	control := func(_, _ string, socket syscall.RawConn) error {
		var err error
		closed := socket.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, option, bytes) })
		return errors.Join(closed, err)
	}
	return (&net.Dialer{Control: control}).DialContext
}

// allow sets a deadline for what the client does next. On a closed connection, that next step fails.
func allow(c net.Conn, d time.Duration) { _ = c.SetDeadline(time.Now().Add(d)) }
