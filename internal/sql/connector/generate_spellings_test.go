package connector_test

// These are the operators of a nested query that run as ranks, groupings and joins under another name.

import (
	"fmt"
	"strings"
)

const allColumns = "e.id, e.k, e.name, e.amount, e.t"

func (n *nester) spellings() []func(int) relation {
	return []func(int) relation{n.limited, n.distinctOn, n.compared, n.semiJoin, n.semiJoin}
}

// order has ties.
func (n *nester) order() string {
	return n.pick("e.amount", "e.t", "e.name", "e.id", "e.name DESC, e.amount", "-e.amount") + n.pick("", " DESC", " NULLS LAST")
}

// firstRows begins a relation that keeps some rows of another.
func firstRows(in relation) relation {
	r := over(traits{updates: true, revises: true}, in)
	r.size = min(in.size, fewChanges)
	return r
}

func (n *nester) limited(depth int) relation {
	in := n.final(n.relation(depth))
	r := firstRows(in)
	r.text = fmt.Sprintf("SELECT * FROM (SELECT %s FROM %s e%s ORDER BY %s LIMIT %s) e",
		allColumns, n.source(&r, in), n.where(), n.order(), n.pick("1", "4", "20", "1 OFFSET 1", "9 OFFSET 3"))
	return r
}

func (n *nester) distinctOn(depth int) relation {
	in := n.final(n.relation(depth))
	r, keys := firstRows(in), n.pick("e.k", "e.name", "e.k, e.name", "MOD(e.k, 2)")
	r.text = fmt.Sprintf("SELECT * FROM (SELECT DISTINCT ON (%s) %s FROM %s e%s ORDER BY %s%s) e",
		keys, allColumns, n.source(&r, in), n.where(), n.pick("", keys+", "), n.order())
	return r
}

// compared leaves the rows little but k and name, so that both sides have some in common.
func (n *nester) compared(depth int) relation {
	a, b := n.final(n.relation(depth)), n.final(n.relation(n.IntN(depth+1)))
	r := over(traits{updates: true, revises: true}, a, b)
	r.size = min(r.size, fewChanges)
	columns := fmt.Sprintf("1 AS id, e.k, e.name, %s AS amount, FLOOR(e.t TO MONTH) AS t", n.pick("e.amount", "2"))
	r.text = fmt.Sprintf("SELECT %s FROM %s e%s %s SELECT %[1]s FROM %[5]s e WHERE %s",
		columns, n.source(&r, a), n.where(), n.pick("INTERSECT", "EXCEPT"), n.source(&r, b), n.condition())
	return r
}

func (n *nester) semiJoin(depth int) relation {
	a, b := n.final(n.relation(depth)), n.final(n.relation(n.IntN(depth+1)))
	r := over(traits{revises: true}, a, b)
	from, inner := n.source(&r, a)+" e", n.source(&r, b)+" o WHERE "+strings.ReplaceAll(n.condition(), "e.", "o.")
	exists := fmt.Sprintf("EXISTS (SELECT * FROM %s%s)", inner,
		n.pick(" AND o.k = e.k", " AND e.name = o.name AND o.k = e.k", " AND o.k = e.k + 1", " AND o.amount = e.amount", ""))
	in := fmt.Sprintf(n.pick("e.k IN (SELECT o.k FROM %s)", "e.amount IN (SELECT o.k FROM %s)",
		"e.name IN (SELECT o.name FROM %s AND o.k = e.k)"), inner)
	columns, where := allColumns, n.pick(exists, in)
	r.updates = true
	switch n.IntN(5) {
	case 0:
		where = "NOT " + exists
	case 1:
		where += " OR e.k = 2"
	case 2:
		columns, where = strings.Replace(columns, "e.id", "CASE WHEN "+exists+" THEN 1 ELSE 0 END AS id", 1), n.condition()
	default:
		r.updates, where = a.updates || b.updates, n.pick("", n.condition()+" AND ")+where
	}
	r.text = fmt.Sprintf("SELECT %s FROM %s WHERE %s", columns, from, where)
	return r
}
