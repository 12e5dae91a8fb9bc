package mysql

// The binary log has all tables and columns, but the catalog shows only those for which the user has a privilege. So a snapshot
// would leave the others out, and a verification would not miss them. Only a query for a name tells denied from absent. The names come
// from the log and from table.include.list, and "*" shows that there are columns whose names are not known.

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const databaseDenied = 1044

// denies reports whether the user may not select an expression from a table. The server also denies what does not exist, unless
// the user could read it if it did.
func denies(ctx context.Context, db querier, t tableName, expression string) (bool, error) {
	_, err := query(ctx, db, "SELECT "+expression+" FROM "+t.quoted()+" LIMIT 0")
	switch {
	case hasNumber(err, databaseDenied, tableDenied, columnDenied):
		return true, nil
	case hasNumber(err, noSuchTable, noSuchDatabase, unknownColumn, tablespaceDiscarded):
		return false, nil
	}
	return false, err
}

func deniedTable(t tableName) error {
	return fmt.Errorf("the connector's user may not read %s, if it exists; grant it SELECT ON %s, or do not follow the table", t, t.quoted())
}

// deniedColumn returns the first of some columns that records have and that the user may not read, or "".
func (s *source) deniedColumn(ctx context.Context, db querier, t tableName, columns []definition) (string, error) {
	for _, d := range columns {
		if d.hidden || !s.filter.Column(t.database, t.name, d.name) {
			continue
		}
		if denied, err := denies(ctx, db, t, identifier(d.name)); denied || err != nil {
			return d.name, err
		}
	}
	return "", nil
}

// checkColumns returns an error if the user may not read all columns of a table, unless column.include.list leaves out those that
// it does not name.
func (s *source) checkColumns(ctx context.Context, db querier, t tableName) error {
	const unnamed = "\x00" // no column has this name
	if !s.filter.Column(t.database, t.name, unnamed) {
		return nil
	}
	if denied, err := denies(ctx, db, t, "*"); !denied {
		return err
	}
	return fmt.Errorf("the connector's user may not read all columns of %s, although their changes are in the binary log; "+
		"grant it SELECT ON %s, or name the columns that it may read in column.include.list", t, t.quoted())
}

// checkSnapshotColumns is checkColumns for the first snapshot. column.exclude.list may cover the columns that the catalog hides. If it
// does not, the stream reports that at the table's first change.
func (s *source) checkSnapshotColumns(ctx context.Context, db querier, t tableName) error {
	if len(s.config.List("column.exclude.list")) > 0 {
		return nil
	}
	return s.checkColumns(ctx, db, t)
}

// reportDenied reports a table whose earlier rows the topic lacks, in whole or in part, because the user may not read them. logged is
// the result of catalog.complete.
func (h *history) reportDenied(ctx context.Context, t tableName, known knownTable, logged []definition) error {
	s := h.source
	if known.Created || s.config["snapshot.mode"] == "no_data" || !s.copies(t.database, t.name) {
		return nil
	}
	unlisted := slices.DeleteFunc(slices.Clone(logged), func(d definition) bool { return !d.unlisted })
	column, err := s.deniedColumn(ctx, s.catalog.db, t, unlisted)
	if column == "" || err != nil {
		return err
	}
	what := "the column " + column
	if len(unlisted) == len(logged) {
		what = "the table"
	}
	reason := fmt.Sprintf("the connector's user may not read %s, so only changed rows are complete; grant it SELECT ON %s", what, t.quoted())
	h.report(host.Mismatch{Table: t.String(), Reason: reason, Event: "denied"})
	return nil
}

// plainName matches an expression of table.include.list that is meant for one table.
var plainName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\^?([\pL\d_-]+)(?:\\?\.|\[\.\])([\pL\d_-]+)\$?$`) })

// namedTable returns the table for which an expression of table.include.list is meant, if it is a plain name.
func namedTable(expression string) (t tableName, isPlain bool) {
	parts := plainName().FindStringSubmatch(expression)
	if parts == nil {
		return t, false
	}
	return tableName{parts[1], parts[2]}, true
}

// storedTables returns the descriptions that the stream has committed.
func (r *chunkReader) storedTables() *debezium.Ledger[knownTable] {
	if r.stored == nil {
		r.stored = debezium.OpenLedger[knownTable](r.source.config, r.source.positions)
	}
	return r.stored
}

// deniedTables returns the followed tables that are known by name, but are not among those that the catalog lists.
func (r *chunkReader) deniedTables(ctx context.Context, listed []string) (denied []tableName, _ error) {
	var candidates []tableName
	for _, name := range r.storedTables().Tables() {
		if _, isListed := slices.BinarySearch(listed, name); !isListed {
			if known, _ := r.storedTables().Get(name); !known.Unfollowed {
				candidates = append(candidates, tableName{known.Database, strings.TrimPrefix(name, known.Database+".")})
			}
		}
	}
	for _, expression := range r.source.filter.IdleIncludes(listed) {
		if t, isPlain := namedTable(expression); isPlain && !slices.Contains(candidates, t) {
			candidates = append(candidates, t)
		}
	}
	for _, t := range candidates {
		if !r.source.follows(t.database, t.name) {
			continue
		}
		isDenied, err := denies(ctx, r.conn, t, "1")
		if err != nil {
			return nil, err
		}
		if isDenied {
			denied = append(denied, t)
		}
	}
	return denied, nil
}

// unlistedError returns the error for a table that the catalog does not list among the followed ones.
func (r *chunkReader) unlistedError(ctx context.Context, name string, followed []string) error {
	database, table, _ := strings.Cut(name, ".")
	if t := (tableName{database, table}); table != "" && r.source.follows(database, table) {
		if denied, _ := denies(ctx, r.conn, t, "1"); denied { // the name may be invalid
			return deniedTable(t)
		}
	}
	return debezium.UnknownTable(name, followed)
}

// checkAccess returns an error unless the user may read all that a table's records have. listed are the columns in the catalog.
func (r *chunkReader) checkAccess(ctx context.Context, t tableName, listed []definition) error {
	known, _ := r.storedTables().Get(t.String())
	present := knownTable{Columns: listed}
	unlisted := slices.DeleteFunc(known.Columns, func(d definition) bool { return present.column(d.name) >= 0 })
	column, err := r.source.deniedColumn(ctx, r.conn, t, unlisted)
	switch {
	case err != nil:
		return err
	case column != "":
		return fmt.Errorf("the connector's user may not read the column %s of %s; grant it SELECT ON %s, or exclude the column",
			column, t, t.quoted())
	case len(unlisted) > 0: // the log has named the hidden columns, and records have none of them
		return nil
	}
	return r.source.checkColumns(ctx, r.conn, t)
}
