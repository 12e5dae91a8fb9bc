package jdbc

// In PostgreSQL, a statement for a table also reaches the tables that inherit from it. A source sends their rows under their own
// names, so they belong to other topics, and a deletion for the parent must leave them alone. But some tables keep their own rows in
// their children: partitioned tables, TimescaleDB's hypertables, and parents with a trigger or a rule that moves each new row.
// With ONLY, a statement would find nothing in those.

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"
)

// storesInChildren is the condition that the table c of pg_class keeps its own rows in other tables. The bits of tgtype mean
// BEFORE INSERT FOR EACH ROW.
const storesInChildren = `(c.relkind = 'p'
	OR EXISTS (SELECT FROM pg_trigger g JOIN pg_proc p ON p.oid = g.tgfoid WHERE g.tgrelid = c.oid AND g.tgtype & 7 = 7
		AND g.tgenabled IN ('O', 'A') AND (p.prosrc ~* 'insert\s+into' AND p.prosrc ~* 'return\s+null' OR g.tgname = 'ts_insert_blocker'))
	OR EXISTS (SELECT FROM pg_rewrite w WHERE w.ev_class = c.oid AND w.ev_type = '3' AND w.is_instead)
	OR EXISTS (SELECT FROM pg_inherits h JOIN pg_class k ON k.oid = h.inhrelid WHERE h.inhparent = c.oid AND k.relname ~ '^_hyper_\d+_'))`

// postgresPlace is the query of sink.Locate. The path has each table that stores rows in the one after it.
const postgresPlace = `WITH RECURSIVE above (id, path) AS (
		SELECT to_regclass($1)::oid, COALESCE(to_regclass($1)::oid::text, $1)
	UNION ALL
		SELECT c.oid, c.oid || '/' || path FROM above JOIN pg_inherits ON inhrelid = id JOIN pg_class c ON c.oid = inhparent
		WHERE ` + storesInChildren + `)
	SELECT concat_ws(' ', extract(epoch FROM pg_postmaster_start_time()), current_database(), path)
	FROM above ORDER BY length(path) DESC, path LIMIT 1`

// ownRows returns the name of a table for a statement that must reach only the rows that were written to it.
func (s *sink) ownRows(ctx context.Context, conn *sql.Conn, t table) (string, error) {
	b := &batch{table: t, update: true}
	err := s.findOwnRows(ctx, conn, []*batch{b})
	return b.ownRows, err
}

// findOwnRows sets batch.ownRows where a statement needs it. Nothing is remembered beyond a transaction, because a table can get
// children at any time.
func (s *sink) findOwnRows(ctx context.Context, conn *sql.Conn, batches []*batch) (err error) {
	names := map[string]bool{}
	for _, b := range batches {
		if b.deleted || b.update || b.truncate {
			b.ownRows = b.table.quoted(s.db)
			names[b.ownRows] = true
		}
	}
	if s.db.name() != postgresName {
		return nil
	}
	parents := slices.Sorted(maps.Keys(names))
	// The first query is much faster to plan, and it decides for nearly all tables.
	for _, condition := range []string{"c.relkind <> 'p' AND c.relhassubclass", "NOT " + storesInChildren} {
		if parents, err = tablesWhere(ctx, conn, parents, condition); err != nil {
			return fmt.Errorf("look for tables that inherit from others: %w", err)
		}
	}
	for _, b := range batches {
		if slices.Contains(parents, b.ownRows) {
			b.ownRows = "ONLY " + b.ownRows
		}
	}
	return nil
}

// tablesWhere returns those of the quoted names whose row c of pg_class meets a condition.
func tablesWhere(ctx context.Context, conn *sql.Conn, names []string, condition string) (matches []string, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	query := "SELECT '', quoted FROM unnest($1::text[]) quoted JOIN pg_class c ON c.oid = to_regclass(quoted) WHERE " + condition
	found, err := readTables(ctx, conn, query, pgx.QueryExecModeExec, names)
	for _, t := range found {
		matches = append(matches, t.name())
	}
	return matches, err
}
