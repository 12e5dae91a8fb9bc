package icebergsink

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

const (
	ledgerProperty = "gregor.position"
	ledgerVersion  = 1
	// commitField is in the summary of the sink's snapshots.
	commitField = "gregor.commit"

	// maxMisfitColumns bounds the ledger, since records choose the names. Further columns are counted as otherColumns.
	maxMisfitColumns, otherColumns = 50, "(others)"
)

// ledger is what the sink stores in a table. Its zero value stands for a table without a commit of the sink.
type ledger struct {
	Version  int                 `json:"version"`
	Mode     string              `json:"mode"`
	Commit   int64               `json:"commit"`
	Snapshot int64               `json:"snapshot"`         // of the same commit
	Parent   int64               `json:"parent,omitempty"` // of that snapshot, which not all catalogs show
	After    int64               `json:"after_sequence"`   // of that snapshot's parent
	Time     time.Time           `json:"time"`             // when the position was stored
	Rows     int64               `json:"rows"`             // at least so many were in that snapshot
	Position *host.TablePosition `json:"position"`
	Columns  map[int]string      `json:"columns"` // the names that rows were matched with, by id
	Keys     keyRules            `json:"keys,omitzero"`
	Source   sourceHistory       `json:"source,omitzero"`
	// Incomplete is a keySample.
	Incomplete []uint64 `json:"incomplete,omitempty"`
	// NeedsKeys is set if a row without a key stops the upserts; see keyless.go.
	NeedsKeys bool `json:"needs_keys,omitempty"`

	Tombstones  int64            `json:"tombstones,omitempty"`
	Misfits     map[string]int64 `json:"misfits,omitempty"`
	TextNumbers []string         `json:"text_numbers,omitempty"`
}

func (l ledger) String() string {
	text, _ := json.Marshal(l) // it has only plain fields
	return string(text)
}

func readLedger(table *iceberg.Table) (ledger, error) {
	text, found := table.Properties[ledgerProperty]
	if !found {
		return ledger{}, nil
	}
	var l ledger
	err := json.Unmarshal([]byte(text), &l)
	switch {
	case l.Version > ledgerVersion:
		return ledger{}, fmt.Errorf("its position has format %d, which only a newer version of Gregor can continue from", l.Version)
	case err != nil || l.Version < 1 || l.Position == nil || l.Snapshot == 0:
		return ledger{}, fmt.Errorf("its property %s is corrupt", ledgerProperty)
	}
	return l, nil
}

// next returns the ledger for the following commit.
func (l ledger) next(mode string, position host.TablePosition, schema *rows.Schema) ledger {
	l.Version, l.Mode, l.Position = ledgerVersion, mode, &position
	l.Commit++
	l.Snapshot = iceberg.NewSnapshotID()
	l.Columns = columnNames(map[int]string{}, schema.Columns)
	return l
}

func (l *ledger) count(tombstones int64, misfits map[string]int64) {
	l.Tombstones += tombstones
	sums := map[string]int64{}
	maps.Copy(sums, l.Misfits)
	for column, n := range misfits {
		if sums[column] == 0 && len(sums) >= maxMisfitColumns {
			column = otherColumns
		}
		sums[column] += n
	}
	l.Misfits = sums
}

func columnNames(names map[int]string, columns []rows.Column) map[int]string {
	for _, c := range columns {
		names[c.ID] = c.Name
		columnNames(names, c.Type.Fields)
	}
	return names
}

