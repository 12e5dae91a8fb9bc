package icebergsink

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// manySnapshots is more than the default retention keeps at the shortest interval.
const manySnapshots = 8000

// manyFiles is the number of files that wait for a merge, above which the status warns.
const manyFiles = 5000

// total returns a sum from the summary of a table's current snapshot.
func total(table *iceberg.Table, name string) int64 {
	if table.Current == nil {
		return 0
	}
	return summed(table.Current, "total-"+name)
}

func summed(s *iceberg.Snapshot, name string) int64 {
	n, _ := strconv.ParseInt(s.Summary[name], 10, 64)
	return n
}

// publish updates what sink.Tables says of the table.
func (t *table) publish() {
	status := &host.TableStatus{Topic: t.topic, Table: t.name.String(), Tombstones: t.ledger.Tombstones, Misfits: t.ledger.Misfits}
	if table := t.loaded; table != nil {
		status.Location, status.Query = table.Location, table.Query()
		status.Rows = leastRows(table, iceberg.Change{})
		if t.contents.snapshot == currentID(table) { // the summary also counts the deletes for files that are gone
			status.Rows = t.contents.liveRows()
		}
		status.Files, status.DeleteFiles = total(table, "data-files"), total(table, "delete-files")
		status.Bytes, status.Snapshots = total(table, "files-size"), int64(len(table.Snapshots))
		status.LastCommit = t.ledger.Time
		status.Warnings, status.Notes = t.warnings(), t.notes()
		t.describeSource(status)
	}
	t.status.Store(status)
}

func (t *table) showProgress(text string) {
	status := *t.status.Load()
	status.Progress = text
	t.status.Store(&status)
}

func (t *table) warnings() (list []string) {
	if len(t.ledger.Incomplete) > 0 {
		list = append(list, t.incompleteWarning())
	}
	if t.keyless.live > 0 {
		list = append(list, t.keylessWarning())
	}
	if errors.Is(t.mergeError, fs.ErrNotExist) {
		list = append(list, fmt.Sprintf("the table %s has lost a file, so queries fail: %v; bring it back, "+
			"or build a new table with %s=%[1]s_2", t.name, t.mergeError, host.TableOption(t.topic)))
	} else if t.mergeError != nil {
		list = append(list, fmt.Sprintf("the files of the table %s cannot be merged: %v; if another engine does that, set %s=false",
			t.name, t.mergeError, maintenanceOption))
	}
	if !t.sink.maintains() && len(t.contents.sharedDeletes()) > 0 {
		list = append(list, t.unconvertedWarning())
	}
	if t.unmerged > manyFiles {
		remedy := "compact it, or set " + maintenanceOption + "=true"
		if t.sink.maintains() {
			remedy = "the sink is merging them; if this lasts, use fewer partitions, or raise " + intervalOption
		}
		list = append(list, fmt.Sprintf("the table %s has over %d small files, which slow down queries; %s", t.name, manyFiles, remedy))
	}
	if t.expiryError != nil {
		list = append(list, fmt.Sprintf("the snapshots of the table %s cannot be expired: %v; if another engine does that, set %s=false",
			t.name, t.expiryError, maintenanceOption))
	}
	if len(t.loaded.Snapshots) > manySnapshots {
		list = append(list, fmt.Sprintf("the table %s has over %d snapshots, which slow down each commit and query; "+
			"expire them, or raise %s", t.name, manySnapshots, intervalOption))
	}
	return append(list, t.settingWarnings()...)
}

func (t *table) notes() (list []string) {
	if paths := t.textNumbers(); len(paths) > 0 {
		list = append(list, t.textNumbersNote(paths))
	}
	if paths := t.unusedTypes(); len(paths) > 0 {
		list = append(list, fmt.Sprintf("column-types names %s, but no record so far has given the table such a column; "+
			"check the spelling against its columns", someOf(paths)))
	}
	if name := t.loaded.Name; name != t.name {
		list = append(list, fmt.Sprintf("the rows go to the existing table %q in the namespace %s, not to the nested namespace %s",
			name.Table, name.Namespace, t.name.Namespace))
	}
	if t.sink.maintains() && t.loaded.IsInNessie() {
		list = append(list, "with Nessie, the sink cannot delete the files that it has merged; run Nessie GC for that")
	} else if t.sink.maintains() && t.loaded.ForbidsExpiry() {
		list = append(list, "the table has gc.enabled=false, so the sink expires no snapshots, and keeps the files that it has merged")
	}
	return list
}

// warnOfMisfits warns of the columns that have their first misfits. The status keeps counting them after the warning has ended.
func (t *table) warnOfMisfits(misfits map[string]int64) {
	columns := slices.DeleteFunc(slices.Sorted(maps.Keys(misfits)), func(column string) bool { return t.ledger.Misfits[column] > 0 })
	if len(columns) == 0 || len(t.ledger.Misfits) > maxMisfitColumns {
		return
	}
	t.sink.host.Warn(fmt.Sprintf("values of the fields %s do not fit the columns of the table %s, so they are in its column %s; "+
		"query them there and restart the task to end this warning, or write a new table with %s",
		someOf(columns), t.name, rows.RestColumn, t.ownTypesOption()))
}

// someOf lists names for a message.
func someOf(names []string) string {
	const most = 5
	if len(names) > most {
		return fmt.Sprintf("%.100q and %d more", names[:most], len(names)-most)
	}
	return fmt.Sprintf("%.100q", names)
}
