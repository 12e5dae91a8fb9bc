package network

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

const threadNamespace = "/proc/thread-self/ns/net"

// visit calls enter to move a thread to another namespace, runs f on that thread, and then moves the thread back. The
// thread must not exit, because the kernel would then kill the processes that the thread has started; see
// harness.Start. If the thread cannot move back, it stays locked, so that no other goroutine runs in the wrong namespace.
func visit(enter, f func() error) error {
	runtime.LockOSThread()
	original, err := os.Open(threadNamespace)
	if err != nil {
		runtime.UnlockOSThread()
		return err
	}
	defer original.Close()
	if err := enter(); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	err = f()
	if back := setNamespace(original); back != nil {
		return errors.Join(err, fmt.Errorf("leave a network namespace: %w", back))
	}
	runtime.UnlockOSThread()
	return err
}

// setNamespace moves the thread to a namespace. It fails if another goroutine has closed the file.
func setNamespace(namespace *os.File) error {
	raw, err := namespace.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) { err = unix.Setns(int(fd), unix.CLONE_NEWNET) })
	return errors.Join(closed, err)
}

func inNamespace(namespace *os.File, f func() error) error {
	return visit(func() error { return setNamespace(namespace) }, f)
}

// newNamespace creates a namespace and a TUN device in it.
func newNamespace(address netip.Addr) (namespace, device *os.File, err error) {
	err = visit(func() error { return unix.Unshare(unix.CLONE_NEWNET) }, func() (err error) {
		if namespace, err = os.Open(threadNamespace); err != nil {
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
	if err != nil {
		_, _ = namespace.Close(), device.Close() // either may be nil
		return nil, nil, fmt.Errorf("%w; this needs root, network namespaces and TUN devices", err)
	}
	return namespace, device, nil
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
// /16 netmask.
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
		ioctl(unix.SIOCSIFNETMASK, func(r *unix.Ifreq) error { return r.SetInet4Addr([]byte{255, 255, 0, 0}) })
		ioctl(unix.SIOCSIFMTU, func(r *unix.Ifreq) error { r.SetUint32(packetSize); return nil })
		ioctl(unix.SIOCSIFTXQLEN, func(r *unix.Ifreq) error { r.SetUint32(maxQueued); return nil })
	}
	ioctl(unix.SIOCSIFFLAGS, func(r *unix.Ifreq) error { r.SetUint16(unix.IFF_UP | unix.IFF_RUNNING); return nil })
	if err != nil {
		return fmt.Errorf("enable device %s: %w", name, err)
	}
	return nil
}
