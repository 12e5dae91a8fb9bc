package plan

// These functions stand for columns. PROCTIME() is the time at which a row is read. TUMBLE_START and its like are the bounds of a
// window in GROUP BY, which Flink had before its table functions.

import (
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const processingTime = "PROCTIME"

// columnCall returns nil unless a call is one of these.
func (b *binder) columnCall(e *syntax.Expr) *expr.Expr {
	function, part, _ := strings.Cut(e.Name, "_")
	isWindow := slices.Contains([]string{syntax.Tumble, syntax.Hop, syntax.Session}, function)
	if b.navigation != nil {
		if reference := b.callInPattern(e); reference != nil {
			return reference
		}
	}
	if clock := b.flinkClock(e); clock != nil {
		return clock
	}
	switch {
	case e.Name == syntax.RowNumber:
		return b.rowNumber(e)
	case e.Over != nil || needsOver(e.Name):
		return b.overFunction(e)
	case e.Name == "UNNEST" || syntax.IsSetFunction(e.Name):
		return b.expand(e)
	case e.Name == groupingFunction:
		return b.groupingCall(e)
	case e.Name == processingTime:
		return b.clock(e)
	case isWindow && part == "START":
		return placed(b.groupWindow(e, function).Start, e.Span)
	case isWindow && part == "END":
		return placed(b.groupWindow(e, function).End, e.Span)
	case isWindow && part == "ROWTIME":
		return b.windowTime(placed(b.groupWindow(e, function).End, e.Span))
	case isWindow && part == processingTime:
		panic(syntax.Errorf(e.Span, "%s is not supported", e.Name).Try("use %s_ROWTIME", function))
	}
	return nil
}

func placed(column *expr.Expr, at syntax.Span) *expr.Expr {
	copied := *column
	copied.At = at
	return &copied
}

func (b *binder) clock(e *syntax.Expr) *expr.Expr {
	if len(e.Args) > 0 || e.IsStar || e.Filter != nil {
		panic(syntax.Errorf(e.Span, "%s takes no arguments", e.Name).Try("remove them"))
	}
	if b.Clock == nil {
		b.Clock = b.NewColumn(e.Name+"()", value.Of(value.TimestampLTZ), e.Span)
	}
	return placed(b.Clock, e.Span)
}

// IsClock reports whether an expression is PROCTIME(), or a computed column for it.
func (s *Statement) IsClock(e *expr.Expr) bool {
	for s.Clock != nil && e != nil && e.Op == expr.Column {
		if e.Slot == s.Clock.Slot {
			return true
		}
		parts := s.definitions[e.Slot]
		if len(parts) == 0 || slices.ContainsFunc(parts[1:], func(other *expr.Expr) bool { return !s.IsClock(other) }) {
			return false
		}
		e = parts[0]
	}
	return false
}

// groupWindow returns the window that a call such as TUMBLE_START repeats.
func (b *binder) groupWindow(e *syntax.Expr, function string) *Window {
	w := b.Window
	if w == nil || !b.From[0].Syntax.Window.IsInGroupBy || w.Function != function {
		panic(syntax.Errorf(e.Span, "%s needs %s in GROUP BY", e.Name, function).Try("with a window in FROM, use window_start and window_end"))
	}
	lengths := []time.Duration{w.Slide}
	if function == syntax.Hop {
		lengths = append(lengths, w.Size)
	}
	isLength := func(arg *syntax.Expr, length time.Duration) bool {
		return arg.Kind == syntax.Interval && arg.Duration == length
	}
	if len(e.Args) == 0 || !slices.EqualFunc(e.Args[1:], lengths, isLength) || !b.exprs.Bind(e.Args[0]).Equal(w.Time) {
		panic(syntax.Errorf(e.Span, "%s has other arguments than the window", e.Name).Try("repeat those of the window"))
	}
	return w
}

// windowTime returns the last millisecond of a window, which is the time of its results.
func (b *binder) windowTime(end *expr.Expr) *expr.Expr {
	resolve := b.exprs.Resolve
	defer func() { b.exprs.Resolve = resolve }()
	b.exprs.Resolve = func(*syntax.Expr) *expr.Expr { return end }
	args := []*syntax.Expr{{Span: end.At, Kind: syntax.Path}, {Span: end.At, Kind: syntax.Interval, Duration: time.Millisecond}}
	return b.exprs.Bind(&syntax.Expr{Span: end.At, Kind: syntax.Call, Name: "-", Args: args})
}

// EndOf returns the column of which an expression is the millisecond before, as window_time is of window_end. Otherwise, it returns nil.
func EndOf(e *expr.Expr) *expr.Expr {
	if e.Op == expr.Shift && e.Duration == -time.Millisecond && e.Args[0].Op == expr.Column {
		return e.Args[0]
	}
	return nil
}
