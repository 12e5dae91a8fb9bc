package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// A publication selects the tables, columns and rows whose changes the database sends, and whether it names a partition
// or the partitioned table. The snapshot must read just the same.

const (
	autocreateOption = "publication.autocreate.mode"
	// ownMark is in the comment of a publication that a connector has created by default. Others belong to users.
	ownMark = "Gregor adds the tables that its connectors capture while this comment is here."
)

// growsPublication reports whether the connector adds its tables to the publication.
func (s *source) growsPublication(c *catalogState) bool {
	mode := s.config[autocreateOption]
	return c.hasPublication && (mode == "filtered" || mode == "" && strings.Contains(c.comment, ownMark))
}

// listed is a table that the filters allow.
type listed struct {
	relation
	partitioned, unlogged bool
	estimate              int64 // of the number of rows

	published bool     // the database sends changes under this table's name
	covered   bool     // it sends them under the name of another selected table: a partition, or the partitioned table
	columns   []string // the published columns; nil for all
	condition string   // the row filter, or ""
}

// rows returns the FROM clause for the table's rows, without those of tables that inherit from it.
func (l listed) rows() string {
	if l.partitioned {
		return l.quoted()
	}
	return "ONLY " + l.quoted()
}

// follows reports whether the connector writes the changes of a table to Kafka.
func (s *source) follows(schema, table string) bool {
	return schema != "pg_catalog" && schema != "information_schema" && s.filter.Table(schema, table)
}

// tables returns the tables that the filters allow. Before PostgreSQL 15, publications lack column lists and row filters.
func (s *source) tables(ctx context.Context) ([]listed, error) { return s.tablesAround(ctx, "") }

// tablesAround is like tables. Given a name, it looks only at that table, and at the partitioned ones, which may be above it.
func (s *source) tablesAround(ctx context.Context, name string) (all []listed, err error) {
	isWanted, isPublished := "true", "true"
	if name != "" {
		isWanted = "(relkind = 'p' OR nspname || '.' || relname = " + literal(name) + ")"
		isPublished = "(schemaname || '.' || tablename = " + literal(name) + " OR tablename IN (SELECT relname FROM pg_class WHERE relkind = 'p'))"
	}
	// In a plain join, the planner may list the publication again for each table.
	published := "SELECT jsonb_agg(t) FROM pg_publication_tables t WHERE " + isPublished +
		" AND pubname = " + literal(s.config["publication.name"])
	rows, err := query(ctx, s.catalog.conn, `SELECT c.oid, nspname, relname, relkind, relpersistence, greatest(reltuples, 0)::bigint,
		p.tablename IS NOT NULL, p.attnames, p.rowfilter, (SELECT inhparent FROM pg_inherits WHERE inhrelid = c.oid AND relispartition)
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		LEFT JOIN jsonb_to_recordset((`+published+`)) p (schemaname name, tablename name, attnames jsonb, rowfilter text)
			ON (schemaname, tablename) = (nspname, relname)
		WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND `+isWanted+` ORDER BY nspname COLLATE "C", relname COLLATE "C"`)
	if err != nil {
		return nil, err
	}
	parents := map[uint32]uint32{}
	for _, r := range rows {
		l := listed{
			relation: relation{id: uint32(number(r[0])), schema: r[1], name: r[2]}, partitioned: r[3] == "p", unlogged: r[4] == "u", estimate: number(r[5]),
			published: r[6] == "t", condition: r[8],
		}
		if r[7] != "" {
			if err := json.Unmarshal([]byte(r[7]), &l.columns); err != nil {
				return nil, err
			}
		}
		if parents[l.id] = uint32(number(r[9])); s.follows(l.schema, l.name) {
			all = append(all, l)
		}
	}
	if s.unpublishedRoots {
		markRoots(all, parents)
	}
	markCovered(all, parents)
	return all, nil
}

// markRoots marks the partitioned tables that a publication with publish_via_partition_root would name.
func markRoots(all []listed, parents map[uint32]uint32) {
	isSelected := map[uint32]bool{}
	for _, l := range all {
		isSelected[l.id] = true
	}
	for i, l := range all {
		isRoot := l.partitioned
		for id := parents[l.id]; id != 0; id = parents[id] {
			isRoot = isRoot && !isSelected[id]
		}
		all[i].published = l.published || isRoot
	}
}

