package continuous

// A grouping without a window or a TTL can take any row back, so under it a stream and a table revise each other. A regular join would
// keep each record of the stream for ever. So the stream is aggregated first, by all that the later operators need of it:
//
//	events JOIN customers ON customer GROUP BY region: SUM(amount), COUNT(DISTINCT name)
//	(events GROUP BY customer: COUNT(*), SUM(amount)) JOIN customers ON customer GROUP BY region
//
// An aggregate of the stream alone merges the partial results. Any other takes its input once for each record that a row stands for.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// planRevisions precedes the planning of the operators.
func (p *Dataflow) planRevisions() {
	emit := p.Syntax.Emit
	if !p.Version.Has(planversion.RevisedStreams) || p.Settings.StateTTL > 0 || p.Clock != nil || emit != nil && emit.IsFirst {
		return
	}
	tree.Walk(p.Root, func(n tree.Node) {
		if a, isGroup := n.(*tree.Aggregate); isGroup && !mayHaveWindow(a) {
			p.markRevised(a.Input())
			p.aggregateFirst(a)
		}
	})
}

func has[N tree.Node](root tree.Node, holds func(N) bool) (isFound bool) {
	tree.Walk(root, func(n tree.Node) {
		typed, isOfType := n.(N)
		isFound = isFound || isOfType && holds(typed)
	})
	return isFound
}

func mayHaveWindow(a *tree.Aggregate) bool {
	isTime := func(key *expr.Expr) bool { return key.Type.Kind.IsTime() }
	return slices.ContainsFunc(a.Keys, isTime) && has(a, func(*tree.Window) bool { return true })
}

func hasTable(n tree.Node) bool {
	return has(n, func(scan *tree.Scan) bool { return scan.Source.Table.Read == tables.CurrentRows })
}

// mayRevise reports whether a join can take rows that change without becoming another kind than a regular one.
func mayRevise(n *tree.Join) bool {
	return n.Source.Syntax.AsOf == nil && (n.Interval == nil || hasTable(n.Inputs[1]))
}

func (p *Dataflow) markRevised(n tree.Node) {
	p.revised[n] = true
	switch n := n.(type) {
	case *tree.Filter, *tree.Project, *tree.Union, *tree.Unnest:
	case *tree.Join:
		if !mayRevise(n) {
			return
		}
	default:
		return
	}
	for _, input := range n.Base().Inputs {
		p.markRevised(input)
	}
}

// streamPath leads from a grouping through joins with tables to their only stream.
type streamPath struct {
	between   []*tree.Node // the places of the filters, projections and joins, from the top
	stream    *tree.Node
	mayBeNull bool // an outer join can give a row without one of the stream
	hasJoin   bool
}

// findStream returns false if a grouping's input has another shape.
func findStream(a *tree.Aggregate) (path streamPath, isFound bool) {
	for at := &a.Base().Inputs[0]; ; {
		if !hasTable(*at) {
			path.stream = at
			return path, path.hasJoin && isPlainStream(*at)
		}
		path.between = append(path.between, at)
		switch n := (*at).(type) {
		case *tree.Filter:
			at = &n.Inputs[0]
		case *tree.Project:
			if at = &n.Inputs[0]; path.mayBeNull { // its columns would be NULL, but not the expressions that they stand for
				return path, false
			}
		case *tree.Join:
			side := slices.IndexFunc(n.Inputs, hasStream)
			if !mayRevise(n) || n.Interval != nil || side < 0 || side == 0 && hasStream(n.Inputs[1]) {
				return path, false
			}
			path.hasJoin, path.mayBeNull = true, path.mayBeNull || []bool{n.IsRight, n.IsLeft}[side]
			at = &n.Inputs[side]
		default:
			return path, false
		}
	}
}

func hasStream(n tree.Node) bool {
	return has(n, func(scan *tree.Scan) bool { return scan.Source.Table.Read != tables.CurrentRows })
}

func isPlainStream(n tree.Node) bool {
	return !has(n, func(n tree.Node) bool {
		switch n.(type) {
		case *tree.Scan, *tree.Filter, *tree.Project, *tree.Union, *tree.Unnest:
			return false
		}
		return true
	})
}

