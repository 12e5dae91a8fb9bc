package debezium

// The log has one entry for a TRUNCATE, and Debezium has an event for it. But that event has no key, so it reaches only one partition,
// a compacted topic rejects it, and most consumers do not understand it. So unless skipped.operations asks for the event, the task
// deletes each key that the table's topic has, at the truncation's place in the stream. The source only marks that place.

import (
	"context"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// SkippedOption lists the operations that a source leaves out.
const SkippedOption = "skipped.operations"

// Truncation is the value of a record without a topic that marks a TRUNCATE. No change precedes it in its batch, because a task
// that restarts among the deletions must not write a change again.
type Truncation struct {
	Table    string
	Template *Template
	Event    string // for a host.Mismatch
	// HasEvent is set if Debezium's event follows. Only a compacted topic then gets deletions, instead of the event.
	HasEvent bool
}

// A Waiter is a Database that must hear from its reader while the task deletes the rows of a truncated table.
type Waiter interface {
	// KeepAlive may be called only between a Poll that has returned a Truncation and the next one.
	KeepAlive(ctx context.Context) error
}

// SendsTruncateEvents reports whether skipped.operations asks for Debezium's event for a TRUNCATE.
func (c *Changes) SendsTruncateEvents() bool { return c.skipped != "" && !c.Skips("t") }

// MarkTruncation returns the record that marks the truncation of a table, if it needs one. Otherwise, it may return the mismatch
// that the caller reports if the table's topic has records.
func (c *Changes) MarkTruncation(t *Table, origin *connect.Struct, event string) ([]connect.SourceRecord, *host.Mismatch) {
	switch {
	case c.Skips("t"):
		return nil, &host.Mismatch{Table: t.name, Reason: "the table was truncated, and skipped.operations leaves that out",
			Event: event, Extent: host.RemovedRows, IsSkipped: true}
	case strings.EqualFold(t.name, SignalTable(c.config)), t.key == nil && c.SendsTruncateEvents():
		return nil, nil
	case t.key == nil:
		return nil, &host.Mismatch{Table: t.name, Reason: "the table was truncated, and has no key by which records could delete its rows",
			Event: event, NeedsUser: true}
	}
	mark := connect.SourceRecord{Source: c.Source}
	mark.Value = &Truncation{Table: t.name, Template: c.Template(t, origin), Event: event, HasEvent: c.SendsTruncateEvents()}
	return []connect.SourceRecord{mark}, nil
}
