package expr

// The functions that convert between times, text, numbers and zones.

import (
	"errors"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var timeFunctions = map[string]function{
	"TO_TIMESTAMP":   {1, 2, toWallTime},
	"TO_DATE":        {1, 2, func(b *Binder, e Expr) *Expr { return b.parsing(e, value.Date, sessionZone) }},
	"UNIX_TIMESTAMP": {0, 2, unixTimestamp},
	"FROM_UNIXTIME":  {1, 2, fromUnixTime},
	"CONVERT_TZ":     {3, 3, convertZone},
	"AT TIME ZONE":   {2, 2, atTimeZone},
	"TIMESTAMPADD":   {2, 2, timestampAdd},
	localTimestamp:   {0, 0, now},
	"DATE":           {1, 1, func(b *Binder, e Expr) *Expr { return b.cast("CAST", e.Args[0], value.Of(value.Date), e.At) }},
	"DATE_TRUNC":     {2, 2, dateTrunc},
	"DATE_PART":      {2, 2, datePart},
	"TO_CHAR":        {2, 2, toChar},
}

func newText(text string, at syntax.Span) *Expr {
	return newConstant(value.NewString(text), value.Of(value.String), at)
}

// sinceEpoch returns the time for a number of seconds with the precision 0, or of smaller units.
func (b *Binder) sinceEpoch(number *Expr, precision int64, at syntax.Span) *Expr {
	digits := newConstant(value.NewBigint(precision), value.Of(value.Bigint), at)
	return toTimestamp(b, Expr{Op: "TO_TIMESTAMP_LTZ", Args: []*Expr{number, digits}, At: at})
}

// toWallTime gives an instant for what only PostgreSQL takes, as that does: seconds, or a pattern of its own.
func toWallTime(b *Binder, e Expr) *Expr {
	switch {
	case len(e.Args) == 1 && e.Args[0].Type.Kind.IsNumber():
		return b.sinceEpoch(e.Args[0], 0, e.At)
	case len(e.Args) == 2 && isPostgresPattern(e.Args[1].Value.Text()):
		return b.parsing(e, value.TimestampLTZ, sessionZone)
	}
	return b.parsing(e, value.Timestamp, sessionZone)
}

// toTimestampLTZ takes a number and its precision, or text with a pattern and a zone. The zone is UTC by default, as in Flink.
func toTimestampLTZ(b *Binder, e Expr) *Expr {
	if len(e.Args) == 2 && e.Args[1].Type.Kind != value.String {
		return toTimestamp(b, e)
	}
	if len(e.Args) == 1 && e.Args[0].Type.Kind.IsNumber() {
		return b.sinceEpoch(e.Args[0], 3, e.At)
	}
	zone := func(*Env, []value.Value) (*time.Location, error) { return time.UTC, nil }
	if len(e.Args) == 3 {
		requireZone(e.Args[2], e.Op, findZone)
		zone = func(_ *Env, args []value.Value) (*time.Location, error) { return findZone(args[2].Text()) }
	}
	return b.parsing(e, value.TimestampLTZ, zone)
}

func sessionZone(env *Env, _ []value.Value) (*time.Location, error) { return env.Zone, nil }

// parsing completes a function that reads a time from text, with the pattern in its second argument or else as a cast does. It also
// takes a time, since the sample makes one of text in the form of ISO 8601.
func (b *Binder) parsing(e Expr, kind value.Kind, zoneOf func(*Env, []value.Value) (*time.Location, error)) *Expr {
	require(e.Args[0], e.Op, value.String, value.Date, value.Timestamp, value.TimestampLTZ)
	read := func(text string) value.Value { return parseTime(text, kind) }
	var failure error // nil if text that does not fit gives NULL
	if len(e.Args) > 1 {
		p := b.parseTimePattern(e.Args[1])
		p.ignoresRest = p.isPostgres || e.Op == "TO_DATE" || e.Op == "UNIX_TIMESTAMP"
		p.ignoresOffset = kind != value.TimestampLTZ
		if read = p.read; p.isPostgres {
			failure = errors.New("a value of " + e.Args[0].brief() + " does not fit the pattern; " +
				"to get NULL instead, use a pattern such as 'dd.MM.yyyy'")
		}
	}
	e.Type = value.Of(kind)
	return b.strictNode(e, kind, func(env *Env, args []value.Value) (value.Value, error) {
		v := args[0]
		if v.Kind() == value.String {
			v = read(v.Text())
			if v.IsNull() {
				return value.Value{}, failure
			}
		}
		zone, err := zoneOf(env, args)
		if err != nil {
			return value.Value{}, err
		}
		return inRange(plain(v).As(kind, zone))
	})
}

func unixTimestamp(b *Binder, e Expr) *Expr {
	var moment *Expr
	if len(e.Args) == 0 {
		moment = now(b, e)
	} else {
		moment = b.parsing(e, value.TimestampLTZ, sessionZone)
	}
	seconds := func(_ *Env, args []value.Value) (value.Value, error) {
		return value.NewBigint(args[0].Time().Unix()), nil
	}
	return b.strictNode(Expr{Op: "SECONDS", Args: []*Expr{moment}, At: e.At}, value.Bigint, seconds)
}

const usualPattern = "yyyy-MM-dd HH:mm:ss"

func fromUnixTime(b *Binder, e Expr) *Expr {
	require(e.Args[0], e.Op, numbers...)
	args := append(e.Args, newText(usualPattern, e.At))[:2]
	args[0] = b.sinceEpoch(args[0], 0, e.At)
	return dateFormat(b, Expr{Op: "DATE_FORMAT", Args: args, At: e.At})
}

var (
	errZone = errors.New("unknown time zone; use a name such as 'Europe/Berlin' or 'UTC'")
	// zoneName admits one spelling for each file of zones, which bounds knownZones.
	zoneName   = regexp.MustCompile(`^[A-Z][\w+-]{0,30}(/[A-Z][\w+-]{0,30}){0,2}$`)
	zoneOffset = regexp.MustCompile(`^(?:GMT|UTC)?([-+].{1,5})$`)
	knownZones sync.Map
)

// findNamedZone takes no offset, since PostgreSQL reverses the sign of that.
func findNamedZone(name string) (*time.Location, error) {
	if known, isKnown := knownZones.Load(name); isKnown {
		return known.(*time.Location), nil
	}
	if strings.EqualFold(name, "UTC") {
		return time.UTC, nil
	}
	if !zoneName.MatchString(name) || name == "Local" {
		return nil, errZone
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, errZone
	}
	knownZones.Store(strings.Clone(name), zone)
	return zone, nil
}

// findZone also takes an offset, such as GMT+08:00.
func findZone(name string) (*time.Location, error) {
	if match := zoneOffset.FindStringSubmatch(name); match != nil {
		if offset, rest, isValid := cutOffset(match[1]); isValid && rest == "" {
			return time.FixedZone("", int(offset.Seconds())), nil
		}
	}
	return findNamedZone(name)
}

// requireZone checks a constant at once.
func requireZone(e *Expr, user string, find func(string) (*time.Location, error)) {
	if require(e, user, value.String).Value.IsNull() {
		return
	}
	if _, err := find(e.Value.Text()); err != nil {
		panic(syntax.Errorf(e.At, "unknown time zone %s", e.brief()).Try("use a name such as 'Europe/Berlin' or 'UTC'"))
	}
}

// convertZone gives text, as in Flink.
func convertZone(b *Binder, e Expr) *Expr {
	require(e.Args[0], e.Op, value.String, value.Timestamp)
	requireZone(e.Args[1], e.Op, findZone)
	requireZone(e.Args[2], e.Op, findZone)
	return b.strictNode(e, value.String, func(env *Env, args []value.Value) (value.Value, error) {
		from, fromErr := findZone(args[1].Text())
		to, toErr := findZone(args[2].Text())
		if fromErr != nil || toErr != nil {
			return value.Value{}, errZone
		}
		v := args[0]
		if v.Kind() == value.String {
			v = parseTime(v.Text(), value.Timestamp)
		}
		if v.IsNull() {
			return v, nil
		}
		return env.text(v.As(value.TimestampLTZ, from).Wall(to).Format(time.DateTime))
	})
}

// atTimeZone gives the reading of a zone's clocks at an instant, and the instant for such a reading.
func atTimeZone(b *Binder, e Expr) *Expr {
	e.Args[0] = b.timeArgument(e.Args[0], e.Op, []value.Kind{value.TimestampLTZ, value.Timestamp})
	requireZone(e.Args[1], e.Op, findNamedZone)
	kind := value.Timestamp
	if e.Args[0].Type.Kind == kind {
		kind = value.TimestampLTZ
	}
	return b.strictNode(e, kind, func(_ *Env, args []value.Value) (value.Value, error) {
		zone, err := findNamedZone(args[1].Text())
		if err != nil {
			return value.Value{}, err
		}
		return inRange(args[0].As(kind, zone))
	})
}

// withUnit moves the first argument of a call, which is a unit in quotes, to its Detail.
func withUnit(e Expr) Expr {
	e.Detail, e.Args = unitName(constantText(e.Args[0], "unit")), e.Args[1:]
	return e
}

func dateTrunc(b *Binder, e Expr) *Expr {
	e = withUnit(e)
	unitOf(e, units)
	e.Args[0] = b.timeArgument(e.Args[0], e.Op, timestamps)
	e.Op = "FLOOR"
	return floorTime(b, e)
}

// datePart is EXTRACT with PostgreSQL's meaning: Sunday is 0, and seconds have their fraction.
func datePart(b *Binder, e Expr) *Expr {
	e = withUnit(e)
	unitOf(e, timeParts)
	e.Args[0] = b.timeArgument(e.Args[0], e.Op, kindsWithPart(e.Detail))
	switch e.Detail {
	case "DOW":
		return b.strictNode(e, value.Bigint, func(env *Env, args []value.Value) (value.Value, error) {
			return value.NewBigint(int64(args[0].Wall(env.Zone).Weekday())), nil
		})
	case "SECOND":
		return b.strictNode(e, value.Decimal, func(env *Env, args []value.Value) (value.Value, error) {
			if args[0].IsBeyondDay() {
				return value.NewTime(value.Time, time.Unix(0, int64(args[0].SinceMidnight()%time.Minute))).Seconds(), nil
			}
			wall := args[0].Wall(env.Zone)
			return value.NewTime(value.Time, time.Unix(int64(wall.Second()), int64(wall.Nanosecond()))).Seconds(), nil
		})
	}
	e.Op = "EXTRACT"
	return extract(b, e)
}
