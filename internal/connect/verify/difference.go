package verify

// A source repairs a topic by itself when its table has changed without records, as by ALTER TABLE or a cascade. A snapshot would do, but
// it repeats every row as a new one, which doubles the totals of consumers that add up changes, and it deletes nothing. So the source
// writes only the differences, as the changes that would have caused them:
//
//  1. The stream catches up with the database. Each later change has a whole row of today's table, so its key needs no repair.
//  2. The topic is folded into an index on disk, while the keys of later changes are noted.
//  3. The table is scanned in windows. A row that the fold lacks becomes "r", and one that differs becomes "u".
//  4. If the fold has keys that the scan has not met, one plain query reads all keys of the table. Once the stream has caught up
//     again, each key that neither query has found, and that has not changed, is deleted.
//
// Only the scan's cursor is stored. A restarted task folds the topic again and continues the scan. The second query then finds the keys
// before the cursor.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
)

const (
	// RepairField is the only field of the source partition that stores a Repair. Its value is the table.
	RepairField = host.PrivateField + "repair"
	// storeInterval is how often a repair that writes no rows stores its cursor.
	storeInterval = 2 * time.Second
)

// Repair is the work that makes a topic equal to its table. It is stored as a source position until it ends.
type Repair struct {
	Table  string      `json:"table"`
	Reason string      `json:"reason"`
	Covers int64       `json:"covers"` // the number of the last mismatch before it began
	Extent host.Extent `json:"extent,omitempty"`
	// MayReuseNames is set if columns may have changed. A row that lacks a column then differs even from NULL, because a copy may
	// have the values of an earlier column with that name.
	MayReuseNames bool `json:"reuse,omitempty"`

	After debezium.Cursor   `json:"after,omitzero"`
	Tally incremental.Tally `json:"tally,omitzero"`

	Added   int64 `json:"added,omitempty"`
	Updated int64 `json:"updated,omitempty"`
	Deleted int64 `json:"-"`
}

// Record returns the record that stores the repair.
func (p *Repair) Record() connect.SourceRecord { return host.Stored(RepairField, p.Table, p) }

// Run begins or continues the repair. It calls caughtUp inside Poll, once the stream has passed the repair's cause.
func (p *Repair) Run(ctx context.Context, task *Task, stream *incremental.Stream, caughtUp func()) (err error) {
	j := &job{Verification: Verification{Table: p.Table}, task: task, stream: stream, title: "repairing", cause: p.Reason}
	if j.brokers, err = task.Client(); err != nil {
		return err
	}
	defer j.brokers.Close()
	j.report("waiting for the log")
	if err := stream.CatchUp(ctx, p.Table, caughtUp); err != nil {
		return err
	}
	r := &round{job: j}
	if err := r.open(ctx); err != nil {
		return err
	}
	if j.omission != "" {
		return errors.New("new changes would be missing, because " + j.omission)
	}
	f, err := r.newFold(ctx, "repair")
	if err != nil {
		return err
	}
	defer f.close(ctx)
	d := &difference{fold: f, repair: p, skips: debezium.NewChanges(task.Config, "").Skips}
	if d.filter, err = debezium.NewFilter(task.Config, "schema"); err != nil {
		return err
	}
	return d.run(ctx)
}

// difference is a Repair in progress. The round's pipeline and the sets of keys are used inside Poll.
type difference struct {
	*fold
	repair   *Repair
	filter   *debezium.Filter
	skips    func(operation string) bool
	changed  keySpill // since the stream has caught up
	present  keySpill // in the table
	failure  error    // of the watch
	storedAt time.Time
}

func (d *difference) run(ctx context.Context) (err error) {
	if d.changed.table, err = d.newTable(ctx, "changed"); err != nil {
		return err
	}
	if d.present.table, err = d.newTable(ctx, "present"); err != nil {
		return err
	}
	if err := d.stream.Watch(ctx, func(batch []connect.SourceRecord) { d.watch(ctx, batch) }); err != nil {
		return err
	}
	defer func() { _ = d.stream.Watch(ctx, nil) }() // it fails only if the job has been stopped
	if _, err := d.fold.read(ctx); err != nil {
		return err
	}
	p, isContinued := d.repair, d.repair.After.Values != nil
	take := func(rows incremental.Rows) ([]connect.SourceRecord, error) { return d.take(ctx, rows) }
	err = d.stream.ScanGently(ctx, d.Table, p.After, p.Tally, take)
	if isContinued && errors.Is(err, incremental.ErrMiscounted) { // the tally lacks the changes during the interruption
		err = d.stream.ScanGently(ctx, d.Table, debezium.Cursor{}, incremental.Tally{}, take)
	}
	if err != nil || !d.removes() {
		return err
	}
	return d.deleteExtraKeys(ctx)
}

