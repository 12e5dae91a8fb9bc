package host

import "strings"

// Mismatch says that a table has changed in a way that its topic does not show, so copies of the table may be wrong.
type Mismatch struct {
	Table string `json:"table"` // such as public.orders
	// Reason is a clause that says what happened, such as "the column v was renamed to w". It must not quote values.
	Reason string `json:"reason"`
	// Rebuild is set if records cannot mend the copies, because keys have other columns, bytes or partitions.
	Rebuild bool `json:"rebuild,omitempty"`
	// Unverifiable is set by sources that "gregor connector verify" cannot compare. A dismissal or a reset ends their mismatches.
	Unverifiable bool `json:"unverifiable,omitempty"`
	// NeedsUser is set if the task must not repair the topic by itself, because that would not end the mismatch or its cause.
	NeedsUser bool `json:"-"`
	// IsSkipped is set if skipped.operations has left the change out. The task repairs the topic once that option is gone.
	IsSkipped bool   `json:"skipped,omitempty"`
	Extent    Extent `json:"-"`
	// Event tells this change from other changes of the table, for example by its place in the log. A restarted task can
	// find a change again. If its event is the same, a mismatch that has been resolved stays resolved.
	Event string `json:"-"`
}

// Extent says what a repair has to write. A repair for several takes the least.
type Extent int

const (
	AnyRows Extent = iota
	// RemovedRows means that the topic lacks no key. A repair then adds none, not even one whose erasure the cluster has forgotten.
	// The columns have not changed.
	RemovedRows
	ChangedValues
)

// MaxReasons is how many changes of a table one message names.
const MaxReasons = 10

// JoinReasons returns one Reason for several changes.
func JoinReasons(reasons []string) string {
	return strings.Join(reasons[:min(len(reasons), MaxReasons)], "; and ")
}

// ReportMismatch has the table's topic repaired, or else raises a problem. The worker stores it no
// later than the next records that Poll returns. It can be called concurrently. Outside a task, it does nothing.
func (h Host) ReportMismatch(m Mismatch) {
	if h.OnMismatch != nil {
		h.OnMismatch(m)
	}
}
