package jdbc

// A database can hide tables, columns and rows from the sink's user. A comparison must not take them for absent.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/go-sql-driver/mysql"
)

// isDenied reports whether MariaDB or MySQL has refused access to a database, a table or a column.
func isDenied(err error) bool {
	refused, fromMySQL := errors.AsType[*mysql.MySQLError](err)
	return fromMySQL && slices.Contains([]uint16{1044, 1142, 1143}, refused.Number)
}

// policiesHideRows finds out whether row-level security applies to the user, and no policy plainly shows all rows.
const policiesHideRows = `SELECT row_security_active(to_regclass($1))
		AND (bool_or(polpermissive AND showsAll) AND bool_and(polpermissive OR showsAll)) IS NOT TRUE
	FROM (SELECT polpermissive, pg_get_expr(polqual, polrelid) IS NOT DISTINCT FROM 'true' AS showsAll FROM pg_policy
		WHERE polrelid = to_regclass($1) AND polcmd IN ('r', '*')
		AND EXISTS (SELECT FROM unnest(polroles) r WHERE CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END)) applying`

// checkAccess returns an error if the database may hide something that the sink writes.
func (t *comparedTable) checkAccess(ctx context.Context) error {
	db := t.sink.db
	if db.name() == postgresName && len(t.found) > 0 {
		var hides bool
		if err := db.scan(ctx, &hides, policiesHideRows, t.table.quoted(db)); err != nil || !hides {
			return err
		}
		return fmt.Errorf("row-level security may hide rows of %s from the sink's user; give it %s", t.table, policyRemedy)
	}
	if db.name() != mysqlName {
		return nil
	}
	for i, c := range t.columns {
		if c != nil { // the catalog shows it, so a query for it fails if it is denied
			continue
		}
		err := db.exec(ctx, "SELECT "+db.quote(t.fields[i])+" FROM "+t.table.quoted(db)+" LIMIT 0")
		if isDenied(err) {
			return fmt.Errorf("the sink's user may not read the column %s of %s, if it exists; grant it SELECT on the whole table: %w",
				t.fields[i], t.table, err)
		}
		if err != nil && db.classify(err) == temporary {
			return err
		}
	}
	return nil
}