// markCovered sets listed.covered. parents maps each partition to its partitioned table.
func markCovered(all []listed, parents map[uint32]uint32) {
	byID := map[uint32]*listed{}
	for i := range all {
		byID[all[i].id] = &all[i]
	}
	for i := range all {
		for id := parents[all[i].id]; id != 0; id = parents[id] {
			if above := byID[id]; above != nil {
				above.covered = above.covered || all[i].published
				all[i].covered = all[i].covered || above.published
			}
		}
	}
}

// sentColumns returns the columns of a table that the database sends with its changes, and the names of the primary key
// columns. Before version 18, PostgreSQL sends no generated columns, even though it may list them as published.
func (s *source) sentColumns(ctx context.Context, l listed) (columns []definition, key []string, err error) {
	columns, key, err = s.catalog.columns(ctx, l.id)
	if err == nil && slices.ContainsFunc(columns, func(d definition) bool { return d.generated }) {
		var withheld []string
		withheld, _, err = s.withheld(ctx, l.id)
		columns = slices.DeleteFunc(columns, func(d definition) bool { return slices.Contains(withheld, d.name) })
	}
	return slices.DeleteFunc(columns, func(d definition) bool {
		if d.generated && s.catalog.major() < 18 {
			return !s.snapshotOnly || l.columns != nil && !slices.Contains(l.columns, d.name)
		}
		return l.columns != nil && !slices.Contains(l.columns, d.name)
	}), key, err
}

// createPublication creates the publication if it does not exist. It may add missing tables to an existing
// publication, because the connector's filters may have changed.
func (s *source) createPublication(ctx context.Context) error {
	name, mode := s.config["publication.name"], s.config["publication.autocreate.mode"]
	found, err := query(ctx, s.catalog.conn, "SELECT to_jsonb(p) ->> 'pubviaroot' FROM pg_publication p WHERE pubname = "+literal(name))
	switch {
	case err != nil:
		return err
	case len(found) == 0 && mode == "disabled":
		return fmt.Errorf("there is no publication %s; create it, or change publication.autocreate.mode", name)
	case s.snapshotOnly: // it reads no changes
		s.unpublishedRoots = s.config.Bool("publish.via.partition.root")
		if len(found) > 0 {
			s.unpublishedRoots = mode == "filtered" && found[0][0] == "true"
		}
		return nil
	case len(found) > 0:
		return s.watch.prepare(ctx)
	}
	tables, isAdded := " FOR ALL TABLES", func(*catalogTable) bool { return true }
	if mode != "all_tables" {
		if tables, isAdded, err = s.filteredTables(ctx); err != nil {
			return err
		}
	}
	if err := s.checkWritesGoOn(ctx, isAdded); err != nil {
		return err
	}
	sql := "CREATE PUBLICATION " + identifier(name) + tables
	if s.config.Bool("publish.via.partition.root") {
		sql += " WITH (publish_via_partition_root = true)"
	}
	comment := ""
	if mode == "" {
		comment = ownMark
		sql += "; COMMENT ON PUBLICATION " + identifier(name) + " IS " + literal(comment)
	}
	if s.catalog.major() >= 18 {
		sql += "; " + s.sendStoredSQL(comment)
	}
	_, err = query(ctx, s.catalog.conn, sql)
	switch refused, _ := errors.AsType[*pgconn.PgError](err); {
	case refused == nil || refused.Code != "42501":
		return err
	case mode == "all_tables":
		return fmt.Errorf("%w; set publication.autocreate.mode=filtered, which only requires the user to own the tables", err)
	}
	return fmt.Errorf("%w; as the owner of the tables, run CREATE PUBLICATION %s%.500s", err, identifier(name), tables)
}

// filteredTables returns the clause with the tables of a new filtered publication, and a function that recognizes them.
func (s *source) filteredTables(ctx context.Context) (clause string, isAdded func(*catalogTable) bool, _ error) {
	all, err := s.tables(ctx)
	if err != nil {
		return "", nil, err
	}
	var names []string
	ids := map[uint32]bool{}
	for _, l := range all {
		if !l.unlogged && (s.config.Bool("publish.via.partition.root") || !l.partitioned) {
			names, ids[l.id] = append(names, l.rows()), true
		}
	}
	isAdded = func(t *catalogTable) bool { return ids[t.id] }
	if len(all) == 0 && s.config[autocreateOption] == "" { // the tables may come later
		return "", isAdded, nil
	}
	if len(names) == 0 {
		return "", nil, errors.New("no table matches the connector's filters; a partitioned table needs publish.via.partition.root=true")
	}
	return " FOR TABLE " + strings.Join(names, ", "), isAdded, nil
}

