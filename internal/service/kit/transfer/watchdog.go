package transfer

import (
	"sync"
	"time"
)

// queueInterval is how often a wait looks at the kernel's queue, while that holds its request.
const queueInterval = 50 * time.Millisecond

// watchdog interrupts a wait in which nothing moves. It serves one wait after the other.
type watchdog struct {
	meter       *Meter
	setDeadline func(time.Time) error // a time in the past interrupts the wait
	onDelivery  func()                // optional; called with mu held when the peer has taken more of the request
	isWrite     bool                  // the request has no known end

	mu     sync.Mutex // never held during I/O; taken before Meter.mu
	socket *socket    // nil while there is no connection
	timer  *time.Timer
	wait
}

// wait is the time from one deadline to the next, in which the client reads or writes one message.
type wait struct {
	limit     time.Duration // 0 without a deadline
	due       time.Time
	movedAt   time.Time     // zero unless a message is under way
	credit    time.Duration // what the message has added to the meter
	isArrival bool          // a part of the response has arrived

	// These are positions in the written bytes: where the request ends, and what the peer had at the last look.
	requestEnd, delivered int64
	hasLooked             bool
}

// begin ends the wait, and begins the next if the deadline is in the future.
func (w *watchdog) begin(deadline time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.end()
	limit := time.Until(deadline)
	if limit <= 0 {
		return w.setDeadline(deadline)
	}
	w.arm(limit)
	return w.setDeadline(time.Time{})
}

// arm starts the limit. The request is what has been written so far.
func (w *watchdog) arm(limit time.Duration) {
	w.limit, w.due = limit, time.Now().Add(limit)
	if w.socket != nil {
		w.requestEnd = w.socket.written.Load()
	}
	if w.timer == nil {
		w.timer = time.AfterFunc(limit, w.check)
	}
	w.timer.Reset(min(limit, queueInterval))
}

func (w *watchdog) end() {
	if w.timer != nil {
		w.timer.Stop()
	}
	if w.isArrival {
		w.meter.arrivals.Add(-1)
	}
	w.wait = wait{}
}

// follow names the connection that carries the request, for a wait that has begun before there was one.
func (w *watchdog) follow(s *socket) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.socket, w.hasLooked = s, false
}

// extend notes that the request has grown during the wait for its response. It does nothing outside a wait.
func (w *watchdog) extend() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.limit > 0 {
		w.arm(w.limit)
	}
}

// sent notes that the kernel has taken more of the request.
func (w *watchdog) sent() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advance()
}

// received notes that more of the response has arrived.
func (w *watchdog) received() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.meter.hear()
	w.advance()
	if w.limit > 0 && !w.isArrival {
		w.isArrival = true
		w.meter.arrivals.Add(1)
	}
}

// abandon takes back the time of a message that has failed, because work that starts over is no progress.
func (w *watchdog) abandon() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.meter.busy.Add(-int64(w.credit))
	w.credit = 0
}

// advance notes that the wait's message has moved.
func (w *watchdog) advance() {
	if w.limit == 0 {
		return
	}
	now := time.Now()
	if !w.movedAt.IsZero() {
		w.credit += w.meter.add(w.movedAt, now)
	}
	w.movedAt, w.due = now, now.Add(w.limit)
}

// check interrupts a wait that has reached its limit, or schedules the next check.
func (w *watchdog) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.limit == 0 {
		return
	}
	isSending := w.followRequest()
	switch left := time.Until(w.due); {
	case left <= 0:
		_ = w.setDeadline(w.due) // it fails only if the connection is closed
	case isSending:
		w.timer.Reset(min(left, queueInterval))
	default:
		w.timer.Reset(left)
	}
}

// followRequest advances the wait if the peer has acknowledged more of its request. It reports whether more is to come.
func (w *watchdog) followRequest() (isSending bool) {
	wasDelivered := !w.isWrite && (w.isArrival || w.hasLooked && w.delivered >= w.requestEnd)
	if w.socket == nil || wasDelivered {
		return false
	}
	delivered, isKnown := w.socket.delivered()
	if !isKnown {
		return false
	}
	if w.hasLooked && delivered > w.delivered {
		w.meter.hear()
		w.advance()
		if w.onDelivery != nil {
			w.onDelivery()
		}
	}
	w.delivered, w.hasLooked = delivered, true
	if w.isWrite || delivered < w.requestEnd {
		return true
	}
	w.movedAt = time.Time{} // the time that the peer takes is no transfer
	return false
}
