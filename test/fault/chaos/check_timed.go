package main

import (
	"fmt"
	"time"
)

// The times in this file are Unix milliseconds, like those in the records' headers. The clients and the nodes run on
// one machine, and so read the same clock.

// reminder is a record that was sent to timedTopic. A time is 0 if the record does not have that header.
type reminder struct {
	DeliverAt int64 `json:"deliver_at,omitempty"`
	ExpiresAt int64 `json:"expires_at,omitempty"`
	Acked     bool  `json:"acked"`
}

// arrival is a reminder that a reader has received.
type arrival struct {
	Reader string `json:"reader"`
	ID     int    `json:"id"` // an index into history.Reminders
	Job    job    `json:"job"`
	// Opened is when the reader's client was created, and At is when the reader received the record. The node must
	// have sent the record between these two times.
	Opened int64 `json:"opened"`
	At     int64 `json:"at"`
}

// missingReminders describes the reminders that a reader has not received, although they were acknowledged or another
// reader has received them. It leaves out reminders that may have expired before they could be delivered.
func (h *history) missingReminders() (missing []string) {
	type key struct {
		reader string
		id     int
	}
	received, stored, ids := map[key]bool{}, map[int]bool{}, map[job]int{}
	for _, a := range h.Arrivals {
		received[key{a.Reader, a.ID}], stored[a.ID], ids[a.Job] = true, true, a.ID
	}
	for _, l := range h.Letters { // dead letters count as received: workers were stopped too often to finish them
		if id, ok := ids[l.job]; ok && l.Group == timedGroup {
			received[key{timedGroup, id}] = true
		}
	}
	now := time.Now().UnixMilli()
	for id, m := range h.Reminders {
		if !m.Acked && !stored[id] || m.ExpiresAt != 0 && m.ExpiresAt <= now {
			continue
		}
		for _, reader := range []string{timedConsumer, timedGroup, timedReread} {
			if !received[key{reader, id}] {
				missing = append(missing, fmt.Sprintf("%s never got reminder %d, which was due at %d", reader, id,
					m.DeliverAt))
			}
		}
	}
	return missing
}

// checkTimed checks that each reminder reaches all readers at the same offset, and arrives neither before it is due nor
// after it has expired.
func (c *checker) checkTimed() {
	for _, text := range c.missingReminders() {
		c.report("lost-reminder", "%s", text)
	}
	first := map[int]arrival{}
	for _, a := range c.Arrivals {
		if a.ID < 0 || a.ID >= len(c.Reminders) {
			c.report("phantom", "%s got a record at %v of %s that was never sent", a.Reader, a.Job, timedTopic)
			continue
		}
		m := c.Reminders[a.ID]
		if a.At < m.DeliverAt {
			c.report("early", "%s got reminder %d at %v, %d ms early", a.Reader, a.ID, a.Job, m.DeliverAt-a.At)
		}
		if m.ExpiresAt != 0 && a.Opened >= m.ExpiresAt {
			c.report("expired", "%s got reminder %d at %v, at least %d ms after it expired", a.Reader, a.ID, a.Job,
				a.Opened-m.ExpiresAt)
		}
		if before, ok := first[a.ID]; !ok {
			first[a.ID] = a
		} else if before.Job != a.Job {
			c.report("duplicate", "%s got reminder %d at %v, and %s at %v", before.Reader, a.ID, before.Job, a.Reader,
				a.Job)
		}
	}
}
