package streamcommit

// The names under which a task commits its Queue.
const (
	DoneName      = "queue/done"
	QueuedName    = "queue/queued"
	ReleasingName = "queue/releasing"
)

// Queue counts the jobs that a task has put off, although it has committed the offsets of their records. It does them in order.
type Queue struct {
	Done, Queued int64
	// Releasing is for the parked records of a lookup. It counts the keys that have got a row, but still have such records.
	Releasing int64
}

// QueueOf returns the queue in the metadata of a commit. A task that has none has an empty one.
func QueueOf(metadata string) Queue {
	m, _ := Parse(metadata)
	return Queue{Done: m.Emitted[TimeKey(DoneName)], Queued: m.Emitted[TimeKey(QueuedName)], Releasing: m.Emitted[TimeKey(ReleasingName)]}
}
