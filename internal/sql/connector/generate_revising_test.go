package connector_test

// These are the operators of a nested query that keep rows to revise their results: regular joins and ranks, also of windows.

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// final leaves out the rows of a relation that may still wait.
func (n *nester) final(in relation) relation {
	if !in.waits {
		return in
	}
	r := over(in.traits, in)
	r.text = fmt.Sprintf("SELECT * FROM %s e WHERE e.t < TIMESTAMP_LTZ '%s'", n.source(&r, in), n.betweenRounds().Format(time.RFC3339))
	r.waits, r.size = false, in.size/2
	return r
}

// joinForm is how a join is written.
type joinForm struct {
	kind     string   // INNER, LEFT, RIGHT or FULL
	shared   []string // the columns that must be equal on both sides
	equality string   // instead of those
	further  string   // begins with AND
}

func (f joinForm) keepsRight() bool { return f.kind == "RIGHT" || f.kind == "FULL" }

func (n *nester) joinForm(shared ...string) joinForm {
	return joinForm{kind: n.pick("INNER", "INNER", "LEFT", "LEFT", "RIGHT", "FULL"), shared: shared,
		further: n.pick("", "", "", "", " AND e.amount > 0", " AND o.name <> 'ann'", " AND e.amount <= o.amount", " AND (e.k > 2 OR o.amount = 1)")}
}

// joined completes a join of e and o. It takes the side whose bounds it selects, if it has any.
func (n *nester) joined(r relation, a, b relation, f joinForm, boundsOf string) relation {
	equalities := []string{f.equality}
	if f.equality == "" {
		equalities = nil
		for _, column := range f.shared {
			equalities = append(equalities, fmt.Sprintf(n.pick("e.%s = o.%[1]s", "o.%s = e.%[1]s"), column))
		}
	}
	on, k := strings.Join(equalities, " AND ")+f.further, n.pick("e.k", "o.k", "COALESCE(e.k, o.k)")
	left, right := n.source(&r, a)+" e", n.source(&r, b)+" o"
	where := n.pick("", "", "", "", n.condition(), "o.amount <> 1", "(o.name IS NULL OR e.k > 1)")
	from := fmt.Sprintf("%s %s JOIN %s ON %s", left, f.kind, right, on)
	switch canUse := f.equality == "" && f.further == ""; {
	case canUse && n.IntN(2) == 0:
		from = fmt.Sprintf("%s %s JOIN %s USING (%s)", left, f.kind, right, strings.Join(f.shared, ", "))
		if f.shared[len(f.shared)-1] == "k" {
			k = "k"
		}
	case f.kind == "INNER" && n.IntN(2) == 0:
		from, where = left+n.pick(", ", " CROSS JOIN ")+right, strings.TrimSuffix(on+" AND "+where, " AND ")
	}
	if where != "" {
		from += " WHERE " + where
	}
	r.text = fmt.Sprintf("SELECT %s AS id, %s AS k, %s AS name, %s AS amount, COALESCE(e.t, o.t) AS t%s FROM %s",
		n.pick("e.id", "o.id", "1"), k, n.pick("e.name", "o.name"), n.pick("e.amount", "o.amount", "COALESCE(o.amount, 0) + e.amount"),
		strings.ReplaceAll(r.bounds(), "e.", boundsOf+"."), from)
	r.revises = true
	return r
}

func (n *nester) join(depth int) relation {
	a, b := n.final(n.relation(depth)), n.final(n.relation(n.IntN(depth+1)))
	f, pairsPerMatch := n.joinForm("k"), 10
	switch n.IntN(6) {
	case 0, 1:
		f.shared, pairsPerMatch = []string{"name", "k"}, 50
	case 2:
		f.equality = n.pick("MOD(e.k, 3) = o.k", "e.k + 1 = o.k", "e.amount = o.k")
	case 3:
		if b.hasOwnID { // each row has one match at most
			f.equality, pairsPerMatch = "o.id = e.k", 30
		}
	}
	if mayLookUp := b.isTable && (!a.updates || a.isUncertain); mayLookUp && !f.keepsRight() {
		f.kind = n.pick("RIGHT", "FULL")
	}
	if isRegular := f.keepsRight() || !a.isPlain || !b.isPlain; isRegular && n.IntN(8) == 0 {
		f.further = " AND o.t BETWEEN e.t - INTERVAL '1' DAY AND e.t + INTERVAL '6' HOUR"
	}
	r := over(traits{updates: a.updates || b.updates || f.kind != "INNER", hasBounds: a.hasBounds, isUncertain: a.hasBounds}, a, b)
	r.size += a.size * b.size / pairsPerMatch
	return n.joined(r, a, b, f, "e")
}

