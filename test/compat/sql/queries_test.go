//go:build integration

package sql

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// query is a generated SELECT.
type query struct {
	text
	family    string
	zone      string
	columns   []*sort
	isOrdered bool
	// hasSequences means that it has UNNEST, or OVER with another function than ROW_NUMBER.
	hasSequences bool
}

// source is a query up to its WHERE.
type source struct {
	scope
	from, where text
	keys        []term // by which the query must group
	shown       []term // that it selects if it does not group
}

// families make the sources.
var families = []struct {
	name string
	make func(dice) source
}{
	{"stream", stream}, {"stream", stream}, {"stream", stream}, {"times", times}, {"times", times},
	{"table", table}, {"seek", seek}, {"join", join},
	{"interval join", intervalJoin}, {"join as of", joinAsOf}, {"window", window}, {"session", session}, {"risk", oneRecord},
	{"over", stream}, {"over", stream}, {"over", table}, {"unnest", unnest},
}

func newQuery(d dice) query {
	if d.oneIn(3) {
		return nested(d)
	}
	family := pick(d, families...)
	q, s := query{family: family.name, zone: pick(d, zones...)}, family.make(d)
	q.hasSequences = family.name == "over" || family.name == "unnest"
	switch family.name {
	case "over":
		q.over(s)
		return q
	case "times":
		q.zone = pick(d, "Europe/Berlin", "America/New_York")
	case "risk":
		risk := pick(d, risks...)
		q.columns = []*sort{sortNamed(risk.result)}
		q.text = same("SELECT ").plus(typed(s.expand(risk.form, nil, 0), q.columns[0]).text).plus(same(" AS c0")).plus(s.rest())
		return q
	}
	if s.keys == nil && !d.oneIn(3) {
		q.project(s.scope, 3, s.shown, s.rest())
	} else {
		q.group(s)
	}
	return q
}

func (s source) rest() text { return same(" FROM ").plus(s.from).plus(s.where) }

// project completes a query with some terms and random expressions.
func (q *query) project(s scope, depth int, outputs []term, rest text) {
	for range s.between(1, 3) {
		outputs = append(outputs, s.expression(s.anySort(), s.between(1, depth)))
	}
	var items, order []text
	for i, output := range outputs {
		name := "c" + strconv.Itoa(i)
		q.columns, items = append(q.columns, output.sort), append(items, output.plus(same(" AS "+name)))
		order = append(order, same(pick(s.dice, name, strconv.Itoa(i+1))))
	}
	s.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	start := "SELECT "
	if s.oneIn(5) {
		start += "DISTINCT "
	} else if s.aliases != nil && s.oneIn(2) {
		order = slices.Insert(order, 0, s.key().text)
	}
	q.text = same(start).plus(joined(", ", items)).plus(rest)
	if q.isOrdered = s.oneIn(2); q.isOrdered { // by all columns, so that there is one right order
		for i := range order {
			order[i] = order[i].plus(s.expand(form{"{| ASC| DESC}{|| NULLS FIRST| NULLS LAST}", ""}, nil, 0))
		}
		q.text = q.plus(same(" ORDER BY ")).plus(joined(", ", order)).plus(same(pick(s.dice, "", "", " LIMIT 1", " LIMIT 7", " LIMIT 40")))
	}
}

// key returns an expression that is no constant.
func (s scope) key() term {
	for {
		t := s.expression(s.anySort(), s.IntN(2))
		if slices.ContainsFunc(s.aliases, func(alias string) bool { return strings.Contains(t.gregor, alias+".") }) {
			return t
		}
	}
}

// group gives DuckDB a subquery, since it does not recognize a key that has a macro in another clause.
func (q *query) group(s source) {
	keys := s.keys
	if q.family != "session" {
		for range s.IntN(3) {
			keys = append(keys, s.key())
		}
	}
	terms := slices.Clone(keys)
	for range s.between(1, 3) {
		terms = append(terms, s.aggregate())
	}
	var inner, gregorKeys, duckKeys []string
	for i, t := range terms {
		terms[i].duck = "g" + strconv.Itoa(i)
		if inner = append(inner, t.duck+" AS "+terms[i].duck); i < len(keys) {
			gregorKeys, duckKeys = append(gregorKeys, t.gregor), append(duckKeys, strconv.Itoa(i+1))
		}
	}
	rest := s.rest()
	if keys != nil {
		rest = rest.plus(same(" GROUP BY ")).plus(text{strings.Join(gregorKeys, ", "), strings.Join(duckKeys, ", ")})
	}
	rest.duck = " FROM (SELECT " + strings.Join(inner, ", ") + rest.duck + ")"
	grouped := scope{dice: s.dice, terms: terms}
	if s.oneIn(3) {
		rest = rest.plus(text{" HAVING ", " WHERE "}).plus(grouped.expand(pick(s.dice, predicates...), pick(s.dice, terms...).sort, 0))
	}
	q.project(grouped, 1, terms, rest)
}

