package replica

import (
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/clock"
)

// Whatever decides when records go is timed by the majority of the nodes. See package clock.

// Stamp returns the time for the timestamps of records, in Unix milliseconds.
func (m *Manager) Stamp() int64 { return m.clock.Stamp(m.rt.Now()) }

// Reached returns the time by which records have expired or are due, in Unix milliseconds.
func (m *Manager) Reached() int64 { return m.clock.Reached(m.rt.Now()) }

const doubtfulClock = "a record's time is out of range by this node's clock, which most nodes have not confirmed yet"

func (m *Manager) trusts(stamp int64) bool { return m.clock.Trusts(stamp, m.rt.Now()) }

func (m *Manager) confirmedTime() int64 { return m.clock.Confirmed(m.rt.Now()) }

// deliveryRuntime gives package delay the time by which records are due.
type deliveryRuntime struct {
	loop.Runtime
	clock *clock.Majority
}

func (r deliveryRuntime) Now() time.Time {
	own := r.Runtime.Now()
	return own.Add(time.Duration(r.clock.Reached(own)-own.UnixMilli()) * time.Millisecond)
}
