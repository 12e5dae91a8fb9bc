package txn

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Machine is the state of one partition of __transaction_state: its transactional ids. The state changes only in
// Replay, except for each transaction's lastEpoch field, which is not in the log.
type Machine struct {
	config    Config
	host      host
	markers   *markers
	producers *ProducerIDs
	ids       map[string]*transaction
	began     map[string]int64     // Trash.Version at the beginning of the open transactions, where that is known and not 0
	opened    map[string]time.Time // when the open transactions began, if that was under this coordinator; see timedOut

	closed atomic.Bool
	used   atomic.Int64 // bytes charged to config.Memory; may be read from any goroutine
	listed atomic.Int64 // estimated size of the ids in a ListTransactions response; may be read from any goroutine
}

// host provides time and timers.
type host = statemachine.Host[Record]

// decision collects the records that one request or timer writes, and the callbacks to run once they are committed.
type decision = statemachine.Decision[Record]

func newMachine(config Config, markers *markers, producers *ProducerIDs, h host) *Machine {
	return &Machine{config: config, markers: markers, producers: producers, host: h, ids: map[string]*transaction{},
		began: map[string]int64{}, opened: map[string]time.Time{}}
}

// Replay applies a record.
func (m *Machine) Replay(_ int64, r Record) {
	old := m.ids[r.id]
	m.count(r.id, old, -1)
	m.count(r.id, r.state, 1)
	if r.state == nil || len(r.state.partitions) == 0 {
		delete(m.began, r.id)
	}
	if r.state == nil || r.state.state != ongoing {
		delete(m.opened, r.id)
	}
	if r.state == nil {
		delete(m.ids, r.id)
		return
	}
	if old != nil {
		r.state.lastEpoch = old.lastEpoch
	}
	m.ids[r.id] = r.state
}

// Lead starts the timers and resumes sending the markers of prepared transactions.
func (m *Machine) Lead() {
	m.abortTimedOut()
	m.removeUnused()
	// Build the list now, not in the callback below. Requests may be handled before the callback runs, and they call
	// finish for the transactions that they end. If such a transaction were also in the list, its markers would be sent
	// twice, and the duplicates could end the producer's next transaction.
	prepared := slices.DeleteFunc(slices.Sorted(maps.Keys(m.ids)), func(id string) bool { return !m.ids[id].state.prepared() })
	m.host.After(0, func(d *decision) {
		for _, id := range prepared {
			m.finish(d, id)
		}
	})
}

// Close stops sending markers. The next coordinator sends the remaining ones.
func (m *Machine) Close() {
	m.closed.Store(true)
	m.use(-m.used.Load())
}

// predatesRestore reports whether a transactional id's producer may have written records that a restore has lost. It must
// not commit the rest of their transaction.
func (m *Machine) predatesRestore(t *transaction) bool {
	return m.config.FirstProducerID != nil && t.producer.ID < m.config.FirstProducerID()
}

func (m *Machine) now() int64 { return m.config.Clock.Stamp(m.host.Now()) }

// change writes the next state of a transactional id. If that state decides the outcome of a transaction, change also
// calls finish. It does nothing if next is nil.
func (m *Machine) change(d *decision, id string, next *transaction) {
	if next == nil {
		return
	}
	if old := m.ids[id]; old != nil {
		// Records do not contain lastEpoch, so Replay copies it from the previous state. Store the new value there for
		// Replay to find.
		previous := *old
		previous.lastEpoch = next.lastEpoch
		m.ids[id] = &previous
	}
	d.Append(Record{id, next})
	if next.state.prepared() {
		m.finish(d, id)
	}
}

// commitRetryDelay is how long the coordinator waits before it checks again whether an outcome is committed.
const commitRetryDelay = 100 * time.Millisecond

