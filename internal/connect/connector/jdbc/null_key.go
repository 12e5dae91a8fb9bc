package jdbc

// A part of a record's key can be null, as for the unmatched row of an outer join. No primary key allows that, and a unique index takes
// two NULLs for different. So a statement looks for such a row with IS NULL, and an upsert first deletes it.

import (
	"fmt"
	"slices"
	"strings"
)

// nullKeysOf returns the indexes of a key's null cells.
func nullKeysOf(key []cell) (indexes []int) {
	for i, c := range key {
		if c.value == nil {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// findsNull reports whether a batch looks for rows with NULL in a column of the key.
func (b *batch) findsNull(column int) bool { return slices.Contains(b.nullKeys, column) }

// replacesNullKeys reports whether a batch's rows must be deleted before they are written. A column that refuses NULL has no such rows.
func (b *batch) replacesNullKeys() bool {
	refusesNull := func(i int) bool { return b.columns[i].required || b.columns[i].key }
	return b.upsert && !b.deleted && b.nullKeys != nil && !slices.ContainsFunc(b.nullKeys, refusesNull)
}

// withDeletions puts a deletion before each batch that replacesNullKeys.
func withDeletions(batches []*batch) (all []*batch) {
	for _, b := range batches {
		if b.replacesNullKeys() {
			deletion := &batch{
				policy: b.policy, table: b.table, fields: b.fields, schemas: b.schemas, cells: b.cells,
				columns: b.columns[:b.keys], keys: b.keys, nullKeys: b.nullKeys, deleted: true,
			}
			for _, row := range b.rows {
				deletion.rows = append(deletion.rows, row[:b.keys])
			}
			all = append(all, deletion)
		}
		all = append(all, b)
	}
	return all
}

// nullKeyHint returns the remedy if a column of the key has refused NULL, or "".
func nullKeyHint(failed *writeError) string {
	b, refused := failed.batch, refusedNull(failed)
	if !slices.ContainsFunc(b.nullKeys, func(i int) bool { return b.columns[i].name == refused }) {
		return ""
	}
	return fmt.Sprintf("; the record's key has null for %s, so replace the table's primary key with UNIQUE (%s), and let the column be NULL; "+
		"in a PostgreSQL publication, the table then needs REPLICA IDENTITY FULL", refused, strings.Join(b.fields[:b.keys], ", "))
}
