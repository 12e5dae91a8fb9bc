package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"
)

func newEnvironment(o options) (environment, links, error) {
	if o.loopback {
		return newLoopback(o.nodes), nil, nil
	}
	n, err := newNamespaces(o.nodes, rand.New(rand.NewPCG(o.seed, 100)))
	if err != nil {
		return nil, nil, fmt.Errorf("%w; network faults need root, network namespaces and TUN devices; use -loopback to run without them", err)
	}
	return n, n.forwarder, nil
}

// namespaces runs each node in its own network namespace, and all clients in another one. The only way out of a
// namespace is a TUN device, whose packets the forwarder reads. The kernel removes the namespaces and devices when the
// processes in them have exited, even after a crash.
type namespaces struct {
	original  *os.File   // the namespace of this process
	all       []*os.File // the last one is for the clients
	devices   []*os.File
	addresses []netip.Addr
	forwarder *forwarder
}

const port = 9092

func newNamespaces(nodes int, random *rand.Rand) (*namespaces, error) {
	n := &namespaces{}
	original, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	n.original = original
	var tuns []io.ReadWriter
	for i := range nodes + 1 {
		address := netip.AddrFrom4([4]byte{10, 77, 0, byte(1 + i)})
		namespace, device, err := n.create(address)
		if err != nil {
			n.close()
			return nil, err
		}
		n.all, n.devices, n.addresses = append(n.all, namespace), append(n.devices, device), append(n.addresses, address)
		tuns = append(tuns, device)
	}
	n.forwarder = newForwarder(tuns, n.addresses, random)
	n.forwarder.start()
	return n, nil
}

// run runs f on a thread in a namespace, and then moves the thread back to the original namespace. The thread must not
// exit, because the kernel would then kill the nodes that the thread has started; see harness.Start. If the thread
// cannot move back, it stays locked, so that no other goroutine runs in the wrong namespace.
func (n *namespaces) run(namespace *os.File, f func() error) (err error) {
	runtime.LockOSThread()
	if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	err = f()
	if back := unix.Setns(int(n.original.Fd()), unix.CLONE_NEWNET); back != nil {
		return errors.Join(err, fmt.Errorf("leave a network namespace: %w", back))
	}
	runtime.UnlockOSThread()
	return err
}

// create creates a namespace and a TUN device in it.
func (n *namespaces) create(address netip.Addr) (namespace, device *os.File, err error) {
	err = n.run(n.original, func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("create a network namespace: %w", err)
		}
		if namespace, err = os.Open("/proc/thread-self/ns/net"); err != nil {
			return err
		}
		if err := enable("lo", netip.Addr{}); err != nil {
			return err
		}
		if device, err = openTUN("tun0"); err != nil {
			return err
		}
		return enable("tun0", address)
	})
	return namespace, device, err
}

func openTUN(name string) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("create device %s: %w", name, err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// enable brings up a network device in the thread's namespace. If address is valid, it is assigned to the device with a
// /24 netmask.
func enable(name string, address netip.Addr) error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	ioctl := func(request uint, fill func(*unix.Ifreq) error) {
		if err != nil {
			return
		}
		var data *unix.Ifreq
		if data, err = unix.NewIfreq(name); err != nil {
			return
		}
		if err = fill(data); err == nil {
			err = unix.IoctlIfreq(socket, request, data)
		}
	}
	if address.IsValid() {
		ioctl(unix.SIOCSIFADDR, func(r *unix.Ifreq) error { return r.SetInet4Addr(address.AsSlice()) })
		ioctl(unix.SIOCSIFNETMASK, func(r *unix.Ifreq) error { return r.SetInet4Addr([]byte{255, 255, 255, 0}) })
		ioctl(unix.SIOCSIFMTU, func(r *unix.Ifreq) error { r.SetUint32(packetSize); return nil })
	}
	ioctl(unix.SIOCSIFFLAGS, func(r *unix.Ifreq) error { r.SetUint16(unix.IFF_UP | unix.IFF_RUNNING); return nil })
	if err != nil {
		return fmt.Errorf("enable device %s: %w", name, err)
	}
	return nil
}

func (n *namespaces) address(node int) string {
	return net.JoinHostPort(n.addresses[node].String(), strconv.Itoa(port))
}

func (n *namespaces) startNode(node int, start func() error) error {
	return n.run(n.all[node], start)
}

func (n *namespaces) startClient(start func() error) error {
	return n.run(n.all[len(n.all)-1], start)
}

// dial creates a socket in the clients' namespace, and the socket remains in that namespace. This works only for IP
// addresses, because a DNS lookup would run on other threads, which are not in the namespace.
func (n *namespaces) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = n.run(n.all[len(n.all)-1], func() (err error) {
		conn, err = (&net.Dialer{}).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

func (n *namespaces) close() {
	for _, device := range n.devices {
		_ = device.Close()
	}
	if n.forwarder != nil {
		n.forwarder.reading.Wait()
	}
	for _, namespace := range n.all {
		_ = namespace.Close()
	}
	_ = n.original.Close()
}
