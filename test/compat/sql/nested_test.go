//go:build integration

package sql

// A nested query is made of relations that all have the columns i, k, s, amount and t, so that any can be another's input. Only t is
// never NULL.

import (
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// nester makes one query.
type nester struct {
	dice
	prefix       string // of its names, since views last as long as the session
	names        []string
	definitions  []text
	joins        int
	hasSequences bool
}

// maxJoins keeps results small.
const maxJoins = 2

// nested returns a query with up to three levels of queries in it.
func nested(d dice) query {
	n := &nester{dice: d, prefix: fmt.Sprint("v", d.Uint32(), "_")}
	q, s := query{family: "nested", zone: pick(d, zones...)}, scope{dice: d}
	for _, c := range [][2]string{{"i", "int"}, {"k", "decimal"}, {"s", "text"}, {"amount", "decimal"}, {"t", "moment"}} {
		s.terms = append(s.terms, term{same("e." + c[0]), sortNamed(c[1])})
	}
	outputs := s.terms
	if d.oneIn(3) { // the query then needs only some columns of its subqueries
		outputs = []term{pick(d, s.terms...)}
	}
	q.project(s, 1, outputs, format(" FROM %s e", n.source(d.between(1, 3))))
	q.hasSequences = n.hasSequences
	views, with := "", text{}
	for i, viewCount := 0, d.IntN(len(n.names)+1); i < len(n.names); i++ {
		definition := format(n.names[i]+" AS (%s)", n.definitions[i])
		if with.duck += ", " + definition.duck; i < viewCount {
			views += "CREATE TEMPORARY VIEW " + n.names[i] + " AS " + n.definitions[i].gregor + "; "
		} else {
			with.gregor += ", " + definition.gregor
		}
	}
	q.text = text{views + strings.Replace(with.gregor, ",", "WITH", 1), strings.Replace(with.duck, ",", "WITH", 1)}.plus(same(" ")).plus(q.text)
	return q
}

// format is Sprintf in both dialects. A part is a text or a string.
func format(layout string, parts ...any) text {
	var gregor, duck []any
	for _, part := range parts {
		t, isText := part.(text)
		if !isText {
			t = same(part.(string))
		}
		gregor, duck = append(gregor, t.gregor), append(duck, t.duck)
	}
	return text{fmt.Sprintf(layout, gregor...), fmt.Sprintf(layout, duck...)}
}

// choose fills the holes of a text that is the same in both dialects.
func (n *nester) choose(holes string) text {
	return scope{dice: n.dice}.expand(form{holes, ""}, nil, 0)
}

func (n *nester) relation(depth int) text {
	if depth == 0 {
		return n.choose("SELECT i, k, s, amount, {made|made|_timestamp} AS t FROM {events|events|clicks|accounts}")
	}
	operators := []func(int) text{n.filter, n.union, n.top, n.distinct, n.group, n.group, n.window, n.window, n.cumulate, n.session, n.byBounds,
		n.rank, n.rank, n.rankOfGroups, n.over, n.over, n.overGroups, n.overGroups}
	if n.joins < maxJoins {
		operators = append(operators, n.join, n.join, n.commaJoin, n.using)
	}
	return pick(n.dice, operators...)(depth - 1)
}

func (n *nester) define(relation text) string {
	name := fmt.Sprint(n.prefix, len(n.names))
	n.names, n.definitions = append(n.names, name), append(n.definitions, relation)
	return name
}

func (n *nester) source(depth int) text {
	if n.oneIn(3) {
		return same(n.define(n.relation(depth)))
	}
	return format("(%s)", n.relation(depth))
}

func (n *nester) where() text {
	return n.choose("{|||| WHERE e.amount > 0| WHERE e.k IS NULL OR e.s <> 'a'| WHERE e.k IN (1, 2, 3, 5, 8)| WHERE HOUR(e.t) <> 2| WHERE e.i < 4}")
}

func (n *nester) filter(depth int) text {
	columns := n.choose("{e.i|HOUR(e.t)|MINUTE(e.t)|DAYOFYEAR(e.t)|7} AS i, {e.k|e.k % 3} AS k, {e.s|COALESCE(e.s, 'none')|'a'} AS s, " +
		"{e.amount|e.amount + e.i} AS amount, e.t")
	return format("SELECT %s FROM %s e%s", pick(n.dice, columns, columns, same("*")), n.source(depth), n.where())
}

func (n *nester) union(depth int) text {
	a := same(n.define(n.relation(depth)))
	b := a
	if !n.oneIn(3) {
		b = n.source(n.IntN(depth + 1))
	}
	return format("SELECT * FROM %s e%s UNION ALL SELECT %s FROM %s e%s",
		a, n.where(), n.choose("{*|i, k, s, i, t|i, NULL, s, amount, t}"), b, n.where())
}

// top orders by all columns, so that there is one right answer.
func (n *nester) top(depth int) text {
	order := []text{same("i"), same("k"), same("s"), same("amount"), same("t")}
	n.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	for i := range order {
		order[i] = order[i].plus(n.choose("{| DESC| NULLS LAST}"))
	}
	return format("SELECT %s FROM %s e%s ORDER BY %s%s",
		n.choose("{*|DISTINCT *|i, k, s, amount, t}"), n.source(depth), n.where(), joined(", ", order), n.choose("{| LIMIT 3| LIMIT 20| LIMIT 40}"))
}

func (n *nester) distinct(depth int) text {
	columns := n.choose("{1|HOUR(e.t)} AS i, e.k, {e.s|'a'} AS s, {e.k|2.5} AS amount")
	// DuckDB would give the sum of these fewer places than other amounts have, and round those in a UNION with it.
	columns.duck = strings.Replace(columns.duck, " AS amount", "::DECIMAL(38, 6) AS amount", 1)
	return format("SELECT DISTINCT %s, %s AS t FROM %s e%s", columns,
		pick(n.dice, same("e.t"), text{"FLOOR(e.t TO DAY)", "date_trunc('day', e.t)"}), n.source(depth), n.where())
}

func (n *nester) join(depth int) text {
	n.joins++
	join := n.choose("{JOIN|LEFT JOIN|RIGHT JOIN|FULL JOIN}")
	on := n.choose("{e.k = o.k|e.k = o.k AND e.i < o.i|e.s = o.s|e.t = o.t|e.i = o.k}")
	if n.oneIn(2) {
		on = on.plus(n.choose(" {AND|WHERE} o.t BETWEEN e.t - INTERVAL '1' HOUR AND e.t + INTERVAL '2' HOUR"))
	}
	return format("SELECT %s, COALESCE(e.t, o.t) AS t FROM %s e %s %s o ON %s",
		n.choose("{e|o}.i, e.k, o.s, {o.amount|COALESCE(o.amount, e.amount)} AS amount"), n.source(depth), join, n.source(n.IntN(depth+1)), on)
}

// grouping returns the columns of a group apart from its time, and its keys, each after a comma.
func (n *nester) grouping(byK, byS bool) (columns text, by string) {
	k, s := "{MAX(e.k)|MIN(e.k)}", "{MIN(e.s)|MAX(e.s)}"
	if byK {
		k, by = "e.k", ", e.k"
	}
	if byS {
		s, by = "e.s", by+", e.s"
	}
	return n.choose("{COUNT(*)|COUNT(DISTINCT e.i)|MAX(e.i)|COUNT(DISTINCT e.s) FILTER (WHERE e.k > 3)} AS i, " + k + " AS k, " + s + " AS s, " +
		"{SUM(e.amount)|MIN(e.amount)|SUM(e.k)} AS amount"), by
}

func (n *nester) having() text { return n.choose("{|||| HAVING COUNT(*) <> 2}") }

func (n *nester) group(depth int) text {
	columns, by := n.grouping(!n.oneIn(3), n.oneIn(3))
	return format("SELECT %s, MAX(e.t) AS t FROM %s e%s%s HAVING COUNT(*) > 0",
		columns, n.source(depth), n.where(), strings.Replace(by, ",", " GROUP BY", 1))
}

var windowTime = text{"window_time", "window_end - INTERVAL 1 MILLISECOND"}

// inWindows groups by windows, and selects these times.
func (n *nester) inWindows(windows, times text) text {
	columns, by := n.grouping(n.oneIn(2), n.oneIn(4))
	return format("SELECT %s, %s FROM %s e%s GROUP BY window_start, window_end%s%s", columns, times, windows, n.where(), by, n.having())
}

func (n *nester) anyTime() text {
	return format("%s AS t", pick(n.dice, windowTime, windowTime, same("window_start"), same("window_end")))
}

func (n *nester) window(depth int) text {
	table, slide, count := n.define(n.relation(depth)), n.slide(), pick(n.dice, 1, 1, 2, 3)
	windows := windowsOf(table, "t", slide, count)
	if n.oneIn(2) {
		return n.inWindows(windows, n.anyTime())
	}
	function, arguments := "TUMBLE", "(e.t, "+syntax.FormatInterval(slide)+")"
	if count > 1 {
		function, arguments = "HOP", "(e.t, "+syntax.FormatInterval(slide)+", "+syntax.FormatInterval(slide*time.Duration(count))+")"
	}
	return n.inOlderWindows(function, arguments, text{table, windows.duck}, n.oneIn(2))
}

// inOlderWindows has the window in Gregor's GROUP BY.
func (n *nester) inOlderWindows(function, arguments string, from text, byK bool) text {
	columns, by := n.grouping(byK, false)
	bound := pick(n.dice, text{"_START", "window_start"}, text{"_END", "window_end"}, text{"_ROWTIME", windowTime.duck})
	bound.gregor = function + bound.gregor + arguments
	return format("SELECT %s, %s AS t FROM %s e GROUP BY %s%s%s",
		columns, bound, from, text{function + arguments, "window_start, window_end"}, by, n.having())
}

// cumulate lets DuckDB try the steps from the start of each record's period.
func (n *nester) cumulate(depth int) text {
	table, step, size := n.define(n.relation(depth)), pick(n.dice, 30*time.Minute, time.Hour), pick(n.dice, 2*time.Hour, 6*time.Hour, 24*time.Hour)
	gregor := fmt.Sprintf("CUMULATE(TABLE %s, DESCRIPTOR(t), %s, %s)", table, syntax.FormatInterval(step), syntax.FormatInterval(size))
	duck := fmt.Sprintf(`(SELECT * EXCLUDE (window_end), window_start + to_seconds(%v * step) AS window_end FROM %s periods, range(1, 51) steps(step)
		WHERE t < window_start + to_seconds(%[1]v * step) AND window_start + to_seconds(%[1]v * step) <= periods.window_end)`,
		step.Seconds(), windowsOf(table, "t", size, 1).duck)
	return n.inWindows(text{gregor, duck}, n.anyTime())
}

func (n *nester) session(depth int) text {
	table, gap := n.define(n.relation(depth)), syntax.FormatInterval(pick(n.dice, 15*time.Minute, 2*time.Hour))
	sessions := sessionsOf(table, "t", gap, "k")
	if n.oneIn(2) {
		return n.inOlderWindows("SESSION", "(e.t, "+gap+")", text{table, sessions}, true)
	}
	columns, by := n.grouping(true, false)
	from := text{fmt.Sprintf("SESSION(TABLE %s PARTITION BY k, DESCRIPTOR(t), %s)", table, gap), sessions}
	return format("SELECT %s, %s FROM %s e GROUP BY window_start, window_end%s", columns, n.anyTime(), from, by)
}

// byBounds takes two levels.
func (n *nester) byBounds(depth int) text {
	windows := windowsOf(n.define(n.relation(max(depth-1, 0))), "t", n.slide(), pick(n.dice, 1, 2))
	columns, by := n.grouping(n.oneIn(3), false)
	return format("SELECT %s, e.ws AS t FROM (%s) e GROUP BY e.ws, e.we%s",
		columns, n.inWindows(windows, same("window_start AS ws, window_end AS we")), by)
}
