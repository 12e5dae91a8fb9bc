package connector

// A transaction costs the same for one record as for thousands: several requests, each of which waits for the disk. A table that
// changes all the time by a few rows would pay that ten times a second, for versions that the next ones replace. So it commits less often.
//
// No alert waits for that. It never applies to a stream, to a query with a clock or a lookup, to a table that another query reads,
// or to the first changes after a second without one.

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	trickleCommitInterval = 500 * time.Millisecond
	// A trickle has results in trickleReports reports in a row, and at most trickleRecords records and results in each.
	trickleReports, trickleRecords = 3, 200
	// readersReports is after how many more it looks for readers again.
	readersReports = 5
)

// trickleWatch finds out from a task's reports whether its table changes in a trickle.
type trickleWatch struct {
	isSlow atomic.Bool

	read, written int64 // in the last report
	inARow        int
}

// leastCommitInterval implements streamhook.Settings.
func (t *trickleWatch) leastCommitInterval() time.Duration {
	if t.isSlow.Load() {
		return trickleCommitInterval
	}
	return 0
}

func (t *trickleWatch) note(s host.QueryStatus, hasReaders func() bool) {
	read, written := s.Read-t.read, s.Written-t.written
	t.read, t.written = s.Read, s.Written
	if written == 0 || max(read, written) > trickleRecords {
		t.inARow = 0
		t.isSlow.Store(false)
		return
	}
	t.inARow++
	if since := t.inARow - trickleReports; since >= 0 && since%readersReports == 0 {
		t.isSlow.Store(!hasReaders())
	}
}

// noteTrickle is called with each report.
func (q *query) noteTrickle(h host.Host, s host.QueryStatus) {
	if !q.Output.IsUpdating || !q.IgnoresTime() {
		return
	}
	q.trickle.note(s, func() bool {
		all, err := h.Queries()
		return err != nil || slices.ContainsFunc(all, func(other host.StoredQuery) bool { return slices.Contains(other.Inputs, q.Output.Topic) })
	})
}
