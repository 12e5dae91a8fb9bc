package expr

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // results must not depend on the zones that a machine has

	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const day = 24 * time.Hour

var errTimeRange = errors.New("the time is not in the years 0 to 9999")

func inRange(v value.Value) (value.Value, error) {
	if year := v.Time().Year(); year < 0 || year > 9999 {
		return value.Value{}, errTimeRange
	}
	return v, nil
}

// timeArgument reads a literal as a time, and checks the kind.
func (b *Binder) timeArgument(e *Expr, user string, kinds []value.Kind) *Expr {
	if e.Op == Constant && e.Value.Kind() == value.String {
		if v := parseTime(e.Value.Text(), value.Timestamp); !v.IsNull() {
			e = newConstant(v, value.Of(v.Kind()), e.At)
		}
	}
	return require(e, user, kinds...)
}

// shift adds an interval. A day has 24 hours, whereas months follow the calendar of the zone.
func (b *Binder) shift(arg *Expr, interval *syntax.Expr, sign int, at syntax.Span) *Expr {
	arg = b.timeArgument(arg, "an interval", timestamps)
	months, d := sign*interval.Months, time.Duration(sign)*interval.Duration
	if months != 0 && d != 0 { // the months come first, as in PostgreSQL
		arg, months = b.shift(arg, &syntax.Expr{Months: months}, 1, at), 0
	}
	kind := arg.Type.Kind
	if kind == value.Date && d%day != 0 {
		kind = value.Timestamp
	}
	e := Expr{Op: Shift, Args: []*Expr{arg}, At: at, Duration: d, Detail: syntax.FormatInterval(d)}
	if months != 0 {
		e.Detail = fmt.Sprintf("INTERVAL '%d' MONTH", months)
	}
	return b.strictNode(e, kind, func(env *Env, args []value.Value) (value.Value, error) {
		if months == 0 {
			return inRange(value.NewTime(kind, args[0].Time().Add(d)))
		}
		return inRange(value.FromWall(kind, addMonths(args[0].Wall(env.Zone), months), env.Zone))
	})
}

// addMonths takes the month's last day if it has no such day as the time.
func addMonths(t time.Time, months int) time.Time {
	shifted := t.AddDate(0, months, 0)
	if shifted.Day() != t.Day() {
		return shifted.AddDate(0, 0, -shifted.Day())
	}
	return shifted
}

// unitOf returns the entry for a call's unit.
func unitOf[T any](e Expr, units map[string]T) T {
	found, exists := units[e.Detail]
	if !exists {
		panic(syntax.Errorf(e.At, "%s has no unit %s", e.Op, e.Detail).Try("use one of %s", strings.Join(slices.Sorted(maps.Keys(units)), ", ")))
	}
	return found
}

var timeParts = map[string]func(time.Time) int{
	"YEAR":    time.Time.Year,
	"QUARTER": func(t time.Time) int { return (int(t.Month()) + 2) / 3 },
	"MONTH":   func(t time.Time) int { return int(t.Month()) },
	"WEEK":    func(t time.Time) int { _, week := t.ISOWeek(); return week },
	"DOY":     time.Time.YearDay,
	"DAY":     time.Time.Day,
	"DOW":     func(t time.Time) int { return int(t.Weekday()) + 1 },
	"ISODOW":  func(t time.Time) int { return (int(t.Weekday())+6)%7 + 1 },
	"HOUR":    time.Time.Hour,
	"MINUTE":  time.Time.Minute,
	"SECOND":  time.Time.Second,
	"EPOCH":   func(t time.Time) int { return int(t.Unix()) },
}

func kindsWithPart(unit string) []value.Kind {
	if length := syntax.Units[unit]; length > 0 && length < day {
		return times
	}
	return timestamps
}

func extract(b *Binder, e Expr) *Expr {
	part, isEpoch := unitOf(e, timeParts), e.Detail == "EPOCH"
	e.Args[0] = b.timeArgument(e.Args[0], e.Op, kindsWithPart(e.Detail))
	if isEpoch && b.Version.Has(planversion.TimePrecision) {
		return b.strictNode(e, value.Decimal, func(_ *Env, args []value.Value) (value.Value, error) { return args[0].Seconds(), nil })
	}
	return b.strictNode(e, value.Bigint, func(env *Env, args []value.Value) (value.Value, error) {
		if isEpoch {
			return value.NewBigint(int64(part(args[0].Time()))), nil
		}
		if args[0].IsBeyondDay() {
			return value.NewBigint(partOfSpan(args[0].SinceMidnight(), e.Detail)), nil
		}
		return value.NewBigint(int64(part(args[0].Wall(env.Zone)))), nil
	})
}