func (d *difference) removes() bool { return d.repair.Extent != host.ChangedValues && !d.skips("d") }

// watch notes the keys of the table's changes.
func (d *difference) watch(ctx context.Context, batch []connect.SourceRecord) {
	table := &d.shape.Template.Row
	for _, change := range batch {
		if d.failure != nil {
			return
		}
		switch {
		case change.Topic != table.Topic || change.Err != nil:
		case change.Key == nil && !debezium.IsTruncation(&change.Record): // no consumer can apply it either
		case !incremental.SameShape(&change.Record, table):
			d.failure = debezium.ErrAltered
		default:
			d.failure = d.noteChange(ctx, change.Record)
		}
	}
}

func (d *difference) noteChange(ctx context.Context, change connect.Record) error {
	encoded, err := d.pipeline.Write(&change)
	if err != nil && !isTemporary(err) || err == nil && encoded == nil { // the task does not write it either
		return nil
	} else if err != nil {
		return err
	}
	decoded, err := d.pipeline.Decode(encoded.Topic, encoded.Key, nil)
	if err != nil {
		return err
	}
	return d.changed.add(ctx, keyOf(decoded.Key))
}

// take returns the records for the rows of a chunk that differ from the fold.
func (d *difference) take(ctx context.Context, chunk incremental.Rows) (records []connect.SourceRecord, err error) {
	if err := errors.Join(d.failure, d.checkShape(chunk.Chunk)); err != nil {
		return nil, err
	}
	if err := incremental.FirstRefusal(chunk.Current); err != nil && d.task.Config["errors.tolerance"] != "all" {
		return nil, err
	}
	current := slices.DeleteFunc(chunk.Current, func(r connect.SourceRecord) bool { return r.Err != nil })
	for piece := range slices.Chunk(current, pieceSize) {
		if records, err = d.appendDifferences(ctx, records, chunk.Chunk.Template, piece); err != nil {
			return nil, err
		}
	}
	p := d.repair
	if p.Tally = chunk.Tally; chunk.Read > 0 {
		p.After = chunk.Chunk.Next
	}
	d.report("%s compared, %d written", incremental.RowsOf(p.Tally.Read, chunk.Chunk.Estimate), p.Added+p.Updated)
	if chunk.Read > 0 && (len(records) > 0 || time.Since(d.storedAt) >= storeInterval) {
		records, d.storedAt = append(records, p.Record()), time.Now()
	}
	return records, nil
}

func (d *difference) appendDifferences(
	ctx context.Context, records []connect.SourceRecord, template *debezium.Template, piece []connect.SourceRecord,
) ([]connect.SourceRecord, error) {
	encoded, err := write(d.pipeline, recordsOf(piece))
	if err != nil {
		return nil, err
	}
	rows, err := d.topic.rowsOf(d.pipeline, encoded)
	if err != nil {
		return nil, err
	}
	keys := make([][]byte, len(rows))
	for i, r := range rows {
		keys[i] = []byte(r.key)
	}
	stored, err := d.rows.Values(ctx, keys)
	if err != nil {
		return nil, err
	}
	hasChanged, err := d.changed.has(ctx, keys)
	for i := 0; i < len(rows) && err == nil; i++ {
		if rows[i].key == "" || hasChanged[i] {
			continue
		}
		if records, err = d.appendDifference(records, template, piece[i], rows[i].cells, encoded[i].spelling, stored[i]); d.removes() {
			err = errors.Join(err, d.present.add(ctx, rows[i].key))
		}
	}
	return records, err
}

