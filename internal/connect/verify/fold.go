package verify

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
	"github.com/gregorhq/gregor/internal/connect/transient"
	"github.com/gregorhq/gregor/internal/service/keyed"
)

const (
	// foldBytes is how much of a fold is written to its index, or read from it, at a time.
	foldBytes = 2 << 20
	// deletionsAtOnce is the number of keys that one batch deletes.
	deletionsAtOnce = 2048
	// truncatedField is the only field of the source partition that has the host.SnapshotStart of a table's last truncation.
	truncatedField = host.PrivateField + "truncated"
)

// foldMemory is shared by the repairs and truncations of a process.
var foldMemory = keyindex.NewMemory(32 << 20)

func scratchOf(t *Task) *keyindex.Scratch {
	t.scratchOnce.Do(func() { t.scratch = &keyindex.Scratch{Host: t.Host, Memory: foldMemory} })
	return t.scratch.(*keyindex.Scratch)
}

// Refusal is the error for a topic that the source must not change by itself. Another attempt would end in the same way.
type Refusal struct {
	Reason string
	// Rebuild is set if records cannot mend the topic, because its keys have other columns, bytes or partitions.
	Rebuild bool
}

func (r *Refusal) Error() string { return r.Reason }

var errScattered = &Refusal{Reason: scatteredReason, Rebuild: true}

// fold has the last record of each key in a table's topic, on disk. It leaves out deleted keys, but has erased ones.
type fold struct {
	*round
	index   *keyindex.Index
	release func()
	tables  []*keyindex.Table // of the index
	rows    *keyindex.Table
	oldRows debezium.OldRows
	keyed   key // any key with today's fields

	pending []keyindex.Pair
	bytes   int
}

// folded is a key's entry in a fold. It has no cells if the key was erased.
type folded struct {
	entry
	row []byte // as JSON; nil unless the record is a change event
}

func parseFolded(value []byte) (f folded) {
	size, n := binary.Uvarint(value)
	if size > 0 {
		f.row = value[n : n+int(size)]
	}
	f.entry = parseEntry(value[n+int(size):])
	return f
}

// newFold prepares a fold for the topic of an opened round. name tells it from the folds that can exist at the same time.
func (r *round) newFold(ctx context.Context, name string) (f *fold, err error) {
	if r.topic.sharing != "" {
		return nil, &Refusal{Reason: r.topic.sharing}
	}
	sample, err := r.pipeline.Decode(r.encoded.Topic, r.encoded.Key, r.encoded.Value)
	if err != nil {
		return nil, err
	}
	f = &fold{round: r, keyed: keyOf(sample.Key), oldRows: debezium.OldRows{IsPlain: sample.ValueSchema == nil}}
	if f.index, f.release, err = scratchOf(r.task).Use(ctx); err != nil {
		return nil, err
	}
	if f.rows, err = f.newTable(ctx, name); err != nil {
		f.release()
		return nil, err
	}
	return f, nil
}

func (f *fold) newTable(ctx context.Context, name string) (*keyindex.Table, error) {
	table := f.index.Table(name)
	f.tables = append(f.tables, table)
	return table, table.Clear(ctx)
}

func (f *fold) close(ctx context.Context) {
	for _, table := range f.tables {
		_ = table.Clear(ctx) // it only frees the space early
	}
	f.release()
}

// read folds the topic from its last truncation on, and returns where it has ended.
func (f *fold) read(ctx context.Context) (end host.SnapshotStart, err error) {
	reader, err := f.newTopicReader(ctx)
	if reader == nil {
		return end, err
	}
	var since host.SnapshotStart
	f.task.Position(map[string]any{truncatedField: f.Table}, &since)
	if reader.skipTo(since); f.topic.trimmed {
		return end, errTrimmed
	}
	reader.keep = func(k key, e *entry, r *kgo.Record, value any) error { return f.add(ctx, k, e, r, value) }
	if err := reader.read(ctx); err != nil {
		return end, err
	}
	switch {
	case f.topic.trimmed:
		return end, errTrimmed
	case f.topic.sharing != "":
		return end, &Refusal{Reason: f.topic.sharing}
	case reader.keyless > 0:
		return end, &Refusal{Reason: "some records in the topic have no key that key.converter can read", Rebuild: true}
	}
	return reader.end(), f.flush(ctx)
}

var errTrimmed = &Refusal{Reason: "the topic's first records have been deleted, so it does not show which rows its consumers have"}

