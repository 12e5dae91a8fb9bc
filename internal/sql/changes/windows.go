package changes

import (
	"math"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const never = math.MaxInt64

// closer is an operator whose windows can close.
type closer interface {
	// close emits what has waited in an entry, which is then deleted. The entries of a window come in their order.
	close(e entry, ms int64) error
}

// windows is how far a task has closed its windows.
type windows struct {
	watermark int64
	due       int64  // no entry or change has an earlier end
	from      []byte // nor a lower key
	leader    blocks.Progress
	found     []entry
}

func newWindows(o *continuous.Operator) windows {
	if o.Window == nil {
		return windows{due: never}
	}
	return windows{from: []byte{entrySpace}}
}

func (t *Task) isDue() bool { return t.due <= t.watermark }

// endSize returns that of the window's end in an operator's keys.
func endSize(o *continuous.Operator) int {
	if o.Window == nil && !o.KeepsWindows {
		return 0
	}
	return timeSize
}

// admits reports false for a change whose window has closed or expired. It reads the rest of the change's entry in a block.
func (t *Task) admits(c *change, r *blocks.Reader) bool {
	if endSize(t.plan) == 0 {
		return true
	}
	end, from := timeOf(c.key), r.Place()
	if t.kept != nil {
		isKept := t.kept.Admit(end)
		if !isKept && c.weight > 0 {
			t.Late(&blocks.Late{Rows: 1, Time: c.time, From: from, HasExpired: true})
		}
		return isKept
	}
	if end <= t.watermark {
		t.Late(&blocks.Late{Rows: 1, Time: c.time, From: from, Leader: t.leader})
		return false
	}
	t.due = min(t.due, end)
	return true
}

func (t *Task) observe(at blocks.Progress) {
	if at.Time > t.leader.Time {
		t.leader = at
	}
	t.Observe(at.Time)
}

// Advance takes the watermark. It does a few steps, and leaves the rest to the task's next turn.
func (t *Task) Advance(watermark int64) error {
	const promptSteps = 8
	t.watermark = max(t.watermark, watermark)
	steps := 0
	return t.Work(func() bool {
		steps++
		return steps > promptSteps
	})
}

// EarliestHeld returns a time before which no later result is.
func (t *Task) EarliestHeld() int64 { return max(min(t.due-1, t.watermark), 0) }

// Time is for an operator on closed windows. It returns how far those have closed, also without rows, or -1.
func (t *Task) Time() int64 {
	ms := min(t.EarliestHeld(), max(t.leader.Time, t.latest+1)) // idle time moves only the watermark, and is no news
	if ms == 0 {
		return -1
	}
	return ms
}

// OpenWindow returns the end of the earliest window that has rows and is open, or 0.
func (t *Task) OpenWindow() int64 {
	if t.due == never {
		return 0
	}
	return t.due
}

// closeSome must follow all changes that have been admitted.
func (t *Task) closeSome() error {
	const endAt = 1 // in a key
	t.closed = t.watermark
	before := appendTime([]byte{entrySpace}, t.watermark+1)
	var hasMore bool
	t.found, hasMore = t.search(t.found[:0], t.from, before, min(chunkEntries, t.Entries))
	defer clear(t.found)
	for _, e := range t.found {
		if len(e.key) < endAt+timeSize || len(e.value) == 0 {
			return value.ErrCorrupt
		}
		if err := t.operator.(closer).close(e, timeOf(e.key[endAt:])-1); err != nil {
			return err
		}
		t.Store.Delete(e.key)
	}
	if hasMore {
		t.from = after(t.found[len(t.found)-1].key)
		return nil
	}
	t.from, t.due = before, never
	if next, _ := t.search(nil, before, []byte{entrySpace + 1}, 1); next != nil {
		t.due = timeOf(next[0].key[endAt:])
	}
	return nil
}
