package jdbc

// The cursor may pass a value only when no row with that value can still come, and it must compare as the column does.
//
// Reading all rows up to the present moment breaks the first rule. Many columns and programs keep whole seconds, so a
// row that is written at 10.7 s looks older than a query at 10.3 s. The reader therefore stops before the current second,
// and before the current day for a date. A column without a time zone also goes through the same values twice when the
// clocks are set back, so the reader waits for the second pass.
//
// As for the second rule, the cursor for a point in time is never ambiguous, and the cursor for a column without a time
// zone is that column's own value. Text sorts differently than the times that it stands for, so the query converts it.

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// commitTime is the least delay for timestamps. A statement reads the clock a little before its transaction shows
// as open.
const commitTime = 250 * time.Millisecond

// mark is a row's place in the order in which the reader finds rows: the time of its last change, the value of its
// incrementing column, or both.
type mark struct {
	at               time.Time
	text             string // the timestamp as the column has it, if "at" cannot stand for it, such as 0000-00-00
	number           int64
	timed, increased bool // whether the mark has a time, and whether it has a number
}

// equal reports whether a query cannot separate the rows with two marks. Rows without marks are never equal.
func (m mark) equal(other mark) bool {
	return (m.timed || m.increased) && m.sameTime(other) && m.number == other.number
}

func (m mark) sameTime(other mark) bool { return m.at.Equal(other.at) && m.text == other.text }

// position returns the mark in the format that Confluent's connector uses.
func (m mark) position() map[string]any {
	position := map[string]any{}
	if m.increased {
		position["incrementing"] = m.number
	}
	if m.timed {
		position["timestamp"], position["timestamp_nanos"] = m.at.UnixMilli(), int64(m.at.Nanosecond())
	}
	if m.text != "" {
		position["timestamp_text"] = m.text
	}
	return position
}

// cursor tracks which rows a reader has returned.
type cursor struct {
	number   string   // incrementing.column.name
	times    []string // timestamp.column.name
	last     mark     // the reader has returned all rows up to this mark
	fromNow  bool     // timestamp.initial=-1, and the first query has not yet read the clock
	unstored bool     // last must be stored, even if there are no rows
}

func newCursor(config connect.Config, position map[string]any) (c cursor) {
	if strings.Contains(config["mode"], "incrementing") {
		c.number = config["incrementing.column.name"]
		c.last.number, c.last.increased = position["incrementing"].(int64)
	}
	if !strings.Contains(config["mode"], "timestamp") {
		return c
	}
	c.times = config.List("timestamp.column.name")
	if ms, ok := position["timestamp"].(int64); ok {
		nanos, _ := position["timestamp_nanos"].(int64)
		c.last.at, c.last.timed = time.Unix(time.UnixMilli(ms).Unix(), nanos), true
		c.last.text, _ = position["timestamp_text"].(string)
	} else if initial := config["timestamp.initial"]; initial == "-1" {
		c.fromNow = true
	} else if initial != "" {
		c.last.at, c.last.timed = time.UnixMilli(int64(config.Int("timestamp.initial"))), true
	}
	return c
}

// query is a SELECT statement under construction.
type query struct {
	dialect
	text              string
	conditions, order []string
	args              []any
}

func (q *query) parameter(value any) string {
	q.args = append(q.args, value)
	return q.placeholder(len(q.args))
}

func (q *query) clone() *query {
	return &query{q.dialect, q.text, slices.Clone(q.conditions), slices.Clone(q.order), slices.Clone(q.args)}
}

func (q *query) where(format string, args ...any) {
	q.conditions = append(q.conditions, fmt.Sprintf(format, args...))
}

func (q *query) String() string {
	text := q.text
	if len(q.conditions) > 0 {
		text += " WHERE " + strings.Join(q.conditions, " AND ")
	}
	if len(q.order) > 0 {
		text += " ORDER BY " + strings.Join(q.order, ", ")
	}
	return text
}

// restrict returns a query for the rows that the cursor may pass, in order.
func (r *reader) restrict(ctx context.Context, q *query) (_ *query, err error) {
	var now time.Time
	var newest horizon
	if r.watchesNumbering() && !r.isBehind { // it can move the cursor
		if newest, err = r.newestNumber(ctx); err != nil {
			return nil, err
		}
	}
	switch {
	case len(r.times) > 0:
		if now, err = r.readClock(ctx); err != nil {
			return nil, err
		}
		r.restrictTimes(q)
	case r.number == "":
		return q, nil
	default:
		q.order = []string{q.quote(r.number)}
		if r.last.increased {
			q.where("%s > %d", q.quote(r.number), r.last.number)
		}
	}
	if !r.isBehind && !r.watchesNumbering() {
		if newest, err = r.newestMark(ctx, q, now); err != nil {
			return nil, err
		}
	}
	if !r.isBehind {
		if err := r.findHorizon(ctx, q, newest, now); err != nil {
			return nil, err
		}
	}
	if !r.nextLook.IsZero() && r.nextLook.Before(r.due) {
		r.due = r.nextLook
	}
	return r.within(q, r.horizon), nil
}

func (r *reader) numberOf(value any) (int64, error) {
	if n, ok := value.(int64); ok {
		return n, nil
	}
	n, err := strconv.ParseInt(textOf(value), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("the column %s contains %s, which is not a 64-bit integer", r.number, excerpt(value))
	}
	return n, nil
}

