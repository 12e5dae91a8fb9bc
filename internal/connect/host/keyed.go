package host

import (
	"context"

	"github.com/gregorhq/gregor/connect"
)

// KeyedSink is a sink that may keep a copy of a topic, with one row for each key. The worker stops it before that copy lacks rows
// or deletions; see package copycheck.
type KeyedSink interface {
	// DeletesByKey reports whether a record of this topic replaces the row with its key, and a deletion removes that row. The
	// worker calls it before Put. The record has a value, unless the batch has only tombstones; false then decides nothing.
	// After a *connect.RetryError, the task restarts.
	DeletesByKey(ctx context.Context, r *connect.Record) (bool, error)
}