// examine returns a table's ledger, and what speaks against continuing from it.
func examine(table *iceberg.Table, mode string) (ledger, *host.TableStop) {
	l, err := readLedger(table)
	if err == nil {
		err = l.checkWritable(table, mode)
	}
	if err != nil {
		return l, &host.TableStop{Reason: err.Error(), Event: err.Error()}
	}
	var reasons, risks []string
	if l.Commit == 0 && total(table, "records") > 0 {
		reasons = append(reasons, "it has rows, but no position of this sink")
		risks = append(risks, "records that it already has may repeat")
	}
	if reason := l.checkHistory(table); l.Commit > 0 && reason != "" {
		reasons = append(reasons, reason)
		risks = append(risks, "the changes that were undone stay missing")
	}
	if changes := l.changedColumns(table.Schema); len(changes) > 0 {
		reasons = append(reasons, changes...)
		risks = append(risks, "a field with a column's old name gets a new column, which is null in older rows")
	}
	if len(reasons) == 0 {
		return l, nil
	}
	reason := strings.Join(reasons, ", and ")
	return l, &host.TableStop{Reason: reason, Event: fmt.Sprint(l.Snapshot, reason), Risk: strings.Join(risks, ", and ")}
}

func (l ledger) checkWritable(table *iceberg.Table, mode string) error {
	switch {
	case table.FormatVersion != 2:
		return fmt.Errorf("it has format version %d, and the sink writes only version 2", table.FormatVersion)
	case l.Commit > 0 && l.Mode != mode && mode != undecided:
		return fmt.Errorf("it was written in %s mode, and the connector is in %s mode", l.Mode, mode)
	case total(table, "equality-deletes") > 0:
		return fmt.Errorf("another writer has given it %d equality deletes, which a rewrite of its files would remove",
			total(table, "equality-deletes"))
	}
	return nil
}

// checkHistory says why the current snapshot may not descend from the ledger's, or returns "". A rollback leaves the properties as
// they are.
func (l ledger) checkHistory(table *iceberg.Table) string {
	undone := fmt.Sprintf("it was rolled back or replaced after the sink's commit %d", l.Commit)
	var oldest *iceberg.Snapshot
	for s := table.Current; s != nil; s = table.Snapshot(s.Parent) {
		if s.ID == l.Snapshot || s.Parent == l.Snapshot {
			return ""
		}
		isCycle := oldest != nil && s.Sequence >= oldest.Sequence
		if s.Sequence <= l.After || isCycle {
			return undone
		}
		oldest = s
	}
	if oldest != nil && table.IsInNessie() { // there, a rollback takes the ledger with it, so only a new history is a risk
		rowsBefore := total(table, "records") - summed(oldest, "added-records") + summed(oldest, "deleted-records")
		if rowsBefore == 0 && l.Rows > 0 {
			return undone
		}
		return ""
	}
	// All that is left is newer. Either the rest has expired, or a new history has begun, which a compaction cannot do.
	switch {
	case oldest == nil || oldest.Parent <= 0 && oldest.Summary["operation"] != "replace":
		return undone
	case total(table, "records") < l.Rows:
		return fmt.Sprintf("it has lost rows since the sink's commit %d, and the snapshots that would tell a deletion from a rollback "+
			"have expired", l.Commit)
	}
	return ""
}

// leastRows returns how many rows a table has at least after a change. Some deletes may be for files that are gone.
func leastRows(table *iceberg.Table, change iceberg.Change) int64 {
	balance := func(files []iceberg.File) (sum int64) {
		for _, f := range files {
			if f.Content == iceberg.Data {
				sum += f.Rows
			} else {
				sum -= f.Rows
			}
		}
		return sum
	}
	return max(total(table, "records")-total(table, "position-deletes")+balance(change.Added)-balance(change.Removed), 0)
}

func (l ledger) changedColumns(schema *rows.Schema) (changes []string) {
	now := columnNames(map[int]string{}, schema.Columns)
	for _, id := range slices.Sorted(maps.Keys(l.Columns)) {
		switch name, exists := now[id]; {
		case !exists:
			changes = append(changes, fmt.Sprintf("its column %q was dropped", l.Columns[id]))
		case name != l.Columns[id] && name != retiredName(l.Columns[id], id):
			changes = append(changes, fmt.Sprintf("its column %q was renamed to %q", l.Columns[id], name))
		}
	}
	return changes
}
