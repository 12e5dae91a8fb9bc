package kit

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Clock corrects the machine's time. Stamp returns the time for a timestamp, in Unix milliseconds.
type Clock interface {
	Stamp(own time.Time) int64
}

// processClock corrects the wall clock, which belongs to the whole process. It is nil outside of nodes and their children.
var processClock atomic.Pointer[Clock]

// UseClock makes Now and Stamp follow a clock, such as the majority of a cluster's nodes.
func UseClock(c Clock) { processClock.Store(&c) }

// Now returns the time for the timestamps of the records that this process writes.
func Now() time.Time {
	if c := processClock.Load(); c != nil {
		return time.UnixMilli((*c).Stamp(time.Now()))
	}
	return time.Now().Truncate(time.Millisecond)
}

// Stamp sets the timestamp of a record that has none, and returns the record. A client would take the machine's clock, and
// if that is slow, retention deletes the record early.
func Stamp(r *kgo.Record) *kgo.Record {
	if r.Timestamp.IsZero() {
		r.Timestamp = Now()
	}
	return r
}

// StampForTimeout is Stamp for a client with kgo.RecordDeliveryTimeout. That counts from the timestamp, by the machine's
// clock, so the timestamp must not be earlier than that.
func StampForTimeout(r *kgo.Record) *kgo.Record {
	if now := Now(); r.Timestamp.IsZero() && now.After(time.Now()) {
		r.Timestamp = now
	}
	return r
}

// StampAll calls Stamp for each record, and returns them.
func StampAll(records []*kgo.Record) []*kgo.Record {
	for _, r := range records {
		Stamp(r)
	}
	return records
}
