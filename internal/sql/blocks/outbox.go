package blocks

import (
	"encoding/binary"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/sql/plan"
)

// Route is what a sender needs of its task.
type Route struct {
	Limits
	Partitions int
	// Heartbeat is how long a partition may lack the sender's time while no window depends on it. With 0, that has no limit.
	Heartbeat time.Duration
	Progress  func() Progress
	// Send must not keep the block.
	Send func(partition int, block []byte, ms int64) error
}

// Outbox has a sender's next block for each partition. It is not safe for concurrent use.
type Outbox struct {
	Route
	// These go into each header.
	Flags, Layout int64
	// Window is that of the receivers, who allow the Lateness. It is nil if they need no time.
	Window   *plan.Window
	Lateness time.Duration

	entries [][]byte
	block   []byte
	// All partitions have heard of this time.
	told   int64
	toldAt time.Time
}

// NewOutbox returns one without entries.
func NewOutbox(r Route) Outbox {
	return Outbox{Route: r, entries: make([][]byte, r.Partitions), told: -1}
}

// For returns the entries for the partition of a key, to which the caller appends one. It first sends them if they have that many bytes.
func (o *Outbox) For(key []byte, fullAt int) (_ *[]byte, err error) {
	partition := int(kafka.PartitionOf(key, o.Partitions))
	if len(o.entries[partition]) >= fullAt {
		err = o.send(partition, 0, o.Progress())
	}
	return &o.entries[partition], err
}

func (o *Outbox) send(partition int, flags int64, at Progress) error {
	b := binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(o.block[:0], flags|o.Flags), o.Layout), at.Time)
	o.block = append(AppendPlace(b, &at.Leader), o.entries[partition]...)
	o.entries[partition] = o.entries[partition][:0]
	return o.Send(partition, o.block, max(at.Time, 0))
}

// SendAll sends the entries, and the time. A partition without entries gets an empty block if a window there may depend on that.
func (o *Outbox) SendAll() error {
	at := o.Progress()
	tellsAll := o.isNews(at.Time)
	for partition, entries := range o.entries {
		if len(entries) == 0 && !tellsAll {
			o.entries[partition] = nil
		} else if err := o.send(partition, IsLast, at); err != nil {
			return err
		}
	}
	if tellsAll {
		o.told, o.toldAt = at.Time, time.Now()
	}
	return nil
}

// isNews is true now and then even if no window closes, because a partition that hears nothing takes its input for idle.
func (o *Outbox) isNews(ms int64) bool {
	w, lateness := o.Window, o.Lateness.Milliseconds()
	if w == nil || ms <= o.told {
		return false
	}
	closesWindow := o.told < 0 || w.SliceEnd(o.told-lateness) <= ms-lateness
	return closesWindow || o.Heartbeat > 0 && time.Since(o.toldAt) >= o.Heartbeat
}
