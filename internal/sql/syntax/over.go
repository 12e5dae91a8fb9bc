package syntax

import (
	"cmp"
	"slices"
	"strings"
)

// RowNumber is the function with an Over that can limit its rows.
const RowNumber = "ROW_NUMBER"

// Over says among which rows a function counts, and in which order.
type Over struct {
	Span
	PartitionBy []*Expr
	OrderBy     []Order
	Frame       *Frame // may be nil

	base Name // the window that it extends, until the end of its SELECT
}

// Frame is ROWS or RANGE. It ends at the current row, unless it IsWhole, IsEndless or has an End.
type Frame struct {
	Span
	IsRange, IsWhole bool
	IsUnbounded      bool
	Preceding        *Expr // a number or an interval; nil if it is unbounded, or starts at the current row
	StartsAfter      bool  // that offset is followed by FOLLOWING
	IsEndless        bool  // it has all later rows, but not all earlier ones
	End              *Expr // a number of rows; may be nil
	EndsBefore       bool
}

// namedWindow is an entry of the WINDOW clause.
type namedWindow struct {
	name Name
	*Over
}

// over parses what follows OVER.
func (p *parser) over() *Over {
	o := &Over{Span: p.next.Span}
	if p.sees("(") {
		o = p.windowDefinition()
	} else {
		o.base = p.name("a window in parentheses, or its name")
	}
	p.overs = append(p.overs, o)
	return o
}

func (p *parser) windowDefinition() *Over {
	o, start := &Over{}, p.next.Start
	p.expect("(")
	isClause := slices.Contains([]string{"PARTITION", "ORDER", "ROWS", "RANGE", "GROUPS", ")"}, p.next.key)
	if !isClause && !p.isAtCursor(p.next) {
		o.base = p.name("PARTITION BY or ORDER BY")
	}
	o.PartitionBy, o.OrderBy = p.partitionAndOrder()
	if p.sees("GROUPS") {
		panic(Errorf(p.next.Span, "a frame of GROUPS is not supported").Try("use ROWS or RANGE"))
	}
	if p.sees("ROWS") || p.sees("RANGE") {
		o.Frame = p.frame()
	}
	if p.sees("EXCLUDE") {
		panic(Errorf(p.next.Span, "EXCLUDE is not supported").Try("%s", withoutCurrentRow))
	}
	p.expect(")")
	o.Span = p.from(start)
	return o
}

func (p *parser) partitionAndOrder() (partitionBy []*Expr, orderBy []Order) {
	if p.accept("PARTITION", "BY") {
		partitionBy = p.expressionList()
	}
	if p.accept("ORDER", "BY") {
		p.list(func() { orderBy = append(orderBy, p.order()) })
	}
	return partitionBy, orderBy
}

const withoutCurrentRow = "end it at the current row, and take that out: (SUM(x) OVER w - x) / NULLIF(COUNT(x) OVER w - 1, 0) is the average of the others"

func (p *parser) frame() *Frame {
	start := p.next.Start
	f := &Frame{IsRange: p.take().key == "RANGE"}
	hasEnd := p.accept("BETWEEN")
	if f.IsUnbounded = p.accept("UNBOUNDED", "PRECEDING"); !f.IsUnbounded && !p.accept("CURRENT", "ROW") {
		f.Preceding = p.primary()
		f.StartsAfter = p.oneOf("PRECEDING", "FOLLOWING") == "FOLLOWING"
	}
	if hasEnd {
		p.expect("AND")
		if p.accept("UNBOUNDED", "FOLLOWING") {
			f.IsWhole, f.IsEndless = f.IsUnbounded, !f.IsUnbounded
		} else if !p.accept("CURRENT", "ROW") {
			f.End = p.primary()
			f.EndsBefore = p.oneOf("PRECEDING", "FOLLOWING") == "PRECEDING"
		}
	}
	if f.IsRange && (f.StartsAfter || f.End != nil) {
		panic(Errorf(p.from(start), "a frame of RANGE can have an offset only at its start, before the current row").Try("count rows instead"))
	}
	f.Span = p.from(start)
	return f
}

// windowClause takes the windows so far.
func (p *parser) windowClause(windows []namedWindow) []namedWindow {
	const mostWindows = 100
	if !p.sees("WINDOW") {
		return windows
	}
	ahead := *p
	if ahead.take(); ahead.afterNext().key != "AS" { // as in ksqlDB
		p.rejectLeftOut()
	}
	p.take()
	p.list(func() {
		name := p.name("a name")
		if findWindow(windows, name) != nil || len(windows) == mostWindows {
			panic(Errorf(name.Span, "a SELECT has at most %d windows, each with a name of its own", mostWindows).Try("rename or remove this one"))
		}
		p.expect("AS")
		o := p.windowDefinition()
		o.extend(windows)
		windows = append(windows, namedWindow{name, o})
	})
	return windows
}

func findWindow(windows []namedWindow, name Name) *Over {
	if i := slices.IndexFunc(windows, func(w namedWindow) bool { return strings.EqualFold(w.name.Text, name.Text) }); i >= 0 {
		return windows[i].Over
	}
	return nil
}

// extend gives a window the clauses of the one that it names.
func (o *Over) extend(windows []namedWindow) {
	if o.base.End == 0 {
		return
	}
	base := findWindow(windows, o.base)
	if base == nil {
		panic(Errorf(o.base.Span, "this SELECT has no window %s", o.base.Text).Try("define it before ORDER BY: WINDOW w AS (PARTITION BY a ORDER BY b)"))
	}
	if o.PartitionBy != nil || o.OrderBy != nil && base.OrderBy != nil || o.Frame != nil && base.Frame != nil {
		panic(Errorf(o.Span, "a window can add only the order and the frame that %s lacks", o.base.Text).Try("write it out in full"))
	}
	if o.OrderBy == nil {
		o.OrderBy = base.OrderBy
	}
	o.PartitionBy, o.Frame, o.base = base.PartitionBy, cmp.Or(o.Frame, base.Frame), Name{}
}
