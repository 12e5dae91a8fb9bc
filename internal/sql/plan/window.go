package plan

// Windows follow the clocks of the session's zone. Those that advance by more than an hour have their bounds where the clocks show a
// multiple of that step, so a day can have 23 or 25 hours. Shorter ones have a fixed length, and an hour that the clocks repeat has
// its own windows.

import (
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	windowStart = "window_start"
	windowEnd   = "window_end"
	windowTime  = "window_time"
	// maxWindows limits the windows of one record.
	maxWindows = 1000
	// maxSteps lets CUMULATE have one for each minute of a day.
	maxSteps = 1440
)

// Window puts each row of a source into windows of time.
type Window struct {
	Function    string
	Time        *expr.Expr
	Size, Slide time.Duration // a session has its gap in both
	PartitionBy []*expr.Expr
	Start, End  *expr.Expr     // the columns
	Zone        *time.Location // UTC for a time without a zone

	steps, periods *Window // of CUMULATE: the tumbling windows of its slide, and of its size
}

// Bounds are those of a window, in milliseconds since 1970. The end is not part of it.
type Bounds struct{ Start, End int64 }

func (b *binder) bindWindow(s *Source, written *syntax.Window) {
	w := &Window{Function: written.Function, Size: written.Size, Slide: written.Slide, Zone: b.Settings.Zone}
	limit := time.Duration(maxWindows)
	if w.Function == syntax.Cumulate {
		limit = maxSteps
	}
	switch {
	case w.Size%w.Slide != 0:
		panic(syntax.Errorf(written.Span, "the size of a window must be a multiple of its slide").Try("write the slide first, and then the size"))
	case w.Size/w.Slide > limit:
		panic(syntax.Errorf(written.Span, "each record would be in %d windows, and the limit is %d", w.Size/w.Slide, limit).
			Try("use a longer slide"))
	}
	w.Time = expr.RequireTimestamp(b.within(s, written.Time), "a window")
	if w.Time.Type.Kind == value.Timestamp {
		w.Zone = time.UTC
	}
	if w.Function == syntax.Cumulate {
		w.steps, w.periods = &Window{Size: w.Slide, Slide: w.Slide, Zone: w.Zone}, &Window{Size: w.Size, Slide: w.Size, Zone: w.Zone}
	}
	for _, column := range written.PartitionBy {
		w.PartitionBy = append(w.PartitionBy, b.within(s, column))
	}
	w.Start = b.place(s, expr.NewColumn(windowStart, -1, w.Time.Type, written.Span))
	w.End = b.place(s, expr.NewColumn(windowEnd, -1, w.Time.Type, written.Span))
	s.Slots = s.Slots[:len(s.Slots)-2] // the bounds are no part of the table's rows
	s.Time, b.Window = w.Time, w
}

// windowColumn returns nil unless the name is that of a bound of the source's window.
func (b *binder) windowColumn(s *Source, name syntax.Name) *expr.Expr {
	switch {
	case b.Window == nil || s != b.From[0] || s.Syntax.Window.IsInGroupBy:
	case strings.EqualFold(name.Text, windowStart):
		return b.Window.Start
	case strings.EqualFold(name.Text, windowEnd):
		return b.Window.End
	case strings.EqualFold(name.Text, windowTime) && b.Version.Has(planversion.WindowTime) && (s.IsDerived() || s.Table.Find(name) == nil):
		return b.windowTime(placed(b.Window.End, name.Span))
	}
	return nil
}

// IsSession reports whether the window, which may be nil, is a session.
func (w *Window) IsSession() bool { return w != nil && w.Function == syntax.Session }

// IsBound reports whether an expression on the sources' row is window_start or window_end.
func (w *Window) IsBound(e *expr.Expr) bool { return w != nil && (e.Equal(w.Start) || e.Equal(w.End)) }

// IsUsedBy reports whether an expression on the sources' row, which may be nil, depends on the window.
func (w *Window) IsUsedBy(e *expr.Expr) bool { return e.Has(w.IsBound) }

// checkSession requires a grouping by exactly the session, whose bounds are known only when its rows have been aggregated.
func (b *binder) checkSession(g *Grouping) {
	w := b.Window
	if !w.IsSession() {
		return
	}
	wanted := append(slices.Clone(w.PartitionBy), w.Start, w.End)
	if g == nil || !SameExpressions(g.Keys, wanted) {
		panic(syntax.Errorf(w.Start.At, "a query of sessions must group by the session's PARTITION BY and its bounds").
			Try("write GROUP BY %s, or change PARTITION BY", expr.Join(wanted)))
	}
	early := append([]*expr.Expr{b.Where}, g.Aggregates...)
	for _, s := range b.From[1:] {
		early = append(append(early, s.Join.Residual, s.Join.AsOf), s.Join.Left...)
		if s.Join.Interval != nil {
			early = append(early, s.Join.Interval.Left)
		}
	}
	for _, e := range early {
		if w.IsUsedBy(e) {
			panic(syntax.Errorf(e.At, "a session's bounds are known only after GROUP BY").Try("use them in the SELECT or in HAVING"))
		}
	}
}

// SameExpressions reports whether two lists have the same expressions, in any order.
func SameExpressions(a, b []*expr.Expr) bool {
	lacks := func(list []*expr.Expr) func(*expr.Expr) bool {
		return func(e *expr.Expr) bool { return !slices.ContainsFunc(list, e.Equal) }
	}
	return !slices.ContainsFunc(a, lacks(b)) && !slices.ContainsFunc(b, lacks(a))
}

// Set puts a window's bounds into a row.
func (w *Window) Set(row []value.Value, bounds Bounds) {
	row[w.Start.Slot], row[w.End.Slot] = w.Bound(bounds.Start), w.Bound(bounds.End)
}

// Bound returns the value of window_start or window_end.
func (w *Window) Bound(ms int64) value.Value {
	return value.NewTime(w.Time.Type.Kind, time.UnixMilli(ms))
}

// FollowsClocks reports whether tumbling or hopping windows can differ in length.
func (w *Window) FollowsClocks() bool { return w.Zone != time.UTC && w.Slide > time.Hour }

// Append appends the windows of a time, the earliest first. They must not be sessions.
func (w *Window) Append(all []Bounds, ms int64) []Bounds {
	if w.Function == syntax.Cumulate {
		return w.appendCumulating(all, ms)
	}
	slide, count := w.Slide.Milliseconds(), int64(w.Size/w.Slide)
	latest, moment := w.latestStart(ms)
	for start := latest - (count-1)*slide; start <= latest; start += slide {
		all = append(all, Bounds{moment(start), moment(start + count*slide)})
	}
	return all
}

// latestStart returns the start of the latest window of a time, as the clocks show it. moment converts such readings near that time.
func (w *Window) latestStart(ms int64) (latest int64, moment func(wall int64) int64) {
	slide := w.Slide.Milliseconds()
	var offset int64
	if w.Zone != time.UTC && (w.FollowsClocks() || time.Hour%w.Slide == 0) {
		offset = value.Offset(time.UnixMilli(ms), w.Zone).Milliseconds()
	}
	latest = ms + offset - value.FloorMod(ms+offset, slide)
	if !w.FollowsClocks() {
		return latest - offset, func(at int64) int64 { return at }
	}
	moment = func(wall int64) int64 {
		t, _ := value.Moment(time.UnixMilli(wall).UTC(), w.Zone)
		return t.UnixMilli()
	}
	if moment(latest) > ms {
		latest -= slide
	} else if moment(latest+slide) <= ms {
		latest += slide
	}
	return latest, moment
}
