package connector_test

// A nested query is made of relations that all have the columns id, k, name, amount and t, so that any can be another's input. No
// condition and no key of a join uses id or t, since time crosses a join only with rows, which both rounds must therefore have.

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/continuous"
)

// betweenRounds is after all windows of the first round, and before the records of the second.
func (g generator) betweenRounds() time.Time { return g.start.Add(roundShift - 9*time.Hour) }

// relation is a SELECT, with what later operators must know of it.
type relation struct {
	text, topic string // one of them
	traits
	definitions        []definition // of the names that it uses
	intervals, lookups int
	size               int // about how many changes it has
}

type traits struct {
	isPlain   bool // its rows are records of streams
	isOfTopic bool // t is the time of a record
	hasTime   bool // t is that, or a window_time
	hasBounds bool // it also has ws and we, the bounds of closed windows
	isTable   bool
	updates   bool
	waits     bool // it lacks some rows of the second round
	mayEmit   bool // it can end with EMIT CHANGES

	revises        bool // it has a regular join or a rank, or groups or unites rows that change
	hasOpenWindows bool // its rows are records, and the bounds are those of their windows
	hasOwnID       bool // it is a table whose key is id
	// isUncertain means that its bounds may have passed an operator after which their windows do not close. Whether a later one then
	// updates or appends is left to the query.
	isUncertain bool

	hasSequence bool // it has OVER, a deduplication, a pattern or UNNEST
	isSorted    bool // its rows can differ between the rounds, so they cannot carry the time across a lookup
}

// The size of a join is limited, so that a query takes about a second.
const fewChanges, mostChanges = 60, 1200

type definition struct{ name, text string }

type nester struct {
	generator
	names         int
	mayRevise     bool
	needsSequence bool
}

// nested returns a query with up to three levels of queries in it.
func (g generator) nested(revises, hasSequence bool) (q generated) {
	n := &nester{generator: g, mayRevise: revises, needsSequence: hasSequence}
	r := n.outermost()
	for r.revises != revises || r.hasSequence != hasSequence {
		r = n.outermost()
	}
	q.selection, q.isUpdating, q.mayAppend = r.text, r.updates, r.isUncertain
	if r.mayEmit && g.IntN(3) == 0 {
		q.emit, q.isUpdating = " EMIT CHANGES", true
	}
	if r.waits {
		q.isFinal = g.isBeforeSecondRound
	}
	var with []string
	for i, views := 0, g.IntN(len(r.definitions)+1); i < len(r.definitions); i++ {
		if d := r.definitions[i]; i < views {
			q.views += fmt.Sprintf("CREATE TEMPORARY VIEW %s AS %s;\n", d.name, d.text)
		} else {
			with = append(with, fmt.Sprintf("%s AS (%s)", d.name, d.text))
		}
	}
	if with != nil {
		q.selection = "WITH " + strings.Join(with, ",\n") + "\n" + q.selection
	}
	return q
}

func (g generator) isBeforeSecondRound(row string) bool {
	var r struct{ T time.Time }
	return json.Unmarshal([]byte(row), &r) != nil || r.T.Before(g.betweenRounds())
}

// outermost sometimes leaves out columns, which the queries in it then need not compute.
func (n *nester) outermost() relation {
	if n.IntN(5) > 0 {
		return n.relation(2 + n.IntN(3))
	}
	in := n.relation(1 + n.IntN(3))
	r := over(in.traits, in)
	r.text = fmt.Sprintf("SELECT %se.t FROM %s e%s", n.pick("", "e.id, ", "e.k, ", "e.amount, e.name, "), n.source(&r, in), n.where())
	return r
}

