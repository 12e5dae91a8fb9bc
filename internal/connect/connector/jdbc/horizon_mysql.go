package jdbc

// MariaDB and MySQL show other users' transactions only with the privilege PROCESS. But every user can see their rows, with READ
// UNCOMMITTED. So the reader lists the new rows twice, first the committed ones and then all, and stops before the first row that only the
// second list has. In this order, a row that commits between the two lists stops it too.
//
// A statement has its time, and can reserve ids, before it writes its rows. So the reader also stays a little behind, and behind the
// running statements that its user can see.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"time"
)

// comparedRows is how many rows the two lists have, apart from those that share the last one's timestamp or number.
const comparedRows = 100_000

// mysqlOldestWrite returns the id and the age in seconds of the oldest running statement that may write a table with the given name.
const mysqlOldestWrite = `SELECT id, time FROM information_schema.processlist
	WHERE id <> CONNECTION_ID() AND LOCATE(LOWER(?), LOWER(info)) > 0
	AND LOWER(info) REGEXP '^([[:space:]]|/[*][^*]*[*]/)*(insert|update|replace|load)[[:space:]]' ORDER BY time DESC LIMIT 1`

func (r *reader) mysqlHorizon(ctx context.Context, q *query, newest mark, now time.Time) (limit blocker, err error) {
	lag := max(min(r.config.Milliseconds("poll.interval.ms"), recheckPause)/2, commitTime)
	process, age, err := r.oldestWrite(ctx)
	if err != nil {
		return limit, err
	}
	if age > lag {
		lag, limit.name = age, fmt.Sprintf("the statement of the connection %d", process)
	}
	if len(r.times) > 0 {
		limit.floor = r.settledBy(now.Add(-lag))
	} else {
		limit.floor = r.settledNumber(newest.number, max(lag, r.config.Milliseconds("timestamp.delay.interval.ms")))
	}
	if limit.floor.isShut() {
		return limit, nil
	}
	q = q.clone()
	q.text = r.selectMarks()
	isCut := false
	err = r.scanMarks(ctx, r.within(q, limit.floor), fmt.Sprintf(" LIMIT 1 OFFSET %d", comparedRows), func(m mark, _ []any) bool {
		limit, isCut = blocker{floor: through(m)}, true
		return false
	})
	if err != nil {
		return limit, err
	}
	pending, err := r.firstPending(ctx, r.within(q, limit.floor))
	switch {
	case pending != nil:
		row := fmt.Sprintf("%s=%d", r.number, pending.number)
		if len(r.times) > 0 {
			row = "the time " + pending.at.UTC().Format(time.RFC3339Nano)
		}
		limit = blocker{"the transaction that has written a row with " + row, below(*pending)}
	case isCut:
		r.nextLook = time.Now()
	}
	return limit, err
}

// oldestWrite returns the age 0 if it finds no statement. The server counts whole seconds, so it rounds up.
func (r *reader) oldestWrite(ctx context.Context) (process int64, age time.Duration, err error) {
	name := "" // a query can read any table
	if r.table != nil {
		name = r.table.name()
	}
	var seconds int64
	err = r.tx.QueryRowContext(ctx, mysqlOldestWrite, name).Scan(&process, &seconds)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, 0, nil
	}
	return process, time.Duration(seconds+1) * time.Second, err
}

// checksumColumn is the last column of selectMarks, if an update can leave a row's mark as it is.
const checksumColumn = "gregor checksum"

// hasChecksum reports whether selectMarks has checksumColumn. The columns of a query or a view, which has no key, can differ each time.
func (r *reader) hasChecksum() bool {
	return len(r.times) > 0 && slices.ContainsFunc(r.known, func(c column) bool { return c.key })
}

// selectMarks is like selectAll, with only the columns that firstPending needs.
func (r *reader) selectMarks() string {
	if r.table == nil {
		return r.selectAll()
	}
	var list, sums []string
	for _, name := range append(slices.Clone(r.times), r.number) {
		if name != "" {
			list = append(list, r.db.quote(name))
		}
	}
	if r.hasChecksum() {
		for _, c := range r.known {
			if !c.generated {
				sums = append(sums, "IFNULL(CRC32(CAST("+r.db.quote(c.name)+" AS BINARY)), '')")
			}
		}
		list = append(list, "CRC32(CONCAT_WS(',', "+strings.Join(sums, ", ")+")) AS "+r.db.quote(checksumColumn))
	}
	return "SELECT " + strings.Join(list, ", ") + " FROM " + r.table.quoted(r.db)
}

// firstPending returns the mark of a query's first row that has not committed, or nil.
func (r *reader) firstPending(ctx context.Context, q *query) (pending *mark, err error) {
	type identity struct {
		nanos, number  int64
		text, checksum string
	}
	seed, hasChecksum := maphash.MakeSeed(), r.hasChecksum()
	hash := func(m mark, values []any) uint64 {
		row := identity{nanos: m.at.UnixNano(), number: m.number, text: m.text}
		if hasChecksum {
			row.checksum = textOf(values[len(values)-1])
		}
		return maphash.Comparable(seed, row)
	}
	var committed []uint64
	err = r.scanIsolated(ctx, "READ COMMITTED", q, func(m mark, values []any) bool {
		committed = append(committed, hash(m, values))
		return true
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(committed)
	matched := make([]uint32, len(committed)) // at the first of equal hashes: how many of them the second list has had
	err = r.scanIsolated(ctx, "READ UNCOMMITTED", q, func(m mark, values []any) bool {
		row := hash(m, values)
		first, isFound := slices.BinarySearch(committed, row)
		if isFound {
			next := first + int(matched[first])
			isFound = next < len(committed) && committed[next] == row
			matched[first]++
		}
		if !isFound {
			pending = &m
		}
		return isFound
	})
	return pending, err
}

// scanIsolated is scanMarks in a transaction of its own.
func (r *reader) scanIsolated(ctx context.Context, level string, q *query, visit func(mark, []any) bool) error {
	err := r.tx.run(ctx, []string{"SET TRANSACTION ISOLATION LEVEL " + level, "START TRANSACTION READ ONLY"})
	if err == nil {
		err = r.scanMarks(ctx, q, "", visit)
	}
	if err == nil {
		_, err = r.tx.ExecContext(ctx, "COMMIT")
	}
	if err != nil {
		r.tx.discard() // no later query may run at that level
	}
	return err
}
