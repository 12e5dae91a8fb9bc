package sharestate

import (
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Machine is the state of one partition of __share_group_state. It changes only in Replay.
type Machine struct {
	service *Service
	host    statemachine.Host[Record]
	states  map[kafka.SharePartition]*stored
	used    int64 // memory charged to Config.Memory

	end    int64                // the offset after the last record that was replayed
	last   kafka.SharePartition // the share partition of that record
	pruned int64                // the offset that was last passed to Config.Prune
}

type decision = statemachine.Decision[Record]

// stored is the latest snapshot of a share partition, with all later updates merged in.
type stored struct {
	Record
	offset  int64 // of the snapshot
	updates int   // since the snapshot
}

const (
	// stateBytes and batchBytes estimate the memory for a state and for each of its batches.
	stateBytes = 250
	batchBytes = 24
	// maxBatches limits the number of batches in a state, so that its snapshot fits into a record. It is twice the
	// largest number of records that a partition leader has in flight.
	maxBatches = 20_000
	// New states are accepted until the memory pool is this full, in percent. Up to minBatches batches per state are
	// accepted even if the pool is full, so that existing groups keep working.
	maxForStates = 85
	minBatches   = 128
)

func (s *stored) size() int64 {
	if s == nil {
		return 0
	}
	return stateBytes + int64(len(s.partition.Group)) + batchBytes*int64(cap(s.Batches))
}

func (m *Machine) use(bytes int64) {
	m.used += bytes
	m.service.config.Memory.Add(bytes)
}

// hasMemory reports whether the memory pool usage is below the given percentage.
func (m *Machine) hasMemory(share int64) bool {
	pool := m.service.config.Memory
	return pool == nil || pool.Used() < pool.Limit()/100*share
}

// Replay applies a record.
func (m *Machine) Replay(offset int64, r Record) {
	m.end, m.last = offset+1, r.partition
	s := m.states[r.partition]
	before := s.size()
	switch {
	case r.kind == tombstoneRecord:
		delete(m.states, r.partition)
		s = nil
	case r.kind == snapshotRecord:
		r.Batches = merge(nil, r.Batches, max(r.Start, 0))
		s = &stored{Record: r, offset: offset}
		m.states[r.partition] = s
	case s != nil: // otherwise the update's snapshot has been pruned, and a later record replaces both
		s.State = s.with(r.State)
		s.updates++
	}
	m.use(s.size() - before)
}

// with returns the state after a change.
func (s State) with(change State) State {
	if change.Start > s.Start {
		s.Start, s.Complete = change.Start, change.Complete
	} else if change.Start == s.Start {
		s.Complete = max(s.Complete, change.Complete) // the change may have arrived late
	}
	s.LeaderEpoch = max(s.LeaderEpoch, change.LeaderEpoch)
	s.Batches = merge(s.Batches, change.Batches, max(s.Start, 0))
	return s
}

// Lead starts the timer that prunes the log.
func (m *Machine) Lead() { m.schedulePrune() }

// Close releases the machine's memory.
func (m *Machine) Close() { m.use(-m.used) }

// apply performs an operation on a share partition. It appends any resulting records to d.
func (m *Machine) apply(d *decision, op Operation, p kafka.SharePartition, arg State) Result {
	s := m.states[p]
	switch {
	case op == Delete:
		if s != nil {
			d.Append(Record{partition: p, kind: tombstoneRecord})
		}
		return Result{}
	case s == nil && (op == Read || op == Write):
		return Result{Code: kafka.InvalidRequest}
	case !exists(m.service.topics, p):
		if copying := op == Read && arg.LeaderEpoch == -1; copying && m.service.keeps(p) {
			return Result{State: s.State}
		}
		return Result{Code: kafka.UnknownTopicOrPartition}
	case op == Initialize:
		return Result{Code: m.initialize(d, p, s, arg)}
	case op == Summarize && s == nil:
		return Result{State: State{Start: -1, Complete: -1}}
	case op == Summarize:
		return Result{State: State{StateEpoch: s.StateEpoch, LeaderEpoch: s.LeaderEpoch, Start: s.Start,
			Complete: s.Complete}}
	case arg.LeaderEpoch != -1 && arg.LeaderEpoch < s.LeaderEpoch:
		return Result{Code: kafka.FencedLeaderEpoch}
	case op == Write:
		return Result{Code: m.write(d, s, arg)}
	}
	if arg.LeaderEpoch > s.LeaderEpoch {
		m.update(d, s, State{LeaderEpoch: arg.LeaderEpoch, Start: s.Start, Complete: s.Complete})
	}
	return Result{State: s.State}
}

// initialize writes a new state. Unlike Kafka, it ignores a request for the current state epoch. Such a request is a
// delayed retry, and would discard the progress that the group has made since the first attempt.
func (m *Machine) initialize(d *decision, p kafka.SharePartition, s *stored, arg State) kafka.ErrorCode {
	now := m.host.Now().UnixMilli()
	r := Record{partition: p, State: State{StateEpoch: arg.StateEpoch, Start: arg.Start}, created: now, written: now}
	if arg.Start == -1 {
		r.Complete = -1
	}
	switch {
	case s == nil && !m.hasMemory(maxForStates):
		return kafka.GroupMaxSizeReached
	case s == nil:
	case arg.StateEpoch < s.StateEpoch:
		return kafka.FencedStateEpoch
	case arg.StateEpoch == s.StateEpoch:
		return kafka.None
	default:
		r.snapshot, r.LeaderEpoch = s.snapshot+1, s.LeaderEpoch
	}
	d.Append(r)
	return kafka.None
}

// write merges a change into a state. The state epoch must be equal to the stored one. A higher epoch is stale too: it
// belongs to a deleted group with the same id.
func (m *Machine) write(d *decision, s *stored, change State) kafka.ErrorCode {
	if change.StateEpoch != -1 && change.StateEpoch != s.StateEpoch {
		return kafka.FencedStateEpoch
	}
	if len(s.Batches)+2*len(change.Batches) > minBatches {
		switch n := len(s.with(change).Batches); {
		case n > maxBatches:
			return kafka.InvalidRequest
		case n > max(len(s.Batches), minBatches) && !m.hasMemory(100):
			return kafka.CoordinatorNotAvailable
		}
	}
	m.update(d, s, change)
	return kafka.None
}

// update writes a change. If enough updates have been written since the last snapshot, it writes a new snapshot
// instead.
func (m *Machine) update(d *decision, s *stored, change State) {
	if s.updates >= m.service.config.UpdatesPerSnapshot {
		d.Append(m.snapshotOf(s, s.with(change)))
		return
	}
	d.Append(Record{partition: s.partition, kind: updateRecord, State: change, snapshot: s.snapshot})
}

func (m *Machine) snapshotOf(s *stored, state State) Record {
	r := s.Record
	r.State, r.snapshot, r.written = state, s.snapshot+1, m.host.Now().UnixMilli()
	return r
}

func (m *Machine) partitions() []kafka.SharePartition {
	return slices.SortedFunc(maps.Keys(m.states), kafka.SharePartition.Compare)
}
