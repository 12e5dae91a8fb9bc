package txn

import (
	"math"
	"slices"
	"time"
)

// abortTimedOut runs every Config.TimeoutCheck and aborts transactions that have exceeded their timeout. If a
// transaction stayed open, consumers with isolation.level=read_committed could not read past it.
func (m *Machine) abortTimedOut() {
	due := func(id string, t *transaction, now int64) bool {
		return m.timedOut(id, t, now) || t.state == ongoing && m.predatesRestore(t)
	}
	m.periodically(m.config.TimeoutCheck, m.now, due, func(d *decision, id string) {
		if !exhausted(m.ids[id].producer.Epoch) {
			m.change(d, id, m.ids[id].fence(-1, m.now()))
			return
		}
		m.producers.Next(func(newID int64, err error) {
			if err != nil {
				return // the next check tries again
			}
			m.host.After(0, func(d *decision) {
				if t := m.ids[id]; t != nil && due(id, t, m.now()) {
					m.change(d, id, t.fence(newID, m.now()))
				}
			})
		})
	})
}

// removeUnused runs every Config.ExpirationCheck and removes transactional ids that have not been used for
// Config.Expiration.
func (m *Machine) removeUnused() {
	remove := func(d *decision, id string) { d.Append(Record{id: id}) }
	due := func(_ string, t *transaction, cutoff int64) bool { return t.unusedSince(cutoff) }
	m.periodically(m.config.ExpirationCheck, m.expiryCutoff, due, remove)
}

// expiryCutoff returns the time up to which a last use is too long ago.
func (m *Machine) expiryCutoff() int64 {
	expiration := m.config.Expiration.Milliseconds()
	if longest := m.config.LongestExpiration; longest != nil {
		expiration = longest()
	}
	return m.config.Clock.Confirmed(m.host.Now()) - expiration
}

// maxPerDecision limits how many transactional ids a periodic check changes in one decision (one step of the state
// machine). Requests have to wait while a decision runs, so it must be short.
const maxPerDecision = 500

// periodically calls change, once per interval, on each transactional id that the due predicate selects. The predicate
// receives the time that moment returns, in Unix milliseconds.
func (m *Machine) periodically(
	interval time.Duration, moment func() int64, due func(id string, t *transaction, ms int64) bool, change func(d *decision, id string),
) {
	m.host.After(interval, func(*decision) {
		m.periodically(interval, moment, due, change)
		ms := moment()
		var ids []string
		for id, t := range m.ids { // any order
			if due(id, t, ms) {
				ids = append(ids, id)
			}
		}
		slices.Sort(ids)
		for some := range slices.Chunk(ids, maxPerDecision) {
			m.host.After(0, func(d *decision) {
				for _, id := range some {
					if t := m.ids[id]; t != nil && due(id, t, ms) {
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

// timedOut reports whether a transaction has been open for longer than its timeout. The coordinator that has seen it begin
// goes by the monotonic clock, because it may have corrected its time since.
func (m *Machine) timedOut(id string, t *transaction, now int64) bool {
	age := now - t.started
	if opened, known := m.opened[id]; known {
		age = m.host.Now().Sub(opened).Milliseconds()
	}
	return t.state == ongoing && t.timeout != neverTimesOut && age > int64(t.timeout)
}

// unusedSince reports whether the transactional id has no transaction in progress and was last used at or before the
// given time.
func (t *transaction) unusedSince(ms int64) bool {
	return t.state != ongoing && !t.state.prepared() && t.updated <= ms
}
