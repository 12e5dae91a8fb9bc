package scan

// A query has the values of a key, and a kept table has its bytes. One value has many encodings, such as 1 and 1.0, and a field that has
// repeated the key in the sample need not do so in all records. So a lookup does not encode its values. The first one decodes its columns
// in each record instead, and notes which keys have had which values. Later ones add the records that have come since. WHERE still
// filters the rows, so it does no harm that a key no longer has a value.

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	maxIndexes = 4
	// maxKeysPerValue ends an index whose columns turn out to be no key.
	maxKeysPerValue = 16
)

// columnIndex finds the identities of the keys whose records have had some values.
type columnIndex struct {
	columns   string    // their paths and types
	byValues  packedMap // the empty key has the records whose values are NULL or unknown, which each lookup reads
	counted   int
	isUseless bool

	count  uint32 // of the records that it has seen
	chunks int    // that it need not read again
}

// appendValues encodes values so that equal ones have equal bytes.
func appendValues(b []byte, values []value.Value) []byte {
	for _, v := range values {
		b = append(value.AppendJSON(b, v.Canonical(value.Type{}), value.Type{}, time.UTC), ',')
	}
	return b
}

// isIndexable reports whether appendValues agrees with the comparisons of a seek.
func isIndexable(seek keySeek, uses []tables.Use) bool {
	for _, key := range seek.keys {
		for i, v := range key {
			kind := uses[i].Type.Kind
			isPlain := kind == value.String || kind == value.Boolean || kind == value.Date || kind == value.Bytes
			if !(isPlain && v.Kind() == kind || isExact(kind) && isExact(v.Kind())) {
				return false
			}
		}
	}
	return true
}

// usesOf returns how a source reads the parts of a key, each with a slot of its own.
func usesOf(s *plan.Source, parts []tables.Use) (uses []tables.Use) {
	for slot, part := range parts {
		i := slices.IndexFunc(s.Uses, func(u tables.Use) bool { return slices.Equal(u.Path, part.Path) && !u.IsOfRecord })
		if i < 0 {
			return nil
		}
		uses = append(uses, tables.Use{Path: part.Path, Type: s.Uses[i].Type, Slot: slot})
	}
	return uses
}

// lookUp returns the identities of all keys whose rows may meet the conditions of a seek. It reports false if any row may.
func (w *worker) lookUp(v *keptView, seek keySeek) (identities []string, isNarrowed bool, err error) {
	uses := usesOf(w.source, seek.parts)
	if uses == nil || !isIndexable(seek, uses) {
		return nil, false, nil
	}
	if err := v.of.indexing.enter(w.ctx); err != nil {
		return nil, false, err
	}
	defer v.of.indexing.leave()
	x := v.of.indexOf(w.source.Table, uses)
	if x == nil {
		return nil, false, nil
	}
	if err := x.update(w, v, uses); err != nil || x.isUseless {
		return nil, false, err
	}
	add := func(values []byte) {
		for identity := range x.byValues.values(x.byValues.list(values)) {
			identities = append(identities, string(identity))
		}
	}
	add(nil)
	for _, key := range seek.keys {
		w.key = appendValues(w.key[:0], key)
		add(w.key)
	}
	slices.Sort(identities)
	return slices.Compact(identities), true, nil
}

// indexOf returns nil if there are too many. It requires k.indexing.
func (k *keptRecords) indexOf(t *tables.Table, uses []tables.Use) *columnIndex {
	var columns []byte
	for _, u := range uses {
		columns = fmt.Appendf(columns, "%q %s %t,", u.Path, u.Type, t.Column(u.Path[0]).IsDeclared)
	}
	if i := slices.IndexFunc(k.indexes, func(x *columnIndex) bool { return x.columns == string(columns) }); i >= 0 {
		return k.indexes[i]
	} else if len(k.indexes) == maxIndexes {
		return nil
	}
	k.indexes = append(k.indexes, &columnIndex{columns: string(columns)})
	return k.indexes[len(k.indexes)-1]
}

// update adds the records of a view that are new. It includes those that have been replaced, since an older view may have them.
func (x *columnIndex) update(w *worker, v *keptView, uses []tables.Use) error {
	if x.isUseless || x.count >= v.count {
		return nil
	}
	decoder := tables.NewDecoder(w.source.Table, uses, false, w.cluster.Schemas, time.UTC)
	row, r := make([]value.Value, len(uses)), &tables.Record{}
	for i := x.chunks; i <= len(v.full) && !x.isUseless; i++ {
		x.chunks = i
		for chunk := v.chunk(i); len(chunk) > 0 && !x.isUseless; {
			e := readEntry(chunk)
			if chunk = chunk[e.size:]; numberOf(e.value) < x.count {
				continue
			}
			unpackRecord(e.key, e.value, r)
			if err := w.env.Spend(w.rowWork + len(r.Value)); err != nil {
				return err
			}
			switch event, err := decoder.Decode(w.ctx, r, row); {
			case err != nil && !isMisfit(err):
				return err
			case err == nil && event == tables.Deletion:
			case err != nil, decoder.Doubts() != nil, slices.ContainsFunc(row, value.Value.IsNull):
				x.add(nil, e.key)
			default:
				w.key = appendValues(w.key[:0], row)
				x.add(w.key, e.key)
			}
			x.count++
		}
		x.isUseless = x.isUseless || v.of.resize(&x.counted, x.byValues.size(), false) != nil
	}
	if x.isUseless {
		v.of.bytes.Add(-int64(x.counted))
		v.of.shared.giveKept(int64(x.counted))
		x.byValues, x.counted = packedMap{}, 0
	}
	return nil
}

func (x *columnIndex) add(values, identity []byte) {
	known := 0
	for other := range x.byValues.values(x.byValues.list(values)) {
		if known++; string(other) == string(identity) {
			return
		}
	}
	x.isUseless = known == maxKeysPerValue
	x.byValues.add(values, identity)
}
