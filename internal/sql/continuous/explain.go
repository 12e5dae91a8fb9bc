package continuous

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

const (
	neverExpires = "never expires"
	whileKept    = "for as long as the output keeps its window, unless you declare a WATERMARK"
	showsSize    = "DESCRIBE QUERY shows the size of the state"
)

func step(name, format string, args ...any) tree.Step {
	return tree.Step{Name: name, Detail: fmt.Sprintf(format, args...)}
}

// Steps returns the lines of EXPLAIN.
func (p *Plan) Steps() []tree.Step {
	steps := tree.Steps(p.Query, p.Root, p.stepsOf)
	if p.WaitsForTime() && p.Settings.IdleTimeout > 0 && !p.FollowsClock() {
		steps = append(steps, step("time", "advances with the clock after %v without records", p.Settings.IdleTimeout.Round(time.Millisecond)))
	}
	if p.Silence > 0 {
		steps = append(steps, step("emit", "the first result for %s in %s", expr.Join(p.Per), syntax.FormatInterval(p.Silence)),
			step("state", "%s: the times of each key's results, until they are too old to matter", SilenceStep))
	}
	if p.FollowsTable() {
		steps = append(steps, step("state", "%s: a mark for each key of %s, which %s", RowsStep, p.Sources[0].Table.Name, neverExpires))
	}
	if p.Ordering() != nil {
		steps = append(steps, step("state", "%s: the row of each key of the results, which %s", RowsStep, neverExpires))
	}
	manner := map[bool]string{false: "appends to", true: "updates"}[p.Output.IsUpdating]
	return append(steps, step("write", "%s %s, keyed by %s", manner, p.Output.Topic, p.Output.KeyText()))
}

// stepsOf returns what a continuous query adds to an operator.
func (p *Plan) stepsOf(n tree.Node) (steps []tree.Step) {
	if scan, isScan := n.(*tree.Scan); isScan && (scan.Source.Table.SkipsSnapshots() || scan.Source.Table.NeedsKeyChecker()) {
		steps = append(steps, step("state", "%s: the key of each row, until it is deleted", p.InsertsStep(scan.Source.Table)))
	}
	return append(steps, p.operatorSteps(n)...)
}

func (p *Plan) operatorSteps(n tree.Node) []tree.Step {
	if o := p.OperatorOf(n); o != nil {
		return []tree.Step{step("state", "%s: %s", o.Step, o.describeState())}
	}
	switch n := n.(type) {
	case *tree.Scan:
		if slices.Contains(p.corrected, n.Source) {
			return []tree.Step{step("time", "%s; a late record corrects its windows", n.Source.Time)}
		} else if p.CanBeLate(n.Source) && !p.FollowsClock() {
			return []tree.Step{step("time", "%s, up to %s late", n.Source.Time, syntax.FormatInterval(p.Lateness))}
		}
	case *tree.Join:
		if l := p.LookupOf(n); l != nil {
			name := LookupStep(slices.Index(p.Lookups, l))
			return append(slices.Concat(p.cacheOf(l), p.waitOf(l)), step("state", "%s: each row of %s, which %s", name, l.Source.Table.Name, neverExpires))
		}
		return []tree.Step{step("state", "%s: the rows of both sides, until their interval has passed", JoinStep)}
	case *tree.Aggregate:
		g := p.GroupOf(n)
		return []tree.Step{step("state", "%s: %s", g.Step, g.describeState())}
	}
	return nil
}

// cacheOf returns the step in which a lookup joins records without a repartition, if it has one.
func (p *Plan) cacheOf(l *Lookup) []tree.Step {
	if l != p.CachedLookup() {
		return nil
	}
	return []tree.Step{step("cache", "the rows of %s on each worker, while they are few and the stream is busy", l.Source.Table.Name)}
}

// waitOf returns the step in which the records of a lookup wait, if it has one.
func (p *Plan) waitOf(l *Lookup) []tree.Step {
	switch table := l.Source.Table.Name; {
	case l.Parks:
		return []tree.Step{step("wait", "up to %v for a missing row of %s, unless the join has FOR SYSTEM_TIME AS OF PROCTIME()", MissWait, table)}
	case l.IsTemporal() && p.Version.Has(planversion.WaitingLookups) && !p.Settings.IgnoresUpstream:
		return []tree.Step{step("wait", "for the versions that a source or a query has yet to write to %s", table)}
	}
	return nil
}

