package replica

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage"
)

// A follower that fetches again at once, and reports each sync in a message of its own, exchanges four messages with the
// leader for each response. That keeps the network and the disk busy at the same time, which suits large responses. For
// small ones, the messages and their wake-ups cost more than the records, and an early fetch gains little: what it brings
// has to wait for the next sync anyway.
//
// So after a small response, the follower holds its next fetch until the records are durable. That fetch carries the
// durable offsets, no report is needed, and the leader has meanwhile collected a larger response. The hold has a time
// limit, so that a slow disk does not stop the partitions on other disks.

const (
	// maxHeldBytes is the size of the largest response after which a follower holds its next fetch.
	maxHeldBytes = 256 << 10
	maxHold      = 10 * time.Millisecond
)

// logEnd is where a log ended after a response.
type logEnd struct {
	log *storage.Log
	end int64
}

// fetchHold is the part of a reporter that holds a fetch. reporter.mu guards it.
type fetchHold struct {
	resume func() // nil unless a fetch is held; must not block
	limit  time.Duration
	logs   []logEnd
	since  time.Time
	timed  bool // a call of limitHold is scheduled; one timer serves many holds
}

func (h *fetchHold) isDurable() bool { return areDurable(h.logs) }

func areDurable(logs []logEnd) bool {
	return !slices.ContainsFunc(logs, func(l logEnd) bool { return l.log.Durable() < min(l.end, l.log.End()) })
}

// holdFetch calls resume when the logs are durable, or after h.limit. The caller must then fetch. If the logs are durable
// already, it returns false instead.
func (r *reporter) holdFetch(h *fetchHold, logs []logEnd, now time.Time, resume func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h.logs = logs; h.isDurable() {
		h.logs = nil
		return false
	}
	h.resume, h.since = resume, now
	if !h.timed {
		h.timed = true
		r.loop.After(h.limit, func() { r.limitHold(h) })
	}
	return true
}

// endHold lets the fetch go. The caller holds r.mu.
func (r *reporter) endHold(h *fetchHold) {
	if h == &r.hold {
		clear(r.dirty) // this fetch reports all progress for which producers can be waiting
	}
	h.resume()
	h.resume, h.logs = nil, nil
}

func (r *reporter) limitHold(h *fetchHold) {
	r.mu.Lock()
	defer r.mu.Unlock()
	left := h.limit - r.manager.rt.Now().Sub(h.since)
	h.timed = h.resume != nil && left > 0 && left <= h.limit // the clock can jump back
	if h.timed {
		r.loop.After(left, func() { r.limitHold(h) })
	} else if h.resume != nil {
		r.endHold(h)
	}
}
