package streams

import (
	"slices"
	"strings"
	"time"
)

// Metrics holds an instance's metrics. Package [github.com/gregorhq/gregor/streams/streamsprom] exports them to
// Prometheus. A task's counters reset to 0 whenever the task starts. The names in parentheses are the corresponding
// Kafka Streams metrics.
type Metrics struct {
	ApplicationID string        // see Config
	Paused        bool          // see App.Pause
	DiskError     string        // why disk stores cannot write, as on a full volume; empty while they can
	PolledRecords int64         // records fetched from source topics
	ProcessTime   time.Duration // time spent processing (process-ratio is its share of the elapsed time)
	Commits       int64         // successful commits (commit-total)
	CommitTime    time.Duration // total duration of the commits (commit-latency)
	Aborts        int64         // aborted transactions; each one restarts all tasks from the last commit
	Rebalances    int64         // number of times that partitions were assigned or revoked
	CacheBytes    int64         // current size of the record caches (cache-size-bytes-total)
	CacheMaxBytes int64         // maximum size of the record caches
	State         State
	Gaps          int64 // see GapError
	MissedRecords int64 // offsets that were deleted before the app read them
	RewrittenKeys int64 // keys that were logged again, because a former owner had written them to a changelog
	// BufferBytes is the size of the app's buffers, and BufferMaxBytes is its current part of Config.BufferPool. BufferWaits
	// counts the times that a full buffer has held something up. All three are 0 without a pool.
	BufferBytes, BufferMaxBytes, BufferWaits int64
	// MisplacedInputs are the topics in which this instance has found keys in other partitions than a join or a store
	// needs. The log has the likely cause and a remedy.
	MisplacedInputs []string
	Tasks           []TaskMetrics
	Restoring       []RestoreMetrics
	Standbys        []StandbyMetrics
	// Warmups are the copies of tasks that move to this instance once they have caught up.
	Warmups []StandbyMetrics
	// AbandonedWarmups counts the tasks that this instance has asked for although their warm-ups did not catch up.
	AbandonedWarmups int64
}

// TaskMetrics are the metrics of a running task.
type TaskMetrics struct {
	ID        TaskID
	Processed int64 // processed input records (process-total)
	// Dropped counts late records, records without a required key or value, and records that an error handler skipped
	// (dropped-records-total).
	Dropped int64
	// Late counts the records that ErrorHandlers.OnLate is for, and those that reach a stream-stream join after possible
	// partners have expired.
	Late int64
	// JoinMisses counts the lookups that found no row, in inner and left joins of a stream with a table or a global table,
	// and in foreign-key joins.
	JoinMisses       int64
	Punctuations     int64         // punctuations that were run (punctuate-total)
	ChangelogRecords int64         // records written to changelogs
	Buffered         int           // records waiting to be processed (active-buffer-count)
	StreamTime       time.Time     // highest timestamp so far; zero before the first record
	HeldBack         time.Duration // how far windows stay behind StreamTime, because upstream tasks may have earlier records
	Ahead            bool          // the task pauses until the tasks behind its repartition topics have caught up
	Restored         int64         // records read from changelogs when the task started
	RestoreTime      time.Duration // how long the task took to restore its stores
	DiskBytes        int64         // disk space used by the task's stores
	Inputs           []InputMetrics
	Nodes            []NodeMetrics

	// UpstreamWait is how long the task's oldest record or window has waited for AwaitedTask, which is behind. It is 0 if
	// nothing waits for an upstream task.
	UpstreamWait time.Duration
	AwaitedTask  TaskID
	// TableWait is how long the task's next record has waited for a table that loads first; see WithTableFirst.
	TableWait time.Duration
	// Unordered counts the records behind a repartition topic that went on before their turn, after Config.MaxUpstreamWait or
	// for lack of memory, and those that arrived after their turn. In any task, it also counts the other records that were joined
	// with a table's row from after their timestamp.
	Unordered int64
}

// InputMetrics are the metrics of a partition that a task reads.
type InputMetrics struct {
	Topic     string
	Partition int32
	Offset    int64 // next offset to process; -1 while the task is at the commit that it started from
	Committed int64 // committed offset; -1 if there is none
	Lag       int64 // records on the broker that have not been processed yet; -1 before the first fetch
}

// NodeMetrics are the metrics of a processor node in a task.
type NodeMetrics struct {
	Name      string
	Processed int64 // records that the node received (process-total)
}

// RestoreMetrics are the metrics of a task that is restoring its stores.
type RestoreMetrics struct {
	ID        TaskID
	Restored  int64 // restored records (restore-total)
	Remaining int64 // offsets still to be read (restore-remaining-records-total); -1 if unknown
}

// StandbyMetrics are the metrics of a standby copy of a task that runs on another instance; see [Config].Standbys.
type StandbyMetrics struct {
	ID        TaskID
	Restored  int64 // records read from changelogs
	Remaining int64 // offsets still to be read, as of the last fetch
}

// taskCounts are the counters of a task. They must not be read while the task is running.
type taskCounts struct {
	processed, punctuated, logged int64
	late, misses, laterRows       tally
	givenUp                       tally
	repartitionedBytes            int64
}

