package host

// A node without data has to tell the first node so, or that one could never be sure that there is no cluster (see
// founding.go). But such a node has no server yet, and a secure one has no certificate. A lobby accepts connections in
// the meantime. It answers greetings, without TLS. It closes connections that begin with TLS, so that joining nodes go
// on to their next seed, and keeps all others, unread, for the server.

import (
	"encoding/binary"
	"net"
	"path"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// maxWaiting is the number of connections that a lobby keeps. It closes the oldest first.
	maxWaiting = 128
	// maxGreeting is more than the size of a greeting, and greetingWait how long a lobby waits for one.
	maxGreeting  = 1024
	greetingWait = time.Second
)

// lobby is a listener whose Accept returns the connections that have waited in it, and then new ones.
type lobby struct {
	*net.TCPListener
	introduce func(dialled peer.Address) peer.Introduction
	workers   sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	waiting []*net.TCPConn
	ended   bool
}

// openLobbies puts a lobby on each socket, if the node has no data and is going to wait for other nodes. The returned
// function ends them all, and may be called again.
func (p *ports) openLobbies(c Config, l config.Layers) (end func()) {
	var all []*lobby
	introduce := func(dialled peer.Address) peer.Introduction {
		return peer.Introduction{Empty: true, ClusterName: c.ClusterName, Node: kafka.NoNode, HasAddress: node.Advertises(p.Endpoints, dialled)}
	}
	if len(l.List("join")) > 0 && isEmpty(c, l) {
		for i, socket := range p.sockets {
			one := &lobby{TCPListener: socket.(*net.TCPListener), introduce: introduce}
			one.workers.Go(one.run)
			p.sockets[i], all = one, append(all, one)
		}
	}
	return sync.OnceFunc(func() {
		for _, one := range all {
			one.end()
		}
	})
}

// isEmpty reports whether the node is known to have neither metadata nor logs.
func isEmpty(c Config, l config.Layers) bool {
	if formatted, err := node.Formatted(c.FS, c.Dir); formatted || err != nil {
		return false
	}
	more, err := setup.MoreDirs(l)
	if err != nil {
		return false
	}
	for _, dir := range append([]string{c.Dir}, more...) {
		if _, hasLogs, err := storage.ReadMeta(c.FS, path.Join(dir, "logs")); hasLogs || err != nil {
			return false
		}
	}
	return true
}

func (l *lobby) run() {
	for {
		conn, err := l.AcceptTCP()
		if err == nil {
			_ = conn.SetDeadline(time.Now().Add(greetingWait))
			l.keep(conn)
			l.workers.Go(func() { l.answer(conn) })
			continue
		}
		l.mu.Lock()
		ended := l.ended
		l.mu.Unlock()
		if ended {
			return
		}
		time.Sleep(acceptRetry) // the process may be out of file descriptors
	}
}

const acceptRetry = 50 * time.Millisecond

func (l *lobby) keep(conn *net.TCPConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == maxWaiting {
		_ = l.waiting[0].Close()
		l.waiting = l.waiting[1:]
	}
	l.waiting = append(l.waiting, conn)
}

// tlsHandshake is the first byte of a TLS connection.
const tlsHandshake = 22

// answer handles the first bytes of a connection.
func (l *lobby) answer(conn *net.TCPConn) {
	received := peek(conn)
	correlation, dialled, greets := parseGreeting(received)
	if usesTLS := len(received) > 0 && received[0] == tlsHandshake; !greets && !usesTLS {
		_ = conn.SetDeadline(time.Time{})
		return
	}
	l.mu.Lock()
	l.waiting = slices.DeleteFunc(l.waiting, func(other *net.TCPConn) bool { return other == conn })
	l.mu.Unlock()
	defer conn.Close()
	if !greets {
		return
	}
	_ = conn.SetDeadline(time.Now().Add(greetingWait))
	_, _ = conn.Read(received) // closing a socket with unread bytes would discard the response
	_, _ = conn.Write(wire.AppendResponse(nil, correlation, l.introduce(dialled).Response()))
}

// peek waits for the first bytes, and returns them without taking them from the socket. It returns none after an error.
func peek(conn *net.TCPConn) []byte {
	buffer, size := make([]byte, maxGreeting), 0
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Read(func(fd uintptr) bool {
			n, _, err := syscall.Recvfrom(int(fd), buffer, syscall.MSG_PEEK)
			size = max(n, 0)
			return err != syscall.EAGAIN
		})
	}
	return buffer[:size]
}

func parseGreeting(received []byte) (correlation int32, dialled peer.Address, ok bool) {
	const prefix = 4
	if len(received) < prefix || int(binary.BigEndian.Uint32(received)) != len(received)-prefix {
		return 0, dialled, false
	}
	h, err := wire.ParseHeader(received[prefix:])
	if err != nil || h.Key != wire.KeyAPIVersions {
		return 0, dialled, false
	}
	request, err := wire.Decode(h.Key, h.Version, h.Body)
	if err != nil {
		return 0, dialled, false
	}
	dialled, ok = peer.Greeted(request.(*kmsg.ApiVersionsRequest))
	return h.Correlation, dialled, ok
}

// end stops answering. Accept may be called afterwards.
func (l *lobby) end() {
	l.mu.Lock()
	l.ended = true
	for _, conn := range l.waiting {
		_ = conn.SetReadDeadline(time.Now()) // ends peek
	}
	l.mu.Unlock()
	_ = l.SetDeadline(time.Now())
	l.workers.Wait()
	_ = l.SetDeadline(time.Time{})
	for _, conn := range l.waiting {
		_ = conn.SetDeadline(time.Time{})
	}
}

// Accept implements net.Listener.
func (l *lobby) Accept() (net.Conn, error) {
	l.mu.Lock()
	if len(l.waiting) == 0 {
		l.mu.Unlock()
		return l.TCPListener.Accept()
	}
	defer l.mu.Unlock()
	conn := l.waiting[0]
	l.waiting = l.waiting[1:]
	return conn, nil
}

// Close implements net.Listener.
func (l *lobby) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.waiting {
		_ = conn.Close()
	}
	l.waiting = nil
	return l.TCPListener.Close()
}
