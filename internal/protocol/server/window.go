package server

// A container's memory limit includes the kernel's socket buffers, and the kernel cannot reclaim those. By default, each
// connection may hold 128 KiB of unread input, and megabytes once it has been fast. When the server makes a thousand producers
// wait, that alone can get the node killed. One small size for all would be safe, but a connection carries at most one buffer per
// round trip, so it would cripple high-latency links.
//
// In a container, the server therefore sizes the receive buffers itself. Each starts at minReceiveBuffer. If a connection reads
// half of its buffer within a few round trips, the buffer limits it, and the server enlarges it from the pool Config.SocketBuffers.
//
// TCP cannot take back a window. If the server makes a buffer smaller, the client's next burst overflows it, and waits for a
// retransmission. So when the pool is exhausted, a connection makes do with the buffer that it has, and bursts take nothing from each
// other. But idle connections must not keep the pool for ever. Once a buffer has limited its connection for longer than such a
// retransmission takes, and without a pause, the connection gets what it needs from those that have been silent for longest. If the
// server still spends most of its time waiting for a connection whose buffer cannot grow, it reports that.
//
// For sending, the server limits only the bytes that the kernel has not sent yet, which does not limit those in flight. See unread.go.

import (
	"cmp"
	"context"
	"net"
	"slices"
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
	// A buffer is unused after minUnused without such a rate, and idle after idleTimeout without any input.
	minUnused, idleTimeout = 100 * time.Millisecond, time.Second
	// retransmissionTimeout is the least that Linux waits before it repeats a lost segment.
	retransmissionTimeout = 200 * time.Millisecond
	// reclaimInterval is the least time between two searches for unused buffers.
	reclaimInterval = 20 * time.Millisecond
	// roundTripInterval is the least time between two measurements of a round trip.
	roundTripInterval = time.Second
	// starvedTime is how long a buffer must have limited its connection before the server reports it.
	starvedTime = time.Second
)

// windows manages the receive buffers of a server's connections.
type windows struct {
	pool  *memory.Pool
	share *memory.Share // of Config.BusyClients, for the same bytes
	stats *Stats
	// unsentLimit is the kernel's limit on a socket's unsent bytes. While it is 0, the kernel sizes all buffers.
	unsentLimit atomic.Int64

	mu        sync.Mutex
	enlarged  map[*window]struct{}
	reclaimed time.Time
}

// window is the receive buffer of one connection.
type window struct {
	socket syscall.RawConn // nil if the kernel sizes the buffer
	size   atomic.Int64    // changed under windows.mu
	held   *atomic.Int64   // the connection's account
	// When the buffer begins to count as unused, and when input last arrived, in Unix nanoseconds.
	usedUntil, lastInput atomic.Int64

	// Used by the reading goroutine only.
	isThrottled bool          // a quota limits the connection, so a larger buffer would only hold its backlog
	received    int64         // bytes since reviewedAt
	waited      time.Duration // for the client, since reviewedAt
	reviewedAt  time.Time
	roundTrip   time.Duration
	measuredAt  time.Time
	limited     time.Duration // how long the buffer has limited the connection since it was last unused
	starved     time.Duration // how long the buffer has limited the connection since it last grew
	maxSize     int64         // the kernel's own limit, once the buffer has reached it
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
	s.windows.unsentLimit.Store(unsent)
	return nil
}

