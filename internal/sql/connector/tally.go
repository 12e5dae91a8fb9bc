package connector

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
)

// tally counts what the steps of a task have met. It is safe for concurrent use. After a failure, records are counted again.
type tally struct {
	read, written, cached                        recordCount
	queued                                       atomic.Int64 // the changes that wait in the queues of operators
	tombstones, deadLetters, expired             atomic.Int64
	late, partlyLate, skipped, gaps, stale, ties incidents
	expiries, unkept                             incidents
	lookups                                      [continuous.MaxLookups]lookupCount
	rows                                         rowCounts

	mu      sync.Mutex
	fields  map[string]string // warnings, by table and field
	notes   map[string]string // likewise
	faults  map[string]bool   // those of the plan's version that records have shown
	windows map[streams.TaskID]*openWindows
}

func newTally() *tally {
	return &tally{
		fields: map[string]string{}, notes: map[string]string{}, faults: map[string]bool{}, windows: map[streams.TaskID]*openWindows{},
	}
}

// recordCount has a cache line for each of some partitions, so that their tasks do not slow each other down.
type recordCount [16]struct {
	atomic.Int64
	_ [56]byte
}

func (c *recordCount) add(partition int64) { c[partition%int64(len(c))].Add(1) }

func (c *recordCount) total() (sum int64) {
	for i := range c {
		sum += c[i].Load()
	}
	return sum
}

// incidents are records that the results lack.
type incidents struct {
	mu     sync.Mutex
	count  int64
	latest string
	at     time.Time
}

func (i *incidents) add(count int64, text string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.count, i.latest, i.at = i.count+count, text, time.Now()
}

// warningTime is how long an incident stays a warning. Its count stays longer.
const warningTime = 24 * time.Hour

// read returns the latest incident only if it is recent.
func (i *incidents) read() (count int64, latest string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if time.Since(i.at) > warningTime {
		return i.count, ""
	}
	return i.count, i.latest
}

// lookupCount counts the records that a lookup has joined, and those of them whose key had no row.
type lookupCount struct{ all, misses atomic.Int64 }

func (c *lookupCount) count(isHit bool) {
	if c.all.Add(1); !isHit {
		c.misses.Add(1)
	}
}

// noteFields reports the fields that a table has gained or lost.
func (t *tally) noteFields(table *tables.Table, d *tables.Decoder) {
	const rowsToNote = 1000
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range d.NewFields() {
		t.fields[table.Name+" *"] = fmt.Sprintf("%s has a new field %.100s, which * leaves out; %s", table.Name, value.QuoteName(name),
			newFieldRemedy)
	}
	for _, f := range d.Findings() {
		switch id := fmt.Sprint(table.Name, " ", f.Column, " ", f.Kind); {
		case f.Kind == tables.Fault:
			t.faults[f.Text] = true
		case f.IsNote():
			t.notes[id] = f.Text
		default:
			t.fields[id] = f.Text
		}
	}
	for _, a := range d.Absences() {
		name := tables.PathText(a.Path)
		switch id := table.Name + " " + name; {
		case a.Rows >= rowsToNote && (a.WasUsual || !a.WasSeen && a.IsDeclared):
			t.notes[id] = fmt.Sprintf("the latest records of %s lack the field %s, so it is NULL; "+
				"check whether the producer has renamed it", table.Name, name)
		case a.Rows == 0:
			delete(t.notes, id)
		}
	}
}

// schemaFaults returns the warnings about columns that a newer plan version would read differently.
func (q *query) schemaFaults(name string) (warnings []string) {
	q.tally.mu.Lock()
	defer q.tally.mu.Unlock()
	for _, fault := range slices.Sorted(maps.Keys(q.tally.faults)) {
		warnings = append(warnings, q.FaultWarning(name, fault))
	}
	return warnings
}

// openWindows has the ends of the latest window that has records, and of the latest one that has closed.
type openWindows struct{ latest, closed, changedAt atomic.Int64 }

func (w *openWindows) begin(end int64) {
	if w.latest.Load() <= w.closed.Load() {
		w.changedAt.Store(time.Now().UnixMilli())
	}
	w.latest.Store(end)
}

// waitFor takes the end of the earliest open window, or 0.
func (w *openWindows) waitFor(end int64) {
	if w.latest.Swap(end) != end {
		w.changedAt.Store(time.Now().UnixMilli())
	}
}

func (w *openWindows) close(end int64) {
	if end > w.closed.Load() {
		w.closed.Store(end)
		w.changedAt.Store(time.Now().UnixMilli())
	}
}

func (t *tally) windowsOf(task streams.TaskID) *openWindows {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.windows[task] == nil {
		t.windows[task] = &openWindows{}
	}
	return t.windows[task]
}

func (t *tally) forgetWindows(task streams.TaskID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.windows, task)
}

// waitingWindow returns the end of the open window that has waited longest, or 0.
func (t *tally) waitingWindow() (end int64, since time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.windows {
		changedAt := time.UnixMilli(w.changedAt.Load())
		if latest := w.latest.Load(); latest > w.closed.Load() && (end == 0 || changedAt.Before(since)) {
			end, since = latest, changedAt
		}
	}
	return end, since
}
