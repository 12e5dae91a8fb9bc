package continuous

// Totals over a stream can be older than its retention, and then exist only in the state. So if a replacement changes only what follows
// the last grouping, the query keeps its state, and the output is filled again from that. The grouping may also gain an aggregate whose
// FILTER excludes all records so far.

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// A new aggregate must start at least leastNotice from now, since the stored query goes on until it has been replaced.
const leastNotice, usualNotice = time.Minute, 15 * time.Minute

// CanRefill reports whether each row of the output follows from one entry of the last step's store.
func (p *Plan) CanRefill() bool {
	g := p.LastGroup()
	return p.Version.Has(planversion.Batches) && g != nil && p.Changes == tree.Upserts && p.Output.IsUpdating && g.Window == nil && !p.Expires &&
		!slices.ContainsFunc(g.Aggregates, func(a *expr.Expr) bool { return g.StoresValuesApart(a) && a.Collects() })
}

// IsRefilled reports whether a query's output has ever got its rows from the state.
func IsRefilled(config map[string]string) bool { return config[refilledOption] != "" }

// stateFitsRefill reports whether the stored query's state has all that the new results need.
func (c *Completion) stateFitsRefill(ctx context.Context) (bool, error) {
	p, added := c.plan, c.addedAggregates()
	if !p.CanRefill() || !c.earlier.CanRefill() || !c.hasOffsets {
		return false, nil
	}
	g := p.LastGroup()
	g.Layout.isReadable = make([]bool, len(g.Aggregates))
	for _, i := range added {
		start, hasStart := p.startOf(g.Aggregates[i])
		if !hasStart || time.Until(start) < leastNotice {
			return false, nil
		}
		if isReached, err := c.hasRecordsFrom(ctx, start); err != nil || isReached {
			return false, err
		}
	}
	for i, column := range g.Layout.Columns {
		g.Layout.isReadable[i] = slices.Contains(added, i) || slices.Contains(c.earlier.LastGroup().Layout.Columns, column)
	}
	return p.differenceOfState(c.earlier) == "" && p.Output.HasTypedKey == c.earlier.Output.HasTypedKey &&
		(!p.Output.HasTypedKey || p.keyShape() == c.earlier.keyShape()), nil
}

// addedAggregates returns the positions of those in the last grouping that the stored query lacks.
func (c *Completion) addedAggregates() (added []int) {
	if !c.plan.CanRefill() || !c.earlier.CanRefill() {
		return nil
	}
	for i, column := range c.plan.LastGroup().Layout.Columns {
		if !slices.Contains(c.earlier.LastGroup().Layout.Columns, column) {
			added = append(added, i)
		}
	}
	return added
}

// startOf returns the time of a condition _timestamp >= TIME in an aggregate's FILTER.
func (p *Plan) startOf(aggregate *expr.Expr) (start time.Time, exists bool) {
	isTimestamp := func(e *expr.Expr) bool {
		return e.Op == expr.Column && slices.ContainsFunc(p.Sources, func(s *plan.Source) bool {
			return slices.ContainsFunc(s.Uses, func(u tables.Use) bool {
				return u.Slot == e.Slot && u.Path[0] == tables.TimestampColumn
			})
		})
	}
	for _, condition := range aggregate.Args[1].Conjuncts() {
		if condition.Op != ">=" && condition.Op != ">" || !isTimestamp(condition.Args[0]) {
			continue
		}
		if bound := condition.Args[1]; !bound.Has(func(e *expr.Expr) bool { return e.Op == expr.Column }) {
			v, err := bound.Eval(&expr.Env{Zone: p.Settings.Zone})
			if err == nil && v.Kind() == value.TimestampLTZ {
				return v.Time(), true
			}
		}
	}
	return start, false
}

func (c *Completion) hasRecordsFrom(ctx context.Context, start time.Time) (bool, error) {
	for _, s := range c.plan.Sources {
		topic, _, err := Ranges(ctx, c.Cluster, s)
		if err != nil {
			return false, err
		}
		ranges, err := c.Cluster.Ranges(ctx, topic, admin.Position{Kind: admin.AtTime, N: start.UnixMilli()}, false)
		if err != nil || browse.Length(ranges) > 0 {
			return true, err
		}
	}
	return false, nil
}

// keepingRemedy says how a replacement could keep the state, and ends with a separator. It is "" if it cannot.
func (c *Completion) keepingRemedy() string {
	added, own, others := c.addedAggregates(), c.plan.Meanings(), c.earlier.Meanings()
	if added == nil || c.Given[ResampleOption] == "" && c.asksForStoredPlan() || fmt.Sprint(own) != fmt.Sprint(others) {
		return ""
	}
	return fmt.Sprintf("to keep the totals, and count the new %s from now on, add FILTER (WHERE _timestamp >= '%s') to it; or ",
		c.plan.LastGroup().Aggregates[added[0]].Op, time.Now().Add(usualNotice).UTC().Truncate(time.Minute).Format(time.RFC3339))
}