// partialGrouping is the grouping of a stream, while the later operators are changed to read it.
type partialGrouping struct {
	*plan.Statement
	streamPath
	node *tree.Aggregate
	// isGuarded means that a condition on both the stream and a table may keep an expression from failing.
	isGuarded bool
}

// aggregateFirst leaves a grouping as it is if its order of rows matters, since it then needs each record.
func (p *Dataflow) aggregateFirst(a *tree.Aggregate) {
	path, isFound := findStream(a)
	if !isFound || slices.ContainsFunc(a.Aggregates, (*expr.Expr).HasOrder) || !inlineProjections(a, &path) {
		return
	}
	g := &partialGrouping{Statement: p.Statement, streamPath: path}
	g.node = &tree.Aggregate{Grouping: &plan.Grouping{}, Query: a.Query, IsPartial: true}
	g.node.Base().Inputs = []tree.Node{*path.stream}
	for _, at := range slices.Backward(path.between) {
		switch n := (*at).(type) {
		case *tree.Filter:
			g.rewriteFilter(n)
		case *tree.Join:
			g.rewriteJoin(n)
		}
	}
	a.Keys, a.Aggregates, a.Shares = g.readAll(a.Keys), slices.Clone(a.Aggregates), map[int]tree.Share{}
	for i, slot := range a.AggregateSlots {
		var share tree.Share
		if a.Aggregates[i], share = g.merge(a.Aggregates[i]); share.Count != nil {
			a.Shares[slot] = share
		}
	}
	*path.stream = g.node
}

// inlineProjections lets the operators on a path compute the columns of its projections themselves. It reports false, and changes
// nothing, if an expression would be too large.
func inlineProjections(a *tree.Aggregate, path *streamPath) bool {
	places := placesOf(a.Keys, a.Aggregates)
	var inlined []*expr.Expr
	for _, at := range path.between {
		switch n := (*at).(type) {
		case *tree.Filter:
			places = append(places, &n.Condition)
		case *tree.Join:
			places = append(append(places, placesOf(n.Left, n.Right)...), &n.Residual)
		}
		for _, place := range places[len(inlined):] {
			inlined = append(inlined, *place)
		}
		project, isProject := (*at).(*tree.Project)
		for i := 0; isProject && i < len(inlined); i++ {
			if inlined[i] == nil {
				continue
			} else if inlined[i] = substituted(inlined[i], project.Columns); inlined[i] == nil {
				return false
			}
		}
	}
	for i, place := range places {
		*place = inlined[i]
	}
	for _, at := range path.between {
		if project, isProject := (*at).(*tree.Project); isProject {
			project.Columns = nil
		}
	}
	return true
}

func placesOf(lists ...[]*expr.Expr) (places []**expr.Expr) {
	for _, list := range lists {
		for i := range list {
			places = append(places, &list[i])
		}
	}
	return places
}

// isOfStream reports whether the stream's row alone decides an expression that is no constant.
func (g *partialGrouping) isOfStream(e *expr.Expr) bool {
	isColumn := func(part *expr.Expr) bool { return part.Op == expr.Column }
	return e.Has(isColumn) && tree.Provides(*g.stream, e) && (!g.mayBeNull || isColumn(e))
}

// mayCompute reports whether the partial grouping may compute a whole expression of a later operator.
func (g *partialGrouping) mayCompute(e *expr.Expr) bool {
	return g.isOfStream(e) && (!g.isGuarded || !e.CanFail())
}

// read returns an expression on the partial results. A part that can fail stays where it is, since the rest may guard it.
func (g *partialGrouping) read(e *expr.Expr) *expr.Expr {
	if e == nil {
		return nil
	} else if g.mayCompute(e) {
		return g.key(e)
	}
	return e.Rewrite(func(part *expr.Expr) *expr.Expr {
		if !part.IsAggregate() && g.isOfStream(part) && !part.CanFail() {
			return g.key(part)
		}
		return nil
	})
}

func (g *partialGrouping) readAll(all []*expr.Expr) (read []*expr.Expr) {
	for _, e := range all {
		read = append(read, g.read(e))
	}
	return read
}

