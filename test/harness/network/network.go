// Package network connects real processes through a private network that can fail. It needs Linux and root.
//
// Each host is a network namespace. The only way out of a namespace is a TUN device, whose packets this process reads
// and forwards, so nothing on the network can reach the machine's own interfaces. The kernel removes the namespaces and
// devices when the processes in them have exited, even after a crash.
package network

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
)

// Network is a set of hosts. It and its hosts are safe for concurrent use.
type Network struct {
	*forwarder

	mu    sync.Mutex
	hosts []*Host
	last  netip.Addr // the latest result of NewAddress
}

// New returns a network without hosts. The seed chooses the packets that a faulty link affects.
func New(seed uint64) *Network {
	return &Network{forwarder: newForwarder(rand.New(rand.NewPCG(seed, 100))), last: netip.MustParseAddr("10.77.0.0")}
}

// NewAddress returns an address that no host has had.
func (n *Network) NewAddress() netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.last = n.last.Next()
	return n.last
}

// NewHost returns a host that is not attached yet.
func (n *Network) NewHost() *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := &Host{forwarder: n.forwarder}
	n.hosts = append(n.hosts, h)
	return h
}

// Add returns a host with a new address.
func (n *Network) Add() (*Host, error) {
	h := n.NewHost()
	return h, h.Attach(n.NewAddress())
}

// Close detaches all hosts.
func (n *Network) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, h := range n.hosts {
		h.Detach()
	}
}

// Host is a place for processes on the network. The faults of its links stay with it when its address changes.
type Host struct {
	forwarder *forwarder

	mu                sync.Mutex
	address           netip.Addr // invalid while the host is detached
	namespace, device *os.File
}

var errDetached = errors.New("the host has no address")

// Attach gives a detached host a new namespace with an address.
func (h *Host) Attach(address netip.Addr) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.address.IsValid() {
		return fmt.Errorf("the host already has the address %v", h.address)
	}
	namespace, device, err := newNamespace(address)
	if err != nil {
		return err
	}
	if err := h.forwarder.plug(address, port{h, device}); err != nil {
		return errors.Join(err, device.Close(), namespace.Close())
	}
	h.address, h.namespace, h.device = address, namespace, device
	go h.forwarder.read(h, device)
	return nil
}

// Detach frees the host's address. Processes that still run in its namespace have no network from then on.
func (h *Host) Detach() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.address.IsValid() {
		return
	}
	h.forwarder.unplug(h.address)
	_, _ = h.device.Close(), h.namespace.Close()
	h.address, h.namespace, h.device = netip.Addr{}, nil, nil
}

// Address returns the host's address, which is invalid while the host is detached.
func (h *Host) Address() netip.Addr {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.address
}

// Run calls f in the host's namespace. The sockets that f opens, and the processes that it starts, remain there. Other
// goroutines are not in the namespace, even if f starts them.
func (h *Host) Run(f func() error) error {
	h.mu.Lock()
	namespace := h.namespace
	h.mu.Unlock()
	if namespace == nil {
		return errDetached
	}
	return inNamespace(namespace, f)
}

// Enter returns the start of a command line that runs the rest in the host's present namespace. The host must be attached.
func (h *Host) Enter() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return []string{"nsenter", fmt.Sprintf("--net=/proc/%d/fd/%d", os.Getpid(), h.namespace.Fd())}
}

// Dial opens a connection from the host. It takes no names, because Go would look them up on other threads, which are
// not in the namespace.
func (h *Host) Dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	if _, err := netip.ParseAddrPort(address); err != nil {
		return nil, fmt.Errorf("dial %s: %w", address, err)
	}
	err = h.Run(func() (err error) {
		conn, err = (&net.Dialer{}).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}
