package jdbc

// A row gets its id and its timestamp before its transaction commits, so rows do not appear in that order. A reader that passes each
// row it sees would never return to those that commit later. A fixed delay only moves the problem to longer transactions.
//
// So before each query, the reader finds a horizon: a value below which no open transaction can have a row. Each database reveals that
// to an ordinary user in its own way; see horizon_postgres.go, horizon_mysql.go, and sqliteHorizon.
//
// No database knows of values that an application takes before its transaction begins. timestamp.delay.interval.ms is for those.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	sqlitedriver "modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"
)

// recheckPause is how soon a reader looks again for rows that it has held back, if poll.interval.ms is longer.
const recheckPause = 5 * time.Second

// horizon limits the first column of the rows' order: the timestamp if there is one, and otherwise the number. The zero value
// lets no row pass.
type horizon struct {
	mark
	isInclusive bool
}

func below(m mark) horizon   { return horizon{mark: m} }
func through(m mark) horizon { return horizon{m, true} }

func (h horizon) isShut() bool { return !h.timed && !h.increased }

// passes reports whether a row with a mark is within the horizon.
func (h horizon) passes(m mark) bool { return !h.isLower(through(m)) }

// isLower reports whether h lets fewer rows pass than other.
func (h horizon) isLower(other horizon) bool {
	if h.isShut() || other.isShut() {
		return !other.isShut()
	}
	order := cmp.Compare(h.number, other.number)
	if h.timed {
		order = h.at.Compare(other.at)
	}
	return order < 0 || order == 0 && !h.isInclusive && other.isInclusive
}

func lower(a, b horizon) horizon {
	if a.isLower(b) {
		return a
	}
	return b
}

// holdback is what a reader remembers between two searches for its horizon.
type holdback struct {
	horizon   horizon
	isBehind  bool      // the last query has ended before the horizon, which is still valid
	nextLook  time.Time // when to look for a new horizon, if that is before poll.interval.ms; otherwise zero
	isRecheck bool      // that look is an extra one, for rows that were held back

	highest  []sample               // with mode=incrementing and a delay: the highest numbers that the reader has seen, oldest first
	observed horizon                // PostgreSQL: what a transaction cannot undercut if it was not open at the last look
	open     map[string]transaction // PostgreSQL: those that were open then, by their virtual id

	awaited string // what the task's status says that it waits for
	endWait func()
}

// sample is the highest value that the incrementing column had at some time.
type sample struct {
	at     time.Time
	number int64
}

// blocker is a transaction that limits the horizon. The zero name stands for a delay that ends by itself.
type blocker struct {
	name  string // continues "waits for"
	floor horizon
}

// findHorizon takes a query for the rows after the cursor, its newestMark, and the database's time if the rows have timestamps.
func (r *reader) findHorizon(ctx context.Context, q *query, newest horizon, now time.Time) (err error) {
	r.nextLook = time.Time{}
	var limit blocker
	if !newest.isShut() {
		if limit, err = r.findBlocker(ctx, q, newest.mark, now); err != nil {
			return fmt.Errorf("look for open transactions: %w", err)
		}
	}
	r.horizon = limit.floor
	isHeld := !newest.isShut() && !r.horizon.passes(newest.mark)
	if !isHeld {
		limit.name = ""
	}
	r.await(limit.name)
	r.isRecheck = isHeld && !r.isRecheck
	if r.isRecheck && r.nextLook.IsZero() {
		r.nextLook = time.Now().Add(recheckPause)
	}
	return nil
}

func (r *reader) findBlocker(ctx context.Context, q *query, newest mark, now time.Time) (limit blocker, err error) {
	isBlind, err := r.isBlind(ctx)
	switch {
	case err != nil:
	case r.db.name() == mysqlName:
		return r.mysqlHorizon(ctx, q, newest, now)
	case r.db.name() == postgresName:
		limit, err = r.postgresHorizon(ctx, newest, now, isBlind)
	default:
		limit, err = r.sqliteHorizon(ctx, newest)
	}
	if delay := r.config.Milliseconds("timestamp.delay.interval.ms"); delay > 0 && len(r.times) == 0 {
		limit.floor = lower(limit.floor, r.settledNumber(newest.number, delay))
	}
	return limit, err
}

// await shows in the task's status what holds rows back. "" ends the wait.
func (r *reader) await(what string) {
	if what == r.awaited {
		return
	}
	if r.endWait != nil {
		r.endWait()
	}
	r.awaited, r.endWait = what, nil
	if what != "" {
		r.endWait = r.host.Wait(fmt.Sprintf("%s to end in %s, before it reads newer rows of %s", what, r.db.address.place(), r))
	}
}

// blindQueries find out whether the open transactions are hidden, or on another server.
var blindQueries = map[string]string{
	postgresName: `SELECT pg_is_in_recovery() OR NOT bool_and(has_table_privilege(name, 'SELECT'))
		FROM unnest('{pg_locks,pg_stat_activity,pg_stat_progress_vacuum}'::text[]) name`,
	mysqlName: "SELECT CONCAT(@@read_only) NOT IN ('0', 'OFF')",
}

