package streams

import (
	"context"
	"log/slog"
	"time"

	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// Late records and lookups that find no row leave no trace in the results, so a task counts them. The log gives the
// position of one such record now and then. It never has keys or values, which can be personal data.

// tally counts one kind of event in a task.
type tally struct {
	count   int64
	nextLog int64 // wall clock
}

// add counts an event, and reports whether the task should offer it to the log.
func (c *tally) add(t *streamTask) bool {
	c.count++
	if t.config.warnings == nil || t.now < c.nextLog {
		return false
	}
	c.nextLog = t.now + brokers.WarningInterval.Milliseconds()
	return true
}

// countLate counts the current record as late.
func (t *streamTask) countLate() {
	if t.counts.late.add(t) && t.config.Errors.OnLate == nil {
		t.logLoss(slog.LevelWarn, "records are too late for their windows", t.counts.late,
			"remedy", "raise the grace period, or set Config.Errors.OnLate",
			"timestamp", time.UnixMilli(t.time).UTC(), "stream_time", time.UnixMilli(t.streamTime).UTC())
	}
}

// countLateInJoin counts a record of a stream-stream join whose partners may have expired. It is still joined with the rest.
func (t *streamTask) countLateInJoin(at int64) {
	if t.counts.late.add(t) {
		t.logLoss(slog.LevelWarn, "records are too late to meet all their partners in a join", t.counts.late,
			"remedy", "raise JoinWindow.Grace",
			"timestamp", time.UnixMilli(at).UTC(), "stream_time", time.UnixMilli(t.streamTime).UTC())
	}
}

// countLateLookup counts a record that has found no row, because the table's history begins after it.
func (t *streamTask) countLateLookup(node string, at int64) {
	t.counts.misses.count++
	if t.counts.late.add(t) {
		t.logLoss(slog.LevelWarn, "records are older than the history of their table, so they find no row", t.counts.late,
			"remedy", "raise it in WithHistory",
			"node", node, "timestamp", time.UnixMilli(at).UTC(), "stream_time", time.UnixMilli(t.streamTime).UTC())
	}
}

// countMiss counts a lookup of a join that has found no row. Many joins expect that, so it is no warning.
func (t *streamTask) countMiss(node string) {
	if t.counts.misses.add(t) {
		t.logLoss(slog.LevelInfo, "a join finds no row for some records", t.counts.misses, "node", node)
	}
}

// countLaterRow counts a lookup that has found a row from after its record. No wait rules that out: the record may still have
// been with its producer when the update went on.
func (t *streamTask) countLaterRow(node string, at, rowTime int64) {
	t.trace.NoteLaterRow()
	if t.counts.laterRows.add(t) {
		t.logLoss(slog.LevelWarn, "records are joined with rows that are newer than they are", t.counts.laterRows,
			"remedy", "give the table a store WithHistory",
			"node", node, "timestamp", time.UnixMilli(at).UTC(), "row_timestamp", time.UnixMilli(rowTime).UTC())
	}
}

func (t *streamTask) logLoss(level slog.Level, message string, c tally, args ...any) {
	if w := t.config.warnings; w.IsDue(message) {
		at := t.origin()
		args = append(args, "task", t.id, "topic", at.Topic, "partition", at.Partition, "offset", at.Offset, "so_far", c.count)
		w.Logger.Log(context.Background(), level, message, args...)
	}
}
