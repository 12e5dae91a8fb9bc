package streams

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

// A snapshot of a database stamps each row with the time at which it was read. In the order of timestamps, all earlier records of a
// stream would find no row. WithTableFirst would end that order for the changes too, so a backlog would get the rows of today.
//
// So only the rows of a snapshot leave the order. Each takes its turn right after the record before it in its partition, which puts
// the first snapshot before everything, and keeps a later one behind the changes that it replaces. The row keeps its timestamp, but
// does not advance stream time.
//
// Readers sort a repartition topic by its timestamps. There, a row has the time of its turn, and a header has its own.

const snapshotHeader = "__streams.snapshot.timestamp"

// changeEvent is implemented by debezium.Envelope.
type changeEvent interface{ IsSnapshot() bool }

func isSnapshotRow[V any](value opt[V]) bool {
	return value.ok && any(value.v).(changeEvent).IsSnapshot()
}

// snapshotTest returns a function that reports whether a value is a row of a snapshot, and more rows may follow.
func snapshotTest[V any](values serde.Serde[V]) func(context.Context, []byte) (bool, error) {
	return func(ctx context.Context, b []byte) (continues bool, err error) {
		if b == nil {
			return false, nil
		}
		remote, isRemote := values.(serde.Remote[V])
		for pauses := brokers.RetryPauses(); isRemote && !remote.Ready(b); {
			if err := pauses.Wait(ctx); err != nil {
				return false, err
			}
		}
		defer func() { _ = recover() }() // the error is reported when the record is processed
		value := decode(values, nullsOf[V](), b)
		marked, hasMark := any(value.v).(interface{ EndsSnapshot() bool })
		return isSnapshotRow(value) && !(hasMark && marked.EndsSnapshot()), nil
	}
}

// awaitsSnapshot reports whether a node is a source of change events whose snapshot comes before the stream of a join.
func (t *Topology) awaitsSnapshot(n *node) bool {
	loadsFirst := func(n *node) bool { return n.loadsFirst }
	return n.readsChanges && (n.global || n.carriesSnapshot || slices.ContainsFunc(t.nodesFrom(n), loadsFirst))
}

// markSnapshots sets carriesSnapshot on the way from each source of change events to the tables that streams look up.
func (t *Topology) markSnapshots() {
	for _, input := range t.nodes {
		if !input.readsChanges || input.global {
			continue
		}
		behind := t.nodesFrom(input)
		if slices.ContainsFunc(behind, (*node).needsOrderByTime) {
			continue
		}
		for _, source := range behind {
			if source.kind != sourceNode || !slices.ContainsFunc(t.nodesFrom(source), func(n *node) bool { return n.fillsTable }) {
				continue
			}
			source.carriesSnapshot = true
			if source.writer != nil {
				source.writer.carriesSnapshot = true
			}
		}
	}
}

// needsOrderByTime reports whether a node would miss rows or drop other records if its input came early.
func (n *node) needsOrderByTime() bool { return n.joinsStream || n.beginsJoin || n.hasGrace }

// nodesFrom returns a node, and all that its records reach in any task.
func (t *Topology) nodesFrom(first *node) []*node {
	found := []*node{first}
	isFound := func(n *node) bool { return slices.Contains(found, n) }
	for _, n := range t.nodes { // each node comes after its parents and its writer
		if slices.ContainsFunc(n.inputs(true), isFound) {
			found = append(found, n)
		}
	}
	return found
}

// snapshotState is what a task knows of the snapshots in its inputs.
type snapshotState struct {
	latest    *int64 // the highest timestamp of their rows, which the task commits; nil if no input can have any
	isCurrent bool   // the record that is being processed is such a row
	turn      int64  // the time at which that row takes its turn
}

// watchSnapshot is called for each input that can have a snapshot, when the task starts.
func (t *streamTask) watchSnapshot() {
	if t.snapshot.latest == nil {
		t.snapshot.latest, _ = t.operatorTime("/snapshot", -1)
	}
}

// end returns the timestamp of the latest row of a snapshot, or -1.
func (s *snapshotState) end() int64 {
	if s.latest == nil {
		return -1
	}
	return *s.latest
}

// snapshotTurn returns the time at which the next record of a topic takes its turn, if it is a row of a snapshot.
func (t *streamTask) snapshotTurn(topic string) int64 { return max(t.partition[topic], 0) }

// noteSnapshotRow notes whether the current record is a row of a snapshot, and returns the time of its turn. It gives a row from
// a repartition topic its own timestamp back.
func noteSnapshotRow[K, V any](t *streamTask, r *rec[K, V], source *node, topic string) (turn int64) {
	last := len(r.headers) - 1
	switch {
	case !source.internal && isSnapshotRow(r.value):
		turn = t.snapshotTurn(topic)
	case source.internal && last >= 0 && r.headers[last].Key == snapshotHeader && len(r.headers[last].Value) == 8:
		turn = r.time
		r.time, r.headers = int64(binary.BigEndian.Uint64(r.headers[last].Value)), r.headers[:last:last]
	default:
		return r.time
	}
	t.snapshot.isCurrent, t.snapshot.turn = true, turn
	*t.snapshot.latest = max(*t.snapshot.latest, r.time)
	return turn
}

// mark prepares a record for a repartition topic, if it comes from a row of a snapshot.
func (s *snapshotState) mark(m *engine.Message) {
	if !s.isCurrent {
		return
	}
	timestamp := Header{Key: snapshotHeader, Value: binary.BigEndian.AppendUint64(nil, uint64(m.Timestamp))}
	m.Timestamp, m.Headers = s.turn, append(slices.Clip(m.Headers), timestamp)
}