// isBlind reports whether only timestamp.delay.interval.ms can keep the reader behind the open transactions. It warns if that is not set.
func (r *reader) isBlind(ctx context.Context) (isBlind bool, err error) {
	if query := blindQueries[r.db.name()]; query != "" {
		err = r.tx.QueryRowContext(ctx, query).Scan(&isBlind)
	}
	if isBlind && r.config.Milliseconds("timestamp.delay.interval.ms") <= 0 {
		r.host.Warn(fmt.Sprintf("it can miss rows that commit late, because %s is a replica, or hides its open transactions; "+
			"connect to the primary, or set timestamp.delay.interval.ms to the duration of the longest transaction", r.db.address.place()))
	}
	return isBlind, err
}

// newestMark returns the last visible row of a query that is old enough to be read, or the zero horizon if there is none.
func (r *reader) newestMark(ctx context.Context, q *query, now time.Time) (newest horizon, err error) {
	if len(r.times) > 0 {
		q = r.within(q, r.settledBy(now))
	} else {
		q = q.clone()
		q.where("%s IS NOT NULL", q.order[0])
	}
	q.order = []string{q.order[0] + " DESC"}
	err = r.scanMarks(ctx, q, " LIMIT 1", func(m mark, _ []any) bool {
		newest = through(m)
		return false
	})
	return newest, err
}

// settledBy returns the horizon for timestamps if all transactions that began before some time have ended.
func (r *reader) settledBy(t time.Time) horizon {
	return below(mark{at: r.settledTime(t), timed: true})
}

// settledNumber notes the highest number, and returns the one that was visible at least delay ago. Each smaller number had been
// handed out by then.
func (r *reader) settledNumber(highest int64, delay time.Duration) horizon {
	if len(r.highest) == 0 || highest > r.highest[len(r.highest)-1].number {
		r.highest = append(r.highest, sample{time.Now(), highest})
	}
	for len(r.highest) > 1 && time.Since(r.highest[1].at) >= delay {
		r.highest = r.highest[1:]
	}
	if time.Since(r.highest[0].at) < delay {
		return horizon{}
	}
	return through(mark{number: r.highest[0].number, increased: true})
}

// within returns a copy of a query that has only the rows within a horizon.
func (r *reader) within(q *query, h horizon) *query {
	q = q.clone()
	operator := "<"
	if h.isInclusive {
		operator = "<="
	}
	switch {
	case h.isShut():
		q.where("1 = 0")
	case len(r.times) > 0:
		changed, k := r.changed()
		q.where("%s %s %s", changed, operator, r.timeParameter(q, k, h.mark))
	case !r.last.increased: // the first query also has the rows without a number
		q.where("(%s %s %d OR %[1]s IS NULL)", q.quote(r.number), operator, h.number)
	default:
		q.where("%s %s %d", q.quote(r.number), operator, h.number)
	}
	return q
}

// scanMarks calls visit for the rows of a query until it returns false. The ending follows the query's text.
func (r *reader) scanMarks(ctx context.Context, q *query, ending string, visit func(m mark, values []any) bool) error {
	rows, err := r.tx.QueryContext(ctx, q.String()+ending, q.args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	own := *r // the query may have fewer columns
	if err := own.describe(rows, nil); err != nil {
		return err
	}
	values, into := make([]any, len(own.columns)), make([]any, len(own.columns))
	for i := range values {
		into[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		m, err := own.markOf(values, mark{})
		if err != nil {
			return err
		}
		if !visit(m, values) {
			break
		}
	}
	return errors.Join(rows.Err(), rows.Close())
}

// sqliteHorizon relies on SQLite having one writer at a time. Its rows follow all that are visible, but can share their timestamp.
func (r *reader) sqliteHorizon(ctx context.Context, newest mark) (blocker, error) {
	if len(r.times) > 0 {
		if isActive, err := hasWriter(ctx, r.tx); err != nil || isActive {
			return blocker{"the transaction that writes", below(newest)}, err
		}
	}
	return blocker{floor: through(newest)}, nil
}

// hasWriter takes SQLite's write lock for a moment, if it is free. Nothing else reveals a writer.
func hasWriter(ctx context.Context, tx *session) (bool, error) {
	_, err := tx.ExecContext(ctx, "PRAGMA busy_timeout = 0; BEGIN IMMEDIATE; ROLLBACK")
	if _, err := tx.ExecContext(ctx, fmt.Sprint("PRAGMA busy_timeout = ", sqliteBusyTimeout)); err != nil {
		return false, err
	}
	refused, isRefused := errors.AsType[*sqlitedriver.Error](err)
	switch {
	case isRefused && refused.Code()&0xff == codes.SQLITE_BUSY:
		return true, nil
	case isRefused && refused.Code()&0xff == codes.SQLITE_READONLY:
		return false, nil
	}
	return false, err
}
