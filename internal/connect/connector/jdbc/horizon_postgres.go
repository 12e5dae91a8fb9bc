package jdbc

// PostgreSQL shows every user the locks of all transactions. Transaction ids would not do, because a transaction that has only read
// the clock or a sequence has none yet.
//
// The reader notes the highest number, or the clock, and then lists the transactions. One that is not in the list can only write
// later values. So each transaction has a floor: what the reader had noted before the last list that lacked it.

import (
	"context"
	"database/sql"
	"fmt"
	"time"
)

// postgresTransactions lists the open transactions whose locks meet a condition. A prepared one has no process. The start is null for
// those of other users, unless the source's user has the role pg_read_all_stats.
const postgresTransactions = `SELECT DISTINCT l.virtualtransaction, COALESCE(l.pid, 0), a.xact_start
	FROM pg_locks l LEFT JOIN pg_stat_activity a ON a.pid = l.pid LEFT JOIN pg_database d ON d.oid = l.database
	WHERE l.pid IS DISTINCT FROM pg_backend_pid() AND l.mode <> 'SIReadLock' AND COALESCE(a.datname, d.datname) = current_database() AND `

// mayWriteTimes holds for nearly all transactions, because now() is their start, and they can write at any later time.
const mayWriteTimes = `(l.pid IS NULL OR l.locktype = 'virtualxid' AND a.usesysid IS NOT NULL
	AND l.pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum))`

// mayWriteNumbers holds for those that write the table $1 or its partitions, or have used the sequence of its column $2. If the column
// has none, any sequence counts. For a view or a query, so does any table.
const mayWriteNumbers = `l.mode = 'RowExclusiveLock' AND l.relation IN (
	WITH RECURSIVE family (id) AS (
		SELECT oid FROM pg_class WHERE oid = to_regclass($1) AND relkind IN ('r', 'p')
		UNION SELECT inhrelid FROM pg_inherits JOIN family ON inhparent = id),
	numbered AS (SELECT attrelid, attnum FROM pg_attribute WHERE attrelid = to_regclass($1) AND attname = $2),
	own AS (SELECT oid FROM pg_class WHERE relkind = 'S' AND oid IN (
		SELECT objid FROM pg_depend JOIN numbered ON (refobjid, refobjsubid) = (attrelid, attnum) WHERE deptype = 'i'
		UNION SELECT refobjid FROM pg_attrdef f JOIN numbered ON (adrelid, adnum) = (attrelid, attnum)
			JOIN pg_depend ON objid = f.oid AND classid = 'pg_attrdef'::regclass))
	SELECT id FROM family UNION ALL SELECT oid FROM own
	UNION ALL SELECT oid FROM pg_class WHERE relkind = 'S' AND NOT EXISTS (SELECT FROM own)
	UNION ALL SELECT oid FROM pg_class WHERE relkind IN ('r', 'p', 'S') AND NOT EXISTS (SELECT FROM family))`

// transaction is an open transaction of PostgreSQL.
type transaction struct {
	process int // 0 if it is prepared
	start   sql.NullTime
	floor   horizon
}

func (r *reader) postgresHorizon(ctx context.Context, newest mark, now time.Time, isBlind bool) (blocker, error) {
	observed := through(newest)
	if len(r.times) > 0 {
		observed = r.settledBy(now)
	}
	if isBlind {
		return blocker{floor: observed}, nil
	}
	open, err := r.openTransactions(ctx)
	if err != nil {
		return blocker{}, err
	}
	// PREPARE TRANSACTION can change a transaction's id, so a prepared one may be any that has vanished.
	inherited := r.observed
	for id, t := range r.open {
		if _, isOpen := open[id]; !isOpen && t.process != 0 {
			inherited = lower(inherited, t.floor)
		}
	}
	limit := blocker{floor: observed}
	for id, t := range open {
		switch known, isKnown := r.open[id]; {
		case t.start.Valid && len(r.times) > 0:
			t.floor = r.settledBy(t.start.Time)
		case isKnown:
			t.floor = known.floor
		case t.process == 0:
			t.floor = inherited
		default:
			t.floor = r.observed
		}
		open[id] = t
		name := fmt.Sprintf("the transaction %s of the process %d", id, t.process)
		if t.process == 0 {
			name = fmt.Sprintf("the prepared transaction %s (see pg_prepared_xacts)", id)
		}
		// The status must keep naming the same one of several, or its wait would start over.
		if t.floor.isLower(limit.floor) || name == r.awaited && !limit.floor.isLower(t.floor) {
			limit = blocker{name, t.floor}
		}
	}
	r.observed, r.open = observed, open
	return limit, nil
}

// openTransactions returns those that may write rows of the reader, by their virtual id.
func (r *reader) openTransactions(ctx context.Context) (map[string]transaction, error) {
	condition, args := mayWriteTimes, []any(nil)
	if len(r.times) == 0 {
		name := sql.NullString{String: r.table.quoted(r.db), Valid: r.table != nil}
		condition, args = mayWriteNumbers, []any{name, r.number}
	}
	rows, err := r.tx.QueryContext(ctx, postgresTransactions+condition, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	open := map[string]transaction{}
	for rows.Next() {
		var id string
		var t transaction
		if err := rows.Scan(&id, &t.process, &t.start); err != nil {
			return nil, err
		}
		open[id] = t
	}
	return open, rows.Err()
}
