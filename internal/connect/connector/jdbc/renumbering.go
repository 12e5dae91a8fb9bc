package jdbc

// With mode=incrementing, a table whose ids start over would have its new rows below the position, where no query looks. That follows
// TRUNCATE with RESTART IDENTITY, a recreated table, and a sequence that is set back.
//
// So the query for the newest row has no lower bound. If that row is below the position, the newest rows have been deleted, and the
// position moves down to it. That repeats no row, and any id that is used again then counts as new.
//
// But the deletion and new rows can both come between two polls. So the reader first asks whether the table's counter is behind the
// position too, which no deletion causes. In PostgreSQL, the counter needs a privilege, and can have passed the position again. There,
// the query also returns which files store the table and its sequence, because starting over replaces both.
//
// Neither tells which of the rows are new. They may even be the old ones, restored from a dump. So the task stops, and the user decides.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	restartOption = "incrementing.restart.list"
	// storageField is the field of a position with reader.storage.
	storageField = host.PrivateField + "storage"
	// beforeAll is the position of a table that is read from its start.
	beforeAll = math.MinInt64
)

// restartEntry matches TABLE:POSITION, and perhaps the id after which the reader continues.
var restartEntry = regexp.MustCompile(`^(.+?):(-?\d{1,19})(?::(-?\d{1,18}))?$`)

func checkRestarts(list string) error {
	for entry := range strings.SplitSeq(list, ",") {
		if entry = strings.TrimSpace(entry); entry != "" && !restartEntry.MatchString(entry) {
			return fmt.Errorf("invalid entry %q: write TABLE:POSITION or TABLE:POSITION:ID, as the task's error does", entry)
		}
	}
	return nil
}

// postgresSequence is the sequence of the column a, whether it is an identity or has a default.
const postgresSequence = `(SELECT min(oid::int8)::oid FROM pg_class WHERE relkind = 'S' AND oid = ANY (ARRAY(
	SELECT objid FROM pg_depend WHERE (refclassid, refobjid, refobjsubid, deptype) = ('pg_class'::regclass, a.attrelid, a.attnum, 'i')
	UNION ALL SELECT refobjid FROM pg_attrdef f JOIN pg_depend ON objid = f.oid AND classid = 'pg_attrdef'::regclass
		WHERE (adrelid, adnum) = (a.attrelid, a.attnum))))`

// These take the table as $1, and the column as $2.
const (
	postgresColumn  = ` FROM pg_attribute a, LATERAL ` + postgresSequence + ` s (id) WHERE attrelid = to_regclass($1) AND attname = $2`
	postgresStorage = `(SELECT concat_ws(' ', attrelid, atttypid, COALESCE(pg_relation_filenode(attrelid), 0),
		COALESCE(pg_relation_filenode(s.id), 0))` + postgresColumn + `)`
	postgresCounter = `SELECT CASE WHEN has_sequence_privilege(s.id, 'SELECT, USAGE')
		THEN COALESCE(pg_sequence_last_value(s.id), -9223372036854775808) END` + postgresColumn
)

// storage identifies what holds a table of PostgreSQL. The sequence's file is 0 if the column has none.
type storage struct{ table, columnType, tableFile, sequenceFile int64 }

// parseStorage returns the zero value for "".
func parseStorage(text string) (s storage) {
	_, _ = fmt.Sscan(text, &s.table, &s.columnType, &s.tableFile, &s.sequenceFile)
	return s
}

// isRenumbered reports whether the table has started over since it had the storage old. VACUUM FULL replaces only the table's file,
// and ALTER SEQUENCE only that of the sequence. A wider type replaces both.
func (s storage) isRenumbered(old storage) bool {
	if s.table == 0 || old.table == 0 {
		return false
	}
	return s.table != old.table || s.columnType == old.columnType && s.tableFile != old.tableFile && s.sequenceFile != old.sequenceFile
}

// mayBeRenumbered is for a table that has lost its newest rows too, and whose counter is not known.
func (s storage) mayBeRenumbered(old storage) bool {
	if old.table == 0 || s.columnType != old.columnType {
		return false
	}
	return s.sequenceFile != old.sequenceFile || s.sequenceFile == 0 && s.tableFile != old.tableFile
}

// watchesNumbering excludes views and queries, whose rows can vanish and return. With a timestamp, ids only order equal times.
func (r *reader) watchesNumbering() bool { return r.isTable && r.number != "" && len(r.times) == 0 }