func (g *partialGrouping) key(e *expr.Expr) *expr.Expr {
	return g.column(e, &g.node.Keys, &g.node.KeySlots)
}

func (g *partialGrouping) aggregate(e *expr.Expr) *expr.Expr {
	return g.column(e, &g.node.Aggregates, &g.node.AggregateSlots)
}

// column adds an expression to a list of the partial grouping, unless it is there.
func (g *partialGrouping) column(e *expr.Expr, list *[]*expr.Expr, slots *[]int) *expr.Expr {
	i := slices.IndexFunc(*list, e.Equal)
	if i < 0 {
		i, *list, *slots = len(*list), append(*list, e), append(*slots, g.NewColumn(e.String(), e.Type, e.At, e).Slot)
	}
	return expr.NewColumn(e.String(), (*slots)[i], e.Type, e.At)
}

// rewriteFilter moves the conditions on the stream before the partial grouping.
func (g *partialGrouping) rewriteFilter(n *tree.Filter) {
	var rest *expr.Expr
	for _, condition := range n.Condition.Conjuncts() {
		if g.mayBeNull || !g.mayCompute(condition) {
			rest = expr.And(rest, g.guard(condition))
			continue
		}
		filter := &tree.Filter{Condition: condition}
		filter.Inputs, g.node.Base().Inputs = g.node.Base().Inputs, []tree.Node{filter}
	}
	if n.Condition = rest; rest == nil {
		n.Condition = expr.NewConstant(value.NewBoolean(true), value.Of(value.Boolean))
	}
}

func (g *partialGrouping) rewriteJoin(n *tree.Join) {
	n.Left, n.Right = g.readAll(n.Left), g.readAll(n.Right)
	var rest *expr.Expr
	for _, condition := range n.Residual.Conjuncts() {
		rest = expr.And(rest, g.guard(condition))
	}
	n.Residual = rest
}

// guard is like read, for a condition that stays behind the partial grouping.
func (g *partialGrouping) guard(condition *expr.Expr) *expr.Expr {
	read := g.read(condition)
	g.isGuarded = g.isGuarded || condition.Has(g.isOfStream)
	return read
}

// merge returns an aggregate of the partial results.
func (g *partialGrouping) merge(a *expr.Expr) (*expr.Expr, tree.Share) {
	always := expr.NewConstant(value.NewBoolean(true), value.Of(value.Boolean))
	input, filter := a.Args[0], a.Args[1]
	isPlain := slices.Contains([]string{"COUNT", "SUM", "AVG", "MIN", "MAX"}, a.Op) && !a.IsDistinct()
	hasOwnFilter := filter.Op == expr.Constant || !g.mayBeNull && g.mayCompute(filter)
	if !isPlain || !g.mayCompute(input) || !hasOwnFilter && input.CanFail() {
		return a.WithArgs(g.readAll(a.Args)), tree.Share{Count: g.aggregate(expr.NewAggregate("COUNT", always, always))}
	}
	early, late := filter, always
	if !hasOwnFilter {
		early, late = always, g.read(filter)
	}
	partial := func(op string) *expr.Expr { return g.aggregate(expr.NewAggregate(op, input, early)) }
	switch a.Op {
	case "COUNT":
		return a.WithArgs([]*expr.Expr{partial("COUNT"), late}), tree.Share{Count: partial("COUNT")}
	case "AVG":
		return a.WithArgs([]*expr.Expr{partial("SUM"), late}), tree.Share{Count: partial("COUNT"), IsSum: true}
	}
	return a.WithArgs([]*expr.Expr{partial(a.Op), late}), tree.Share{}
}

// appendExactly appends the keys of a partial grouping. Later expressions can tell 1.0 from 1, and any type can be such a key.
func appendExactly(b []byte, keys []*expr.Expr, env *expr.Env) ([]byte, error) {
	for _, key := range keys {
		v, err := key.Eval(env)
		if err != nil {
			return b, err
		}
		b = value.Append(b, v)
	}
	return b, nil
}

func setExactly(row []value.Value, slots []int, key []byte) (err error) {
	for i := 0; i < len(slots) && err == nil; i++ {
		row[slots[i]], key, err = value.Decode(key)
	}
	return err
}