// partOfSpan returns the hours, minutes or seconds of a TIME beyond a day, with its sign.
func partOfSpan(d time.Duration, unit string) int64 {
	count := int64(d / syntax.Units[unit])
	if unit == "HOUR" {
		return count
	}
	return count % 60
}

func isExtract(e *Expr, unit string) bool { return e.Op == "EXTRACT" && e.Detail == unit }

// isElapsed reports whether an expression has the form EXTRACT(EPOCH FROM a - b), where b is no interval.
func isElapsed(e *syntax.Expr) bool {
	if e.Name != "EXTRACT" || e.Word != "EPOCH" {
		return false
	}
	return isDifference(e.Args[0])
}

// elapsed returns the seconds between two times. Without a type for intervals, that is the only use of their difference.
func (b *Binder) elapsed(e *syntax.Expr) *Expr {
	args := b.bindAll(e.Args[0].Args)
	for i, arg := range args {
		args[i] = b.timeArgument(arg, "EXTRACT(EPOCH FROM a - b)", timestamps)
	}
	b.Unify("-", args)
	for i, arg := range args {
		args[i] = extract(b, Expr{Op: e.Name, Args: []*Expr{arg}, At: arg.At, Detail: e.Word})
	}
	return b.calculate("-", args, e.Span)
}

// firstDays says how the units for a day of the week count.
var firstDays = map[string]string{"DOW": "Sunday", "ISODOW": "Monday"}

var fromZero = map[string]string{"DOW": "DATE_PART('dow', %s)", "ISODOW": "EXTRACT(ISODOW FROM %s) - 1"}

// objectToDayZero looks for a comparison that counts the days of the week as PostgreSQL does.
func (b *Binder) objectToDayZero(args []*Expr) {
	isZero := func(e *Expr) bool { return e.Op == Constant && e.Value.Kind() == value.Bigint && e.Value.Int() == 0 }
	for _, day := range args {
		if first := firstDays[day.Detail]; day.Op == "EXTRACT" && first != "" && slices.ContainsFunc(args, isZero) {
			fault := fmt.Sprintf("%s counts from 1 for %s, but is compared with 0", day.Detail, first)
			mistake := syntax.Errorf(day.At, "%s", fault).Try("to count from 0, write %s", fmt.Sprintf(fromZero[day.Detail], day.Args[0].brief()))
			b.Object(syntax.Objection{Since: planversion.TimeChecks, Mistake: mistake, Fault: fault})
		}
	}
}

// unit is a fixed length, or a number of months.
type unit struct {
	length time.Duration
	months int
}

var units = func() map[string]unit {
	all := map[string]unit{}
	for name, length := range syntax.Units {
		all[name] = unit{length: length}
	}
	for name, months := range syntax.MonthsIn {
		all[name] = unit{months: months}
	}
	return all
}()

// floor rounds the reading of a clock down. Go's zero time is on a Monday, so that is when weeks begin.
func (u unit) floor(wall time.Time) time.Time {
	if u.months == 0 {
		return wall.Truncate(u.length)
	}
	return time.Date(wall.Year(), wall.Month()-(wall.Month()-1)%time.Month(u.months), 1, 0, 0, 0, 0, time.UTC)
}

func floorTime(b *Binder, e Expr) *Expr {
	u := unitOf(e, units)
	e.Args[0] = b.timeArgument(e.Args[0], e.Op, timestamps)
	return b.strictNode(e, e.Args[0].Type.Kind, func(env *Env, args []value.Value) (value.Value, error) {
		return u.setClock(args[0], u.floor(args[0].Wall(env.Zone)), env.Zone), nil
	})
}

// setClock returns a time whose reading has been rounded to the unit.
func (u unit) setClock(v value.Value, rounded time.Time, zone *time.Location) value.Value {
	if u.months == 0 && u.length < day { // an hour that the clocks repeat stays apart from the first one
		return value.NewTime(v.Kind(), v.Time().Add(rounded.Sub(v.Wall(zone))))
	}
	return value.FromWall(v.Kind(), rounded, zone)
}