func (n *nester) relation(depth int) relation {
	if depth == 0 {
		return n.topic()
	}
	operators := []func(int) relation{n.filter, n.filter, n.union, n.union, n.lookup, n.interval,
		n.window, n.window, n.window, n.session, n.group, n.distinct}
	if depth > 1 {
		operators = append(operators, n.byBounds, n.byBounds)
	}
	if n.mayRevise {
		operators = append(operators, n.join, n.join, n.join, n.join, n.join, n.rank, n.rank, n.rank, n.group, n.group, n.windowJoin, n.windowRank)
		operators = append(operators, n.spellings()...)
	}
	if n.needsSequence {
		operators = append(operators, n.moving, n.moving, n.moving, n.deduplicated, n.deduplicated, n.pattern, n.pattern, n.pattern, n.unnested)
	}
	for {
		r := operators[n.IntN(len(operators))](depth - 1)
		if isSmall := !n.mayRevise || r.size <= mostChanges; isSmall && r.intervals <= 1 && r.lookups <= continuous.MaxLookups {
			return r
		}
	}
}

func (n *nester) topic() relation {
	switch {
	case n.IntN(8) == 0:
		return relation{topic: "stock", size: fewChanges, traits: traits{isTable: true, updates: true}}
	case n.mayRevise && n.IntN(2) == 0:
		name := n.pick(changingTables...)
		return relation{topic: name, size: fewChanges, traits: traits{isTable: true, updates: true, hasOwnID: name != objectKeys}}
	}
	return relation{topic: n.pick("events", "events", "others"), size: 180, traits: traits{isPlain: true, isOfTopic: true, hasTime: true}}
}

// input returns a relation that an operator can take. It is at most that deep.
func (n *nester) input(depth int, fits func(relation) bool) relation {
	for {
		if r := n.relation(max(depth-n.IntN(5)/4, 0)); fits(r) {
			return r
		}
	}
}

// canTakeBack reports whether a group or a union may read a relation.
func (n *nester) canTakeBack(r relation) bool { return n.mayRevise || !r.updates }

// over begins a relation that reads others.
func over(t traits, inputs ...relation) relation {
	r := relation{traits: t}
	r.mayEmit, r.hasOwnID = false, false
	for _, in := range inputs {
		r.definitions = append(r.definitions, in.definitions...)
		r.intervals, r.lookups, r.waits = r.intervals+in.intervals, r.lookups+in.lookups, r.waits || in.waits
		r.size, r.revises, r.isUncertain = r.size+in.size, r.revises || in.revises, r.isUncertain || in.isUncertain
		r.hasSequence, r.isSorted = r.hasSequence || in.hasSequence, r.isSorted || in.isSorted
	}
	return r
}

// name lets a relation read an input by a name.
func (n *nester) name(r *relation, in relation) string {
	if in.topic != "" {
		return in.topic
	}
	n.names++
	name := fmt.Sprint("v", n.names)
	r.definitions = append(r.definitions, definition{name, in.text})
	return name
}

func (n *nester) source(r *relation, in relation) string {
	if in.topic != "" || n.IntN(3) == 0 {
		return n.name(r, in)
	}
	return "(" + in.text + ")"
}

func (r relation) bounds() string {
	if r.hasBounds {
		return ", e.ws, e.we"
	}
	return ""
}

func (n *nester) condition() string {
	return n.pick("e.amount > 0", "e.amount <> 1", "(e.name <> 'ann' OR e.k IS NULL)", "e.k IN (1, 2, 3, 5)", "e.k IS NOT NULL")
}

func (n *nester) where() string { return n.pick("", "", " WHERE "+n.condition()) }

func (n *nester) partOfTime() string {
	return n.pick("HOUR", "HOUR", "MINUTE", "SECOND", "DAYOFWEEK", "DAYOFMONTH", "DAYOFYEAR", "WEEK", "MONTH", "QUARTER", "YEAR") + "(e.t)"
}

