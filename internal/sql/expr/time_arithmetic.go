package expr

// There is no type for intervals. So the ways in which PostgreSQL computes with them are recognized by their form.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// isInterval reports whether an expression is an interval, or a multiple of one.
func isInterval(e *syntax.Expr) bool {
	isLiteral := func(e *syntax.Expr) bool { return e.Kind == syntax.Interval }
	return isLiteral(e) || e.Name == "*" && slices.ContainsFunc(e.Args, isLiteral)
}

func isDifference(e *syntax.Expr) bool {
	return e.Name == "-" && len(e.Args) == 2 && !isInterval(e.Args[1])
}

func (b *Binder) addInterval(t *Expr, interval *syntax.Expr, sign int, at syntax.Span) *Expr {
	if interval.Kind == syntax.Interval {
		return b.shift(t, interval, sign, at)
	}
	factor, literal := interval.Args[0], interval.Args[1]
	if literal.Kind != syntax.Interval {
		factor, literal = literal, factor
	}
	return b.addUnits(t, b.Bind(factor), unit{time.Duration(sign) * literal.Duration, sign * literal.Months}, at)
}

func timestampAdd(b *Binder, e Expr) *Expr {
	return b.addUnits(e.Args[1], b.wholeNumber(e.Args[0], e.Op), unitOf(e, units), e.At)
}

// addUnits adds a unit so many times. The count may have a fraction, unless the unit has months.
func (b *Binder) addUnits(t, count *Expr, u unit, at syntax.Span) *Expr {
	const name, mostMonths = "TIMESTAMPADD", 12 * 10_000
	t = b.timeArgument(t, "an interval", timestamps)
	require(count, "a multiple of an interval", numbers...)
	kind := t.Type.Kind
	if u.months != 0 {
		count = b.wholeNumber(count, "a multiple of months")
	}
	if kind == value.Date && (u.length%day != 0 || count.Type.Kind != value.Bigint) {
		kind = value.Timestamp
	}
	if n := count.Value; n.Kind() == value.Bigint && u.isShort(n.Int()) { // the bounds of a join can have this form
		return b.shift(t, &syntax.Expr{Months: int(n.Int()) * u.months, Duration: time.Duration(n.Int()) * u.length}, 1, at)
	}
	e := Expr{Op: name, Args: []*Expr{count, t}, At: at, Detail: u.String()}
	return b.strictNode(e, kind, func(env *Env, args []value.Value) (value.Value, error) {
		moved := args[1]
		if u.months != 0 {
			months := min(max(args[0].Int(), -mostMonths), mostMonths) * int64(u.months)
			moved = value.FromWall(moved.Kind(), addMonths(moved.Wall(env.Zone), int(months)), env.Zone)
		}
		millis, err := decimalOf(args[0])
		if err == nil {
			millis, err = value.Multiply(millis, value.NewBigint(u.length.Milliseconds()))
		}
		offset, fits := epochTime(millis, 1000)
		if err != nil || !fits {
			return value.Value{}, errTimeRange
		}
		from := moved.Time()
		return inRange(value.NewTime(kind, time.Unix(from.Unix()+offset.Unix(), int64(from.Nanosecond()+offset.Nanosecond()))))
	})
}

// isShort reports whether so many units are within the limit of an interval.
func (u unit) isShort(count int64) bool {
	const month, century = 30 * day, 36_500 * day
	each := max(u.length.Abs()+(time.Duration(u.months)*month).Abs(), 1)
	most := int64(century / each)
	return count >= -most && count <= most
}

func (u unit) String() string {
	if u.months == 0 {
		return syntax.FormatInterval(u.length)
	}
	return fmt.Sprintf("INTERVAL '%d' MONTH + %s", u.months, syntax.FormatInterval(u.length))
}

// calculateDays returns nil unless an operation adds days to a date, or subtracts days or a date from one.
func (b *Binder) calculateDays(op string, args []*Expr, at syntax.Span) *Expr {
	date, other := args[0], args[1]
	if op == "+" && other.Type.Kind == value.Date {
		date, other = other, date
	}
	if op != "+" && op != "-" || date.Type.Kind != value.Date {
		return nil
	}
	if other = b.readAsTime(other, date); op == "-" && other.Type.Kind == value.Date {
		return timestampDiff(b, Expr{Op: "TIMESTAMPDIFF", Args: []*Expr{other, date}, At: at, Detail: "DAY"})
	}
	if !other.Type.Kind.IsNumber() {
		return nil
	}
	u := unit{length: day}
	if op == "-" {
		u.length = -day
	}
	return b.addUnits(date, b.wholeNumber(other, "a number of days"), u, at)
}

// withoutDifference turns the sides of a comparison such as a - b > INTERVAL '1' HOUR into a and b + INTERVAL '1' HOUR.
func withoutDifference(left, right *syntax.Expr) (_, _ *syntax.Expr) {
	sum := func(difference, interval *syntax.Expr) *syntax.Expr {
		return &syntax.Expr{Span: difference.Span, Kind: syntax.Call, Name: "+", Args: []*syntax.Expr{difference.Args[1], interval}}
	}
	switch {
	case isDifference(left) && isInterval(right):
		return left.Args[0], sum(left, right)
	case isInterval(left) && isDifference(right):
		return sum(right, left), right.Args[0]
	}
	return left, right
}

// partOfDifference binds EXTRACT(DAY FROM a - b), and DATE_PART of that or of the epoch. It returns nil for other calls.
func (b *Binder) partOfDifference(e *syntax.Expr) *Expr {
	if e.Name != "EXTRACT" && e.Name != "DATE_PART" {
		return nil
	}
	part, difference := e.Word, e.Args[len(e.Args)-1]
	if e.Name == "DATE_PART" {
		part = unitName(e.Args[0].Value.Text())
	}
	switch {
	case difference.Name == "AGE":
		return b.partOfAge(part, difference, e.Span)
	case !isDifference(difference):
	case part == "EPOCH":
		return b.elapsed(&syntax.Expr{Span: e.Span, Name: "EXTRACT", Word: part, Args: []*syntax.Expr{difference}})
	case part == "DAY":
		args := b.bindAll(difference.Args)
		if args[1].Type.Kind.IsNumber() { // a date minus some days
			return extract(b, Expr{Op: "EXTRACT", Args: []*Expr{b.calculate("-", args, difference.Span)}, At: e.Span, Detail: part})
		}
		return timestampDiff(b, Expr{Op: "TIMESTAMPDIFF", Args: []*Expr{args[1], args[0]}, At: e.Span, Detail: part})
	}
	return nil
}

// unitName returns a unit in quotes, such as 'hours', as the word that EXTRACT and FLOOR have.
func unitName(written string) string { return strings.TrimSuffix(strings.ToUpper(written), "S") }