// newestNumber is newestMark for a reader that watchesNumbering. It can move the cursor back.
func (r *reader) newestNumber(ctx context.Context) (horizon, error) {
	id := r.db.quote(r.number)
	q := &query{dialect: r.db, text: "SELECT " + id + " FROM " + r.table.quoted(r.db), order: []string{id + " DESC"}}
	if r.db.name() == postgresName {
		q.text = "SELECT " + id + ", " + postgresStorage + " FROM " + r.table.quoted(r.db)
		q.args = []any{r.table.quoted(r.db), r.number}
	}
	q.where("%s IS NOT NULL", id)
	top, found := mark{number: beforeAll, increased: true}, ""
	err := r.scanMarks(ctx, q, " LIMIT 1", func(m mark, values []any) bool {
		if top = m; len(values) > 1 {
			found = textOf(values[1])
		}
		return false
	})
	if err != nil {
		return horizon{}, err
	}
	if r.last.increased {
		if err := r.followNumbering(ctx, top.number, parseStorage(found)); err != nil {
			return horizon{}, err
		}
		r.unstored = r.unstored || found != r.storage
	}
	r.storage = found
	if top.number == beforeAll || r.last.increased && top.number <= r.last.number {
		return horizon{}, nil
	}
	return through(top), nil
}

// followNumbering takes the table's highest id, which is beforeAll if it is empty.
func (r *reader) followNumbering(ctx context.Context, top int64, now storage) error {
	if now.isRenumbered(parseStorage(r.storage)) {
		return r.checkPassedRows(ctx)
	}
	if top >= r.last.number {
		return nil
	}
	if isBlind, err := r.isBlind(ctx); err != nil || isBlind { // another replica may have been further
		return err
	}
	if top != beforeAll {
		counter, err := r.counter(ctx)
		if err != nil {
			return fmt.Errorf("read the counter of the column %s: %w", r.number, err)
		}
		// A counter below the highest id is not in use: an application chooses the ids, or it has just been restarted.
		isSetBack := counter.Valid && top <= counter.Int64 && counter.Int64 < r.last.number
		if isSetBack || !counter.Valid && now.mayBeRenumbered(parseStorage(r.storage)) {
			return r.checkPassedRows(ctx)
		}
	}
	r.moveBack(top)
	return nil
}

// checkPassedRows is for a table whose ids have started over. It returns an error if the cursor is past rows that may be new.
func (r *reader) checkPassedRows(ctx context.Context) error {
	q := &query{dialect: r.db, text: "SELECT " + r.db.quote(r.number) + " FROM " + r.table.quoted(r.db)}
	hasRows := false
	err := r.scanMarks(ctx, r.within(q, through(r.last)), " LIMIT 1", func(mark, []any) bool {
		hasRows = true
		return false
	})
	if err != nil || !hasRows {
		return err
	}
	position := strconv.FormatInt(r.last.number, 10)
	for _, entry := range r.config.List(restartOption) {
		if parts := restartEntry.FindStringSubmatch(entry); parts != nil && r.table.is(parts[1]) && parts[2] == position {
			after, err := strconv.ParseInt(parts[3], 10, 64)
			if err != nil { // the entry has no id
				after = beforeAll
			}
			r.moveBack(after)
			return nil
		}
	}
	entries := strings.Join(append(r.config.List(restartOption), r.table.String()+":"+position), ",")
	return fmt.Errorf("it was truncated or created again, or the counter of its column %s was set back, so rows up to the position %s "+
		"may be new; to read the table from its start, set %s=%s; to read only the rows after some id, append a colon and that id",
		r.number, position, restartOption, entries)
}

// moveBack also forgets the horizons, which are about the earlier ids.
func (r *reader) moveBack(number int64) {
	r.last.number, r.unstored = number, true
	r.highest, r.observed, r.open = nil, horizon{}, nil
}

var mysqlCounter = regexp.MustCompile(`(?m)^\) ENGINE=\w+ AUTO_INCREMENT=(\d+)`)

// counter returns the last id that the database has handed out. It is null if there is no counter, or the user may not read it.
func (r *reader) counter(ctx context.Context) (last sql.NullInt64, err error) {
	switch r.db.name() {
	case postgresName:
		err = r.tx.QueryRowContext(ctx, postgresCounter, r.table.quoted(r.db), r.number).Scan(&last)
	case mysqlName: // information_schema can be a day behind
		return r.mysqlCounter(ctx)
	default:
		hasCounters := false
		err = r.tx.QueryRowContext(ctx, "SELECT count(*) FROM sqlite_schema WHERE name = 'sqlite_sequence'").Scan(&hasCounters)
		if hasCounters {
			err = r.tx.QueryRowContext(ctx, "SELECT seq FROM sqlite_sequence WHERE name = ?", r.table.name()).Scan(&last)
		}
	}
	if errors.Is(err, sql.ErrNoRows) {
		return last, nil
	}
	return last, err
}

func (r *reader) mysqlCounter(ctx context.Context) (last sql.NullInt64, _ error) {
	shown, err := readTables(ctx, r.tx, "SHOW CREATE TABLE "+r.table.quoted(r.db))
	if isDenied(err) { // the user may read only some columns
		return last, nil
	}
	if err != nil {
		return last, err
	}
	if found := mysqlCounter.FindStringSubmatch(shown[0].name()); found != nil {
		next, err := strconv.ParseInt(found[1], 10, 64)
		last = sql.NullInt64{Int64: next - 1, Valid: err == nil}
	}
	return last, nil
}
