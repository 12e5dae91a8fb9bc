//go:build integration

package sql

import (
	"fmt"
	"strings"
)

const (
	direction = "{|| DESC| NULLS LAST| DESC NULLS FIRST}"
	rowsFrame = " ROWS {UNBOUNDED PRECEDING|CURRENT ROW|2 PRECEDING|BETWEEN 0 PRECEDING AND CURRENT ROW|BETWEEN 1 PRECEDING AND CURRENT ROW|" +
		"BETWEEN 7 PRECEDING AND CURRENT ROW}"
	// peersFrame gives rows that tie one result.
	peersFrame = "{|| RANGE UNBOUNDED PRECEDING| RANGE BETWEEN CURRENT ROW AND CURRENT ROW| ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING|" +
		" RANGE BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING}"
)

// ranges are orders with an offset.
var ranges = []form{
	{"{@}{made|seen|_timestamp|wall}" + direction + " RANGE BETWEEN INTERVAL '{0|15|30|120}' {MINUTE|MINUTE|SECOND|HOUR} PRECEDING AND CURRENT ROW", ""},
	{"{@}{made|_timestamp}" + direction + " RANGE INTERVAL '1' DAY PRECEDING", "#1#2#3 RANGE INTERVAL 24 HOUR PRECEDING"},
	{"{@}born" + direction + " RANGE INTERVAL '{1|2|300}' DAY PRECEDING", ""},
	{"{@}{i|_offset|k|amount|price|f}" + direction + " RANGE BETWEEN {0|1|3|50} PRECEDING AND CURRENT ROW", ""},
	{"{@}{k|amount|f}" + direction + " RANGE {0.5|2.25} PRECEDING", ""},
}

// overs makes the calls with OVER of one SELECT.
type overs struct {
	scope
	rowKey  []string
	windows []text // Gregor's named ones
}

// over completes a query with some of those calls.
func (q *query) over(s source) {
	o, qualify := &overs{scope: s.scope, rowKey: []string{"_partition", "_offset"}}, text{}
	if strings.HasPrefix(s.from.gregor, "accounts") {
		o.rowKey = []string{"_key"}
	}
	var calls []term
	for range s.between(1, 3) {
		calls = append(calls, o.call())
	}
	if s.oneIn(4) {
		call := pick(s.dice, o.call(), calls[0])
		qualify = format(" QUALIFY %s %s", call.text, s.expand(form{"{IS NOT NULL|IS NULL}", ""}, nil, 0))
		if !s.oneIn(3) {
			qualify = format(" QUALIFY %s %s", call.text, s.expand(form{"{<=|>|<>} {T!}", ""}, call.sort, 0))
		}
	}
	rest := s.rest()
	if o.windows != nil {
		rest.gregor += " WINDOW " + joined(", ", o.windows).gregor
	}
	q.project(s.scope, 1, calls, rest.plus(qualify))
}

func (o *overs) call() term {
	order := format("ORDER BY %s%s", o.key().text, o.words(direction))
	if o.oneIn(3) {
		order = format("%s, %s%s", order, o.key().text, o.words(direction))
	}
	untied := o.withoutTies(order)
	switch o.IntN(8) {
	case 0:
		return typed(o.words("{RANK|DENSE_RANK}()").plus(o.clause(order)), sortNamed("int"))
	case 1, 2:
		of := o.anySort()
		call := pick(o.dice, "{LAG|LEAD}({T})", "{LAG|LEAD}({T}, {0|1|2|5})", "{LAG|LEAD}({T}, {1|3}, {T!})")
		return typed(o.expand(form{call, ""}, of, 1).plus(o.clause(untied)), of)
	case 3, 4:
		return o.aggregateOver(o.clause(untied.plus(o.words(rowsFrame))))
	case 5:
		return o.aggregateOver(o.clause(pick(o.dice, text{}, order.plus(o.words(peersFrame)), order.plus(o.words(peersFrame)))))
	}
	return o.aggregateOver(o.clause(same("ORDER BY ").plus(o.expand(pick(o.dice, ranges...), nil, 0))))
}

// withoutTies gives DuckDB Gregor's order of ties: by the key of the rows, in the direction of the last entry.
func (o *overs) withoutTies(order text) text {
	isDescending := strings.HasSuffix(strings.TrimSuffix(order.gregor, " NULLS FIRST"), " DESC")
	for _, column := range o.rowKey {
		if order.duck += ", t1." + column; isDescending {
			order.duck += " DESC"
		}
	}
	return order
}

func (s scope) words(holes string) text { return s.expand(form{holes, ""}, nil, 0) }

// clause adds a partition to an order and its frame.
func (o *overs) clause(order text) text {
	partition := o.words("{|PARTITION BY t1.k |PARTITION BY t1.ok |PARTITION BY t1.ok, t1._partition }")
	if o.oneIn(5) {
		partition = format("PARTITION BY %s ", o.key().text)
	}
	window := format("(%s%s)", partition, order)
	if o.oneIn(3) {
		name := fmt.Sprint("w", len(o.windows))
		o.windows, window.gregor = append(o.windows, format("%s AS %s", name, window)), name
	}
	return same(" OVER ").plus(window)
}

// over has only frames in which the order of ties does not matter, since a subquery's rows have no offsets.
func (n *nester) over(depth int) text {
	n.hasSequences = true
	window := format("(%sORDER BY %s)", n.choose("{|PARTITION BY e.k |PARTITION BY e.s }"), pick(n.dice,
		n.choose("e.{t|i|s}"+direction+peersFrame),
		n.choose("e.t"+direction+" RANGE INTERVAL '{15|60}' MINUTE PRECEDING"),
		n.choose("e.k"+direction+" RANGE 2 PRECEDING")))
	return format("SELECT %s OVER w AS i, e.k, e.s, %s OVER w AS amount, e.t FROM %s e%s WINDOW w AS %s",
		n.choose("{COUNT(*)|COUNT(DISTINCT e.s)|MAX(e.i)}"), n.choose("{SUM|MIN|MAX}(e.amount)"), n.source(depth), n.where(), window)
}

// overGroups ends each order of rows with the keys, so that none tie.
func (n *nester) overGroups(depth int) text {
	n.hasSequences = true
	partition, order := n.choose("{|PARTITION BY e.s |PARTITION BY COUNT(*) }"), n.choose("{COUNT(*)|SUM(e.amount)|MAX(e.t)|e.k}"+direction)
	rank := format("%s OVER (%sORDER BY %s)", n.choose("{RANK|DENSE_RANK}()"), partition, order)
	amount := format("%s OVER (%sORDER BY %s, e.k, e.s)", n.choose("{LAG|LEAD}(SUM(e.amount), {1|2})"), partition, order)
	if n.oneIn(2) {
		amount = format("%s OVER (%sORDER BY %s, e.k, e.s%s)", n.choose("{SUM|MAX}({SUM|MIN}(e.amount))"), partition, order, n.choose(rowsFrame))
	}
	return format("SELECT %s AS i, e.k, e.s, %s AS amount, MAX(e.t) AS t FROM %s e%s GROUP BY e.k, e.s%s%s",
		rank, amount, n.source(depth), n.where(), n.having(), pick(n.dice, text{}, format(" QUALIFY %s %s", rank, n.limit())))
}
