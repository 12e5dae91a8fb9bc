package txn

// Transactions in the trash
//
// A deleted partition gets no marker, so a transaction that was open there stays open in the trash's copy, although its
// producer may have been told that it is committed. The coordinator forgets the outcome with the producer's next
// transaction. So before it completes such a transaction, it adds the outcome to the trash's entry, where a restore finds it.
//
// Only the first outcome of a producer counts, and a restore asks only about the producers that are open in its copy. A needless
// outcome therefore does no harm, while a missing one loses records. Clocks cannot be trusted to tell whether a transaction
// began before a deletion, so the coordinator remembers which metadata it had at the beginning. It takes a transaction that it
// has loaded from the log to be older than all deletions.

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Trash is the coordinator's view of the deleted topics that can be restored. Its methods may be called from any goroutine.
type Trash interface {
	// Version returns a number that grows with the metadata, or 0 if the trash has no deleted topic.
	Version() int64
	// Awaiting returns the entries that lack the outcome of a producer, among those of the topics with a name that may have
	// been deleted since Version returned the given number.
	Awaiting(topic string, version, producer int64) (entries []string)
	// Note stores an outcome durably. It calls done once, from any goroutine.
	Note(o Outcome, done func(error))
	// IDOf returns the id of the topic that has a name, or the zero id.
	IDOf(topic string) kafka.TopicID
}

// Outcome is the body of wire.NoteOutcomes.
type Outcome struct {
	Entries   []string
	Producer  int64
	Committed bool
	// Fenced has the nodes with copies of the entries that may not know of the deletions yet. Trash.Note sets it.
	Fenced []kafka.NodeID `json:",omitempty"`
}

// MarkedTopicTag in a topic of a WriteTxnMarkers response holds the id of the topic that got the markers. A leader sets it while
// the trash has entries. Without it, a coordinator that has not yet heard of a deletion would take a namesake's marker for the
// end of the transaction in the deleted topic.
const MarkedTopicTag = 10_000

// markedAnother reports whether a leader has written markers to another topic than the one that this node knows by that name.
func markedAnother(trash Trash, topic *kmsg.WriteTxnMarkersResponseMarkerTopic) (another bool) {
	topic.UnknownTags.Each(func(tag uint32, marked []byte) {
		if tag == MarkedTopicTag && trash != nil {
			known := trash.IDOf(topic.Topic)
			another = !slices.Equal(marked, known[:])
		}
	})
	return another
}

// begin remembers the trash's version for a transaction that begins now.
func (m *Machine) begin(id string) {
	if m.config.Trash == nil {
		return
	}
	if version := m.config.Trash.Version(); version > 0 {
		m.began[id] = version
	} else {
		delete(m.began, id)
	}
}

// awaiting returns the entries that need the outcome of a transaction.
func (m *Machine) awaiting(id string) (entries []string) {
	t, trash := m.ids[id], m.config.Trash
	if trash == nil || trash.Version() == 0 {
		return nil
	}
	for i, tp := range t.partitions {
		if i == 0 || tp.Topic != t.partitions[i-1].Topic {
			entries = append(entries, trash.Awaiting(tp.Topic, m.began[id], t.producer.ID)...)
		}
	}
	return entries
}

// settle completes a prepared transaction whose markers are written, once the trash has its outcome.
func (m *Machine) settle(d *decision, id string) {
	t := m.ids[id]
	if t == nil || !t.state.prepared() {
		return
	}
	entries := m.awaiting(id)
	if len(entries) == 0 {
		m.complete(d, id)
		return
	}
	m.config.Trash.Note(Outcome{Entries: entries, Producer: t.producer.ID, Committed: t.state == prepareCommit}, func(err error) {
		if err != nil {
			m.host.After(commitRetryDelay, func(d *decision) { m.settle(d, id) })
			return
		}
		m.host.After(0, func(d *decision) { m.complete(d, id) })
	})
}

// CheckTransactions reports the transactions of this node whose outcome an entry of the trash still needs. It calls done once,
// from any goroutine.
func (s *Service) CheckTransactions(entry string, done func(wire.RestoredPositions)) {
	type result struct {
		led     bool
		pending []string
	}
	statemachine.Gather(int(s.cluster.PartitionCount(kafka.TransactionStateTopic)), func(i int, done func(result)) {
		p := s.PartitionNumber(int32(i))
		if p == nil {
			done(result{})
			return
		}
		fail := func(code kafka.ErrorCode) {
			done(result{true, []string{fmt.Sprintf("the coordinator of %s-%d is not ready: %v", kafka.TransactionStateTopic, i, code)}})
		}
		p.Decide(func(m *Machine, d *decision) {
			pending := m.awaitedBy(entry)
			d.Answer(func(err error) {
				if err != nil {
					fail(statemachine.CoordinatorError(err))
					return
				}
				done(result{true, pending})
			})
		}, fail)
	}, func(results []result) {
		all := wire.RestoredPositions{Covered: map[string][]int32{}}
		for i, r := range results {
			all.Pending = append(all.Pending, r.pending...)
			if r.led && len(r.pending) == 0 {
				all.Covered[kafka.TransactionStateTopic] = append(all.Covered[kafka.TransactionStateTopic], int32(i))
			}
		}
		done(all)
	})
}

// awaitedBy returns a phrase for each transaction whose outcome an entry needs.
func (m *Machine) awaitedBy(entry string) (phrases []string) {
	for _, id := range slices.Sorted(maps.Keys(m.ids)) {
		if slices.Contains(m.awaiting(id), entry) {
			phrases = append(phrases, fmt.Sprintf("the transaction %q was open when the topic was deleted, and has not ended yet", id))
		}
	}
	return phrases
}
