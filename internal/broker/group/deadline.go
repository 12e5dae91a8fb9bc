package group

import "time"

// deadline is a timer that calls a state machine function when it expires. It is meant for deadlines that are usually
// extended before they expire, such as a member's session timeout. Extending a deadline only stores the new time,
// because resetting a timer on every heartbeat would be expensive. If the underlying timer fires before the new time,
// it is restarted.
type deadline struct {
	at, timerAt time.Time
	stopTimer   func()
}

// set moves the deadline to the current time plus d. When the deadline is reached, the timer calls expire, unless set
// or clear is called first. All calls for one deadline must pass the same expire function, because a timer that is
// already running keeps the function that it was started with.
func (t *deadline) set(h host, d time.Duration, expire func(*decision)) {
	t.at = h.Now().Add(d)
	if t.stopTimer == nil || t.at.Before(t.timerAt) {
		t.clear()
		t.startTimer(h, expire)
	}
}

func (t *deadline) startTimer(h host, expire func(*decision)) {
	t.timerAt = t.at
	t.stopTimer = h.After(t.at.Sub(h.Now()), func(d *decision) {
		t.stopTimer = nil
		if h.Now().Before(t.at) {
			t.startTimer(h, expire)
			return
		}
		expire(d)
	})
}

// isSet reports whether the deadline has yet to expire.
func (t *deadline) isSet() bool { return t.stopTimer != nil }

func (t *deadline) clear() {
	if t.stopTimer != nil {
		t.stopTimer()
		t.stopTimer = nil
	}
}