func (n *nester) filter(depth int) relation {
	in := n.relation(depth)
	r := over(in.traits, in)
	columns := fmt.Sprintf("%s AS id, %s AS k, %s AS name, %s AS amount, e.t%s", n.pick("e.id", n.partOfTime()), n.pick("e.k", "e.k", "MOD(e.k, 3)"),
		n.pick("e.name", "UPPER(e.name)", "COALESCE(e.name, 'none')"), n.pick("e.amount", "e.amount + 1"), r.bounds())
	r.text = fmt.Sprintf("SELECT %s FROM %s e%s", n.pick(columns, columns, "*"), n.source(&r, in),
		n.pick("", " WHERE "+n.condition(), " WHERE "+n.condition()))
	return r
}

func (n *nester) union(depth int) relation {
	a := n.input(depth, n.canTakeBack)
	b, isTwice := a, a.intervals == 0 && n.IntN(4) == 0
	if !isTwice {
		mustBeAlike := n.IntN(2) == 0
		b = n.input(depth, func(b relation) bool {
			return n.canTakeBack(b) && (!mustBeAlike || b.hasTime == a.hasTime && b.hasBounds == a.hasBounds)
		})
	}
	r := over(traits{isPlain: a.isPlain && b.isPlain, isOfTopic: a.isOfTopic && b.isOfTopic, hasTime: a.hasTime && b.hasTime,
		hasBounds: a.hasBounds && b.hasBounds, updates: a.updates || b.updates, revises: a.updates || b.updates}, a, b)
	var sources []string
	if isTwice {
		r.definitions = slices.Clone(a.definitions)
		sources = slices.Repeat([]string{n.name(&r, a)}, 2)
	} else {
		sources = []string{n.source(&r, a), n.source(&r, b)}
	}
	for i, source := range sources {
		sources[i] = fmt.Sprintf("SELECT e.id, e.k, e.name, e.amount, e.t%s FROM %s e%s", r.bounds(), source, n.where())
	}
	r.text = strings.Join(sources, " UNION ALL ")
	return r
}

func (n *nester) lookup(depth int) relation {
	in := n.input(depth, n.canTakeBack)
	r := over(in.traits, in)
	r.isPlain, r.isTable, r.lookups = false, false, r.lookups+1
	r.hasTime, r.hasBounds = r.hasTime && !r.isSorted, r.hasBounds && !r.isSorted
	r.revises = r.revises || in.updates // the join is then no lookup
	table := n.pick("dims", "(SELECT id, label FROM dims WHERE weight > 1)", "(SELECT * FROM dims WHERE label <> 'red')",
		"(SELECT id, UPPER(label) AS label FROM dims)")
	name, join := "COALESCE(d.label, e.name)", n.pick("JOIN ", "LEFT JOIN ")+table+" d ON d.id = e.k"
	if in.isOfTopic && n.IntN(4) == 0 {
		name, join = "d.name", "LEFT JOIN rates FOR SYSTEM_TIME AS OF e.t AS d ON d._key = e.k"
	}
	r.text = fmt.Sprintf("SELECT e.id, e.k, %s AS name, e.amount, e.t%s FROM %s e %s%s", name, r.bounds(), n.source(&r, in), join, n.where())
	return r
}

func (n *nester) interval(depth int) relation {
	isPlain := func(r relation) bool { return r.isPlain }
	a, b := n.input(min(depth, 2), isPlain), n.input(min(depth, 1), isPlain)
	r := over(traits{}, a, b)
	bounds := n.pick("o.t BETWEEN e.t AND e.t + INTERVAL '2' HOUR", "o.t > e.t - INTERVAL '90' MINUTE AND o.t < e.t + INTERVAL '10' MINUTE")
	join := n.pick("JOIN %s o ON o.k = e.k AND %s", "JOIN %s o ON o.k = e.k WHERE %s", "JOIN %s o ON o.k = e.k WHERE e.amount > 0 AND %s",
		"LEFT JOIN %s o ON o.k = e.k AND %s")
	r.intervals, r.waits = 1, strings.HasPrefix(join, "LEFT")
	r.text = fmt.Sprintf("SELECT e.id, e.k, o.name, o.amount, e.t FROM %s e "+join, n.source(&r, a), n.source(&r, b), bounds)
	return r
}