func (g *Group) describeState() string {
	text := "each group"
	if slices.ContainsFunc(g.Aggregates, (*expr.Expr).IsDistinct) {
		text += " with its distinct values"
	}
	switch {
	case g.Window == nil:
		text += ", which " + describeExpiry(g.TTL)
	case g.Corrects:
		text += ", " + whileKept
	default:
		text += ", until its window has closed"
	}
	if g.Changes != tree.Appends {
		return text + "; updates its results"
	}
	return text + "; appends its results"
}

// kept says what an operator has in its store.
func (o *Operator) kept() string {
	if o.Sequence != nil {
		text, _ := keptBySequence(o.Node)
		return text
	}
	switch n := o.Node.(type) {
	case *tree.Scan:
		return "each row of " + n.Source.Table.Name
	case *tree.Join:
		return "all rows of both sides"
	case *tree.Rank:
		if o.Sides[0].Changes == tree.Retracts {
			return "all rows"
		}
		return "the first rows of each partition"
	case *tree.Aggregate:
		if slices.ContainsFunc(n.Aggregates, (*expr.Expr).KeepsValues) {
			return "each group with its different values"
		}
	}
	return "each group"
}

func (o *Operator) describeState() string {
	text := o.kept() + "; " + describeExpiry(o.TTL)
	switch _, isFreed := keptBySequence(o.Node); {
	case o.ExpiresRows():
		text = o.kept() + "; each row expires after " + syntax.FormatInterval(o.TTL)
	case isFreed:
		text = o.kept() + ", until their time has passed"
	case o.KeepsWindows:
		text = o.kept() + ", " + whileKept
	case o.Window != nil && o.Sequence == nil:
		text = o.kept() + ", until their window has closed"
	}
	if o.Sorts() {
		text += "; each row waits for the watermark"
	}
	if o.Changes == tree.Retracts {
		return text + "; updates its results"
	}
	return text + "; appends its results"
}

// grows reports whether an operator's state has no limit if its input has none. That of a table follows the table's own size.
func (o *Operator) grows() bool {
	if _, isFreed := keptBySequence(o.Node); o.TTL > 0 || isFreed || o.KeepsWindows {
		return false
	} else if o.Sequence != nil {
		return o.Sides[0].Key != nil || slices.ContainsFunc(o.Functions(), isDistinctForEver)
	}
	switch n := o.Node.(type) {
	case *tree.Join:
		return o.Window == nil
	case *tree.Rank:
		return o.Window == nil && (n.PartitionBy != nil || o.Sides[0].Changes == tree.Retracts)
	case *tree.Aggregate:
		return n.Keys != nil || slices.ContainsFunc(n.Aggregates, (*expr.Expr).KeepsValues)
	}
	return false
}

func (p *Plan) growthRemedy(o *Operator) string {
	if o.Sequence == nil || p.Changes == tree.Retracts {
		return showsSize
	}
	return "to let it expire, start with SET '" + plan.TTLSetting + "' = '7 d'; if the query exists, reset it first, and then replace and resume it"
}

func (p *Plan) streamsBefore(o *Operator) (topics []string) {
	aggregated := false
	tree.Walk(cmp.Or(o.Node, p.Root), func(n tree.Node) {
		if a, isGroup := n.(*tree.Aggregate); isGroup && a.IsPartial {
			aggregated = true
		}
		if scan, isScan := n.(*tree.Scan); isScan && tree.IsFinal(scan) && !slices.Contains(topics, scan.Source.Table.Name) {
			topics = append(topics, scan.Source.Table.Name)
		}
	})
	if aggregated { // its only stream
		return nil
	}
	return topics
}

// Cautions returns what the creator of a query should know, although its results are right.
func (p *Plan) Cautions() (all []string) {
	for _, g := range p.Groups {
		switch hasDistinct := slices.ContainsFunc(g.Aggregates, (*expr.Expr).IsDistinct); {
		case g.Window != nil || g.TTL > 0 || g.IsPartial:
		case g.IsDistinct:
			all = append(all, "DISTINCT without a window keeps each row for ever; "+showsSize)
		case hasDistinct:
			all = append(all, "GROUP BY without a window keeps each group and its distinct values for ever; "+showsSize)
		case g.By != nil:
			all = append(all, "GROUP BY without a window keeps each group for ever; "+showsSize)
		}
	}
	for _, o := range p.Operators {
		if streams := p.streamsBefore(o); streams != nil && o.grows() {
			all = append(all, fmt.Sprintf("the step %s grows with %s, because it keeps %s for ever; %s",
				o.Step, strings.Join(streams, " and "), o.kept(), p.growthRemedy(o)))
		}
	}
	return append(slices.Compact(all), p.keyIndexCautions()...)
}
