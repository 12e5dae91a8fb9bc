package worker

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/tablesink"
)

// tableListBytes limits the tables in a status, which is a record that every worker reads. The metrics have all tables.
const tableListBytes = 64 << 10

// TableList is the tables in a task's status. Only Gregor's statuses have these fields.
type TableList struct {
	Tables        []host.TableStatus `json:"tables,omitempty"`
	MoreTables    int                `json:"more_tables,omitempty"`    // how many are left out
	StoppedTables int                `json:"stopped_tables,omitempty"` // including those that are left out
	MissingTopics []string           `json:"missing_topics,omitempty"`
}

// reportTables adds tables to a task's status. The caller holds w.mu.
func (w *Worker) reportTables(id taskID, entries []host.TableStatus) {
	tables, missing := tablesink.SplitMissingTopics(entries)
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
	slices.SortFunc(list.Tables, func(a, b host.TableStatus) int { return cmp.Compare(a.Topic, b.Topic) })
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

// warnOfMissingTopics completes a task's status. The caller holds s.mu.
func (s *state) warnOfMissingTopics(connector string, task reportedStatus) reportedStatus {
	sink := s.connectors[connector]
	missing := slices.DeleteFunc(slices.Clone(task.MissingTopics), s.awaitsSnapshot)
	if sink == nil || len(missing) == 0 {
		return task
	}
	text := fmt.Sprintf("%s %s; correct the option topics, or wait if a source has yet to write its first record there",
		diagnose.Names(missing), diagnose.Verb(len(missing), "does not exist", "do not exist"))
	text = diagnose.Verb(len(missing), "the topic ", "the topics ") + text
	if pattern := sink.config["topics.regex"]; pattern != "" {
		text = "no topic matches " + pattern + "; correct the option topics.regex, or wait if a source has yet to write its first record"
	}
	task.Warnings = append(task.Warnings, text)
	return task
}

// awaitsSnapshot reports whether a source that may create a topic is taking its first snapshot. The caller holds s.mu.
func (s *state) awaitsSnapshot(topic string) bool {
	for name, c := range s.connectors {
		prefix := c.config["topic.prefix"]
		progress := s.statuses[taskID{name, 0}.statusKey()].Progress
		if prefix != "" && strings.HasPrefix(topic, prefix) && strings.HasPrefix(progress, "snapshot") {
			return true
		}
	}
	return false
}
