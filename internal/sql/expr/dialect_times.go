package expr

// PostgreSQL's times and intervals. Months and days follow the calendar of the session's zone.

import (
	"cmp"
	"math"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var timeOverloads = func() map[string][]overload {
	moved := []string{"timestamp interval: timestamp", "timestamptz interval: timestamptz", "time interval: time"}
	zoned := []string{"timestamptz text: timestamp", "timestamp text: timestamptz"}
	partOf := func(result string, types ...string) (all []overload) {
		for _, t := range types {
			all = append(all, prepared(extractAsPostgres, "text "+t+": "+result)...)
		}
		return all
	}
	return map[string][]overload{
		"+": slices.Concat(
			computed(addIntervals(1), "interval interval: interval"),
			computed(moveTime(1), moved...),
			computed(swapped(moveTime(1)), "interval timestamp: timestamp", "interval timestamptz: timestamptz"),
			computed(moveDate(1), "date int4: date"),
			computed(swapped(moveDate(1)), "int4 date: date")),
		"-": slices.Concat(
			computed(subtractDates, "date date: int4"),
			computed(subtractTimes, "timestamp timestamp: interval", "timestamptz timestamptz: interval", "time time: interval"),
			computed(addIntervals(-1), "interval interval: interval", "interval: interval"),
			computed(moveTime(-1), moved...),
			computed(moveDate(-1), "date int4: date")),
		"*": slices.Concat(
			computed(scaleInterval("*"), "interval float8: interval"),
			computed(swapped(scaleInterval("*")), "float8 interval: interval")),
		"/":            computed(scaleInterval("/"), "interval float8: interval"),
		"EXTRACT":      partOf("numeric", "timestamptz", "timestamp", "date", "time", "interval"),
		"DATE_PART":    partOf("float8", "timestamp", "timestamptz", "time", "interval"),
		"DATE_TRUNC":   prepared(truncateTime, "text timestamptz: timestamptz", "text timestamp: timestamp"),
		"DATE_BIN":     computed(binTime, "interval timestamptz timestamptz: timestamptz", "interval timestamp timestamp: timestamp"),
		"AT TIME ZONE": computed(inZone, zoned...),
		"TIMEZONE":     computed(swapped(inZone), "text timestamptz: timestamp", "text timestamp: timestamptz"),
		"TO_TIMESTAMP": computed(fromEpoch, "float8: timestamptz"),
		"TO_CHAR":      prepared(formatTime, "timestamptz text: text", "timestamp text: text"),
		"MAKE_DATE":    shared("MAKE_DATE", "int4 int4 int4: date"),
		"DATE": define(func(b *Binder, e Expr) *Expr { return b.castAsPostgres(e.Args[0], e.Type, e.At) },
			"date: date", "timestamptz: date", "timestamp: date", "text: date"),
		"GENERATE_SERIES": computed(seriesOfTimes,
			"timestamptz timestamptz interval: timestamptz[]", "timestamp timestamp interval: timestamp[]"),
	}
}()

// fixedInterval binds the offset of a frame or a window. Its days have become 24 hours, which only UTC can take.
func (b *Binder) fixedInterval(e *syntax.Expr) *Expr {
	v, err := pgvalue.Interval{Months: int64(e.Months), Micros: e.Duration.Microseconds()}.Value()
	if err != nil || e.Duration.Abs() >= day && b.Zone.String() != "UTC" {
		panic(unsupported(e.Span, "an offset of days in another zone than UTC").Try("SET TIME ZONE 'UTC'"))
	}
	return newConstant(v, value.Interval, e.Span)
}

func swapped(f call) call {
	return func(env *Env, args []value.Value) (value.Value, error) {
		args[0], args[1] = args[1], args[0]
		return f(env, args)
	}
}

func moveTime(sign int64) call {
	return func(env *Env, args []value.Value) (v value.Value, err error) {
		v, by, kind := args[0], pgvalue.IntervalOf(args[1]), args[0].Kind()
		if kind == value.Time {
			return value.NewTime(kind, time.UnixMicro(value.FloorMod(v.Time().UnixMicro()+sign*by.Micros, pgvalue.Day))), nil
		}
		if by.Months != 0 {
			v, err = pgvalue.FromWall(kind, addMonths(v.Wall(env.Zone), int(sign*by.Months)), env.Zone)
		}
		if by.Days != 0 && err == nil {
			v, err = pgvalue.FromWall(kind, v.Wall(env.Zone).AddDate(0, 0, int(sign*by.Days)), env.Zone)
		}
		if err != nil {
			return v, err
		}
		return pgvalue.InRange(value.NewTime(kind, time.UnixMicro(v.Time().UnixMicro()+sign*by.Micros)))
	}
}

func moveDate(sign int64) call {
	return func(_ *Env, args []value.Value) (value.Value, error) {
		return pgvalue.InRange(value.NewTime(value.Date, args[0].Time().AddDate(0, 0, int(sign*args[1].Int()))))
	}
}

func microsBetween(later, earlier value.Value) int64 {
	return later.Time().UnixMicro() - earlier.Time().UnixMicro()
}

func subtractDates(_ *Env, args []value.Value) (value.Value, error) {
	return value.NewBigint(microsBetween(args[0], args[1]) / pgvalue.Day), nil
}

func subtractTimes(_ *Env, args []value.Value) (value.Value, error) {
	micros := microsBetween(args[0], args[1])
	return pgvalue.Interval{Days: micros / pgvalue.Day, Micros: micros % pgvalue.Day}.Value()
}

// addIntervals adds its last argument to the first, or to nothing.
func addIntervals(sign int64) call {
	return func(_ *Env, args []value.Value) (value.Value, error) {
		var x pgvalue.Interval
		if len(args) > 1 {
			x = pgvalue.IntervalOf(args[0])
		}
		y := pgvalue.IntervalOf(args[len(args)-1])
		return pgvalue.Interval{Months: x.Months + sign*y.Months, Days: x.Days + sign*y.Days, Micros: x.Micros + sign*y.Micros}.Value()
	}
}

// scaleInterval passes the fraction of each part on to the next smaller one, with the roundings of PostgreSQL's interval_mul.
func scaleInterval(op string) call {
	const secondsPerDay = pgvalue.Day / pgvalue.Second
	toMicros := func(f float64) float64 { return math.RoundToEven(f*1e6) / 1e6 }
	return func(_ *Env, args []value.Value) (value.Value, error) {
		i, factor := pgvalue.IntervalOf(args[0]), args[1].Float()
		if op == "/" && factor == 0 {
			return value.Value{}, errDivision
		}
		scaled := func(n int64) float64 { return doubleOperators[op](float64(n), factor) }
		if fits := math.Abs(scaled(i.Months))+math.Abs(scaled(i.Days))+math.Abs(scaled(i.Micros)) < 1<<62; !fits {
			return value.Value{}, pgvalue.ErrIntervalRange
		}
		months, monthFraction := math.Modf(scaled(i.Months))
		days, dayFraction := math.Modf(scaled(i.Days))
		moreDays, moreFraction := math.Modf(toMicros(monthFraction * pgvalue.DaysPerMonth))
		seconds := toMicros((dayFraction + moreFraction) * secondsPerDay)
		wholeDays := math.Trunc(seconds / secondsPerDay)
		micros := math.RoundToEven(scaled(i.Micros) + float64((seconds-wholeDays*secondsPerDay)*1e6))
		return pgvalue.Interval{Months: int64(months), Days: int64(days + moreDays + wholeDays), Micros: int64(micros)}.Value()
	}
}

func unitOfPostgres(e Expr) string { return unitName(constantText(e.Args[0], "unit")) }

func unsupportedUnit(e Expr) *syntax.Error {
	return unsupported(e.At, "the unit "+e.Args[0].brief()+" of a "+pgvalue.NameOf(e.Args[1].Type)).
		Try("use one such as year, month, day, hour, minute or second")
}

// secondScales has the units that count seconds with their fraction, with the places of their results.
var secondScales = map[string]int{"EPOCH": value.MicrosDigits, "SECOND": value.MicrosDigits, "MILLISECOND": 3, "MICROSECOND": 0}

// extractAsPostgres binds EXTRACT, which gives a numeric, and DATE_PART, which gives a float8.
func extractAsPostgres(b *Binder, e Expr) *Expr {
	unit, of := unitOfPostgres(e), e.Args[1].Type
	part, scale := partOfTime(unit, of.Kind), secondScales[unit]
	if of.Equal(value.Interval) {
		part = partOfInterval(unit)
	} else if of.Kind == value.Date {
		scale = 0
	}
	if part == nil {
		panic(unsupportedUnit(e))
	}
	return b.typedNode(e, e.Type, strict(func(env *Env, args []value.Value) (value.Value, error) {
		v, err := value.NewDecimal(big.NewInt(part(args[1], env.Zone)), scale)
		if e.Type.Kind == value.Double {
			v = value.NewDouble(v.Float())
		}
		return v, err
	}))
}

// partFunc returns a part of a time or an interval. Seconds are in microseconds.
type partFunc func(value.Value, *time.Location) int64

// otherTimeParts has those that timeParts lacks, or counts otherwise.
var otherTimeParts = map[string]func(time.Time) int{
	"DOW":     func(t time.Time) int { return int(t.Weekday()) },
	"ISOYEAR": func(t time.Time) int { year, _ := t.ISOWeek(); return year },
	"DECADE":  func(t time.Time) int { return t.Year() / 10 },
	"CENTURY": func(t time.Time) int { return (t.Year() + 99) / 100 },
}

// partOfTime returns nil if the kind has no such part.
func partOfTime(unit string, kind value.Kind) partFunc {
	_, isSeconds := secondScales[unit]
	isOfClock := isSeconds || unit == "HOUR" || unit == "MINUTE"
	part := otherTimeParts[unit]
	if part == nil {
		part = timeParts[unit]
	}
	switch {
	case unit == "EPOCH" && kind == value.Date:
		return func(v value.Value, _ *time.Location) int64 { return v.Time().Unix() }
	case unit == "EPOCH":
		return func(v value.Value, _ *time.Location) int64 { return v.Time().UnixMicro() }
	case isOfClock && kind == value.Date, !isOfClock && kind == value.Time:
		return nil
	case isSeconds:
		return func(v value.Value, zone *time.Location) int64 {
			return value.FloorMod(v.Wall(zone).UnixMicro(), pgvalue.Minute)
		}
	case part == nil:
		return nil
	}
	return func(v value.Value, zone *time.Location) int64 { return int64(part(v.Wall(zone))) }
}

var intervalParts = map[string]func(pgvalue.Interval) int64{
	"YEAR":   func(i pgvalue.Interval) int64 { return i.Months / 12 },
	"MONTH":  func(i pgvalue.Interval) int64 { return i.Months % 12 },
	"DAY":    func(i pgvalue.Interval) int64 { return i.Days },
	"HOUR":   func(i pgvalue.Interval) int64 { return i.Micros / pgvalue.Hour },
	"MINUTE": func(i pgvalue.Interval) int64 { return i.Micros / pgvalue.Minute % 60 },
	"SECOND": func(i pgvalue.Interval) int64 { return i.Micros % pgvalue.Minute },
	// A year has 365.25 days here, and not 360.
	"EPOCH": func(i pgvalue.Interval) int64 { return i.Length() + i.Months/12*(5*pgvalue.Day+6*pgvalue.Hour) },
}

func partOfInterval(unit string) partFunc {
	part := intervalParts[unit]
	if part == nil {
		return nil
	}
	return func(v value.Value, _ *time.Location) int64 { return part(pgvalue.IntervalOf(v)) }
}

func truncateTime(b *Binder, e Expr) *Expr {
	u, exists := units[unitOfPostgres(e)]
	if !exists {
		panic(unsupportedUnit(e))
	}
	return b.typedNode(e, e.Type, strict(func(env *Env, args []value.Value) (value.Value, error) {
		rounded := u.floor(args[1].Wall(env.Zone))
		if u.months == 0 && u.length < day {
			return u.setClock(args[1], rounded, env.Zone), nil
		}
		return pgvalue.FromWall(e.Type.Kind, rounded, env.Zone)
	}))
}

func formatTime(b *Binder, e Expr) *Expr {
	switch pattern := constantText(e.Args[1], "pattern"); {
	case pattern == "":
		return b.strictNode(e, value.String, func(*Env, []value.Value) (value.Value, error) { return value.Value{}, nil })
	case e.Args[0].Type.Kind == value.Timestamp && strings.Contains(strings.ToUpper(pattern), "TZ"):
		panic(unsupported(e.Args[1].At, "the zone of a timestamp without one").Try("cast it to timestamptz"))
	}
	return toChar(b, e)
}

func binTime(_ *Env, args []value.Value) (value.Value, error) {
	stride := pgvalue.IntervalOf(args[0])
	if stride.Months != 0 || stride.Length() <= 0 {
		return value.Value{}, coded(syntax.DatetimeFieldOverflow, "the stride must be greater than zero, and have no months")
	}
	beyond := value.FloorMod(microsBetween(args[1], args[2]), stride.Length())
	return pgvalue.InRange(value.NewTime(args[1].Kind(), time.UnixMicro(args[1].Time().UnixMicro()-beyond)))
}

// inZone takes no abbreviation such as CET, which is a fixed offset in PostgreSQL, but a zone with summer time in Go.
func inZone(_ *Env, args []value.Value) (value.Value, error) {
	zone, err := findNamedZone(args[1].Text())
	if err != nil || zone != time.UTC && args[1].Text() != "GMT" && !strings.Contains(args[1].Text(), "/") {
		return value.Value{}, coded(syntax.InvalidParameterValue, errZone.Error())
	}
	if args[0].Kind() == value.Timestamp {
		return pgvalue.FromWall(value.TimestampLTZ, args[0].Time(), zone)
	}
	return pgvalue.InRange(args[0].As(value.Timestamp, zone))
}

func fromEpoch(_ *Env, args []value.Value) (value.Value, error) {
	const postgresEpoch = 946684800 // it rounds the microseconds since 2000
	micros := math.RoundToEven((args[0].Float() - postgresEpoch) * 1e6)
	if fits := math.Abs(micros) < 1<<62; !fits {
		return value.Value{}, pgvalue.ErrTimeRange
	}
	return pgvalue.InRange(value.NewTime(value.TimestampLTZ, time.UnixMicro(int64(micros)+postgresEpoch*1e6)))
}

func seriesOfTimes(env *Env, args []value.Value) (_ value.Value, err error) {
	direction, forward := cmp.Compare(pgvalue.IntervalOf(args[2]).Length(), 0), moveTime(1)
	if direction == 0 {
		return value.Value{}, coded(syntax.InvalidParameterValue, "step size cannot equal zero")
	}
	var items []value.Value
	for next := args[0]; err == nil && value.Compare(next, args[1]) != direction; {
		if err = env.add(&items, next); err == nil {
			next, err = forward(env, []value.Value{next, args[2]})
		}
	}
	return value.NewNested(value.Array, items), err
}
