package sharestate

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// The log cannot be compacted, because an update record contains only what has changed, not the full state. Instead,
// the coordinator deletes the records before the oldest snapshot that is still in use. If a share partition is rarely
// written, its latest snapshot is old and would prevent the deletion of all later records. The coordinator therefore
// first writes new snapshots for such partitions.

// sweepBytes limits the estimated size of the records that sweep writes in one decision (one step of the state
// machine).
const sweepBytes = 400_000

func (m *Machine) schedulePrune() {
	m.host.After(m.service.config.PruneInterval, func(d *decision) {
		m.schedulePrune()
		// New snapshots are worth writing only if most of the log is obsolete.
		m.sweep(d, m.partitions(), m.end-m.oldestSnapshot() > 2*int64(len(m.states)))
	})
}

// topicsDeleted deletes the states of partitions that neither exist nor are in the trash.
func (m *Machine) topicsDeleted(d *decision) {
	gone := slices.DeleteFunc(m.partitions(), m.service.keeps)
	if len(gone) > 0 {
		m.sweep(d, gone, false)
	}
}

// sweep deletes the states that are no longer needed and, if renew is set, replaces old snapshots. It uses as
// many decisions as necessary, and then prunes the log.
func (m *Machine) sweep(d *decision, partitions []kafka.SharePartition, renew bool) {
	cold := m.host.Now().Add(-m.service.config.ColdInterval).UnixMilli()
	for size := int64(0); len(partitions) > 0 && size < sweepBytes; partitions = partitions[1:] {
		switch s := m.states[partitions[0]]; {
		case s == nil:
		case !m.service.keeps(s.partition):
			d.Append(Record{partition: s.partition, kind: tombstoneRecord})
			size += s.size()
		case renew && s.written <= cold:
			d.Append(m.snapshotOf(s, s.State))
			size += s.size()
		}
	}
	m.host.After(0, func(d *decision) {
		if len(partitions) > 0 {
			m.sweep(d, partitions, renew)
		} else {
			m.prune(d)
		}
	})
}

// prune deletes the obsolete records, once the records that replace them are committed.
func (m *Machine) prune(d *decision) {
	offset, number := m.oldestSnapshot(), m.service.PartitionFor(m.last.String())
	d.Answer(func(err error) {
		if err == nil && offset > m.pruned {
			m.pruned = offset
			m.service.config.Prune(number, offset)
		}
	})
}

func (m *Machine) oldestSnapshot() int64 {
	oldest := m.end
	for _, s := range m.states { // any order
		oldest = min(oldest, s.offset)
	}
	return oldest
}
