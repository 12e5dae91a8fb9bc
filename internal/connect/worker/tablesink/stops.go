package tablesink

// A task writes many tables, and most errors concern one of them: a bad record, a recreated topic, a permission. If the task
// failed, all its tables would go stale. So it drops only that table, and pauses the topic. It keeps the topic's partitions, because
// no other task could do better.
//
// Nothing stores a stop. The table's position is before the cause, so the next task meets the cause again unless it is gone.
// A task that has only stopped tables fails, as any sink does that cannot write.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transient"
)

const (
	// namedStops is how many stopped tables the error of a task describes.
	namedStops = 9
	// stopBytes limits the message of a stop in a status. It can quote a record.
	stopBytes = 1900
)

// stoppedTable is a table whose topic is assigned to the task, but not read.
type stoppedTable struct {
	cause    error
	status   host.TableStatus
	assigned map[int32]bool
}

// badRecord is the record at which a table stops.
type badRecord struct {
	record *kgo.Record
	cause  error
}

// restartsTask reports whether an error may go away without the user.
func restartsTask(err error) bool {
	_, isRestart := errors.AsType[*RestartError](err)
	return isRestart || transient.Is(err) || errors.Is(err, host.ErrTableChanged)
}

// stop stops a table at its last commit, unless a restart of the task may help. It does nothing if cause is nil.
func (r *Run) stop(topic string, cause error) {
	if cause == nil || r.stopped[topic] != nil {
		return
	}
	if isEnding := r.opening.Err() != nil; isEnding || restartsTask(cause) {
		r.fail(cause, topic)
		return
	}
	if event, ok := errors.AsType[*host.StoppedTable](cause); ok {
		r.adaptRemedies(event)
		cause = event
	}
	s := &stoppedTable{cause: cause, assigned: map[int32]bool{}}
	t := r.open[topic]
	s.status = r.drop(topic)
	if t != nil {
		s.assigned = t.assigned
		addPosition(&s.status, t.stored)
	}
	s.status.Topic, s.status.Table = topic, cmp.Or(s.status.Table, topic)
	s.status.Stopped, s.status.Progress = true, ""
	s.status.Warnings = []string{describeStop(s.status.Table, cause)}
	r.reader.Client().PauseFetchTopics(topic)
	r.task.Logger.Error("a table has stopped", "table", s.status.Table, "topic", topic, "error", cause)
	r.stoppedMu.Lock()
	defer r.stoppedMu.Unlock()
	r.stopped[topic] = s
}

// stopEach stops the tables of a sink's error.
func (r *Run) stopEach(some *host.TableError) {
	for _, topic := range some.Topics {
		r.stop(topic, cmp.Or(some.Causes[topic], some.Err))
	}
}

// commitAndStop is like stop for a table whose uncommitted records are sound.
func (r *Run) commitAndStop(topic string, cause error) {
	if cause != nil {
		r.commitTopics(r.task.Writing, []string{topic})
		r.stop(topic, cause)
	}
}

// forgetStop lets the task try a table again, if it gets the topic back.
func (r *Run) forgetStop(topic string) {
	r.reader.Client().ResumeFetchTopics(topic)
	r.stoppedMu.Lock()
	defer r.stoppedMu.Unlock()
	delete(r.stopped, topic)
}

// NoteBad makes a table stop at a record when the current batch is settled. It returns false if the task has to restart instead.
func (r *Run) NoteBad(record *kgo.Record, cause error) bool {
	if restartsTask(cause) {
		return false
	}
	r.bad[record.Topic] = badRecord{record, cause} // what the sink rejects precedes what a converter has rejected
	return true
}

// NoteSkipped counts a bad record of the current batch that the task leaves out.
func (r *Run) NoteSkipped(topic string) { r.skipped[topic]++ }

// BadRecord returns the record from which the current batch must not reach a topic's table, or nil.
func (r *Run) BadRecord(topic string) *kgo.Record { return r.bad[topic].record }

// beforeBadRecords returns what precedes each topic's bad record in the current batch.
func (r *Run) beforeBadRecords(batch []kgo.FetchTopicPartition) (taken []kgo.FetchTopicPartition) {
	if len(r.bad) == 0 {
		return batch
	}
	ended := map[string]bool{}
	for _, p := range batch {
		if ended[p.Topic] {
			continue
		}
		if at := slices.Index(p.Records, r.bad[p.Topic].record); at >= 0 {
			p.Records, ended[p.Topic] = p.Records[:at], true
		}
		if len(p.Records) > 0 {
			taken = append(taken, p)
		}
	}
	return taken
}

// CountAfterBadRecords returns how many records the sink has ignored because it had rejected an earlier one.
func (r *Run) CountAfterBadRecords(records []*kgo.Record) (count int) {
	if len(r.bad) == 0 {
		return 0
	}
	ended := map[string]bool{}
	for _, record := range records {
		if ended[record.Topic] {
			count++
		} else if record == r.bad[record.Topic].record {
			ended[record.Topic] = true
		}
	}
	return count
}

// describeStop returns a message of limited size that begins with the table, and keeps the remedies at the end of the cause.
func describeStop(table string, cause error) string {
	text, start := cause.Error(), "table "+table+" has stopped"
	if !strings.HasPrefix(text, start) {
		text = start + ": " + strings.TrimPrefix(text, "table "+table+": ")
	}
	if len(text) > stopBytes {
		text = strings.ToValidUTF8(text[:stopBytes/2]+"…"+text[len(text)-stopBytes/2:], "")
	}
	return text
}

// stops returns the stopped tables, sorted by topic. It can be called concurrently.
func (r *Run) stops() []*stoppedTable {
	r.stoppedMu.Lock()
	defer r.stoppedMu.Unlock()
	return slices.SortedFunc(maps.Values(r.stopped), func(a, b *stoppedTable) int { return byTopic(a.status, b.status) })
}

// failure returns the error that ends the task, or nil.
func (r *Run) failure() error {
	if len(r.failures) > 0 {
		return r.failures[0]
	}
	if len(r.open) > 0 || len(r.stopped) == 0 {
		return nil
	}
	stops := r.stops()
	var others string
	for _, s := range stops[1:min(len(stops), namedStops)] {
		others += "\n" + s.cause.Error()
	}
	if remedies := commonRemedies(stops); remedies != "" {
		others += "\n" + remedies
	}
	return fmt.Errorf("%w%s", stops[0].cause, others)
}

// commonRemedies returns the settings that end several stops at once, or "". One event often stops many tables.
func commonRemedies(stops []*stoppedTable) string {
	var events []*host.StoppedTable
	for _, s := range stops {
		if event, ok := s.cause.(*host.StoppedTable); ok {
			events = append(events, event)
		}
	}
	if len(events) < 2 {
		return ""
	}
	var tokens []string
	for _, event := range events[1:] {
		if event.Risk != "" {
			tokens = append(tokens, event.Token)
		}
	}
	text := fmt.Sprintf("%d tables have stopped. To build all of the connector's tables anew, %s",
		len(stops), cmp.Or(events[0].Rebuild, "change iceberg.tables"))
	if len(tokens) > 0 {
		text += "; to continue all that can, set " + events[0].Acceptance(tokens...)
	}
	return text
}
