//go:build integration

package sql

// commaJoin has its equalities in WHERE. A third side is compared with either of the others.
func (n *nester) commaJoin(depth int) text {
	n.joins++
	from := format("%s e%s %s o", n.source(depth), n.choose("{,| CROSS JOIN}"), n.source(n.IntN(depth+1)))
	where := n.choose("{e.k = o.k|o.k = e.k AND e.i < o.i|e.amount > 0 AND e.s = o.s|e.t = o.t|e.i = o.k AND o.s <> 'a'}")
	if n.oneIn(3) {
		from, where = from.plus(same(", accounts a")), n.choose("a.k = {e|o}.k AND ").plus(where)
	}
	return format("SELECT %s, e.t FROM %s WHERE %s", n.choose("{e|o}.i, e.k, o.s, {e|o}.amount"), from, where)
}

// using joins two or three sides. With *, it gives the columns their places again afterwards.
func (n *nester) using(depth int) text {
	n.joins++
	const kind = "{JOIN|LEFT JOIN|RIGHT JOIN|FULL JOIN}"
	from := format("(SELECT i, k, s, t AS t1 FROM %s e) e %s (SELECT s, amount, k, t AS t2 FROM %s o) o USING %s",
		n.source(depth), n.choose(kind), n.source(n.IntN(depth+1)), n.choose("{(k, s)|(s, k)}"))
	time := "COALESCE(t1, t2)"
	if n.oneIn(3) {
		from, time = from.plus(n.choose(" "+kind+" (SELECT k, made AS t3 FROM accounts) a USING (k)")), "COALESCE(t1, t2, t3)"
	}
	if n.oneIn(2) {
		return format("SELECT i, k, s, amount, %s AS t FROM (SELECT * FROM %s) e%s", time, from, n.choose("{|| WHERE k > 2}"))
	}
	return format("SELECT i, %s, amount, %s AS t FROM %s%s", n.choose("{|e.|o.}k, {|e.|o.}s"), time, from, n.choose("{|| WHERE o.k > 2}"))
}
