package continuous

import (
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// noSlot is that of a bound which is no key of its group.
const noSlot = -1

// Group is a GROUP BY or a DISTINCT.
type Group struct {
	*tree.Aggregate
	Step string

	// By has the keys that choose a group's task: all but the bounds of its own window.
	By      []*expr.Expr
	BySlots []int
	// Window is nil if the groups never expire. A group of the results of other windows has one for each of their times.
	Window     *plan.Window
	OwnsWindow bool
	start, end int // the slots of the bounds

	// Closes means that a window has its first result when its time has passed. Otherwise, each change has one.
	Closes bool
	// Corrects means that its windows take records for as long as the output has their rows.
	Corrects bool
	// EmitsEachRow means that no two rows may change a group together, because EMIT FIRST looks for the first result.
	EmitsEachRow bool
	// IsInPlace means that an earlier group has brought the rows of each of these groups to one task already.
	IsInPlace bool
	// ReadsTopics means that its time is that of records, and not only that of other windows.
	ReadsTopics bool
	Lateness    time.Duration
	TTL         time.Duration // after which a group without a window expires, or 0
	Layout      *Layout       // of its aggregates

	isCumulated bool // a window's start does not say which one it is
}

// GroupOf returns nil unless a node is an aggregate.
func (p *Dataflow) GroupOf(n tree.Node) *Group {
	if i := slices.IndexFunc(p.Groups, func(g *Group) bool { return g.Aggregate == n }); i >= 0 {
		return p.Groups[i]
	}
	return nil
}

// IsSliced reports whether a group finds the bounds of a window itself, so that its rows need not be repeated.
func (p *Dataflow) IsSliced(w *tree.Window) bool {
	return slices.ContainsFunc(p.Groups, func(g *Group) bool { return g.Window == w.Window })
}

func (p *Dataflow) planGroup(a *tree.Aggregate) tree.Changes {
	g := &Group{Aggregate: a, Step: GroupStep, start: noSlot, end: noSlot}
	if p.Version.Has(planversion.Batches) {
		g.Step += "-" + strconv.Itoa(len(p.Groups)+1)
	}
	if !a.IsPartial && !p.takeWindow(g) {
		p.inheritWindow(g)
	}
	for i, key := range a.Keys {
		if !g.OwnsWindow || !g.Window.IsBound(key) {
			g.By, g.BySlots = append(g.By, key), append(g.BySlots, a.KeySlots[i])
		}
	}
	g.Closes = g.Window != nil && a.Query.Syntax.Emit == nil
	limit := rewritingLimit
	if g.Closes && !g.Window.IsSession() {
		limit = closingLimit
	}
	limitValues(a.Aggregates, limit)
	if earlier := p.GroupOf(tree.Below(a.Input())); earlier != nil && !g.Window.IsSession() && !a.IsPartial {
		g.IsInPlace = !slices.ContainsFunc(earlier.BySlots, func(slot int) bool { return !hasColumn(g.By, slot) })
	}
	p.Groups = append(p.Groups, g)
	if !g.Corrects && (g.Closes || len(a.Aggregates) == 0 && !g.Window.IsSession()) {
		return tree.Appends
	}
	return tree.Upserts
}

func hasColumn(all []*expr.Expr, slot int) bool {
	return slices.ContainsFunc(all, func(e *expr.Expr) bool { return e.Op == expr.Column && e.Slot == slot })
}

// takeWindow looks for a window whose bounds are keys of the group.
func (p *Dataflow) takeWindow(g *Group) bool {
	node, between := p.windowBefore(g.Input())
	if node == nil {
		return false
	}
	w := node.Window
	for i, key := range g.Keys {
		switch {
		case key.Equal(w.Start):
			g.start = g.KeySlots[i]
		case key.Equal(w.End):
			g.end = g.KeySlots[i]
		default:
			between = append(between, key)
		}
	}
	g.isCumulated = w.Function == syntax.Cumulate
	switch isGrouped := g.end != noSlot || g.start != noSlot && !g.isCumulated; {
	case !isGrouped && w == g.Query.Window && !g.IsDistinct:
		panic(syntax.Errorf(w.Start.At, "the query does not group by its window").Try("add window_start and window_end to GROUP BY"))
	case !isGrouped:
		g.start = noSlot
		return false
	}
	for _, e := range slices.Concat(between, g.Aggregates) {
		if w.IsUsedBy(e) {
			panic(syntax.Errorf(e.At, "a continuous query knows a window's bounds only after GROUP BY").Try("use them in the SELECT or in HAVING"))
		}
	}
	g.Window, g.OwnsWindow = w, true
	g.ReadsTopics = p.useTime(node.Input(), w.Time, timeUse{window: w, canBeLate: true, takesResults: !w.IsSession()})
	if w.IsSession() {
		requireWatermarks(p.withoutWatermark(node.Input(), w.Time), w.Start.At, "a session", waitingLateness)
	}
	g.Corrects = p.corrects(node.Input(), w)
	return true
}

// windowBefore returns the window that a node's rows have, or nil, and the expressions that come after that.
func (p *Dataflow) windowBefore(n tree.Node) (_ *tree.Window, between []*expr.Expr) {
	for {
		switch n := n.(type) {
		case *tree.Window:
			return n, between
		case *tree.Filter:
			between = append(between, n.Condition)
		case *tree.Project:
			for _, c := range n.Columns {
				between = append(between, c.Expr)
			}
		case *tree.Unnest:
			between = append(between, n.Of, n.On)
		case *tree.Join:
			if p.OperatorOf(n) != nil {
				return nil, nil
			}
			between = append(append(between, n.Left...), n.Residual, n.AsOf)
			if n.Interval != nil {
				between = append(between, n.Interval.Left)
			}
		default:
			return nil, nil
		}
		n = n.Base().Input()
	}
}

// inheritWindow looks for keys that are the bounds of closed windows. All results of such a window have one time.
func (p *Dataflow) inheritWindow(g *Group) {
	for i, key := range g.Keys {
		origins := p.origins(g.Input(), key)
		isBound := func(slotOf func(*Group) int) bool {
			return !slices.ContainsFunc(origins, func(o origin) bool {
				earlier := p.closedBy(o)
				return earlier == nil || o.expr.Op != expr.Column || o.expr.Slot != slotOf(earlier)
			})
		}
		if isBound(func(earlier *Group) int { return earlier.end }) {
			g.end = g.KeySlots[i]
		} else if len(origins) == 1 && isBound(func(earlier *Group) int { return earlier.start }) {
			g.start, g.isCumulated = g.KeySlots[i], p.closedBy(origins[0]).isCumulated
		}
	}
	if g.end != noSlot || g.start != noSlot && !g.isCumulated {
		g.Window = everyMillisecond()
	}
}

// everyMillisecond returns the windows of a step whose rows bring their own bounds.
func everyMillisecond() *plan.Window {
	return &plan.Window{Function: syntax.Tumble, Size: time.Millisecond, Slide: time.Millisecond, Zone: time.UTC}
}

// closedBy returns the group of an origin if its results have the last millisecond of their windows as their time, or else nil.
func (p *Dataflow) closedBy(o origin) *Group {
	if g := p.GroupOf(o.node); g != nil && g.Closes && !g.Corrects && !g.Window.IsSession() {
		return g
	}
	return nil
}

// AppendKey appends what identifies a row's group within its window. That is never empty, and never the start of another group's.
func (g *Group) AppendKey(b []byte, env *expr.Env) ([]byte, error) {
	if g.By == nil {
		return append(b, 0), nil
	}
	if g.IsPartial {
		return appendExactly(b, g.By, env)
	}
	b, _, err := plan.AppendKey(b, g.By, env)
	return b, err
}

// setKey is the inverse of AppendKey.
func (g *Group) setKey(row []value.Value, key []byte) error {
	switch {
	case g.By == nil:
		return nil
	case g.IsPartial:
		return setExactly(row, g.BySlots, key)
	}
	return plan.SetKey(row, g.By, g.BySlots, key)
}

// SetRow puts a group's keys, bounds and results into their slots.
func (g *Group) SetRow(row []value.Value, key []byte, bounds plan.Bounds, states []expr.State) error {
	if len(states) != len(g.Aggregates) {
		return value.ErrCorrupt
	}
	if err := g.setKey(row, key); err != nil {
		return err
	}
	if g.OwnsWindow && g.start != noSlot {
		row[g.start] = g.Window.Bound(bounds.Start)
	}
	if g.OwnsWindow && g.end != noSlot {
		row[g.end] = g.Window.Bound(bounds.End)
	}
	return g.SetResults(row, states)
}

// IsBound reports whether a slot has a bound of the group's window.
func (g *Group) IsBound(slot int) bool { return slot == g.start || slot == g.end }

// BeginsWithRow reports whether an aggregate has its result before its first input. With a TTL, a missing group may have expired instead.
func (p *Plan) BeginsWithRow(a *tree.Aggregate) bool {
	return a.Keys == nil && !a.IsDistinct && !p.Expires && p.Silence == 0 && p.Version.Has(planversion.EmptyTotals)
}