func (f *fold) add(ctx context.Context, k key, e *entry, r *kgo.Record, value any) error {
	fields, operation := stateOf(value)
	if r.Value != nil && operation == nil && f.topic.writer != nil && header(r, writerHeader) == nil {
		return &Refusal{Reason: fmt.Sprintf("another program has written to the topic, as at offset %d of partition %d", r.Offset, r.Partition)}
	}
	stored := keyindex.Pair{Key: []byte(k)}
	if isErasure := keyed.IsErasure(r); e.cells != nil || isErasure {
		if !isErasure && (!k.hasFieldsOf(f.keyed) || e.partition != int32(e.spelling%f.topic.partitions)) {
			return errScattered
		}
		var row []byte
		if operation != nil && fields != nil {
			row = jsonOf(fields)
		}
		stored.Value = e.append(append(binary.AppendUvarint(nil, uint64(len(row))), row...))
	}
	f.pending, f.bytes = append(f.pending, stored), f.bytes+len(stored.Key)+len(stored.Value)
	if f.bytes < foldBytes {
		return nil
	}
	return f.flush(ctx)
}

// jsonOf returns a row as JsonConverter writes it, or nil if that is not possible.
func jsonOf(fields []field) []byte {
	row := &connect.Struct{Schema: &connect.Schema{Type: connect.TypeStruct}}
	for _, f := range fields {
		row.Schema.Fields, row.Values = append(row.Schema.Fields, connect.Field{Name: f.name, Schema: f.schema}), append(row.Values, f.value)
	}
	text, err := convert.ValueText(row.Schema, row)
	if err != nil {
		return nil
	}
	return []byte(text)
}

func (f *fold) flush(ctx context.Context) error {
	pending := f.pending
	f.pending, f.bytes = nil, 0
	return f.rows.PutPairs(ctx, pending)
}

// hasRow reports whether consumers have a row for a key.
func (f *fold) hasRow(e *folded) bool { return e.cells != nil && !f.topic.isTruncated(&e.entry) }

// eachBatch calls visit for all keys that have a row, in batches.
func (f *fold) eachBatch(ctx context.Context, visit func([]keyindex.Pair) error) error {
	for after := []byte(nil); ; {
		pairs, err := f.rows.PairsAfter(ctx, after, deletionsAtOnce, foldBytes)
		if len(pairs) == 0 {
			return err
		}
		after = pairs[len(pairs)-1].Key
		isGone := func(p keyindex.Pair) bool { return !f.hasRow(new(parseFolded(p.Value))) }
		if err := visit(slices.DeleteFunc(pairs, isGone)); err != nil {
			return err
		}
	}
}

// deletionOf returns the records that delete a key. It proves that they have the very bytes of the key in the topic.
func (f *fold) deletionOf(p Pipeline, stored keyindex.Pair) ([]connect.SourceRecord, error) {
	k, old, template := key(stored.Key), parseFolded(stored.Value), f.shape.Template
	records := f.oldRows.Deletion(template, old.row)
	hits, err := f.deletes(p, records, k, old.spelling)
	for _, s := range []spelling{asInRecords, asInDatabases} {
		if hits || err != nil {
			break
		}
		if guess := restoreKey(template.Row.KeySchema, k, s); guess != nil {
			records = template.Deletion(guess)
			hits, err = f.deletes(p, records, k, old.spelling)
		}
	}
	if !hits && err == nil {
		err = &Refusal{Reason: "no record can delete some keys in the topic, because keys have changed, or a transformation drops deletions"}
	}
	return records, err
}

// deletes tries the tombstone first, which is cheaper to convert than the event before it.
func (f *fold) deletes(p Pipeline, deletion []connect.SourceRecord, k key, spelled uint32) (bool, error) {
	for _, r := range slices.Backward(deletion) {
		encoded, err := write(p, []connect.Record{r.Record})
		if err != nil {
			return false, err
		}
		rows, err := f.topic.rowsOf(p, encoded)
		if err != nil || rows[0].key == k && rows[0].cells == nil && f.topic.isSameSpelling(encoded[0].spelling, spelled) {
			return err == nil, err
		}
	}
	return false, nil
}

// IsTemporary reports whether another attempt at a repair or a truncation may soon succeed.
func IsTemporary(err error) bool {
	return transient.Is(err) || kerr.IsRetriable(err) || errors.Is(err, context.DeadlineExceeded)
}