// filtered returns a source that has a condition half of the time.
func filtered(s scope, from text) source {
	if s.oneIn(2) {
		return source{scope: s, from: from}
	}
	return source{scope: s, from: from, where: s.expand(form{" WHERE {bool}", ""}, nil, 2)}
}

func one(d dice) scope { return scope{dice: d, aliases: []string{"t1"}} }

func two(d dice) scope { return scope{dice: d, aliases: []string{"t1", "t2"}} }

func stream(d dice) source { return filtered(one(d), same(pick(d, "events", "clicks")+" t1")) }

// times has the expressions that depend most on the zone.
func times(d dice) source {
	s := one(d)
	s.subject = []string{"moment", "moment", "long", "wall"}
	return source{scope: s, from: same("events t1")}
}

func table(d dice) source { return filtered(one(d), same("accounts t1")) }

func oneRecord(d dice) source {
	return source{scope: one(d), from: same("events t1"), where: same(fmt.Sprintf(" WHERE _partition = %d AND _offset = %d", d.IntN(partitions), d.IntN(25)))}
}

// seek also puts the conditions on a table, where they must not skip the records that replace a row.
func seek(d dice) source {
	s := source{scope: one(d), from: same(pick(d, "events", "events", "accounts") + " t1")}
	var conditions []text
	for range d.between(1, 2) {
		moment, offset := s.literal(sortNamed("moment")), same(pick(d, strconv.Itoa(d.between(-1, 35)), "7.5", "9223372036854775807"))
		op := s.expand(form{" " + comparison + " ", ""}, nil, 0)
		conditions = append(conditions, pick(d,
			same("_offset").plus(op).plus(offset), offset.plus(op).plus(same("_offset")),
			same("_timestamp").plus(op).plus(moment), moment.plus(op).plus(same("_timestamp")),
			s.expand(form{"_partition {= 1|<> 0|IN (0, 2)|% 2 = 0|< 2.5}", ""}, nil, 0), same("_offset BETWEEN 3 AND 12")))
	}
	s.where = same(" WHERE ").plus(joined(pick(d, " AND ", " AND ", " OR "), conditions))
	return s
}

// residual returns a further condition of a join, or nothing.
func residual(d dice) text {
	if !d.oneIn(3) {
		return text{}
	}
	return two(d).expand(form{" AND {bool}", ""}, nil, 1)
}

func join(d dice) source {
	s := two(d)
	from := s.expand(form{"{events|clicks|accounts} t1 {JOIN|INNER JOIN|LEFT JOIN|LEFT OUTER JOIN|RIGHT JOIN|FULL OUTER JOIN} {clicks|accounts} t2 ON " +
		"{t1.k = t2.k|t2._key = t1.i|t1.s = t2.s|t1.k = t2.k AND t1.ok = t2.ok|t1.made = t2.seen|t1.f = t2.i|t1.k + 1 = t2.k}", ""}, nil, 0)
	if from = from.plus(residual(d)); d.oneIn(4) {
		from = from.plus(s.expand(form{" {JOIN|LEFT JOIN|RIGHT JOIN|FULL JOIN} accounts t3 ON t3.k = {@}_offset", ""}, nil, 0))
		s.aliases = append(s.aliases, "t3")
	}
	return filtered(s, from)
}

func intervalJoin(d dice) source {
	left, right := "t1."+pick(d, "made", "seen", "_timestamp"), "t2."+pick(d, "made", "seen", "_timestamp")
	bounds := strings.NewReplacer("LEFT", left, "RIGHT", right).Replace(pick(d,
		"RIGHT BETWEEN LEFT - INTERVAL '{0|15|60}' MINUTE AND LEFT + INTERVAL '{0|30|120}' MINUTE",
		"RIGHT {>|>=} LEFT AND LEFT + INTERVAL '1' HOUR {>|>=} RIGHT",
		"LEFT {<|<=} RIGHT - INTERVAL '15' MINUTE AND RIGHT - INTERVAL '2' HOUR {<|<=} LEFT"))
	from := two(d).expand(form{"events t1 {JOIN|LEFT JOIN|RIGHT JOIN|FULL JOIN} {events|clicks} t2 ON {t1.k = t2.k|t1.ok = t2.ok} AND " + bounds, ""}, nil, 0)
	return filtered(two(d), from.plus(residual(d)))
}