// grouping returns the columns of a group apart from its times, and its keys, each after a comma.
func (n *nester) grouping(keys ...string) (columns, by string) {
	id, k, name := n.pick("COUNT(*)", "COUNT(DISTINCT e.id)", "COUNT(DISTINCT e.name) FILTER (WHERE e.k > 1)"), "MAX(e.k)", "MIN(e.name)"
	if n.IntN(2) == 0 { // a list has few rows, so that it stays within its limit
		name = n.pick("FIRST_VALUE(e.name)", "LAST_VALUE(e.name)", "LAST_VALUE(e.name ORDER BY e.amount) RESPECT NULLS",
			"SUBSTRING(LISTAGG(DISTINCT e.name), 1, 50)", "SUBSTRING(STRING_AGG(e.name, '') FILTER (WHERE e.k = 1), 1, 50)")
	}
	for _, key := range keys {
		switch by += ", " + key; key {
		case "e.k", "MOD(e.k,2)":
			k = key
		case "e.name":
			name = key
		default:
			id = key
		}
	}
	amount := n.pick("SUM(e.amount)", "SUM(e.amount)", "AVG(e.amount)", "MAX(e.amount)", "COUNT(DISTINCT e.amount)", "COUNT(*)")
	if n.IntN(3) == 0 { // a DOUBLE could not be summed on rows that change
		amount = n.pick("LAST_VALUE(e.amount)", "CAST(STDDEV_POP(e.amount) AS DECIMAL)", "CAST(MEDIAN(e.amount) AS DECIMAL)",
			"PERCENTILE_DISC(0.7) WITHIN GROUP (ORDER BY e.amount DESC)", "ARRAY_AGG(e.amount) FILTER (WHERE e.k = 2)[2]")
	}
	return fmt.Sprintf("%s AS id, %s AS k, %s AS name, %s AS amount", id, k, name, amount), by
}

func (n *nester) keys() []string {
	return strings.Fields(n.pick("e.k", "e.k", "e.name", "e.k e.name", "MOD(e.k,2)", "e.k "+n.partOfTime(), ""))
}

func (n *nester) having() string {
	return n.pick("", "", "", "", " HAVING COUNT(*) <> 2", " HAVING MOD(COUNT(*), 2) = 1")
}

func (n *nester) window(depth int) relation {
	in := n.input(depth, func(r relation) bool { return r.hasTime })
	r := over(traits{hasTime: true, hasBounds: true, waits: true}, in)
	function, lengths, _ := strings.Cut(n.pick("TUMBLE INTERVAL '1' HOUR", "TUMBLE INTERVAL '3' HOUR", "TUMBLE INTERVAL '1' DAY",
		"HOP INTERVAL '30' MINUTE, INTERVAL '2' HOUR", "HOP INTERVAL '6' HOUR, INTERVAL '12' HOUR",
		"CUMULATE INTERVAL '1' HOUR, INTERVAL '4' HOUR", "CUMULATE INTERVAL '6' HOUR, INTERVAL '1' DAY"), " ")
	columns, by := n.grouping(n.keys()...)
	if function != "CUMULATE" && n.IntN(3) == 0 {
		r.text = fmt.Sprintf("SELECT %s, %[2]s_ROWTIME%[3]s AS t, %[2]s_START%[3]s AS ws, %[2]s_END%[3]s AS we "+
			"FROM %[4]s e%[5]s GROUP BY %[2]s%[3]s%[6]s%[7]s", columns, function, "(e.t, "+lengths+")", n.source(&r, in), n.where(), by, n.having())
		r.mayEmit = true
		return r
	}
	const times = "window_time AS t, window_start AS ws, window_end AS we"
	from := fmt.Sprintf("%s(TABLE %s, DESCRIPTOR(t), %s)", function, n.name(&r, in), lengths)
	if r.mayEmit = n.IntN(8) > 0; !r.mayEmit {
		r.text = fmt.Sprintf("SELECT DISTINCT 1 AS id, e.k, e.name, 2.5 AS amount, %s FROM %s e%s", times, from, n.where())
		return r
	}
	if n.IntN(6) == 0 { // one query assigns the windows, and the next one groups by them
		r.text = fmt.Sprintf("SELECT %s, MAX(e.t) AS t, e.window_start AS ws, e.window_end AS we FROM (SELECT * FROM %s e%s) e "+
			"GROUP BY e.window_start, e.window_end%s", columns, from, n.where(), by)
		r.hasTime = false
		return r
	}
	r.text = fmt.Sprintf("SELECT %s, %s FROM %s e%s GROUP BY window_start, window_end%s%s%s",
		columns, times, from, n.where(), n.pick("", ", window_time"), by, n.having())
	return r
}

