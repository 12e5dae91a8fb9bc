package worker

import (
	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/incremental"
)

// signalQueue implements signal.Queue, with the same entries that the REST API stores.
type signalQueue struct{ task *task }

func (q signalQueue) Read() ([]incremental.Snapshot, error) {
	if _, err := q.task.ask(question{Kind: askCatchUp}); err != nil {
		return nil, &kafkaError{err}
	}
	r, err := q.task.ask(question{Kind: askSnapshots})
	return r.Snapshots, err
}

func (signalQueue) NewID() string { return newJobIDs(1)[0] }

func (signalQueue) Cancellation(id string) connect.SourceRecord { return cancellationOf(id).record() }

func (signalQueue) MakeRoom(queue []incremental.Snapshot, more int) (removals []connect.SourceRecord, fits bool) {
	entries, fits := makeRoom(queue, more)
	for _, e := range entries {
		removals = append(removals, e.record())
	}
	return removals, fits
}

func (q signalQueue) Position(source map[string]any) map[string]any { return q.task.position(source) }

// record returns the record with which a task stores the entry.
func (e offsetEntry) record() connect.SourceRecord {
	return connect.SourceRecord{Source: e.Partition, Position: e.Offset}
}
