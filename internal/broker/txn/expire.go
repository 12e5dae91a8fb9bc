package txn

import (
	"math"
	"slices"
	"time"
)

// abortTimedOut runs every Config.TimeoutCheck and aborts transactions that have exceeded their timeout. If a
// transaction stayed open, consumers with isolation.level=read_committed could not read past it.
func (m *Machine) abortTimedOut() {
	due := func(t *transaction, now int64) bool {
		return t.timedOut(now) || t.state == ongoing && m.predatesRestore(t)
	}
	m.periodically(m.config.TimeoutCheck, due, func(d *decision, id string) {
		if !exhausted(m.ids[id].producer.Epoch) {
			m.change(d, id, m.ids[id].fence(-1, m.now()))
			return
		}
		m.producers.Next(func(newID int64, err error) {
			if err != nil {
				return // the next check tries again
			}
			m.host.After(0, func(d *decision) {
				if t := m.ids[id]; t != nil && due(t, m.now()) {
					m.change(d, id, t.fence(newID, m.now()))
				}
			})
		})
	})
}

// removeUnused runs every Config.ExpirationCheck and removes transactional ids that have not been used for
// Config.Expiration.
func (m *Machine) removeUnused() {
	unused := func(t *transaction, now int64) bool { return t.unusedSince(now - m.config.Expiration.Milliseconds()) }
	m.periodically(m.config.ExpirationCheck, unused, func(d *decision, id string) { d.Append(Record{id: id}) })
}

// maxPerDecision limits how many transactional ids a periodic check changes in one decision (one step of the state
// machine). Requests have to wait while a decision runs, so it must be short.
const maxPerDecision = 500

// periodically calls change, once per interval, on each transactional id that the due predicate selects. The predicate
// receives the current time in Unix milliseconds.
func (m *Machine) periodically(interval time.Duration, due func(t *transaction, now int64) bool, change func(d *decision, id string)) {
	m.host.After(interval, func(*decision) {
		m.periodically(interval, due, change)
		var ids []string
		for id, t := range m.ids { // any order
			if due(t, m.now()) {
				ids = append(ids, id)
			}
		}
		slices.Sort(ids)
		for some := range slices.Chunk(ids, maxPerDecision) {
			m.host.After(0, func(d *decision) {
				for _, id := range some {
					if t := m.ids[id]; t != nil && due(t, m.now()) {
						change(d, id)
						d.EndBatch() // one batch per id, because a single record may be as large as a batch can be
					}
				}
			})
		}
	})
}

// neverTimesOut is the timeout of clients that use two-phase commit (KIP-939).
const neverTimesOut = math.MaxInt32

// timedOut reports whether the transaction has been open for longer than its timeout.
func (t *transaction) timedOut(now int64) bool {
	return t.state == ongoing && t.timeout != neverTimesOut && t.started+int64(t.timeout) < now
}

// unusedSince reports whether the transactional id has no transaction in progress and was last used at or before the
// given time.
func (t *transaction) unusedSince(ms int64) bool {
	return t.state != ongoing && !t.state.prepared() && t.updated <= ms
}