func joinAsOf(d dice) source {
	from := two(d).expand(form{"events t1 {JOIN|LEFT JOIN} accounts FOR SYSTEM_TIME AS OF t1.{made|seen|_timestamp} t2 ON t1.k = t2.{k|_key}",
		"events t1 #1 versions t2 ON t1.k = t2.#3 AND t1.#2 >= t2._timestamp AND t1.#2 < t2.replaced_at"}, nil, 0)
	return filtered(two(d), from.plus(residual(d)))
}

// eventTime returns a column without NULLs, and the bounds of its windows.
func eventTime(d dice) (column string, bounds []term) {
	column, of := pick(d, "made", "_timestamp"), sortNamed("moment")
	if d.oneIn(4) {
		column, of = "wall", sortNamed("wall")
	}
	return column, []term{{same("window_start"), of}, {same("window_end"), of}}
}

// windowsOf lets DuckDB try the windows around each record, and keep those that contain it.
func windowsOf(table, column string, slide time.Duration, count int) text {
	gregor := fmt.Sprintf("TUMBLE(TABLE %s, DESCRIPTOR(%s), %s)", table, column, syntax.FormatInterval(slide))
	if count > 1 {
		gregor = fmt.Sprintf("HOP(TABLE %s, DESCRIPTOR(%s), %s, %s)",
			table, column, syntax.FormatInterval(slide), syntax.FormatInterval(slide*time.Duration(count)))
	}
	bound := func(steps int) string {
		wall := fmt.Sprintf("(time_bucket(to_seconds(%[1]v), %s::TIMESTAMP) + to_seconds(%[1]v * (step + %[3]d)))", slide.Seconds(), column, steps)
		switch {
		case column == "wall":
			return wall
		case slide > time.Hour:
			return "moment(" + wall + ")"
		}
		return fmt.Sprintf("%s + to_microseconds(date_sub('microsecond', %[1]s::TIMESTAMP, %s))", column, wall)
	}
	return text{gregor, fmt.Sprintf(`(SELECT * EXCLUDE (step), %s AS window_start, %s AS window_end FROM %s, range(-4, 2) steps(step)
		WHERE window_start <= %s AND %[4]s < window_end)`, bound(0), bound(count), table, column)}
}

func (d dice) slide() time.Duration {
	return pick(d, time.Minute, 15*time.Minute, time.Hour, 2*time.Hour, 6*time.Hour, 24*time.Hour)
}

func window(d dice) source {
	column, bounds := eventTime(d)
	windows := windowsOf("events", column, d.slide(), pick(d, 1, 1, 2, 3))
	s := one(d)
	s.terms = bounds
	made := filtered(s, text{fmt.Sprintf(pick(d, "%s", "TABLE(%s)"), windows.gregor), windows.duck}.plus(same(" t1")))
	if !d.oneIn(4) {
		made.keys = bounds
	}
	return made
}

// session has only the rows that pass the filter.
func session(d dice) source {
	column, bounds := eventTime(d)
	gap, s := syntax.FormatInterval(pick(d, 15*time.Minute, 30*time.Minute, 2*time.Hour)), filtered(one(d), text{})
	s.keys = bounds
	gregorKey, duckKey := "", "NULL"
	if !d.oneIn(4) {
		key := pick(d, term{same("ok"), sortNamed("bool")}, term{same("k"), sortNamed("decimal")}, term{same("_partition"), sortNamed("int")})
		s.keys, gregorKey, duckKey = append(s.keys, key), " PARTITION BY "+key.gregor, key.duck
	}
	s.from.gregor = fmt.Sprintf("SESSION(TABLE events%s, DESCRIPTOR(%s), %s) t1", gregorKey, column, gap)
	s.from.duck = sessionsOf("events t1"+s.where.duck, column, gap, duckKey) + " t1"
	s.where.duck = ""
	return s
}

// sessionsOf lets DuckDB number the gaps.
func sessionsOf(from, column, gap, key string) string {
	return fmt.Sprintf(`(SELECT *, MIN(%[1]s) OVER whole AS window_start, MAX(%[1]s) OVER whole + %[2]s AS window_end
		FROM (SELECT *, COUNT(*) FILTER (WHERE follows_gap) OVER (PARTITION BY %[3]s ORDER BY %[1]s) AS gaps
			FROM (SELECT *, %[1]s > LAG(%[1]s) OVER (PARTITION BY %[3]s ORDER BY %[1]s) + %[2]s AS follows_gap FROM %[4]s))
		WINDOW whole AS (PARTITION BY %[3]s, gaps))`, column, gap, key, from)
}
