package postgres

// PostgreSQL 18 lets a table with REPLICA IDENTITY FULL and a stored generated column be updated only if its publications send
// such columns. So the connector's publication does. But records must not gain these columns by that: a copy may compute them
// itself, and one may be derived from a column that is masked. The connector marks the publication with a comment, and drops the
// generated columns of a marked publication. Those of a publication that the user has told to send them stay in the records.

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
)

const withheldMark = "Gregor leaves generated columns out of its records while this comment is here."

// sendStoredSQL returns the statements that make the publication send stored generated columns, and mark it.
func (s *source) sendStoredSQL(comment string) string {
	if comment != "" {
		comment += " "
	}
	return fmt.Sprintf("ALTER PUBLICATION %s SET (publish_generated_columns = stored); COMMENT ON PUBLICATION %[1]s IS %s",
		identifier(s.config["publication.name"]), literal(comment+withheldMark))
}

// sendStored makes the publication send stored generated columns if a table needs that, and the connector may.
func (w *watch) sendStored(ctx context.Context, c *catalogState) error {
	s := w.source
	if !c.hasPublication || c.sendsStored || w.refused[0] || s.config["publication.autocreate.mode"] == "disabled" {
		return nil
	}
	isNeeded := false
	for _, t := range c.tables {
		mayJoin := t.obstacle == storedColumn && s.growsPublication(c) && s.followsRowsOf(c, t)
		isNeeded = isNeeded || mayJoin && c.sender(t) == nil || c.blocked(t) == storedColumn
	}
	if !isNeeded {
		return nil
	}
	_, err := query(ctx, s.catalog.conn, "SET LOCAL synchronous_commit = local; "+briefLock+"; "+s.sendStoredSQL(c.comment))
	switch _, isRefused := explain(err).(*pgconn.PgError); {
	case err == nil:
		c.sendsStored = true
		s.logger.Info("the publication now sends generated columns, which UPDATE and DELETE need; records stay the same")
	case isBusy(err):
	case isRefused:
		w.refused[0] = true
		s.logger.Warn("cannot make the publication send generated columns", "error", err)
	default:
		return err
	}
	return nil
}

// withheld returns the generated columns of a table that records lack, although the database may send them. isMarked reports
// whether the publication has the mark.
func (s *source) withheld(ctx context.Context, table uint32) (columns []string, isMarked bool, _ error) {
	if s.catalog.major() < 18 {
		return nil, false, nil
	}
	rows, err := query(ctx, s.catalog.conn, fmt.Sprintf(`SELECT attname FROM pg_publication p
		LEFT JOIN pg_attribute ON attrelid = %d AND attgenerated <> '' AND NOT attisdropped
			AND NOT EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = attrelid AND prattrs IS NOT NULL)
		WHERE pubname = %s AND strpos(obj_description(p.oid, 'pg_publication'), %s) > 0`,
		table, literal(s.config["publication.name"]), literal(withheldMark)))
	for _, r := range rows {
		columns = append(columns, r[0])
	}
	return columns, len(rows) > 0, err
}

// withhold removes the withheld columns from a message, and returns their indexes in the rows that follow it.
func (s *stream) withhold(ctx context.Context, m *pglogrepl.RelationMessage) (indexes []int, _ error) {
	generated, isMarked, err := s.source.withheld(ctx, m.RelationID)
	if !isMarked {
		return nil, err
	}
	if d := s.source.watch.tables[m.Namespace+"."+m.RelationName]; d != nil { // the column may be gone by now
		isPresent := func(name string) bool { return d.named(name) != nil }
		generated = append(generated, slices.DeleteFunc(slices.Clone(d.Generated), isPresent)...)
	}
	for i, c := range m.Columns {
		if slices.Contains(generated, c.Name) {
			indexes = append(indexes, i)
		}
	}
	m.Columns = without(m.Columns, indexes)
	return indexes, nil
}

// without removes the items at some ascending indexes.
func without[T any](items []T, indexes []int) []T {
	for _, i := range slices.Backward(indexes) {
		items = slices.Delete(items, i, i+1)
	}
	return items
}
