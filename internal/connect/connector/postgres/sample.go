package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// sampleRows is how many rows of a table a sample reads. They are the first in its file, where the oldest ones usually are.
	sampleRows = 10_000
	briefLock  = "SET LOCAL lock_timeout = 50"
)

// errBusy means that a statement is altering a table, or has just done so.
var errBusy = errors.New("the table is being altered")

func isBusy(err error) bool {
	refused, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (refused.Code == "55P03" || refused.Code == "42P01" || refused.Code == "3F000") // locked; no such table or schema
}

// sample tells harmless changes of a table from others, by the transactions that wrote its rows.
type sample struct {
	conn   *pgconn.PgConn
	wait   bool   // for locks, rather than return errBusy
	column string // one that conditions can call "value", or ""
}

// any reports whether a row meets a condition on xmin and cmin. It reports true if the database refuses to tell.
func (s sample) any(ctx context.Context, l listed, condition string) (bool, error) {
	columns := "xmin, cmin"
	if s.column != "" {
		columns += ", " + identifier(s.column) + " AS value"
	}
	sql := fmt.Sprintf("SET LOCAL synchronize_seqscans = off; SELECT FROM (SELECT %s FROM %s LIMIT %d) r WHERE %s LIMIT 1",
		columns, l.rows(), sampleRows, condition)
	if !s.wait {
		sql = briefLock + "; " + sql
	}
	rows, err := query(ctx, s.conn, sql)
	if isBusy(err) && !s.wait {
		return false, errBusy
	}
	if _, isRefused := explain(err).(*pgconn.PgError); isRefused {
		return true, nil
	}
	return len(rows) > 0, err
}

// before returns a condition for the rows that are older than one of some commands. An age below zero has wrapped around.
func before(stamps ...stamp) string {
	conditions := []string{"age(xmin) < 0"}
	for _, s := range stamps {
		if s.xid != 0 {
			conditions = append(conditions,
				fmt.Sprintf("age(xmin) > age('%d'::xid) OR xmin = '%[1]d'::xid AND cmin::text::bigint < %d", s.xid, s.command))
		}
	}
	return strings.Join(conditions, " OR ")
}

// fromRewrite returns a condition for the rows that ALTER TABLE has written to new files of the given tables. Such rows bear
// its transaction, as the catalog does, whereas VACUUM FULL and CLUSTER keep the transactions of the rows.
func fromRewrite(tables []uint32, altered []uint32) string {
	condition := fmt.Sprintf(`xmin::text IN (SELECT c.xmin::text FROM pg_class c
		WHERE c.oid = ANY (%s) OR c.oid IN (SELECT indexrelid FROM pg_index WHERE indrelid = ANY (%[1]s)))`, oids(tables))
	for _, xid := range altered {
		condition += fmt.Sprintf(" OR xmin = '%d'::xid", xid)
	}
	return condition
}

// copiedByRewrite is like fromRewrite, but leaves out the rows that a transaction has inserted after a TRUNCATE. A rewrite copies
// the rows no later than it changes the catalog.
func copiedByRewrite(table uint32) string {
	return fmt.Sprintf(`cmin::text::bigint <= (SELECT min(c.cmin::text::bigint) FROM pg_class c WHERE c.xmin = r.xmin
		AND c.oid = ANY (ARRAY(SELECT indexrelid FROM pg_index WHERE indrelid = %d) || %[1]d::oid))`, table)
}
