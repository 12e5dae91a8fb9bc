package relay

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// thinBuffer keeps the relay's kernel from acknowledging much that has not crossed the line. As on a real one, an
	// upload then waits in the client's own socket.
	thinBuffer = 64 << 10
	// thinTurn is how many bytes a connection sends before the next one has its turn.
	thinTurn = 4 << 10
	// queueTime is the length of the queue before the line, which all connections share, as in a router.
	queueTime = 100 * time.Millisecond
)

// SetBandwidth limits the bytes per second in each direction, for all connections together. 0 ends the limit. With a
// limit, a new connection also costs a round trip.
func (r *Relay) SetBandwidth(bytesPerSecond int64) {
	r.up.rate.Store(bytesPerSecond)
	r.down.rate.Store(bytesPerSecond)
}

// Bytes counts what clients and the server have sent.
func (r *Relay) Bytes() (up, down int64) { return r.up.bytes.Load(), r.down.bytes.Load() }

// line is one direction of a relay.
type line struct {
	rate, bytes atomic.Int64

	mu     sync.Mutex
	freeAt time.Time
}

func (l *line) turnSize(unlimited int) int {
	if l.rate.Load() > 0 {
		return thinTurn
	}
	return unlimited
}

// reserve queues n bytes, and returns when the last of them will have been sent.
func (l *line) reserve(n int) time.Time {
	l.bytes.Add(int64(n))
	now, rate := time.Now(), l.rate.Load()
	if rate == 0 {
		return now
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.freeAt.Before(now) {
		l.freeAt = now
	}
	l.freeAt = l.freeAt.Add(time.Duration(n) * time.Second / time.Duration(rate))
	return l.freeAt
}