// windowed returns a relation with bounds: the results of windows, or records in their windows.
func (n *nester) windowed(depth int) relation {
	if depth > 0 && n.IntN(3) > 0 {
		return n.input(depth, func(r relation) bool { return r.hasBounds })
	}
	in := n.input(max(depth-1, 0), func(r relation) bool { return r.isOfTopic })
	r := over(traits{hasBounds: true, hasOpenWindows: true}, in)
	function, lengths, _ := strings.Cut(n.pick("TUMBLE INTERVAL '1' HOUR", "TUMBLE INTERVAL '3' HOUR", "HOP INTERVAL '1' HOUR, INTERVAL '2' HOUR"), " ")
	r.text = fmt.Sprintf("SELECT e.id, e.k, e.name, e.amount, e.t, window_start AS ws, window_end AS we FROM %s(TABLE %s, DESCRIPTOR(t), %s) e%s",
		function, n.name(&r, in), lengths, n.where())
	return r
}

// overWindows begins a relation whose key has the end of windows. It only appends if those are sure to close.
func overWindows(inputs ...relation) relation {
	r := over(traits{hasBounds: true, waits: true}, inputs...)
	for _, in := range inputs {
		r.isUncertain = r.isUncertain || in.updates
	}
	r.updates = r.isUncertain
	r.isUncertain = r.isUncertain || slices.ContainsFunc(inputs, func(in relation) bool { return in.hasOpenWindows })
	return r
}

func (n *nester) windowJoin(depth int) relation {
	a, b := n.windowed(depth), n.windowed(n.IntN(depth+1))
	f, boundsOf := n.joinForm(strings.Fields(n.pick("we", "we k", "we k", "ws we k", "name we"))...), n.pick("e", "e", "o")
	boundsCanBeNull := f.kind == "FULL" || f.kind == "LEFT" && boundsOf == "o" || f.kind == "RIGHT" && boundsOf == "e"
	r := overWindows(a, b)
	r.size, r.isUncertain = r.size*3/2, r.isUncertain || boundsCanBeNull
	if !boundsCanBeNull {
		return n.joined(r, a, b, f, boundsOf)
	}
	return n.final(n.joined(r, a, b, f, boundsOf)) // a later group of the NULLs would have rows of both rounds
}

func (n *nester) rank(depth int) relation {
	in := n.final(n.relation(depth))
	r := over(traits{updates: true, hasBounds: in.hasBounds, isUncertain: in.hasBounds}, in)
	r.size = min(in.size, fewChanges)
	return n.ranked(r, in, n.pick("e.k", "e.k", "e.name", "e.k, e.name", "MOD(e.k, 2)", ""))
}

func (n *nester) windowRank(depth int) relation {
	in := n.windowed(depth)
	r := overWindows(in)
	r.hasTime = in.hasTime && !r.isUncertain
	return n.ranked(r, in, n.pick("e.we", "e.ws, e.we", "e.we, e.k", "e.name, e.we"))
}

// ranked completes a top-N. Most orders have ties.
func (n *nester) ranked(r, in relation, partition string) relation {
	if partition != "" {
		partition = "PARTITION BY " + partition + " "
	}
	order := n.pick("e.amount", "e.amount", "e.t", "e.name", "e.id", "e.name DESC, e.amount", "-e.amount") + n.pick("", " DESC", " DESC", " NULLS LAST")
	number := fmt.Sprintf("ROW_NUMBER() OVER (%sORDER BY %s)", partition, order)
	limit, from := n.pick("= 1", "= 1", "<= 2", "<= 3", "< 8", "= 2"), n.source(&r, in)+" e"+n.where()
	if mayDeduplicate := strings.HasPrefix(order, "e.t") && limit == "= 1"; mayDeduplicate && !strings.HasSuffix(order, "DESC") {
		limit = "<= 2"
	}
	columns := "e.k, e.name, e.amount, e.t" + r.bounds()
	switch n.IntN(4) {
	case 0:
		r.text = fmt.Sprintf("SELECT e.id, %s FROM %s QUALIFY %s %s", columns, from, number, limit)
	case 1:
		r.text = fmt.Sprintf("SELECT %s AS place, %s FROM %s QUALIFY place %s", number, columns, from, limit)
		r.text = fmt.Sprintf("SELECT e.place AS id, %s FROM (%s) e", columns, r.text)
	default:
		r.text = fmt.Sprintf("SELECT %s AS id, %s FROM (SELECT *, %s AS place FROM %s) e WHERE e.place %s%s",
			n.pick("e.id", "e.place"), columns, number, from, limit, n.pick("", "", " AND "+n.condition()))
	}
	r.revises = true
	return r
}
