package continuous

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// planExpiry gives the time to live to the steps whose state would stay for ever. A lookup keeps its table.
func (p *Timing) planExpiry() {
	ttl := p.Settings.StateTTL
	if ttl == 0 {
		return
	}
	ttl = max(ttl, time.Millisecond)
	for _, g := range p.Groups {
		if g.Window == nil {
			g.TTL, p.Expires = ttl, true
		}
	}
	for _, o := range p.Operators {
		if o.Window == nil && !o.KeepsWindows || o.Sequence != nil {
			o.TTL, p.Expires = ttl, true
		}
	}
	for _, s := range p.Sources {
		if p.Expires && s.Time == nil && s.Table.Watermark != nil && s.Table.Read != tables.CurrentRows {
			s.Time = s.DeclaredTime()
		}
	}
}

// checkExpiry follows the planning of all steps.
func (p *Plan) checkExpiry() {
	takesUpdates := func(o *Operator) bool {
		return !o.KeepsWindows && slices.ContainsFunc(o.Sides, func(s *Side) bool { return s.Changes == tree.Retracts })
	}
	i := slices.IndexFunc(p.Operators, takesUpdates)
	if p.Settings.StateTTL == 0 || i < 0 && !p.FollowsTable() {
		return
	}
	remedy := "start with SET '" + plan.TTLSetting + "' = '0';"
	if r, isRank := tree.Below(p.Root).(*tree.Rank); isRank && r.Spelling == tree.RowNumber && p.Operators[i].Node == nil {
		remedy = "select the row's number too, which makes it part of the key; or else " + remedy
	}
	panic(syntax.Errorf(p.Syntax.Span, "the state of this query cannot expire, because it keeps rows or results that change, and a change must find its row").
		Try("%s", remedy))
}

// ClockOf returns the windows at whose ends a step needs to hear of the time, or nil if it needs none.
func ClockOf(window *plan.Window, ttl time.Duration) *plan.Window {
	if window != nil || ttl == 0 {
		return window
	}
	return &plan.Window{Function: syntax.Tumble, Size: time.Second, Slide: time.Second, Zone: time.UTC}
}

// ExpiresRows reports whether an operator is a join with a time to live.
func (o *Operator) ExpiresRows() bool {
	_, isJoin := o.Node.(*tree.Join)
	return isJoin && o.TTL > 0
}

func describeExpiry(ttl time.Duration) string {
	if ttl == 0 {
		return neverExpires
	}
	return "expires after " + syntax.FormatInterval(ttl) + " without a change"
}
