package cli

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// fullListener returns the address of a listener with a full backlog. The operating system drops further connection
// attempts, as a firewall would. macOS would turn the backlog of 0 into 128.
func fullListener(t *testing.T) string {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	if err := unix.Listen(fd, 0); err != nil {
		t.Fatal(err)
	}
	bound, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	address := (&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: bound.(*unix.SockaddrInet4).Port}).String()
	for range 8 {
		c, err := net.DialTimeout("tcp", address, 100*time.Millisecond)
		if err != nil {
			return address
		}
		t.Cleanup(func() { _ = c.Close() })
	}
	t.Fatal("the listener's backlog did not fill up")
	return ""
}

func TestTimeoutAppliesToDroppedConnections(t *testing.T) {
	t.Parallel()
	wantTimeouts(t, fullListener(t))
}
