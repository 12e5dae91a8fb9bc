package member

import (
	"time"
)

// Deadline is a timer that calls a state machine function when it expires. It is meant for deadlines that are usually
// extended before they expire, such as a member's session timeout. Extending a deadline only stores the new time,
// because resetting a timer on every heartbeat would be expensive. If the underlying timer fires before the new time,
// it is restarted.
type Deadline struct {
	at, timerAt time.Time
	stopTimer   func()
}

// Set moves the deadline to the current time plus d. When the deadline is reached, the timer calls expire, unless Set
// or Clear is called first. All calls for one deadline must pass the same expire function, because a timer that is
// already running keeps the function that it was started with.
func (t *Deadline) Set(h Host, d time.Duration, expire func(*Decision)) {
	t.at = h.Now().Add(d)
	if t.stopTimer == nil || t.at.Before(t.timerAt) {
		t.Clear()
		t.startTimer(h, expire)
	}
}

func (t *Deadline) startTimer(h Host, expire func(*Decision)) {
	t.timerAt = t.at
	t.stopTimer = h.After(t.at.Sub(h.Now()), func(d *Decision) {
		t.stopTimer = nil
		if h.Now().Before(t.at) {
			t.startTimer(h, expire)
			return
		}
		expire(d)
	})
}

// IsSet reports whether the deadline has yet to expire.
func (t *Deadline) IsSet() bool { return t.stopTimer != nil }

// Clear stops the timer.
func (t *Deadline) Clear() {
	if t.stopTimer != nil {
		t.stopTimer()
		t.stopTimer = nil
	}
}

// Timers are the deadlines of a member.
type Timers struct {
	Session    Deadline // removes a member that stops sending heartbeats
	revocation Deadline // removes a member that does not give up its partitions in time
	Rejoin     Deadline // removes a classic member that does not send its next JoinGroup or SyncGroup in time
}

// LimitRevocation starts the rebalance timeout if the member has to give up partitions, and stops it otherwise.
func (t *Timers) LimitRevocation(h Host, state State, timeoutMs int32, expire func(*Decision)) {
	if state == Unrevoked {
		t.revocation.Set(h, Milliseconds(timeoutMs), expire)
	} else {
		t.revocation.Clear()
	}
}

// Stop clears all deadlines.
func (t *Timers) Stop() {
	t.Session.Clear()
	t.revocation.Clear()
	t.Rejoin.Clear()
}
