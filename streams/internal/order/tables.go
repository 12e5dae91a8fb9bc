package order

import (
	"slices"
	"time"
)

// A table that loads first is not ordered by time with the task's other inputs, the streams. Instead, a stream's record waits
// until the table has all that was written before the record was fetched.
//
// A busy table never comes to its end. So the task sets a gate: how far it has fetched each stream, and where each table ended
// after that. The records before the gate go on once the tables have come that far. Only a record beyond it sets the next gate.
// Neither side can starve the other, and there is nothing to commit: the task's next owner sets a gate of its own.
//
// Behind a repartition topic, a table's rows can still be on their way. There, the record also waits for a complete sweep.
//
// Rows can also have yet to be written. A task with AwaitTables notes where a stream ends, and admits the records before that when the
// wait for the writers is over. So a backlog needs only one wait.

// admission says which records of a stream need not wait for the writers of the tables.
type admission struct {
	until      int64
	next       int64       // what until becomes after the wait
	isComplete func() bool // nil unless there is a wait
}

func (t *Task) admits(stream *Queue, offset int64) bool {
	a := &stream.admission
	if t.AwaitTables == nil || offset < a.until {
		return true
	}
	if a.isComplete == nil {
		a.next, a.isComplete = max(stream.Fetched, stream.listed), t.AwaitTables()
	}
	if !a.isComplete() {
		return false
	}
	*a = admission{until: a.next}
	return true
}

// TableWait says for which table the next record of a task waits.
type TableWait struct {
	Since time.Time
	Input Partition
	Lag   int64 // offsets; 0 if they are not known, or if the rows have yet to reach the input
}

// TableWait returns the task's wait for a table, as of its last turn.
func (t *Task) TableWait() (w TableWait, waits bool) { return t.tableWait, !t.tableWait.Since.IsZero() }

// groupInputs divides the inputs into tables and streams.
func (t *Task) groupInputs() {
	t.tables, t.streams, t.tableWait = nil, nil, TableWait{}
	for _, q := range t.inputs {
		if q.source.LoadsFirst {
			t.tables = append(t.tables, q)
		} else {
			t.streams = append(t.streams, q)
		}
	}
	for _, q := range t.tables {
		q.peers = t.tables
	}
	for _, q := range t.streams {
		q.peers = t.streams
	}
	t.closeGate()
}

// closeGate is called when offsets change their meaning.
func (t *Task) closeGate() {
	for _, q := range t.inputs {
		q.gate, q.admission = 0, admission{}
	}
}

// setGate needs end offsets that are newer than all waiting records.
func (t *Task) setGate() {
	for _, q := range t.streams {
		q.gate = q.Fetched
	}
	for _, q := range t.tables {
		q.gate = q.listed
	}
}

// nextBehindGate returns the next stream if its record may go on, or else the next table, or nil.
func (t *Task) nextBehindGate() *Queue {
	stream := t.nextOf(t.streams)
	if stream == nil {
		t.tableWait = TableWait{}
		return t.nextOf(t.tables)
	}
	table := t.tableBefore(stream)
	if table == nil {
		t.tableWait = TableWait{}
		return stream
	}
	if t.tableWait.Since.IsZero() {
		t.tableWait.Since = t.now
	}
	t.tableWait.Input, t.tableWait.Lag = table.Partition, max(table.open.highWatermark-max(table.Next, table.First), 0)
	next := t.nextOf(t.tables)
	t.waits.blocked = t.waits.blocked || next == nil && table.upstream != nil
	return next
}

// tableBefore returns a table that the head of a stream has to wait for, or nil.
func (t *Task) tableBefore(stream *Queue) *Queue {
	offset := stream.Head().Offset
	if offset >= stream.gate {
		if !t.endsKnown {
			return t.tables[0]
		}
		t.setGate()
	}
	if !t.admits(stream, offset) {
		return t.tables[0]
	}
	for _, table := range t.tables {
		hasStarted := table.First >= 0 // otherwise, the client has chosen to start at the end
		if hasStarted && !table.HasProcessed(table.gate) || table.hidesRecordsBefore(stream) {
			return table
		}
		if table.upstream != nil && !table.isSweptAfter(stream.Partition, offset) {
			return table
		}
	}
	return nil
}

// isSweptAfter reports whether a table has all rows that its upstream tasks could read when a record of another input was written.
func (q *Queue) isSweptAfter(input Partition, offset int64) bool {
	q.countFrontiers()
	isSorting := q.sorter != nil && q.sorter.head() != nil // what a version with an ordinary join has left
	return offset < q.upstream.cleared[input] && !isSorting
}

// isLoaded reports whether an input with upstream tasks is a table with no rows on their way. It then holds no time back.
func (q *Queue) isLoaded() bool {
	u := q.upstream
	return q.source.LoadsFirst && u.cleared != nil && u.laggard == nil && len(u.pending) == 0 && q.Head() == nil
}

// loadsTableFor reports whether the time of a reader stands still until a subtopology has written a table's rows. Its tasks must
// not pause for that reader.
func (p *Plan) loadsTableFor(subtopology int, reader *Source) bool {
	isWriter := func(s *Source) bool { return s.Subtopology == subtopology }
	behindGates := append(reader.ancestors(), reader)
	for _, table := range p.sources {
		waits := slices.ContainsFunc(behindGates, func(s *Source) bool { return s.Subtopology == table.Subtopology })
		if table.LoadsFirst && waits && slices.ContainsFunc(table.ancestors(), isWriter) {
			return true
		}
	}
	return false
}
