package eventstore

import (
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/internal/service/keyed"
)

// Test for these errors with errors.Is. A broker's other refusals match their code in franz-go's package kerr.
var (
	// ErrConflict matches every *ConflictError.
	ErrConflict = errors.New("conflict")
	// ErrUnknownOutcome means that an append was sent but got no clear answer in time. It may be written even later.
	// Repeating Append with the same version cannot write twice, but repeating Update can: give events an id, and look
	// for it in the history. The error also matches its cause, such as context.DeadlineExceeded.
	ErrUnknownOutcome = keyed.ErrUnknownOutcome
	// ErrIncomplete means that the key may have had more events, which retention, a trim or compaction has removed.
	ErrIncomplete = errors.New("the key's history may be incomplete")
	// ErrStaleSnapshot means that the key has no event with a snapshot's version: the key was erased, the topic was created
	// again, or the event was lost in a failover or a restore. Delete the snapshot, and start from None.
	ErrStaleSnapshot = errors.New("the snapshot does not belong to the key's history")
	// ErrNoIndex means that the topic lacks key.index.enable=true.
	ErrNoIndex = keyed.ErrNoIndex
	// ErrUnsupported means that the broker is Apache Kafka, or a release of Gregor without key indexes.
	ErrUnsupported = keyed.ErrUnsupported
)

// A ConflictError means that another writer came first, and that nothing was written.
type ConflictError struct {
	Key              string
	Expected, Actual Version
	// InTransaction means that the event at Actual belongs to an open transaction, so Load does not return it yet.
	InTransaction bool
}

func (e *ConflictError) Error() string {
	if e.InTransaction {
		return fmt.Sprintf("conflict: the key %.60q has a record at offset %v in a transaction that is still open", e.Key, e.Actual)
	}
	return fmt.Sprintf("conflict: the key %.60q is at version %v, not %v", e.Key, e.Actual, e.Expected)
}

// Unwrap returns ErrConflict.
func (e *ConflictError) Unwrap() error { return ErrConflict }
