package jdbc

import (
	"context"
	"slices"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// ScanWhole implements debezium.TargetTable. It scans a table whose fields are the key, and then all columns.
func (t *comparedTable) ScanWhole(ctx context.Context, visit func(debezium.StoredRow, []string, []debezium.StoredValue) error) error {
	whole := &comparedTable{sink: t.sink, table: t.table, found: t.found, keys: t.keys, columns: slices.Clone(t.columns[:t.keys])}
	var names []string
	for i, c := range t.found {
		names, whole.columns = append(names, c.name), append(whole.columns, &t.found[i])
	}
	whole.present = whole.columns
	return whole.Scan(ctx, func(r debezium.StoredRow) error {
		return visit(debezium.StoredRow{Values: r.Values[:t.keys]}, names, r.Values[t.keys:])
	})
}
