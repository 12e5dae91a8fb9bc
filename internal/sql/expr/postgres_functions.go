package expr

// The functions that only PostgreSQL has.

import (
	"errors"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var postgresFunctions = map[string]function{
	"^":                     {2, 2, func(b *Binder, e Expr) *Expr { e.Op = "POWER"; return mathFunctions[e.Op].bind(b, e) }},
	"WIDTH_BUCKET":          {4, 4, widthBucket},
	"MAKE_DATE":             simple(value.Date, makeDate, 3, value.Bigint, value.Bigint, value.Bigint),
	"REGEXP_MATCH":          {2, 3, regexpGroups},
	"REGEXP_SPLIT_TO_ARRAY": {2, 3, regexpSplit},
	"JSON_TYPEOF":           {1, 1, jsonTypeOf},
	"JSONB_TYPEOF":          {1, 1, jsonTypeOf},
	"TO_JSON":               {1, 1, toJSON},
	"TO_JSONB":              {1, 1, toJSON},
	"JSON_BUILD_OBJECT":     {0, anyNumber, buildObject},
	"JSONB_BUILD_OBJECT":    {0, anyNumber, buildObject},
}

var (
	errBuckets = errors.New("the buckets need finite numbers, different bounds, and a count above 0")
	errNoDate  = errors.New("there is no such date")
)

// widthBucket computes exactly, so a value on a bound is always in the bucket that begins there.
func widthBucket(b *Binder, e Expr) *Expr {
	for _, arg := range e.Args {
		require(arg, e.Op, numbers...)
	}
	e.Args[3] = b.wholeNumber(e.Args[3], e.Op)
	return b.strictNode(e, value.Bigint, func(_ *Env, args []value.Value) (value.Value, error) {
		x, low, high, count := ratioOf(args[0]), ratioOf(args[1]), ratioOf(args[2]), ratioOf(args[3])
		if x == nil || low == nil || high == nil || low.Cmp(high) == 0 || count.Sign() <= 0 {
			return value.Value{}, errBuckets
		}
		place := x.Mul(x.Quo(x.Sub(x, low), high.Sub(high, low)), count)
		if place.Sign() < 0 {
			return value.NewBigint(0), nil
		} else if place.Cmp(count) > 0 {
			place = count
		}
		before := place.Num().Quo(place.Num(), place.Denom()).Int64()
		bucket, err := value.Add(value.NewBigint(before), value.NewBigint(1))
		return asKind(bucket, value.Bigint, err)
	})
}

func makeDate(_ *Env, args []value.Value) (value.Value, error) {
	year, month, day := args[0].Int(), args[1].Int(), args[2].Int()
	date := time.Date(int(year), time.Month(month), int(day), 0, 0, 0, 0, time.UTC)
	if year < 1 || year > 9999 || int64(date.Year()) != year || int64(date.Month()) != month || int64(date.Day()) != day {
		return value.Value{}, errNoDate
	}
	return value.NewTime(value.Date, date), nil
}

func (b *Binder) regexpWithFlag(e Expr) pattern {
	if len(e.Args) < 3 {
		return b.postgresRegexp(e, "")
	}
	flags := constantText(e.Args[2], "list of flags")
	if flags != "" && flags != "i" {
		panic(syntax.Errorf(e.Args[2].At, "unknown flag").Try("the only one is i, which ignores case"))
	}
	return b.postgresRegexp(e, flags)
}

// regexpGroups gives the groups of the first match, or without any the match.
func regexpGroups(b *Binder, e Expr) *Expr {
	p := b.regexpWithFlag(e)
	return b.typedNode(e, arrayOf(value.Of(value.String)), strict(func(env *Env, args []value.Value) (value.Value, error) {
		text := args[0].Text()
		match, err := p.first(env, text)
		if match == nil || err != nil {
			return value.Value{}, err
		}
		var groups []value.Value
		for i := min(p.NumSubexp(), 1); i <= p.NumSubexp(); i++ {
			var group value.Value
			if match[2*i] >= 0 {
				group = value.NewString(strings.Clone(text[match[2*i]:match[2*i+1]]))
			}
			if err := env.add(&groups, group); err != nil {
				return value.Value{}, err
			}
		}
		return value.NewNested(value.Array, groups), nil
	}))
}

// regexpSplit ignores an empty match at either end of the text.
func regexpSplit(b *Binder, e Expr) *Expr {
	p := b.regexpWithFlag(e)
	return b.typedNode(e, arrayOf(value.Of(value.String)), strict(func(env *Env, args []value.Value) (value.Value, error) {
		text, start, parts := args[0].Text(), 0, []value.Value(nil)
		err := p.each(env, text, func(match []int) error {
			if match[1] == 0 || match[0] == len(text) {
				return nil
			}
			part := text[start:match[0]]
			start = match[1]
			return env.add(&parts, value.NewString(strings.Clone(part)))
		})
		if err == nil {
			err = env.add(&parts, value.NewString(strings.Clone(text[start:])))
		}
		return value.NewNested(value.Array, parts), err
	}))
}

var jsonTypes = map[byte]string{'{': "object", '[': "array", '"': "string", 't': "boolean", 'f': "boolean", 'n': "null"}

func jsonTypeOf(b *Binder, e Expr) *Expr {
	t := e.Args[0].Type
	return b.strictNode(e, value.String, func(env *Env, args []value.Value) (value.Value, error) {
		if name, isKnown := jsonTypes[value.AppendJSON(nil, args[0], t, env.Zone)[0]]; isKnown {
			return value.NewString(name), nil
		}
		return value.NewString("number"), nil
	})
}

func toJSON(b *Binder, e Expr) *Expr {
	e.Op = "JSON_STRING"
	return b.cast("CAST", jsonString(b, e), value.Of(value.JSON), e.At)
}

func buildObject(b *Binder, e Expr) *Expr {
	if len(e.Args)%2 != 0 {
		panic(syntax.Errorf(e.At, "the last key of the object has no value").Try("list each key before its value"))
	}
	e.Op = "JSON_OBJECT"
	return b.cast("CAST", jsonObject(b, e), value.Of(value.JSON), e.At)
}

// ofDecade binds EXTRACT, DATE_PART and DATE_TRUNC with the unit DECADE, which no interval has. It returns nil for other calls.
func (b *Binder) ofDecade(e *syntax.Expr) *Expr {
	const unit, years = "DECADE", 10
	hasUnitAsText := (e.Name == "DATE_PART" || e.Name == "DATE_TRUNC") && unitName(e.Args[0].Value.Text()) == unit
	if !hasUnitAsText && (e.Name != "EXTRACT" || e.Word != unit) {
		return nil
	}
	arg := b.timeArgument(b.Bind(e.Args[len(e.Args)-1]), e.Name, timestamps)
	bound := Expr{Op: "EXTRACT", Args: []*Expr{arg}, At: e.Span, Detail: unit}
	if e.Name != "DATE_TRUNC" {
		return b.strictNode(bound, value.Bigint, func(env *Env, args []value.Value) (value.Value, error) {
			return value.NewBigint(int64(args[0].Wall(env.Zone).Year() / years)), nil
		})
	}
	bound.Op = "FLOOR"
	return b.strictNode(bound, arg.Type.Kind, func(env *Env, args []value.Value) (value.Value, error) {
		first := args[0].Wall(env.Zone).Year() / years * years
		return value.FromWall(args[0].Kind(), time.Date(first, time.January, 1, 0, 0, 0, 0, time.UTC), env.Zone), nil
	})
}

// partOfAge binds a part of AGE(later, earlier), or of AGE(earlier), which counts to the start of today.
func (b *Binder) partOfAge(unit string, call *syntax.Expr, at syntax.Span) *Expr {
	part, isKnown := map[string]int{"YEAR": 0, "MONTH": 1, "DAY": 2}[unit]
	if !isKnown || len(call.Args) < 1 || len(call.Args) > 2 {
		panic(unknownFunction(call))
	}
	args := b.bindAll(call.Args)
	if len(args) == 1 {
		args = []*Expr{b.call(&syntax.Expr{Span: call.Span, Kind: syntax.Call, Name: "CURRENT_DATE"}), args[0]}
	}
	for i, arg := range args {
		args[i] = b.timeArgument(arg, call.Name, timestamps)
	}
	return b.strictNode(Expr{Op: call.Name, Args: args, At: at, Detail: unit}, value.Bigint,
		func(env *Env, args []value.Value) (value.Value, error) {
			later, earlier, sign := args[0].Wall(env.Zone), args[1].Wall(env.Zone), 1
			if later.Before(earlier) {
				later, earlier, sign = earlier, later, -1
			}
			return value.NewBigint(int64(sign * age(later, earlier)[part])), nil
		})
}

// age returns years, months and days. Like PostgreSQL, it subtracts each part, and borrows the days of the earlier month.
func age(later, earlier time.Time) [3]int {
	months, days := 12*(later.Year()-earlier.Year())+int(later.Month()-earlier.Month()), later.Day()-earlier.Day()
	if later.Sub(later.Truncate(day)) < earlier.Sub(earlier.Truncate(day)) {
		days--
	}
	if days < 0 {
		months--
		days += time.Date(earlier.Year(), earlier.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day()
	}
	return [3]int{months / 12, months % 12, days}
}