// open takes over the receive buffer of a new connection, if sockets are bounded.
func (ws *windows) open(w *window, nc net.Conn, held *atomic.Int64) {
	if ws.unsentLimit.Load() == 0 || ws.pool.Limit() == 0 {
		return
	}
	if socket := socketOf(nc); socket != nil && fixReceiveBuffer(socket) == nil {
		w.socket, w.held = socket, held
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

// received is called after each read. It reports whether the buffer limits the connection and cannot grow.
func (ws *windows) received(w *window, bytes int, now time.Time) (isDenied bool) {
	if w.socket == nil {
		return false
	}
	w.lastInput.Store(now.UnixNano())
	size := w.size.Load()
	if w.received += int64(bytes); w.received < size/2 {
		return false
	}
	if now.Sub(w.measuredAt) > roundTripInterval {
		w.roundTrip, w.measuredAt = roundTrip(w.socket), now
	}
	trip := max(w.roundTrip, minRoundTrip)
	elapsed, waited := now.Sub(w.reviewedAt), w.waited
	w.received, w.waited, w.reviewedAt = 0, 0, now
	if w.isUnused(now) {
		w.limited = 0
	}
	if elapsed < usefulTrips*trip {
		w.usedUntil.Store(now.Add(max(usefulTrips*trip, minUnused)).UnixNano())
	}
	if elapsed >= limitingTrips*trip || size == w.maxSize || w.isThrottled {
		return false
	}
	w.limited += elapsed
	if ws.enlarge(w, now) {
		w.starved = 0
		return false
	}
	// If input is always waiting, it is this node that limits the connection.
	if waitsForNetwork := waited >= elapsed/2 && elapsed < limitingTrips*w.roundTrip; !waitsForNetwork {
		return false
	}
	ws.stats.Starved.Add(1)
	if w.starved += elapsed; w.starved >= starvedTime {
		w.starved = 0
		ws.stats.LastStarved.Store(now.Unix())
	}
	return true
}

// enlarge reports false if the pool has no room.
func (ws *windows) enlarge(w *window, now time.Time) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	before := w.size.Load()
	mayReclaim := w.limited >= retransmissionTimeout && now.Sub(ws.reclaimed) > reclaimInterval
	if mayReclaim && ws.affordable(w) == 0 {
		ws.reclaimed = now
		ws.reclaim(2*windowGrowth*before, func(other *window) bool {
			return other.isIdle(now) || other.isUnused(now) && other.size.Load() > before
		})
	}
	size := ws.affordable(w)
	if size == 0 {
		return false
	}
	after := max(enlargeReceiveBuffer(w.socket, size), before)
	if after == before {
		w.maxSize = before
	}
	ws.resized(w, after)
	return true
}

// percentAt returns how much of the pool connections with a round trip may fill. A buffer that is full of input cannot be taken back,
// so nearby clients leave some for those to which a small buffer costs more.
func percentAt(roundTrip time.Duration) int64 {
	switch {
	case roundTrip < time.Millisecond:
		return 50
	case roundTrip < 5*time.Millisecond:
		return 75
	}
	return 100
}

// affordable returns the next size of a buffer, or 0. A connection leaves as much free as it takes, so that the next one finds room.
// The caller holds mu.
func (ws *windows) affordable(w *window) int64 {
	size, limit := w.size.Load(), ws.pool.Limit()
	if limit == 0 { // the container's limit has been lifted
		return windowGrowth * size
	}
	if ws.share.IsFull() {
		return 0
	}
	limit = limit / 100 * percentAt(w.roundTrip)
	for next := windowGrowth * size; next > size; next /= 2 {
		if left := limit - ws.pool.Used() - (next - size); left >= next {
			return next
		}
	}
	return 0
}

// relieve frees about the given bytes for other uses.
func (ws *windows) relieve(bytes int64, now time.Time) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.reclaim(bytes, func(w *window) bool { return w.isIdle(now) })
}

// reclaim returns buffers to the minimum until it has freed the given bytes. The caller holds mu.
func (ws *windows) reclaim(bytes int64, mayShrink func(*window) bool) {
	var candidates []*window
	for w := range ws.enlarged { // any order
		if mayShrink(w) {
			candidates = append(candidates, w)
		}
	}
	slices.SortFunc(candidates, func(a, b *window) int { return cmp.Compare(a.lastInput.Load(), b.lastInput.Load()) })
	goal := ws.pool.Used() - bytes
	for _, w := range candidates {
		if ws.pool.Used() > goal && shrinkReceiveBuffer(w.socket) {
			ws.resized(w, minReceiveBuffer)
		}
	}
}

func (w *window) isUnused(now time.Time) bool { return now.UnixNano() > w.usedUntil.Load() }

func (w *window) isIdle(now time.Time) bool {
	return w.isUnused(now) && now.Sub(time.Unix(0, w.lastInput.Load())) > idleTimeout
}

// resized charges the pool for a buffer's new size. The caller holds mu.
func (ws *windows) resized(w *window, size int64) {
	change := size - w.size.Swap(size)
	ws.pool.Add(change)
	ws.share.Add(change)
	w.held.Add(change)
	if size > minReceiveBuffer {
		ws.enlarged[w] = struct{}{}
	} else {
		delete(ws.enlarged, w)
	}
}