// finish completes a prepared transaction: once the outcome is committed, it sends the markers to all partitions. The
// markers must not be sent any earlier: an uncommitted outcome can still be lost, and the next coordinator might decide
// differently.
func (m *Machine) finish(d *decision, id string) {
	d.Answer(func(err error) {
		t := m.ids[id]
		switch {
		case m.closed.Load() || t == nil || !t.state.prepared():
		case err != nil: // the commit is taking longer than commitTimeout
			m.host.After(commitRetryDelay, func(d *decision) { m.finish(d, id) })
		default:
			m.markers.send(&ending{
				id: id, producer: t.producer, commit: t.state == prepareCommit, version: t.version,
				coordinatorEpoch: m.host.Epoch(), cancelled: &m.closed,
				written: func() { m.host.After(0, func(d *decision) { m.settle(d, id) }) },
				confirm: func(done func(error)) { m.host.After(0, func(d *decision) { m.confirm(d, id, done) }) },
			}, t.partitions)
		}
	})
}

// confirm checks that this node is still the coordinator, by writing the state of a prepared transaction again. The
// write fails if another node has become the coordinator.
func (m *Machine) confirm(d *decision, id string, done func(error)) {
	d.Append(Record{id, m.ids[id].repeat(m.now())})
	d.Answer(done)
}

// complete ends a prepared transaction once its marker has been written to all partitions.
func (m *Machine) complete(d *decision, id string) {
	if t := m.ids[id]; t != nil && t.state.prepared() {
		m.change(d, id, t.complete(m.now()))
	}
}

// initProducer handles an InitProducerId request and returns the producer id and epoch for the client. newID is a
// freshly allocated producer id.
func (m *Machine) initProducer(d *decision, id string, given kafka.Producer, newID int64, timeout int32) (kafka.Producer, kafka.ErrorCode) {
	t := m.ids[id]
	if t == nil {
		if !m.hasMemory(maxForIDs) {
			return kafka.NoProducer, kafka.PolicyViolation
		}
		t = newTransaction(newID)
	} else if m.predatesRestore(t) && t.state != ongoing && !t.state.prepared() {
		t = newTransaction(newID)
	}
	next, code := t.initProducer(given, newID, timeout, m.now())
	m.change(d, id, next)
	if code != kafka.None {
		return kafka.NoProducer, code
	}
	return next.producer, kafka.None
}

// add adds partitions to a transaction, or only verifies that they are in it. It returns an error for each partition.
func (m *Machine) add(d *decision, a *addition) []kafka.ErrorCode {
	t := m.ids[a.id]
	switch {
	case t == nil:
		return a.all(kafka.InvalidProducerIDMapping)
	case m.predatesRestore(t):
		return a.all(kafka.ProducerFenced)
	case a.verifyOnly:
		codes := make([]kafka.ErrorCode, len(a.partitions))
		for i, tp := range a.partitions {
			codes[i] = t.verify(a.producer, tp)
		}
		return codes
	}
	next, code := t.add(a.producer, a.partitions, a.version, m.now())
	if next != nil && next.size() > maxTransactionBytes {
		return a.all(kafka.UnknownServerError)
	}
	if next != nil && !m.hasMemory(maxForPartitions) {
		return a.all(kafka.CoordinatorNotAvailable)
	}
	if next != nil && t.state != ongoing {
		m.begin(a.id)
		m.opened[a.id] = m.host.Now()
	}
	m.change(d, a.id, next)
	return a.all(code)
}

// end decides the outcome of a transaction, and returns the producer id and epoch that the client uses next. If the
// client's epoch is exhausted, newID must be a new producer id. version is the client's transaction version. Before
// version 2, the client keeps its producer id and epoch, so the result is kafka.NoProducer.
func (m *Machine) end(d *decision, id string, producer kafka.Producer, commit bool, version int16, newID int64) (kafka.Producer, kafka.ErrorCode) {
	t := m.ids[id]
	if t == nil {
		return kafka.NoProducer, kafka.InvalidProducerIDMapping
	}
	if m.predatesRestore(t) {
		return kafka.NoProducer, kafka.ProducerFenced
	}
	if version < version2 {
		next, code := t.end(producer, commit, m.now())
		m.change(d, id, next)
		return kafka.NoProducer, code
	}
	next, code := t.endAndBump(producer, commit, newID, m.now())
	m.change(d, id, next)
	switch {
	case code != kafka.None:
		return kafka.NoProducer, code
	case next == nil:
		return t.producer, kafka.None // a retried request
	}
	return next.nextProducer(), kafka.None
}
