package server

// A container's memory limit includes the kernel's socket buffers, and the kernel cannot reclaim those. By default, each
// connection may hold 128 KiB of unread input, and megabytes once it has been fast. When the server makes a thousand producers
// wait, that alone can get the node killed. One small size for all would be safe, but a connection carries at most one buffer per
// round trip, so it would cripple high-latency links.
//
// In a container, the server therefore sizes the receive buffers itself. Each starts at minReceiveBuffer. If a connection reads
// half of its buffer within a few round trips, the buffer limits it, and the server enlarges it from the pool Config.SocketBuffers.
// When the pool is exhausted, the buffers that have long been too large return to the minimum.
//
// Send buffers need no pool. The server limits only the bytes that the kernel has not sent yet, which does not limit those in flight.

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
)

const (
	minReceiveBuffer = 32 << 10
	// maxSegmentSize is that of a jumbo frame. Loopback's own segments are larger than minReceiveBuffer, and a sender that is used
	// to them would stall after its buffer has been made smaller.
	maxSegmentSize = 8960
	// A socket's unsent bytes are limited to 1/unsentShare of the pool, but to no less than minUnsent and no more than maxUnsent.
	unsentShare          = 1024
	minUnsent, maxUnsent = 32 << 10, 1 << 20

	// A buffer limits its connection if half of it arrives within limitingTrips round trips. It is in use if that takes at most
	// usefulTrips.
	limitingTrips, usefulTrips = 3, 24
	// windowGrowth is higher than the growth of the sender's congestion window, which doubles with each round trip.
	windowGrowth = 4
	// minRoundTrip stands for the time that the two programs take to react, where the network takes less.
	minRoundTrip = 250 * time.Microsecond
	// Connections with a round trip below highLatency may fill only nearbyPercent of the pool, because a small buffer costs them less.
	highLatency   = 5 * time.Millisecond
	nearbyPercent = 50
	// unusedTimeout is how long a connection keeps a buffer that it does not use, if others need the memory.
	unusedTimeout = 30 * time.Second
	// windowInterval is the least time between two measurements of a round trip, and between two searches for unused buffers.
	windowInterval = time.Second
)

// windows manages the receive buffers of a server's connections.
type windows struct {
	pool    *memory.Pool
	bounded atomic.Bool // the listeners give new connections the minimum

	mu        sync.Mutex
	enlarged  map[*window]struct{}
	reclaimed time.Time
}

// window is the receive buffer of one connection.
type window struct {
	socket syscall.RawConn // nil if the kernel sizes the buffer
	size   atomic.Int64    // changed under windows.mu
	usedAt atomic.Int64    // Unix nanoseconds

	// Used by the reading goroutine only.
	received   int64 // bytes since reviewedAt
	reviewedAt time.Time
	roundTrip  time.Duration
	measuredAt time.Time
	maxSize    int64 // the kernel's own limit, once the buffer has reached it
}

// Listen opens a TCP port whose sockets BoundSockets can limit. Go would use Multipath TCP, which lacks the options for that.
func Listen(address string) (*net.TCPListener, error) {
	var config net.ListenConfig
	config.SetMultipathTCP(false)
	listener, err := config.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, err
	}
	return listener.(*net.TCPListener), nil
}

// BoundSockets makes the server limit the kernel's buffers for the connections that the listeners accept from now on. It may be
// called again after the limit of Config.SocketBuffers has changed. After an error, the kernel sizes the receive buffers.
func (s *Server) BoundSockets(listeners ...syscall.Conn) error {
	unsent := min(max(s.windows.pool.Limit()/unsentShare, minUnsent), maxUnsent)
	for _, l := range listeners {
		socket, err := l.SyscallConn()
		if err != nil {
			return err
		}
		if err := boundListener(socket, int(unsent)); err != nil {
			return err
		}
	}
	s.windows.bounded.Store(true)
	return nil
}

// socketOf returns the socket underneath a connection, or nil if it has none.
func socketOf(nc net.Conn) syscall.RawConn {
	for {
		wrapper, ok := nc.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		nc = wrapper.NetConn()
	}
	if socket, ok := nc.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// open takes over the receive buffer of a new connection, if sockets are bounded.
func (ws *windows) open(w *window, nc net.Conn) {
	if !ws.bounded.Load() || ws.pool.Limit() == 0 {
		return
	}
	if socket := socketOf(nc); socket != nil && fixReceiveBuffer(socket) == nil {
		w.socket = socket
		w.size.Store(minReceiveBuffer)
	}
}

func (ws *windows) close(w *window) {
	if w.size.Load() > minReceiveBuffer {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		ws.resized(w, minReceiveBuffer)
	}
}

// received is called after each read. It reports whether a high-latency connection needs a larger buffer than it can get.
func (ws *windows) received(w *window, bytes int) (starved bool) {
	if w.socket == nil {
		return false
	}
	size := w.size.Load()
	if w.received += int64(bytes); w.received < size/2 {
		return false
	}
	now := time.Now()
	if now.Sub(w.measuredAt) > windowInterval {
		w.roundTrip, w.measuredAt = max(roundTrip(w.socket), minRoundTrip), now
	}
	trips := now.Sub(w.reviewedAt) / w.roundTrip
	w.received, w.reviewedAt = 0, now
	if trips < usefulTrips {
		w.usedAt.Store(now.UnixNano())
	}
	if trips >= limitingTrips || size == w.maxSize {
		return false
	}
	return !ws.enlarge(w, now) && w.roundTrip >= highLatency
}

// enlarge reports false if the pool has no room.
func (ws *windows) enlarge(w *window, now time.Time) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	size := ws.affordable(w)
	if size == 0 && now.Sub(ws.reclaimed) > windowInterval {
		ws.reclaim(now)
		size = ws.affordable(w)
	}
	if size == 0 {
		return false
	}
	before := w.size.Load()
	after := max(enlargeReceiveBuffer(w.socket, size), before)
	if after == before {
		w.maxSize = before
	}
	ws.resized(w, after)
	return true
}

// affordable returns the next size of a buffer, or 0. A connection leaves as much free as it takes, so that the next one finds room.
// The caller holds mu.
func (ws *windows) affordable(w *window) int64 {
	size, limit := w.size.Load(), ws.pool.Limit()
	if limit == 0 { // the container's limit has been lifted
		return windowGrowth * size
	}
	if w.roundTrip < highLatency {
		limit = limit / 100 * nearbyPercent
	}
	for next := windowGrowth * size; next > size; next /= 2 {
		if left := limit - ws.pool.Used() - (next - size); left >= next {
			return next
		}
	}
	return 0
}

// reclaim returns the unused buffers to the minimum. The caller holds mu.
func (ws *windows) reclaim(now time.Time) {
	ws.reclaimed = now
	for w := range ws.enlarged { // any order
		isUnused := now.Sub(time.Unix(0, w.usedAt.Load())) > unusedTimeout
		if isUnused && shrinkReceiveBuffer(w.socket) {
			ws.resized(w, minReceiveBuffer)
		}
	}
}

// resized charges the pool for a buffer's new size. The caller holds mu.
func (ws *windows) resized(w *window, size int64) {
	ws.pool.Add(size - w.size.Swap(size))
	if size > minReceiveBuffer {
		ws.enlarged[w] = struct{}{}
	} else {
		delete(ws.enlarged, w)
	}
}