// appendDifference compares a row with its key's value in the fold.
func (d *difference) appendDifference(
	records []connect.SourceRecord, template *debezium.Template, row connect.SourceRecord, want cells, spelled uint32, stored []byte,
) ([]connect.SourceRecord, error) {
	var old folded
	if stored != nil {
		old = parseFolded(stored)
	}
	switch isErased := stored != nil && old.cells == nil; {
	case isErased:
	case !d.hasRow(&old):
		if d.repair.Extent == host.AnyRows && !d.skips("c") {
			d.repair.Added++
			return append(records, row), nil
		}
	case !d.topic.isSameSpelling(spelled, old.spelling):
		return nil, errScattered
	case (d.differs(old.cells, want) || d.hasExcluded(old.row)) && !d.skips("u"):
		update := d.oldRows.Update(template, row, old.row)
		if _, err := d.pipeline.Write(new(update.Record)); err != nil { // the old row may not fit the column's new type
			update = d.oldRows.Update(template, row, nil)
		}
		d.repair.Updated++
		return append(records, update), nil
	}
	return records, nil
}

func (d *difference) differs(have, want cells) bool {
	for i := range want {
		isNull := have[i] == absent && d.topic.defaults[i] == null && !d.repair.MayReuseNames
		if have[i] != want[i] && !(isNull && want[i] == null) {
			return true
		}
	}
	return false
}

// hasExcluded reports whether a row of the fold has a column that the options now exclude. Compaction would keep its value for ever.
func (d *difference) hasExcluded(row []byte) bool {
	var columns map[string]json.RawMessage
	if config := d.task.Config; config["column.exclude.list"]+config["column.include.list"] == "" || json.Unmarshal(row, &columns) != nil {
		return false
	}
	container, table, _ := strings.Cut(d.Table, ".")
	for name := range columns {
		if !slices.Contains(d.topic.columns, name) && !d.filter.Column(container, table, name) {
			return true
		}
	}
	return false
}

func (d *difference) deleteExtraKeys(ctx context.Context) error {
	if count, err := d.countExtraKeys(ctx); count == 0 {
		return err
	}
	own, err := d.task.NewPipeline() // the watch uses the round's
	if err != nil {
		return err
	}
	lookup, topic := *d.round, d.topic.compared
	lookup.pipeline = own
	topic.project = func(_ context.Context, records []written) ([]row, error) { return d.topic.rowsOf(own, records) }
	if err := lookup.lookUp(ctx, d.Table, &topic, func(k key) error { return d.present.add(ctx, k) }); err != nil {
		return err
	}
	if err := d.stream.CatchUp(ctx, d.Table, func() {}); err != nil {
		return err
	}
	if d.skips("t") {
		count, err := d.countExtraKeys(ctx)
		if count > 0 && err == nil {
			err = fmt.Errorf("the topic has %d rows that the table lacks, and %w", count, ErrKeepsRows)
		}
		return err
	}
	return d.eachExtraBatch(ctx, own, func(deletions [][]connect.SourceRecord) []connect.SourceRecord {
		d.repair.Deleted += int64(len(deletions))
		d.report("%d keys deleted", d.repair.Deleted)
		return slices.Concat(deletions...)
	})
}

// ErrKeepsRows is the refusal of a source that skips truncations. Its topics may be archives.
var ErrKeepsRows = &Refusal{Reason: "with skipped.operations=t, the connector deletes none by itself"}

func (d *difference) countExtraKeys(ctx context.Context) (count int, err error) {
	err = d.eachExtraBatch(ctx, nil, func(deletions [][]connect.SourceRecord) []connect.SourceRecord {
		count += len(deletions)
		return nil
	})
	return count, err
}

// eachExtraBatch finds the keys of the fold that are neither in the table nor changed. It calls take inside Poll, and has its result
// written. Without a pipeline, the deletions are empty.
func (d *difference) eachExtraBatch(ctx context.Context, p Pipeline, take func([][]connect.SourceRecord) []connect.SourceRecord) error {
	return d.eachBatch(ctx, func(pairs []keyindex.Pair) (err error) {
		if pairs, err = without(ctx, &d.present, pairs, pairs); len(pairs) == 0 {
			return err
		}
		deletions := make([][]connect.SourceRecord, len(pairs))
		for i := 0; i < len(pairs) && p != nil; i++ {
			if deletions[i], err = d.deletionOf(p, pairs[i]); err != nil {
				return err
			}
		}
		stopped := d.stream.Do(ctx, func() []connect.SourceRecord {
			deletions, err = without(ctx, &d.changed, pairs, deletions)
			if err = errors.Join(err, d.failure); err != nil {
				return nil
			}
			return take(deletions)
		})
		if stopped != nil {
			return stopped
		}
		return err
	})
}
