package follow

import (
	"fmt"
	"sync/atomic"
)

// Kind says what happened to a topic. The values appear in JSON.
type Kind string

const (
	// Deleted means that the topic no longer exists. A reader that continues waits for a topic with its name.
	Deleted Kind = "topic_deleted"
	// Recreated means that the name now belongs to another topic. A reader that continues reads it from its start.
	Recreated Kind = "topic_recreated"
	// Vanished means that the offsets [From, To) were deleted before the reader reached them.
	Vanished Kind = "records_deleted"
	// CutBack means that the log has lost its end. The reader was at From, and continues at To.
	CutBack Kind = "log_truncated"
	// Unreadable means that the leader keeps failing to read the offset From. The reader waits there.
	Unreadable Kind = "records_unreadable"
	// Grown means that the topic had From partitions, and now has To.
	Grown Kind = "partitions_added"
	// HeldUp means that a reader of committed records cannot have the offsets [From, To) yet, because of an open transaction.
	HeldUp Kind = "transaction_open"
)

// WholeTopic is the partition of an event that concerns all partitions.
const WholeTopic = -1

// Event is a change to a topic that its reader has to know about. A reader that stops returns the event as its error.
type Event struct {
	Kind      Kind
	Topic     string
	Partition int32
	From, To  int64
	Cause     error // why the records are Unreadable
}

// IsGap reports whether the reader may miss or repeat records.
func (e Event) IsGap() bool { return e.Kind != Grown && e.Kind != HeldUp }

// Moves reports whether the reader continues at the offset To of the event's partition.
func (e Event) Moves() bool { return e.Kind == Vanished || e.Kind == CutBack }

// EndsTopic reports whether the topic that the reader has read is gone.
func (e Event) EndsTopic() bool { return e.Kind == Deleted || e.Kind == Recreated }

// Records returns the number of records that vanished. It is an upper bound, because a broker does not remember which
// of the deleted offsets were transaction markers or had been compacted.
func (e Event) Records() int64 {
	if e.Kind != Vanished {
		return 0
	}
	return e.To - e.From
}

func (e Event) Error() string {
	switch e.Kind {
	case Deleted:
		return fmt.Sprintf("topic %q was deleted", e.Topic)
	case Recreated:
		return fmt.Sprintf("topic %q was deleted and created again", e.Topic)
	case Grown:
		return fmt.Sprintf("topic %q now has %d partitions", e.Topic, e.To)
	case CutBack:
		return fmt.Sprintf("%s-%d was truncated before offset %d, or never reached it; the next offset to read is %d",
			e.Topic, e.Partition, e.From, e.To)
	case HeldUp:
		return fmt.Sprintf("offsets %d to %d of %s-%d are in or behind an open transaction", e.From, e.To-1, e.Topic, e.Partition)
	case Unreadable:
		return fmt.Sprintf("%s-%d cannot be read at offset %d: %v", e.Topic, e.Partition, e.From, e.Cause)
	}
	if e.Records() == 1 {
		return fmt.Sprintf("offset %d of %s-%d was deleted before it was read", e.From, e.Topic, e.Partition)
	}
	return fmt.Sprintf("offsets %d to %d of %s-%d (up to %d records) were deleted before they were read",
		e.From, e.To-1, e.Topic, e.Partition, e.Records())
}

// Notice is an event as the HTTP APIs show it.
type Notice struct {
	Event     string `json:"event"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Records   int64  `json:"records,omitempty"`
	Message   string `json:"message"`
}

// Notice returns the event for an HTTP client.
func (e Event) Notice() Notice {
	return Notice{Event: string(e.Kind), Topic: e.Topic, Partition: e.Partition, Records: e.Records(), Message: e.Error()}
}

// Policy is what a user wants a reader to do at a gap. The zero value means that the user has not chosen.
type Policy string

const (
	Continue Policy = "continue" // report the gap, and read on
	Stop     Policy = "stop"     // fail before the first record after the gap
)

// ParsePolicy parses a policy, which may be empty.
func ParsePolicy(text string) (Policy, error) {
	switch p := Policy(text); p {
	case "", Continue, Stop:
		return p, nil
	}
	return "", fmt.Errorf("invalid value %.40q: use continue or stop", text)
}

// StopsAt reports whether a reader with this policy stops at the event.
func (p Policy) StopsAt(e Event) bool { return p == Stop && e.IsGap() }

// Tally counts the gaps of a service for its metrics. It is safe for concurrent use.
type Tally struct{ gaps, records atomic.Int64 }

// Add counts an event if it is a gap.
func (t *Tally) Add(e Event) {
	if e.IsGap() {
		t.gaps.Add(1)
		t.records.Add(e.Records())
	}
}

// Totals returns the number of gaps, and of the records that vanished in them.
func (t *Tally) Totals() (gaps, records int64) { return t.gaps.Load(), t.records.Load() }
