package worker

import (
	"cmp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// Metrics describes what runs on a worker.
type Metrics struct {
	Connectors map[string]string // the states of all connectors, if the worker leads its group
	Tasks      []TaskMetrics     // the tasks that belong to the worker
	Processes  int               // the child processes that run connectors
	Crashes    int64             // how many of them have died
}

// TaskMetrics describes a task.
type TaskMetrics struct {
	Connector string
	Task      int
	Source    bool
	State     string    // in lower case
	Activity  *Activity // nil if the task is not running
	Tables    []host.TableStatus
	Query     *host.QueryStatus   // nil unless the task runs a query
	Rebuild   *host.RebuildStatus // also of a task that is not running
}

// Activity counts what a task has done since it started. The task updates it once per batch rather than per record, and
// on every error.
type Activity struct {
	Read, Written                    atomic.Int64 // records; sources read from the external system, sinks from Kafka
	Active                           atomic.Int64 // records that a source has read, but not written yet
	Errors, Skipped, Logged, Retries atomic.Int64
	DeadLetters, LostDeadLetters     atomic.Int64 // dead letter queue writes: attempted and failed
	LastError, LastCommit            atomic.Int64 // Unix milliseconds; 0 for never

	Reads, Writes           Recent // records in each batch
	Transfers, CommitDelays Recent // milliseconds spent waiting for the external system and for commits
}

// read counts a batch that has arrived.
func (a *Activity) read(records int) {
	a.Read.Add(int64(records))
	a.Reads.add(float64(records))
}

// wrote counts a batch that was written.
func (a *Activity) wrote(records int) {
	a.Written.Add(int64(records))
	a.Writes.add(float64(records))
}

// committed counts a commit.
func (a *Activity) committed(started time.Time) {
	a.CommitDelays.since(started)
	a.LastCommit.Store(time.Now().UnixMilli())
}

// recentInterval is the length of one Recent interval. Like Kafka Connect's metrics, a Recent covers up to 60 s.
const recentInterval = 30 * time.Second

// Recent aggregates the values of the current and previous intervals.
type Recent struct {
	mu               sync.Mutex
	start            time.Time // of the current interval
	current, earlier values
}

type values struct {
	sum   float64
	count int
}

// advance begins a new interval if the current one is over.
func (r *Recent) advance(now time.Time) {
	switch age := now.Sub(r.start); {
	case age >= 2*recentInterval:
		r.start, r.current, r.earlier = now, values{}, values{}
	case age >= recentInterval:
		r.start, r.current, r.earlier = r.start.Add(recentInterval), values{}, r.current
	}
}

func (r *Recent) add(value float64) { r.addAll(values{value, 1}) }

func (r *Recent) addAll(v values) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance(time.Now())
	r.current.sum += v.sum
	r.current.count += v.count
}

// since adds the elapsed time, in milliseconds.
func (r *Recent) since(started time.Time) {
	r.add(float64(time.Since(started)) / float64(time.Millisecond))
}

// Average returns the average of the values, or 0 if there are none.
func (r *Recent) Average() float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance(time.Now())
	return (r.current.sum + r.earlier.sum) / float64(max(r.current.count+r.earlier.count, 1))
}

// Rate returns the sum of the values, divided by the number of seconds that they cover.
func (r *Recent) Rate() float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	r.advance(now)
	return (r.current.sum + r.earlier.sum) / (now.Sub(r.start) + recentInterval).Seconds()
}

// Metrics returns what runs on the worker.
func (w *Worker) Metrics() Metrics {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	state := func(key string) string { return strings.ToLower(cmp.Or(w.reported[key].State, unassigned)) }
	m := Metrics{Connectors: map[string]string{}}
	if w.children != nil {
		m.Processes, m.Crashes = w.children.Counts()
	}
	for name, c := range w.state.connectors {
		if w.leading && c.config != nil {
			m.Connectors[name] = state("connector-" + name)
		}
	}
	for _, id := range w.held {
		c := w.state.connectors[id.Connector]
		if c == nil { // deleted a moment ago
			continue
		}
		isSource := w.options.kind(c.config).name() == sourceKind{}.name()
		t := TaskMetrics{Connector: id.Connector, Task: id.Task, Source: isSource, State: state(id.statusKey())}
		if r := w.running[id]; r != nil {
			t.Query = w.reported[id.statusKey()].Query
			t.Activity, t.Tables = r.activity, r.tables
		}
		t.Rebuild = host.RebuildOf(c.config, t.Query)
		m.Tasks = append(m.Tasks, t)
	}
	return m
}

// ChildMemory returns the bytes that the worker's child processes use.
func (w *Worker) ChildMemory() int64 {
	if w.children == nil {
		return 0
	}
	return w.children.Memory()
}