// readClock returns the database's time, and starts the cursor there if timestamp.initial says so.
func (r *reader) readClock(ctx context.Context) (now time.Time, err error) {
	var clock any
	if err := r.tx.QueryRowContext(ctx, "SELECT "+r.db.now()).Scan(&clock); err != nil {
		return now, err
	}
	if now, err = parseTime(clock, r.session); err != nil {
		return now, err
	}
	if r.fromNow {
		r.last.at, r.last.timed, r.fromNow, r.unstored = now, true, false, true
		if c := r.columns[r.timesAt[0]]; c.digits == 0 || c.digits == anyDigits { // later rows may look older
			r.last.at = now.Truncate(time.Second).Add(-time.Microsecond)
		}
	}
	return now, nil
}

// restrictTimes makes a query return the rows after the cursor, in order.
func (r *reader) restrictTimes(q *query) {
	changed, k := r.changed()
	at := func(m mark) string { return r.timeParameter(q, k, m) }
	q.order = []string{changed}
	if r.number != "" {
		q.order = append(q.order, q.quote(r.number))
	}
	switch {
	case r.last.timed && r.last.increased:
		q.where("(%s > %s OR %[1]s = %[3]s AND %s > %d)", changed, at(r.last), at(r.last), q.quote(r.number), r.last.number)
	case r.last.timed:
		q.where("%s > %s", changed, at(r.last))
	case r.last.increased:
		q.where("%s > %d", q.quote(r.number), r.last.number)
	}
	if r.last.timed && len(r.times) == 1 && r.db.name() == sqliteName {
		// This condition can use an index. No offset moves a time by two days, and numbers sort before all text.
		q.where("(%s >= %s OR %[1]s < '')", q.quote(r.times[0]), q.parameter(r.last.at.AddDate(0, 0, -2).Format(dateLayout)))
	}
}

// changed returns an expression for the time of a row's last change, and its kind.
func (r *reader) changed() (expression string, k kind) {
	names := make([]string, len(r.times))
	for i, name := range r.times {
		names[i] = r.db.quote(name)
		own := r.columns[r.timesAt[i]].kind
		if own != dateKind && own != localKind && own != zonedKind {
			switch own = zonedKind; r.db.name() {
			case postgresName:
				names[i] = "CAST(" + names[i] + " AS timestamptz)"
			case mysqlName:
				names[i], own = "CAST("+names[i]+" AS DATETIME(6))", localKind
			}
		}
		k = max(k, own)
	}
	if expression = names[0]; len(names) > 1 {
		expression = "COALESCE(" + strings.Join(names, ", ") + ")"
	}
	if r.db.name() == sqliteName {
		return sqliteTime(expression, r.db.zone), zonedKind
	}
	return expression, k
}

// timeParameter returns a parameter that a timestamp of the given kind can be compared with.
func (r *reader) timeParameter(q *query, k kind, m mark) string {
	switch {
	case r.db.name() == sqliteName:
		return q.parameter(m.at.UnixMicro())
	case m.text != "":
		return q.parameter(m.text)
	case k == zonedKind:
		return q.parameter(r.db.instantText(m.at, r.session))
	}
	return q.parameter(r.db.timestampText(wallClock(m.at, r.db.zone), ""))
}

// settledTime returns the earliest timestamp that a transaction can write if it begins now or later.
func (r *reader) settledTime(now time.Time) time.Time {
	settled := now.Add(-max(r.config.Milliseconds("timestamp.delay.interval.ms"), commitTime)).Truncate(time.Second)
	earliest := settled
	for _, i := range r.timesAt {
		k := r.columns[i].kind
		if k == zonedKind && r.db.name() != sqliteName {
			continue
		}
		wall := earliestWallClock(settled, r.db.zone)
		if k == dateKind {
			wall = wall.Truncate(24 * time.Hour)
		}
		// Both passes of a repeated hour have the same wall clock, so inZone may return the later one.
		if t := inZone(wall, r.db.zone); t.Before(earliest) {
			earliest = t
		} else if repeated := wallClock(settled, r.db.zone).Sub(wall); repeated > 0 && settled.Add(-repeated).Before(earliest) {
			earliest = settled.Add(-repeated)
		}
	}
	return earliest
}

// earliestWallClock returns the earliest time that the clocks of a zone will show from t on.
func earliestWallClock(t time.Time, zone *time.Location) time.Time {
	wall := wallClock(t, zone)
	if _, end := t.In(zone).ZoneBounds(); !end.IsZero() && wallClock(end, zone).Before(wall) {
		return wallClock(end, zone)
	}
	return wall
}

// markOf returns the mark of a row. previous is the mark of the row before it.
func (r *reader) markOf(values []any, previous mark) (m mark, err error) {
	if len(r.times) > 0 {
		first := slices.IndexFunc(r.timesAt, func(i int) bool { return values[i] != nil })
		if first < 0 {
			return m, errors.New("the row has no timestamp")
		}
		if m, err = r.timeMark(&r.columns[r.timesAt[first]], values[r.timesAt[first]]); err != nil {
			return m, err
		}
	}
	switch {
	case r.number == "":
		return m, nil
	case values[r.numberAt] != nil:
		m.number, err = r.numberOf(values[r.numberAt])
	case previous.increased && m.sameTime(previous): // NULL sorts last in PostgreSQL
		m.number = previous.number
	default:
		m.number = math.MinInt64
	}
	m.increased = true
	return m, err
}

func (r *reader) timeMark(c *readColumn, value any) (mark, error) {
	k := c.kind
	if k == dateKind {
		k = localKind
	}
	if r.db.name() == sqliteName {
		k = otherKind
	}
	t, exists, err := r.timeOf(k, value)
	switch {
	case err == nil && exists:
		return mark{at: t.Truncate(time.Microsecond), timed: true}, nil
	case err == nil:
		return mark{at: t, text: r.timeText(c, value), timed: true}, nil
	case k == localKind || k == zonedKind: // -infinity, or a date with zeros
		return mark{text: textOf(value), timed: true}, nil
	}
	return mark{}, fmt.Errorf("column %s: %w", c.name, err)
}
