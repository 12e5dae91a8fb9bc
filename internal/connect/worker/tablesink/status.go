package tablesink

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// A task reports at most once in shortestPause, plus tablePause for each table, but at least once in longestTablePause.
	shortestPause, tablePause, longestTablePause = time.Second, 100 * time.Millisecond, 15 * time.Second
)

const allSkipped = "the connector has skipped each record so far as a bad one; check its converters against the errors in the log"

// showTables keeps the task's status up to date until stop is called, also while a call of the sink waits.
func (r *Run) showTables() (stop func()) {
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		var last []host.TableStatus
		for {
			if tables := r.withMissingTopics(r.statuses()); !reflect.DeepEqual(tables, last) {
				last = tables
				r.task.Show(tables)
			}
			select {
			case <-stopping:
				return
			case <-time.After(min(shortestPause+time.Duration(len(last))*tablePause, longestTablePause)):
			}
		}
	}()
	return func() {
		close(stopping)
		<-stopped
	}
}

// statuses returns the sink's tables with their gaps, sorted by topic. The result is never nil.
func (r *Run) statuses() []host.TableStatus {
	tables := []host.TableStatus{}
	if err := host.Guard(func() error {
		tables = append(tables, r.writer.Tables()...)
		return nil
	}); err != nil {
		r.task.Logger.Error("cannot describe the tables", "error", err)
	}
	for i, t := range tables {
		if shown, ok := r.shown.Load(t.Topic); ok {
			position := shown.(host.TablePosition)
			addPosition(&tables[i], position)
			tables[i].Warnings = slices.Concat(t.Warnings, r.startWarnings(t.Table, position))
		}
		if hasNoTable := t.Location == ""; hasNoTable && tables[i].Skipped > 0 {
			tables[i].Warnings = append(tables[i].Warnings, allSkipped)
		}
	}
	tables = append(r.stoppedStatuses(), tables...)
	slices.SortStableFunc(tables, byTopic)
	return slices.CompactFunc(tables, func(a, b host.TableStatus) bool { return a.Topic == b.Topic }) // one may just have stopped
}

// stoppedStatuses never returns nil. The first table also has the remedies for all.
func (r *Run) stoppedStatuses() []host.TableStatus {
	tables, stops := []host.TableStatus{}, r.stops()
	for _, s := range stops {
		tables = append(tables, s.status)
	}
	if remedies := commonRemedies(stops); remedies != "" {
		tables[0].Warnings = append([]string{remedies}, tables[0].Warnings...)
	}
	return tables
}

func addPosition(t *host.TableStatus, p host.TablePosition) {
	t.Gaps, t.Missing, t.Skipped = p.Gaps, p.Missing, p.Skipped
}

// startWarnings warns of records that were deleted before a table began, unless the user has accepted that. Compaction is not
// mistaken for it, because it does not move the start of a log.
func (r *Run) startWarnings(table string, p host.TablePosition) []string {
	lacksStart := slices.ContainsFunc(p.Gaps, func(g host.TableGap) bool { return g.From == 0 })
	open := r.startStop(table, p.Topic)
	if !lacksStart || open == nil {
		return nil
	}
	return []string{fmt.Sprintf("table %s lacks the start of topic %q, which had already deleted up to %s. "+
		"If you need them, have their source send them again. To end this warning, set %s; "+
		"to accept all gaps in all tables, also later ones, set %s=continue",
		table, p.Topic, diagnose.Count(int(p.Missing), "record"), open.Acceptance(), r.task.LossOption)}
}

// startStop returns nil if the user has accepted that a table lacks the start of its topic.
func (r *Run) startStop(table, topic string) *host.StoppedTable {
	if r.task.Config[r.task.LossOption] == "continue" {
		return nil
	}
	// The token does not depend on the table's UUID, because it can precede the table.
	event := &host.TableStop{Event: "the start of " + topic, Risk: "it lacks records"}
	open, _ := errors.AsType[*host.StoppedTable](event.Check(r.task.Config, host.TableState{Name: table}))
	return open
}

func byTopic(a, b host.TableStatus) int { return cmp.Compare(a.Topic, b.Topic) }