// appCounts are the counters of an app, guarded by its mutex.
type appCounts struct {
	polled, commits, aborts, rebalances int64
	abandonedWarmups                    int64
	rewritten                           int64
	internalBytes                       int64 // of the tasks that have closed
	busy, committing                    time.Duration
}

// maxMetricsWait is how long Metrics waits for the current round or commit.
const maxMetricsWait = 2 * time.Second

// Metrics returns the current metrics. If a call or an outage holds the app up for two seconds, it repeats its last result.
func (a *App) Metrics() Metrics {
	measured := a.measuring.DoChan("", func() (any, error) {
		a.lastMetrics.Store(new(a.measure()))
		return nil, nil
	})
	select {
	case <-measured:
	case <-time.After(maxMetricsWait):
	}
	m := a.lastMetrics.Load().clone()
	m.State = a.State()
	m.Gaps, m.MissedRecords = a.gaps.Totals()
	m.BufferBytes, m.BufferMaxBytes, m.BufferWaits = a.buffers.Metrics()
	m.MisplacedInputs = a.placements.Misplaced()
	if err := a.diskTrouble.Err(); err != nil {
		m.DiskError = err.Error()
	}
	return m
}

func (m Metrics) clone() Metrics {
	m.Tasks, m.Restoring, m.Standbys = slices.Clone(m.Tasks), slices.Clone(m.Restoring), slices.Clone(m.Standbys)
	m.Warmups = slices.Clone(m.Warmups)
	for i, t := range m.Tasks {
		m.Tasks[i].Inputs, m.Tasks[i].Nodes = slices.Clone(t.Inputs), slices.Clone(t.Nodes)
	}
	return m
}

func (a *App) measure() Metrics {
	a.mu.Lock()
	defer a.mu.Unlock()
	m := Metrics{ApplicationID: a.config.ApplicationID, Paused: a.paused.Load(), PolledRecords: a.counts.polled,
		ProcessTime: a.counts.busy, Commits: a.counts.commits,
		CommitTime: a.counts.committing, Aborts: a.counts.aborts, Rebalances: a.counts.rebalances, CacheBytes: a.cache.used.Load(), CacheMaxBytes: a.cache.max}
	m.RewrittenKeys = a.counts.rewritten
	for _, t := range a.session.Load().tasks.sorted() {
		own := t.metrics()
		if a.globals != nil { // each task shows the nodes of the global stores that it reads
			shared := a.globals.counts.Load()
			own.Dropped += shared.Dropped
			own.Nodes = append(own.Nodes, shared.Nodes...)
		}
		m.Tasks = append(m.Tasks, own)
	}
	for id := range a.session.Load().starting {
		m.Restoring = append(m.Restoring, a.session.Load().restorer.progressOf(id))
	}
	m.Standbys, m.Warmups = a.session.Load().standbys.metrics()
	m.AbandonedWarmups = a.counts.abandonedWarmups
	slices.SortFunc(m.Restoring, func(x, y RestoreMetrics) int { return taskID(x.ID).Compare(taskID(y.ID)) })
	return m
}

func (t *runningTask) metrics() TaskMetrics {
	m := TaskMetrics{ID: TaskID(t.id), Processed: t.counts.processed, Dropped: t.dropped, Punctuations: t.counts.punctuated, ChangelogRecords: t.counts.logged,
		Buffered: t.order.Buffered(), Restored: t.restoredRecords, RestoreTime: t.restoreTook}
	m.Late, m.JoinMisses = t.counts.late.count, t.counts.misses.count
	if t.streamTime >= 0 {
		m.StreamTime = time.UnixMilli(t.streamTime)
	}
	if held := t.PassedTime(); held > 0 { // before that, an upstream task has yet to say what its time is
		m.HeldBack = time.Duration(t.streamTime-held) * time.Millisecond
	}
	m.Ahead, m.Unordered = t.order.IsAhead(), t.order.Unordered().Total()
	if w, waits := t.order.Wait(); waits {
		m.UpstreamWait, m.AwaitedTask = time.Since(w.Since), TaskID(w.Task)
	}
	if w, waits := t.order.TableWait(); waits {
		m.TableWait = time.Since(w.Since)
	}
	if t.db != nil {
		m.DiskBytes = t.db.Size()
	}
	for p, q := range t.queues {
		in := InputMetrics{p.Topic, p.Number, q.Next, q.committed, -1}
		if at := max(q.Next, q.committed); q.End >= 0 {
			in.Lag = max(0, q.End-max(0, at))
		}
		m.Inputs = append(m.Inputs, in)
	}
	slices.SortFunc(m.Inputs, func(x, y InputMetrics) int { return strings.Compare(x.Topic, y.Topic) })
	m.Nodes = t.nodeMetrics()
	return m
}

func (t *streamTask) nodeMetrics() (nodes []NodeMetrics) {
	for _, at := range t.instances {
		nodes = append(nodes, NodeMetrics{Name: at.node.name, Processed: at.processed})
	}
	return nodes
}
