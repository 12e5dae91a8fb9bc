package worker

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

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
	Tables     []host.TableStatus `json:"tables,omitempty"`
	MoreTables int                `json:"more_tables,omitempty"` // how many are left out
}

// showTables keeps the task's status up to date until stop is called, also while a call of the sink waits.
func (r *tableRun) showTables() (stop func()) {
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		var last []host.TableStatus
		for {
			if tables := r.statuses(); !reflect.DeepEqual(tables, last) {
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
			tables[i].Gaps, tables[i].Missing, tables[i].Skipped = position.Gaps, position.Missing, position.Skipped
		}
		if hasNoTable := t.Location == ""; hasNoTable && tables[i].Skipped > 0 {
			tables[i].Warnings = append(tables[i].Warnings, allSkipped)
		}
	}
	slices.SortFunc(tables, byTopic)
	return tables
}

func byTopic(a, b host.TableStatus) int { return cmp.Compare(a.Topic, b.Topic) }

// reportTables adds tables to a task's status. The caller holds w.mu.
func (w *Worker) reportTables(id taskID, tables []host.TableStatus) {
	if r := w.running[id]; r != nil {
		r.tables = tables
	}
	s := w.reported[id.statusKey()]
	if list := listTables(tables); s.State == running && !reflect.DeepEqual(list, s.TableList) {
		s.TableList, s.Progress = list, list.progress()
		w.writeStatus(id.statusKey(), s)
	}
}

// listTables returns the tables that fit a status. It prefers those that need attention.
func listTables(tables []host.TableStatus) (list TableList) {
	rank := func(t host.TableStatus) int {
		return slices.Index([]bool{t.Progress != "", len(t.Warnings) > 0, t.Missing+t.Skipped > 0, true}, true)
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
		for _, text := range t.Warnings {
			all = append(all, aboutTable(t, text))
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
