package share

import "time"

// A record fails either because it is bad, or because the workers cannot process anything. A fixed redelivery delay suits
// only the second case: a bad record that waits keeps the window from moving, and soon stops all other records.
//
// So unless a group has chosen a delay, a failed record waits only until the workers show that they can process records.
// They show it by accepting one that was delivered after the failure. An earlier delivery proves nothing, because an
// outage may have begun since. To let the workers show it, the window has room for new records while any record waits.
//
// An outage may also affect only one kind of record. So the wait before the last attempt does not end just because others
// succeed. It ends early only if failures are rare, and the record is about to hold up the others. If many records fail,
// the partition rather stands still than gives up on them.

// firstBackoff is the wait after the second delivery. It quadruples with each further one, so that the default five
// deliveries span 80 seconds. The first retry does not wait, because most of them follow a worker's restart.
const firstBackoff = 4 * time.Second

// backsOff reports whether the group has left the redelivery delay to the broker.
func (s *Settings) backsOff() bool { return s.RedeliveryDelay < 0 }

// delay returns how long a record waits after the given number of deliveries. The delay grows with each delivery, up
// to MaxDelay. If RedeliveryDelay is greater than MaxDelay, the delay is always RedeliveryDelay.
func (s *Settings) delay(deliveries int16) time.Duration {
	d, factor := s.RedeliveryDelay, time.Duration(2)
	if s.backsOff() {
		d, factor, deliveries = min(firstBackoff, s.MaxDelay), 4, deliveries-1
	}
	if deliveries < 1 {
		return 0
	}
	for ; deliveries > 1 && d < s.MaxDelay; deliveries-- {
		d = min(factor*d, s.MaxDelay)
	}
	return d
}

// isWaiting reports whether records wait for a redelivery.
func (st *status) isWaiting() bool { return st.state == available && st.until != 0 }

// endBackoff ends the wait of the records that had failed by the time of a successful delivery, except for their last attempt.
func (w *window) endBackoff(s *Settings, delivered int64) {
	for i := range w.spans {
		if st := &w.spans[i].status; st.isWaiting() && st.since <= delivered && st.count < s.DeliveryLimit-1 {
			st.since, st.until = 0, 0
		}
	}
}

// failing returns the number of unfinished records that have failed before.
func (w *window) failing() (n int64) {
	for i := range w.spans {
		if s := &w.spans[i]; s.state == available && s.count > 0 || s.state == acquired && s.count > 1 {
			n += s.last - s.first + 1
		}
	}
	return n
}

const (
	// Failures are rare if at most one of this many records in the widest window fails.
	rareFailure = 100
	// With ordering by key, a record stops waiting once the group has accepted this many later ones for each that fails.
	acceptedPerFailure = 50
)

// backoffRoom returns by how many records the window may exceed its usual width: while a record waits, those that are done
// do not count. If failures are rare, it also ends each wait that would hold up other records. The window cannot grow beyond
// widest, so that is the wait of a record after which half as many are done. With ordering by key, it happens much sooner,
// because a record holds up those with its key.
func (w *window) backoffRoom(s *Settings, widest int64) int64 {
	var done, accepted int64
	waits, failing := false, w.failing()
	holdsUp := func() bool {
		if failing > max(widest/rareFailure, 1) {
			return false
		}
		// Offsets without a job, such as transaction markers, fill the window too, but do not show that the workers work.
		return done >= widest/2 && accepted >= widest/10 || s.KeyOrdering && accepted >= acceptedPerFailure*failing
	}
	for i := len(w.spans) - 1; i >= 0; i-- {
		sp := &w.spans[i]
		switch size := sp.last - sp.first + 1; {
		case sp.state == acknowledged:
			done, accepted = done+size, accepted+size
		case sp.state == archived:
			done += size
		case sp.isWaiting() && holdsUp():
			sp.since, sp.until = 0, 0
		case sp.isWaiting():
			waits = true
		}
	}
	if !waits {
		return 0
	}
	return done
}

// isBackingOff reports whether records wait under the default backoff. The partition then stays open without workers,
// because the stored state does not have the waits.
func (p *partition) isBackingOff() bool {
	return p.g.settings().backsOff() && p.window.nextDeadline() != 0
}
