package worker

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// tableListBytes limits the tables in a status, which is a record that every worker reads. The metrics have all tables.
	tableListBytes = 64 << 10
	// A task reports at most once in progressInterval, plus tablePause for each table, but at least once in longestTablePause.
	tablePause, longestTablePause = 100 * time.Millisecond, 15 * time.Second
)

const allSkipped = "the connector has skipped each record so far as a bad one; check its converters against the errors in the log"

// TableList is the tables in a task's status. Only Gregor's statuses have these fields.
type TableList struct {
	Tables        []host.TableStatus `json:"tables,omitempty"`
	MoreTables    int                `json:"more_tables,omitempty"`    // how many are left out
	StoppedTables int                `json:"stopped_tables,omitempty"` // including those that are left out
	MissingTopics []string           `json:"missing_topics,omitempty"`
}

// showTables keeps the task's status up to date until stop is called, also while a call of the sink waits.
func (r *tableRun) showTables() (stop func()) {
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		var last []host.TableStatus
		for {
			if tables := r.withMissingTopics(r.statuses()); !reflect.DeepEqual(tables, last) {
				last = tables
				_, _ = r.ask(question{Kind: askTables, Tables: tables}) // fails only if the worker is gone
			}
			select {
			case <-stopping:
				return
			case <-time.After(min(progressInterval+time.Duration(len(last))*tablePause, longestTablePause)):
			}
		}
	}()
	return func() {
		close(stopping)
		<-stopped
	}
}

// statuses returns the sink's tables with their gaps, sorted by topic. The result is never nil.
func (r *tableRun) statuses() []host.TableStatus {
	tables := []host.TableStatus{}
	if err := host.Guard(func() error {
		tables = append(tables, r.writer.Tables()...)
		return nil
	}); err != nil {
		r.logger.Error("cannot describe the tables", "error", err)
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
func (r *tableRun) stoppedStatuses() []host.TableStatus {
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
func (r *tableRun) startWarnings(table string, p host.TablePosition) []string {
	lacksStart := slices.ContainsFunc(p.Gaps, func(g host.TableGap) bool { return g.From == 0 })
	if !lacksStart || r.config[lossOption.Name] == "continue" {
		return nil
	}
	// The token does not depend on the table's UUID, because the warning can precede the table.
	event := &host.TableStop{Event: "the start of " + p.Topic, Risk: "it lacks records"}
	open, isOpen := errors.AsType[*host.StoppedTable](event.Check(r.config, host.TableState{Name: table}))
	if !isOpen {
		return nil
	}
	return []string{fmt.Sprintf("table %s lacks the start of topic %q, which had already deleted up to %s. "+
		"If you need them, have their source send them again. To end this warning, set %s; "+
		"to accept all gaps in all tables, also later ones, set %s=continue",
		table, p.Topic, diagnose.Count(int(p.Missing), "record"), open.Acceptance(), lossOption.Name)}
}

func byTopic(a, b host.TableStatus) int { return cmp.Compare(a.Topic, b.Topic) }

// reportTables adds tables to a task's status. The caller holds w.mu.
func (w *Worker) reportTables(id taskID, entries []host.TableStatus) {
	tables, missing := splitMissingTopics(entries)
	if r := w.running[id]; r != nil {
		r.tables = tables
	}
	s := w.reported[id.statusKey()]
	list := listTables(tables)
	list.MissingTopics = missing
	if s.State == running && !reflect.DeepEqual(list, s.TableList) {
		s.TableList, s.Progress = list, list.progress()
		w.writeStatus(id.statusKey(), s)
	}
}

// listTables returns the tables that fit a status. It prefers those that need attention.
func listTables(tables []host.TableStatus) (list TableList) {
	rank := func(t host.TableStatus) int {
		return slices.Index([]bool{t.Stopped, t.Progress != "", len(t.Warnings) > 0, t.Missing+t.Skipped > 0, true}, true)
	}
	room := tableListBytes
	for _, t := range slices.SortedStableFunc(slices.Values(tables), func(a, b host.TableStatus) int { return rank(a) - rank(b) }) {
		text, _ := marshal(t) // it has only plain fields
		if room -= len(text); room < 0 && len(list.Tables) > 0 {
			break
		}
		list.Tables = append(list.Tables, t)
	}
	slices.SortFunc(list.Tables, byTopic)
	list.MoreTables = len(tables) - len(list.Tables)
	for _, t := range tables {
		if t.Stopped {
			list.StoppedTables++
		}
	}
	return list
}

func (l TableList) progress() string {
	for _, t := range l.Tables {
		if t.Progress != "" {
			return aboutTable(t, t.Progress)
		}
	}
	return ""
}

// warnings returns the tables' warnings as those of their task.
func (l TableList) warnings() (all []string) {
	for _, t := range l.Tables {
		if t.Stopped {
			continue
		}
		for _, text := range t.Warnings {
			all = append(all, aboutTable(t, text))
		}
	}
	return all[:min(len(all), keptWarnings)]
}

// critical returns the messages of the stopped tables.
func (l TableList) critical() (all []string) {
	for _, t := range l.Tables {
		if t.Stopped {
			all = append(all, t.Warnings...)
		}
	}
	return all[:min(len(all), keptWarnings)]
}

func aboutTable(t host.TableStatus, text string) string {
	if strings.Contains(text, t.Table) {
		return text
	}
	return fmt.Sprintf("table %s: %s", t.Table, text)
}
