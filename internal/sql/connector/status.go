package connector

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
)

// longWait is after how long a wait is a warning, beyond what the query's own times explain.
const longWait = 5 * time.Minute

// report builds a task's status.
type report struct {
	*query
	host.QueryStatus
	losses map[string]string // the warnings that the journal keeps, by their kinds
}

func (r *report) warnOfLoss(kind, format string, args ...any) {
	r.warn(format, args...)
	r.losses[kind] = fmt.Sprintf(format, args...)
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func (r *report) note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

func (r *report) warn(format string, args ...any) {
	r.QueryStatus.Warnings = append(r.QueryStatus.Warnings, fmt.Sprintf(format, args...))
}

func (q *query) status(m streams.Metrics) (_ host.QueryStatus, losses map[string]string) {
	t, r := q.tally, &report{query: q, losses: map[string]string{}}
	r.Read, r.Written, r.DeadLetters = t.read.total(), t.written.total(), t.deadLetters.Load()
	r.Expired = t.expired.Load()
	for _, task := range m.Tasks {
		r.StateBytes += task.DiskBytes
	}
	if m.DiskError != "" {
		r.warn("the query waits, because it cannot write its state: %s; free space on that volume, or repair it", m.DiskError)
	}
	r.addLosses(m)
	if q.floor > 0 {
		r.note("the windows before %s keep the rows of an earlier version, since their records have expired", timeText(time.UnixMilli(q.floor)))
	}
	r.addLookups()
	r.addSteps()
	r.addLeads()
	r.addWaits(m)
	r.addWriters()
	if q.ClosesWindows && !q.FollowsClock() {
		r.addOpenWindow()
	}
	r.Notes = append(r.Notes, q.TypeNotes()...)
	t.mu.Lock()
	defer t.mu.Unlock()
	r.QueryStatus.Warnings = append(r.QueryStatus.Warnings, slices.Sorted(maps.Values(t.fields))...)
	r.Notes = append(r.Notes, slices.Sorted(maps.Values(t.notes))...)
	return r.QueryStatus, r.losses
}

// losses returns the warnings of losses that do not need the application's metrics, which are locked during a commit.
func (q *query) losses() map[string]string {
	r := &report{query: q, losses: map[string]string{}}
	r.addLosses(streams.Metrics{})
	return r.losses
}

func (r *report) addLosses(m streams.Metrics) {
	var latest string
	if r.Skipped, latest = r.tally.skipped.read(); latest != "" {
		r.warnOfLoss("skipped", "the query has skipped %d of its records and results, which did not fit; the latest is %s", r.Skipped, latest)
	}
	if r.Missed, latest = r.tally.gaps.read(); latest != "" {
		r.warnOfLoss("gap", "the results lack input: %s", latest)
	}
	if _, latest = r.tally.stale.read(); latest != "" {
		r.warnOfLoss("stale", "%s", latest)
	}
	if n, latest := r.tally.ties.read(); latest != "" {
		r.warnOfLoss("tie", "%s", (&tables.Table{Name: latest}).TieWarning(n))
	}
	if _, latest = r.tally.expiries.read(); latest != "" {
		r.warnOfLoss("expiry", "%s", latest)
	}
	if _, latest = r.encodings.read(); latest != "" {
		r.warnOfLoss("encoding", "%s", latest)
	}
	var dropped, late int64
	for _, task := range m.Tasks {
		dropped, late = dropped+task.Dropped, late+task.Late
	}
	remedy := "AS OF keeps a day of history, or what the table's WATERMARK allows"
	if i := slices.IndexFunc(r.Sources, r.TakesWatermark); i >= 0 {
		remedy = r.lateRemedy(r.Sources[i])
	}
	partly, isRecent := r.tally.partlyLate.read()
	if isHop := r.Window != nil && r.Window.Function == syntax.Hop; isHop && isRecent == "" && !r.Version.Has(planversion.Batches) {
		partly = dropped - r.Skipped
	} else if isRecent == "" {
		partly = 0
	}
	unkept, latestUnkept := r.tally.unkept.read()
	r.Late, latest = r.tally.late.read()
	switch {
	case latest != "":
		r.warnOfLoss("late", "the results lack %d of the records, which were too late; the latest is %s; %s", r.Late, latest, remedy)
	case late > r.Late+unkept:
		r.Late = late
		r.warnOfLoss("late", "%d of the records were too late to find the row of their time; %s", late, remedy)
	case r.Late == 0 && partly > 0:
		r.warnOfLoss("late", "records were too late for some of their windows, %d times in all; %s", partly, remedy)
	}
	if r.Late += unkept; latestUnkept != "" {
		r.note("%d of the records were for windows whose rows have passed the retention of %s; the latest is %s",
			unkept, r.Output.Topic, latestUnkept)
	}
	if n := r.tally.tombstones.Load(); n > 0 {
		r.note("%d of the records were tombstones, which delete nothing in a stream", n)
	}
}

func (r *report) addLookups() {
	for i := range r.Plan.Lookups {
		c := &r.tally.lookups[i]
		r.QueryStatus.Lookups, r.Misses = r.QueryStatus.Lookups+c.all.Load(), r.Misses+c.misses.Load()
	}
	r.Cached = r.tally.cached.total()
	if r.Misses > 0 && !r.Version.Has(planversion.WaitingLookups) {
		r.note("in plan version %v, a lookup does not wait for a row that is on its way", r.Version)
	}
	r.addTableWaits()
}

func (r *report) addWaits(m streams.Metrics) {
	var remaining int64
	for _, task := range m.Restoring {
		remaining += max(task.Remaining, 0)
	}
	var forTable, forInput time.Duration
	for _, task := range m.Tasks {
		forTable, forInput = max(forTable, task.TableWait), max(forInput, task.UpstreamWait)
	}
	const noticeable = 5 * time.Second
	switch {
	case m.State == streams.StateJoining:
		r.note("the task is joining the query's group")
	case len(m.Restoring) > 0:
		r.note("the task is restoring its state, with %d offsets to go", remaining)
	case r.Waiting > 0 || r.awaitsWriters(): // that has its own note, and explains the other waits
	case forTable > noticeable:
		r.note("the records wait until the joined tables have loaded")
	case forInput > longWait:
		r.warn("results have waited %v for an input partition that is behind the others; see the query's lag", forInput.Truncate(time.Minute))
	case forInput > noticeable:
		r.note("results wait for an input partition that is behind the others")
	}
	if n := r.tally.queued.Load(); n > 0 {
		r.note("some changes have many results, which take several transactions; %d are not done", n)
	}
	if j := r.Interval; j != nil && j.IsLeft {
		r.note("a row without a match is written once event time is %v past it", j.After+r.Lateness)
	}
}

func (r *report) addOpenWindow() {
	end, since := r.tally.waitingWindow()
	if end == 0 {
		return
	}
	step, w := r.waitingStep()
	idle := r.Settings.IdleTimeout
	text := func(t time.Time) []byte {
		return value.AppendText(nil, value.NewTime(w.Time.Type.Kind, t), w.Time.Type, r.Settings.Zone)
	}
	subject := fmt.Sprintf("the window that ends at %s", text(time.UnixMilli(end)))
	if slices.ContainsFunc(r.Operators, func(o *continuous.Operator) bool { return o.Step == step && o.Sorts() }) {
		subject = "the next result of " + step
	}
	waits := fmt.Sprintf("%s waits until %s reaches %s", subject, w.Time, text(time.UnixMilli(end).Add(r.Lateness)))
	switch {
	case idle > 0:
		r.note("%s; after %v without records, event time advances with the clock", waits, idle)
	case time.Since(since) > w.Size+r.Lateness+longWait:
		r.warn("%s, but no such record has reached its partition; to close windows without records, set '%s'", waits, plan.IdleSetting)
	default:
		r.note("%s", waits)
	}
}
