//go:build integration

package sql

// rowNumber orders by all of some columns, so that only equal rows tie.
func (n *nester) rowNumber(partition string, columns ...string) text {
	var order []text
	for _, i := range n.Perm(len(columns)) {
		order = append(order, n.choose(columns[i]+"{| DESC| NULLS LAST| DESC NULLS FIRST}"))
	}
	return format("ROW_NUMBER() OVER (%sORDER BY %s)", n.choose(partition), joined(", ", order))
}

func (n *nester) limit() text { return n.choose("{= 1|= 1|<= 3|< 3|= 2|> 2|BETWEEN 2 AND 4|<= 20}") }

func (n *nester) rank(depth int) text {
	number := n.rowNumber("{|PARTITION BY e.k |PARTITION BY e.s, e.k % 2 |PARTITION BY HOUR(e.t) }", "e.i", "e.k", "e.s", "e.amount", "e.t")
	from := format("%s e%s", n.source(depth), n.where())
	switch n.IntN(4) {
	case 0:
		return format("SELECT %s AS i, e.k, e.s, e.amount, e.t FROM %s", number, from)
	case 1:
		return format("SELECT %s FROM %s QUALIFY %s %s", n.choose("{*|DISTINCT 1 AS i, e.k, e.s, e.amount, e.t}"), from, number, n.limit())
	}
	return format("SELECT %s AS i, k, s, amount, t FROM (SELECT *, %s AS place FROM %s) e WHERE place %s%s",
		n.choose("{i|place}"), number, from, n.limit(), n.choose("{|| AND e.k > 2| OR e.k = 1}"))
}

// rankOfGroups numbers them in the SELECT that makes them.
func (n *nester) rankOfGroups(depth int) text {
	number := n.rowNumber("{|PARTITION BY e.s |PARTITION BY COUNT(*) }", "SUM(e.amount)", "e.k", "e.s")
	return format("SELECT %s AS i, e.k, e.s, SUM(e.amount) AS amount, MAX(e.t) AS t FROM %s e%s GROUP BY e.k, e.s%s QUALIFY %s %s",
		pick(n.dice, number, same("COUNT(*)")), n.source(depth), n.where(), n.having(), number, n.limit())
}
