package jdbc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

const policyRemedy = "the attribute BYPASSRLS, or a policy FOR SELECT USING (true) and no restrictive one"

// policyInterval is how often a reader looks for new policies.
const policyInterval = time.Minute

// securedTables lists the tables with row-level security that the transaction has locked, and whether it applies to the user.
const securedTables = `SELECT DISTINCT row_security_active(c.oid)::text, c.oid::regclass::text
	FROM pg_locks JOIN pg_class c ON c.oid = relation WHERE pid = pg_backend_pid() AND relrowsecurity ORDER BY 1 DESC, 2`

// warnOfPolicies warns if row-level security may hide rows from the reader. That can be intended, so it is no error.
func (r *reader) warnOfPolicies(ctx context.Context) error {
	if r.db.name() != postgresName || time.Since(r.policiesChecked) < policyInterval {
		return nil
	}
	r.policiesChecked = time.Now()
	if applies, err := r.policiesApply(ctx); err != nil || !applies {
		return err
	}
	name, err := ask(ctx, r.db, func(tx *session) (string, error) { return filteredTable(ctx, tx, r.selectAll()) })
	if name != "" {
		r.host.Warn(fmt.Sprintf("row-level security may hide rows of %s; to read them all, give the user, or the owner of a view, %s",
			name, policyRemedy))
	}
	return err
}

// policiesApply asks the server, which alone knows the tables behind a query or a view, and as whom it reads them.
func (r *reader) policiesApply(ctx context.Context) (bool, error) {
	err := r.db.transactWith(ctx, r.sessionOptions(), func(tx *session) error {
		if _, err := tx.ExecContext(ctx, "SET LOCAL row_security = off"); err != nil {
			return err
		}
		return parseOnly(ctx, tx, r.selectAll())
	})
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok && r.db.classify(err) != temporary {
		return refused.Routine == "check_enable_rls", nil // the query itself will meet any other error
	}
	return false, err
}

// filteredTable returns a table of the query whose policies do not plainly show all rows, or "".
func filteredTable(ctx context.Context, tx *session, query string) (string, error) {
	if err := parseOnly(ctx, tx, query); err != nil {
		return "", err
	}
	secured, err := readTables(ctx, tx, securedTables)
	if err != nil {
		return "", err
	}
	for _, t := range secured {
		var hides bool
		if err := tx.QueryRowContext(ctx, policiesHideRows, t.name()).Scan(&hides); err != nil {
			return "", err
		}
		if onlyViewsAreFiltered := secured[0].tableType == "false"; hides || onlyViewsAreFiltered {
			return t.name(), nil
		}
	}
	return "", nil
}

// parseOnly expands a query's views and policies, and locks its tables, but does not run it.
func parseOnly(ctx context.Context, tx *session, query string) error {
	return tx.Raw(func(driver any) error {
		_, err := driver.(*stdlib.Conn).Conn().PgConn().Prepare(ctx, "", query, nil)
		return err
	})
}