// checkPublication checks that the database can send what the records promise. It logs each problem. At the connector's
// first start, it returns the problems that would make the records wrong or leave out all of them.
func (s *source) checkPublication(ctx context.Context, first bool) error {
	name := identifier(s.config["publication.name"])
	all, err := s.tables(ctx)
	if err != nil {
		return err
	}
	var silent, wrong []error
	var names []string
	for _, l := range all {
		names = append(names, l.String())
		switch {
		case l.published || l.covered:
		case s.watch.waiting[l.String()] != nil:
			silent = append(silent, errors.New(s.watch.whyWaiting(l.String())))
		case l.unlogged:
			silent = append(silent, fmt.Errorf("the table %s is unlogged; run ALTER TABLE %s SET LOGGED", l.relation, l.quoted()))
		case l.partitioned:
			silent = append(silent, fmt.Errorf("the publication has no changes under the name of the partitioned table %s; include its partitions, "+
				"or add it to the publication and run ALTER PUBLICATION %s SET (publish_via_partition_root = true)", l.relation, name))
		default:
			silent = append(silent, fmt.Errorf("the publication has no changes under the name of the table %s; run ALTER PUBLICATION %s ADD TABLE %s, "+
				"or include the partitioned table if this is a partition", l.relation, name, l.quoted()))
		}
	}
	for _, expression := range s.filter.IdleIncludes(names) {
		s.logger.Warn("an expression in table.include.list matches no table; use the form schema.table", "expression", expression)
	}
	if wrong, err = s.checkIdentities(ctx, all); err != nil {
		return err
	}
	if s.config.Bool("publish.via.partition.root") {
		viaRoot, err := query(ctx, s.catalog.conn, "SELECT FROM pg_publication WHERE pubviaroot AND pubname = "+literal(s.config["publication.name"]))
		if err != nil {
			return err
		}
		if len(viaRoot) == 0 {
			wrong = append(wrong, fmt.Errorf("publish.via.partition.root only applies to a new publication; run ALTER PUBLICATION %s SET (publish_via_partition_root = true)", name))
		}
	}
	if !slices.ContainsFunc(all, func(l listed) bool { return l.published }) {
		wrong, silent = append(wrong, silent...), nil
	}
	if first && len(wrong) > 0 {
		return errors.Join(wrong[:min(len(wrong), 10)]...)
	}
	for _, problem := range append(wrong, silent...) {
		s.logger.Warn("the database does not send all changes of a selected table", "problem", problem)
	}
	return nil
}

// checkIdentities returns a problem for each published table whose replica identity is an index that lacks a key column.
func (s *source) checkIdentities(ctx context.Context, all []listed) (problems []error, err error) {
	if s.changes.Skips("u") && s.changes.Skips("d") {
		return nil, nil
	}
	rows, err := query(ctx, s.catalog.conn, `SELECT indrelid, attname FROM pg_index JOIN pg_class c ON c.oid = indrelid
		JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey[0:indnkeyatts-1])
		WHERE relreplident = 'i' AND indisreplident OR relreplident = 'd' AND indisprimary`)
	if err != nil {
		return nil, err
	}
	identities := map[uint32][]string{}
	for _, r := range rows {
		identities[uint32(number(r[0]))] = append(identities[uint32(number(r[0]))], r[1])
	}
	if rows, err = query(ctx, s.catalog.conn, "SELECT oid FROM pg_class WHERE relkind = 'p' AND relreplident = 'f'"); err != nil {
		return nil, err
	}
	var full []uint32
	for _, r := range rows {
		full = append(full, uint32(number(r[0])))
	}
	for _, l := range all {
		t := &table{relation: l.relation, inStream: inStream{identity: identities[l.id]}}
		if l.published && l.partitioned {
			if err := s.narrowIdentity(ctx, t, slices.Contains(full, l.id)); err != nil {
				return nil, err
			}
		}
		if !l.published || t.identity == nil {
			continue
		}
		columns, key, err := s.sentColumns(ctx, l)
		if err != nil {
			return nil, err
		}
		if t.key, err = s.keyOf(l.relation, columns, key); err != nil {
			problems = append(problems, err)
		} else if err := t.unidentified(); err != nil {
			problems = append(problems, err)
		} else if t.key == nil && key != nil {
			s.logger.Warn("a table's records have no key, because the database does not send all columns of its primary key", "table", l.String())
		}
	}
	return problems, nil
}