func ceilTime(b *Binder, e Expr) *Expr {
	u := unitOf(e, units)
	e.Args[0] = b.timeArgument(e.Args[0], e.Op, timestamps)
	return b.strictNode(e, e.Args[0].Type.Kind, func(env *Env, args []value.Value) (value.Value, error) {
		wall := args[0].Wall(env.Zone)
		if floor := u.floor(wall); floor.Before(wall) {
			return inRange(u.setClock(args[0], floor.AddDate(0, u.months, 0).Add(u.length), env.Zone))
		}
		return args[0], nil
	})
}

// timestampDiff counts the whole units from the first time to the second.
func timestampDiff(b *Binder, e Expr) *Expr {
	u := unitOf(e, units)
	for i, arg := range e.Args {
		e.Args[i] = b.timeArgument(arg, e.Op, timestamps)
	}
	b.Unify(e.Op, e.Args)
	return b.strictNode(e, value.Bigint, func(env *Env, args []value.Value) (value.Value, error) {
		from, to, sign := args[0], args[1], int64(1)
		if value.Compare(from, to) > 0 {
			from, to, sign = to, from, -1
		}
		if u.months != 0 {
			return value.NewBigint(sign * int64(monthsBetween(from.Wall(env.Zone), to.Wall(env.Zone))/u.months)), nil
		}
		millis := to.Millis() - from.Millis()
		if to.Time().Nanosecond()%1e6 < from.Time().Nanosecond()%1e6 {
			millis--
		}
		return value.NewBigint(sign * (millis / u.length.Milliseconds())), nil
	})
}

func monthsBetween(from, to time.Time) int {
	months := 12*(to.Year()-from.Year()) + int(to.Month()-from.Month())
	if months > 0 && addMonths(from, months).After(to) {
		months--
	}
	return months
}

var errEpochRange = errors.New("the time is not in the years 0 to 9999; " +
	"TO_TIMESTAMP_LTZ takes the precision 0 for seconds, 3 for milliseconds, and 6 for microseconds")

func toTimestamp(b *Binder, e Expr) *Expr {
	require(e.Args[0], e.Op, numbers...)
	precision := e.Args[1].Value
	perSecond, isKnown := map[int64]int64{0: 1, 3: 1e3, 6: 1e6, 9: 1e9}[precision.Int()]
	if precision.Kind() != value.Bigint || !isKnown {
		panic(syntax.Errorf(e.Args[1].At, "invalid precision").Try("write 0 for seconds, 3 for milliseconds, 6 for microseconds or 9 for nanoseconds"))
	}
	return b.strictNode(e, value.TimestampLTZ, func(_ *Env, args []value.Value) (value.Value, error) {
		t, ok := epochTime(args[0], perSecond)
		if !ok {
			return value.Value{}, errEpochRange
		}
		return value.NewTime(value.TimestampLTZ, t), nil
	})
}

func epochTime(number value.Value, perSecond int64) (_ time.Time, ok bool) {
	const firstSecond, lastSecond = -62167219200, 253402300799
	exact, err := decimalOf(number)
	if err != nil {
		return time.Time{}, false
	}
	units, isWhole := exact.AsBigint()
	var fraction float64
	if !isWhole {
		// Rounding down and taking the rest add no digits, so neither fails.
		floor, _ := value.Round(exact, 0, value.Floor)
		rest, _ := value.Subtract(exact, floor)
		units, isWhole = floor.AsBigint()
		fraction = rest.Float()
	}
	seconds, nanosPerUnit := units.Int()/perSecond, 1e9/perSecond
	nanos := units.Int()%perSecond*nanosPerUnit + int64(fraction*float64(nanosPerUnit)+0.5)
	return time.Unix(seconds, nanos), isWhole && seconds > firstSecond && seconds <= lastSecond
}

func now(b *Binder, e Expr) *Expr {
	if b.Now.IsZero() {
		panic(syntax.Errorf(e.At, "a continuous query has no %s, because its results must not depend on when it runs", e.Op).
			Try("%s", b.NowRemedy()))
	}
	v := value.NewTime(value.TimestampLTZ, b.Now.Truncate(time.Millisecond))
	switch e.Op {
	case "CURRENT_DATE":
		v = v.As(value.Date, b.Zone)
	case localTimestamp:
		v = v.As(value.Timestamp, b.Zone)
	}
	return newConstant(v, value.Of(v.Kind()), e.At)
}
