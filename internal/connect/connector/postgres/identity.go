package postgres

import (
	"cmp"
	"context"
	"strconv"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// Identify implements debezium.Identifier. A table keeps its OID when it is renamed. The ledger has the OIDs of names that are gone.
func (r *chunkReader) Identify(
	ctx context.Context, tables []string, positions func(map[string]any) map[string]any,
) (map[string]debezium.Identity, error) {
	rows, err := query(ctx, r.source.catalog.conn, `SELECT n.nspname || '.' || c.relname, c.oid
		FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind IN ('r', 'p')`)
	if err != nil {
		return nil, explain(err)
	}
	identities := map[string]debezium.Identity{}
	for _, row := range rows {
		id, _ := strconv.ParseUint(row[1], 10, 32)
		identities[row[0]] = debezium.Identity{ID: uint32(id), Exists: true}
	}
	for _, name := range tables {
		if !identities[name].Exists {
			last, _ := debezium.Stored[description](r.source.config, positions, name)
			identities[name] = debezium.Identity{ID: cmp.Or(last.ID, last.FormerID)}
		}
	}
	return identities, nil
}
