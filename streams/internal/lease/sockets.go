package lease

import (
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ClientOptions tie a client to the lease.
func (l *Lease) ClientOptions() []kgo.Opt {
	return []kgo.Opt{kgo.WithContext(l.ctx), kgo.WithHooks(&l.sockets)}
}

// sockets follows the connections of a client. It is a hook, so an application keeps its own dialer.
//
// After a usual close, the kernel goes on sending for minutes, and delivers the rows when a cut heals. So each connection is
// set to drop its data when it closes, also if the client gives up on it or the process dies.
type sockets struct {
	mu      sync.Mutex
	open    map[string]net.Conn // by both addresses, because a dialer's own type of connection need not be comparable
	isReset bool
}

func addressesOf(conn net.Conn) string { return fmt.Sprint(conn.LocalAddr(), conn.RemoteAddr()) }

// transportOf returns the connection under any TLS.
func transportOf(conn net.Conn) net.Conn {
	for {
		layered, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			return conn
		}
		conn = layered.NetConn()
	}
}

func (s *sockets) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, conn net.Conn, err error) {
	if err != nil {
		return
	}
	transport := transportOf(conn)
	if tcp, ok := transport.(interface{ SetLinger(seconds int) error }); ok {
		_ = tcp.SetLinger(0) // it fails only if the connection is closed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isReset {
		_ = transport.Close()
		return
	}
	if s.open == nil {
		s.open = map[string]net.Conn{}
	}
	s.open[addressesOf(conn)] = transport
}

func (s *sockets) OnBrokerDisconnect(_ kgo.BrokerMetadata, conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, addressesOf(conn))
}

func (s *sockets) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isReset = true
	for _, conn := range s.open {
		_ = conn.Close()
	}
	clear(s.open)
}
