package incremental

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// maxEarlyBatches limits the changes that a window keeps while its chunk is being read. Beyond it, the stream waits a little.
const maxEarlyBatches = 8

// window is a chunk, and the changes that the stream returns from before its query until after its mark.
type window struct {
	unsent   debezium.Placeholder
	openedAt time.Time
	chunk    *debezium.Chunk // nil while it is being read
	early    [][]connect.Record
	byKey    map[string]int // indexes into the chunk; nil until the first change
	// replaced is parallel to the chunk's records.
	replaced []bool
	// spoiled is set if a change cannot be matched with the rows. The chunk must be read again.
	spoiled bool
	// closesAt is how many batches the stream must have returned, or -1 until it has read up to the mark.
	closesAt int64
}

// fill gives the window its chunk.
func (w *window) fill(chunk *debezium.Chunk) {
	w.chunk, w.replaced = chunk, make([]bool, len(chunk.Records))
	for _, changes := range w.early {
		for i := range changes {
			w.apply(&changes[i])
		}
	}
	w.early = nil
}

// pausesStream reports whether the window can keep no more changes until its chunk has arrived. A query that waits for a
// lock must not hold up the stream, so the pause is short.
func (w *window) pausesStream() bool {
	if len(w.early) >= maxEarlyBatches && time.Since(w.openedAt) > maxStreamPause {
		w.spoiled, w.early = true, nil
	}
	return len(w.early) >= maxEarlyBatches
}

// observe takes in a batch of the stream.
func (w *window) observe(batch []connect.SourceRecord) {
	if w.chunk != nil {
		for i := range batch {
			w.apply(&batch[i].Record)
		}
		return
	}
	changes := make([]connect.Record, len(batch))
	for i := range batch {
		changes[i] = batch[i].Record
	}
	w.early = append(w.early, changes)
}

func (w *window) apply(change *connect.Record) {
	rows := w.chunk.Records
	if w.spoiled || len(rows) == 0 || change.Topic != rows[0].Topic {
		return
	}
	if w.byKey == nil {
		w.byKey = make(map[string]int, len(rows))
		for i := range rows {
			w.byKey[string(appendKey(nil, rows[i].Key))] = i
		}
	}
	if !SameShape(change, &w.chunk.Template.Row) { // the table was altered or truncated
		w.spoiled = true
		return
	}
	at, inChunk := w.byKey[string(appendKey(nil, change.Key))]
	if !inChunk {
		return
	}
	changed, _ := debezium.Unwrap(change.Value).(*connect.Struct)
	if changed == nil || !slices.ContainsFunc(changed.Values, w.isUnsent) {
		w.replaced[at] = true
		return
	}
	// The change lacks a large value, so the row is still needed. A value that no change has sent has not changed.
	row := debezium.Unwrap(rows[at].Value).(*connect.Struct)
	for i, value := range changed.Values {
		if !w.isUnsent(value) {
			row.Values[i] = value
		}
	}
}

func (w *window) isUnsent(value any) bool { return w.unsent != "" && w.unsent.Is(value) }

// rows returns the records that no change has replaced.
func (w *window) rows() []connect.SourceRecord {
	kept := w.chunk.Records[:0]
	for i, r := range w.chunk.Records {
		if !w.replaced[i] {
			kept = append(kept, r)
		}
	}
	return kept
}

// SameShape reports whether a change has a key, and the columns of a row.
func SameShape(change, row *connect.Record) bool {
	if change.Key == nil || !sameColumns(change.KeySchema, row.KeySchema) {
		return false
	}
	after := row.ValueSchema.Field("after")
	return change.ValueSchema == nil || sameColumns(change.ValueSchema.Fields[after].Schema, row.ValueSchema.Fields[after].Schema)
}

func sameColumns(a, b *connect.Schema) bool {
	return slices.EqualFunc(a.Fields, b.Fields, func(x, y connect.Field) bool {
		return x.Name == y.Name && x.Schema.Type == y.Schema.Type
	})
}

// appendKey appends bytes that are equal only for equal values.
func appendKey(to []byte, value any) []byte {
	switch v := value.(type) {
	case *connect.Struct:
		return appendKey(to, v.Values)
	case []any:
		to = append(to, '[')
		for _, item := range v {
			to = appendKey(to, item)
		}
		return append(to, ']')
	case string, []byte:
		return fmt.Appendf(to, "%q ", v)
	}
	return fmt.Appendf(to, "%v ", value)
}