func (n *nester) session(depth int) relation {
	in := n.input(depth, func(r relation) bool { return r.isOfTopic })
	r := over(traits{waits: true}, in)
	key, gap := n.pick("k", "name"), "INTERVAL '"+n.pick("10", "45", "180")+"' MINUTE"
	columns, by := n.grouping("e." + key)
	if r.mayEmit = true; n.IntN(2) == 0 {
		r.text = fmt.Sprintf("SELECT %s, SESSION_END(e.t, %s) AS t FROM %s e GROUP BY SESSION(e.t, %[2]s)%[4]s", columns, gap, n.source(&r, in), by)
		return r
	}
	r.text = fmt.Sprintf("SELECT %s, window_end AS t FROM SESSION(TABLE %s PARTITION BY %s, DESCRIPTOR(t), %s) e GROUP BY window_start, window_end%s",
		columns, n.name(&r, in), key, gap, by)
	return r
}

func (n *nester) byBounds(depth int) relation {
	in := n.input(depth, func(r relation) bool { return r.hasBounds })
	r := overWindows(in)
	columns, by := n.grouping(n.keys()...)
	start := n.pick("e.ws", "MIN(e.ws)")
	if start == "e.ws" {
		by += ", e.ws"
	}
	r.text = fmt.Sprintf("SELECT %s, MAX(e.t) AS t, %s AS ws, e.we FROM %s e%s GROUP BY e.we%s%s",
		columns, start, n.source(&r, in), n.where(), by, n.having())
	return r
}

// forEver returns the FROM of a grouping without windows. It leaves out the rows that may still wait.
func (n *nester) forEver(r *relation, in relation) string {
	if r.waits = false; in.waits {
		return fmt.Sprintf("%s e WHERE e.t < TIMESTAMP_LTZ '%s'", n.source(r, in), n.betweenRounds().Format(time.RFC3339))
	}
	return n.source(r, in) + " e" + n.where()
}

func (n *nester) group(depth int) relation {
	in := n.input(depth, n.canTakeBack)
	r := over(traits{updates: true, revises: in.updates}, in)
	r.size = min(r.size, fewChanges)
	columns, by := n.grouping(n.keys()...)
	r.text = fmt.Sprintf("SELECT %s, MAX(e.t) AS t FROM %s%s%s", columns, n.forEver(&r, in), strings.Replace(by, ",", " GROUP BY", 1),
		n.pick(" HAVING COUNT(*) > 0", " HAVING MOD(COUNT(*), 3) > 0"))
	return r
}

func (n *nester) distinct(depth int) relation {
	in := n.input(depth, n.canTakeBack)
	r := over(traits{updates: in.updates, revises: in.updates}, in)
	r.text = fmt.Sprintf("SELECT DISTINCT %s AS id, e.k, e.name, %s AS amount, FLOOR(e.t TO DAY) AS t FROM %s",
		n.pick("1", n.partOfTime()), n.pick("e.amount", "2"), n.forEver(&r, in))
	return r
}
