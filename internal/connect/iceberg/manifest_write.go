package iceberg

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"

	"github.com/gregorhq/gregor/internal/connect/rows"
)

// countFields are the fields of a manifest list that count entries, by their status.
var countFields = [...]struct{ files, rows int }{
	statusExisting: {manifestExistingFiles, manifestExistingRows},
	statusAdded:    {manifestAddedFiles, manifestAddedRows},
	statusDeleted:  {manifestDeletedFiles, manifestDeletedRows},
}

// manifestWriter writes one manifest of a new snapshot.
type manifestWriter struct {
	table   *Table
	file    avroWriter
	fields  []boundField
	ranges  []valueRange // of each field
	floats  map[int]bool // the columns that can hold NaN
	summary record       // for the manifest list
}

func (t *Table) newManifest(kind manifestKind, s *snapshotJSON) (*manifestWriter, error) {
	fields, err := t.bind(kind.spec)
	if err != nil {
		return nil, err
	}
	schema, err := manifestSchema(fields)
	if err != nil {
		return nil, err
	}
	content, contentName := int64(0), "data"
	if kind.deletes {
		content, contentName = 1, "deletes"
	}
	spec, _ := t.spec(kind.spec)
	w := &manifestWriter{table: t, fields: fields, ranges: make([]valueRange, len(fields)), floats: map[int]bool{}}
	w.file = avroWriter{schema: schema, metadata: []string{
		"schema", string(t.schema.text), "schema-id", strconv.Itoa(t.schema.id),
		"partition-spec", string(toJSON(spec.Fields)), "partition-spec-id", strconv.Itoa(spec.ID),
		"format-version", strconv.Itoa(writtenVersion), "content", contentName,
	}}
	w.summary = record{manifestSpec: int64(spec.ID), manifestContent: content, manifestSnapshot: s.ID,
		manifestSequence: s.Sequence, manifestMinSequence: s.Sequence}
	for _, count := range countFields {
		w.summary.fill(count.files, 0)
		w.summary.fill(count.rows, 0)
	}
	for _, c := range singleColumns(t.Schema.Columns) {
		w.floats[c.ID] = c.Type.Kind == rows.Float || c.Type.Kind == rows.Double
	}
	return w, nil
}

func (w *manifestWriter) addFile(f File) error {
	partition, err := f.Partition.record(w.fields)
	if err != nil {
		return err
	}
	file := record{fileContent: int64(f.Content), filePath: f.Path, fileFormat: cmp.Or(f.Format, parquetFormat),
		filePartition: partition, fileRows: f.Rows, fileBytes: f.Bytes}
	for _, offset := range f.SplitOffsets {
		offsets, _ := file[fileSplitOffsets].([]any)
		file[fileSplitOffsets] = append(offsets, offset)
	}
	for _, c := range f.Columns {
		columnSizes.add(file, c.ID, c.Bytes)
		valueCounts.add(file, c.ID, c.Values)
		nullCounts.add(file, c.ID, c.Nulls)
		if w.floats[c.ID] {
			nanCounts.add(file, c.ID, c.NaNs)
		}
		if c.Lower != nil {
			lowerBounds.add(file, c.ID, c.Lower)
		}
		if c.Upper != nil {
			upperBounds.add(file, c.ID, c.Upper)
		}
	}
	entry := record{entryFile: file}
	if f.Sequence != 0 {
		entry[entrySequence] = f.Sequence
	}
	return w.add(entry, statusAdded)
}

func (w *manifestWriter) add(entry record, status int64) error {
	entry[entryStatus] = status
	if status != statusExisting {
		entry[entrySnapshot] = w.summary[manifestSnapshot]
	}
	if err := w.file.add(entry); err != nil {
		return fmt.Errorf("write a manifest of table %s: %w", w.table.Name, err)
	}
	file, count := entry.child(entryFile), countFields[status]
	w.summary[count.files] = w.summary.number(count.files) + 1
	w.summary[count.rows] = w.summary.number(count.rows) + file.number(fileRows)
	if sequence, ok := entry[entrySequence].(int64); ok && status != statusDeleted {
		w.summary[manifestMinSequence] = min(w.summary.number(manifestMinSequence), sequence)
	}
	for i, f := range w.fields {
		w.ranges[i].add(file.child(filePartition)[f.ID])
	}
	return nil
}

func (w *manifestWriter) close(ctx context.Context) (manifest, error) {
	if err := w.file.flush(); err != nil {
		return manifest{}, err
	}
	ranges := make([]any, len(w.ranges))
	for i, r := range w.ranges {
		kind := w.fields[i].result.Kind
		ranges[i] = record{rangeHasNull: r.hasNull, rangeHasNaN: r.hasNaN,
			rangeLower: bound(r.lower, kind), rangeUpper: bound(r.upper, kind)}
	}
	path := w.table.folder("metadata") + newUUID() + "-m0.avro"
	w.summary[manifestPath] = []byte(path)
	w.summary[manifestLength] = int64(w.file.content.Len())
	w.summary[manifestPartitions] = ranges
	return manifest{w.summary}, writeFile(ctx, w.table.Storage, path, w.file.content.Bytes())
}

// valueRange describes the values of a partition field in one manifest.
type valueRange struct {
	hasNull, hasNaN bool
	lower, upper    any
}

func (r *valueRange) add(value any) {
	float, _ := value.(float64)
	switch {
	case value == nil:
		r.hasNull = true
	case math.IsNaN(float):
		r.hasNaN = true
	case r.lower == nil:
		r.lower, r.upper = value, value
	case isLess(value, r.lower):
		r.lower = value
	case isLess(r.upper, value):
		r.upper = value
	}
}

// isLess compares two values of the same type.
func isLess(a, b any) bool {
	switch a := a.(type) {
	case bool:
		return !a && b.(bool)
	case int64:
		return a < b.(int64)
	case float64:
		return a < b.(float64) || math.Signbit(a) && !math.Signbit(b.(float64)) // -0 comes before 0
	case unscaled:
		return a.number().Cmp(b.(unscaled).number()) < 0
	}
	return bytes.Compare(a.([]byte), b.([]byte)) < 0
}

// bound returns the bytes of a value in Iceberg's form for single values, or nil for nil.
func bound(value any, kind rows.Kind) any {
	switch v := value.(type) {
	case bool:
		if v {
			return []byte{1}
		}
		return []byte{0}
	case int64:
		if kind == rows.Int || kind == rows.Date {
			return binary.LittleEndian.AppendUint32(nil, uint32(v))
		}
		return binary.LittleEndian.AppendUint64(nil, uint64(v))
	case float64:
		if kind == rows.Float {
			return binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(v)))
		}
		return binary.LittleEndian.AppendUint64(nil, math.Float64bits(v))
	case unscaled:
		return []byte(v)
	}
	return value
}

func (t *Table) writeList(ctx context.Context, s *snapshotJSON, list []manifest) error {
	schema, err := listSchema()
	if err != nil {
		return err
	}
	parent := "null"
	if s.Parent != 0 {
		parent = fmt.Sprint(s.Parent)
	}
	w := avroWriter{schema: schema, metadata: []string{"snapshot-id", fmt.Sprint(s.ID), "parent-snapshot-id", parent,
		"sequence-number", fmt.Sprint(s.Sequence), "format-version", strconv.Itoa(writtenVersion)}}
	for _, m := range list {
		if err := w.add(m.record); err != nil {
			return fmt.Errorf("list the manifest %s: %w", m.path(), err)
		}
	}
	if err := w.flush(); err != nil {
		return err
	}
	return writeFile(ctx, t.Storage, s.ManifestList, w.content.Bytes())
}
