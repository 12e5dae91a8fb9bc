package expr

// PostgreSQL's operators ::, -> and ->>, and the words that are keywords only where no column has their name.

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const localTimestamp = "LOCALTIMESTAMP"

// tryResolve returns the mistake instead of a panic.
func (b *Binder) tryResolve(path *syntax.Expr) (_ *Expr, err error) {
	defer syntax.Catch(&err)
	return b.Resolve(path), nil
}

// isKeyword reports whether an expression is a word without quotes that names no column. Stored queries may have such a column.
func (b *Binder) isKeyword(e *syntax.Expr, word string) bool {
	if e.Kind != syntax.Path || len(e.Names) != 1 || e.Names[0].IsQuoted || !strings.EqualFold(e.Names[0].Text, word) {
		return false
	}
	_, err := b.tryResolve(e)
	mistake, isMistake := errors.AsType[*syntax.Error](err)
	return isMistake && mistake.IsUnknownColumn
}

func (b *Binder) path(e *syntax.Expr) *Expr {
	if b.isKeyword(e, localTimestamp) {
		return b.call(&syntax.Expr{Span: e.Span, Kind: syntax.Call, Name: localTimestamp})
	}
	return b.Resolve(e)
}

// shortCast binds x::type. It is CAST, except where that has another result in PostgreSQL.
func (b *Binder) shortCast(written *syntax.Expr) *Expr {
	arg, to := b.Bind(written.Args[0]), written.Type
	if to.Kind == value.Array {
		arg = b.readAsArray(arg, to.Item)
	}
	e := Expr{Op: "::", Args: []*Expr{arg}, Type: to, At: written.Span, Detail: to.String()}
	switch from, convert := arg.Type, converter(arg.Type, to); {
	case to.Kind == value.JSON && isNested(from): // it was JSON in its record, and -> works on it
		return arg
	case convert == nil || from.Kind == value.Null:
	case to.Kind == value.Bigint && from.Kind != value.Bigint:
		return b.castWith(toNearestWhole(from), e)
	case to.Kind == value.String && from.Kind.IsTime() && from.Kind != value.Date:
		return b.castWith(toPostgresText, e)
	case written.Digits != nil:
		step := time.Duration(math.Pow10(value.TimeDigits - *written.Digits))
		e.Detail = fmt.Sprintf("%s(%d)", to, *written.Digits)
		return b.castWith(func(env *Env, v value.Value) (value.Value, error) {
			if v, err := convert(env, v); err == nil {
				return inRange(value.FromWall(to.Kind, v.Time().Round(step), time.UTC))
			}
			return value.Value{}, errUnfit
		}, e)
	}
	return b.cast("CAST", arg, to, written.Span)
}

// hasShortIntegerCast reports whether an expression is x::int, or arithmetic with that.
func hasShortIntegerCast(e *syntax.Expr) bool {
	if e.Name == "::" {
		return e.Type.Kind == value.Bigint
	}
	return exactOperators[e.Name] != nil && slices.ContainsFunc(e.Args, hasShortIntegerCast)
}

// toNearestWhole rounds halves away from zero, and those of a DOUBLE to the even number.
func toNearestWhole(from value.Type) convertFunc {
	toDecimal := converter(from, value.Of(value.Decimal))
	return func(env *Env, v value.Value) (value.Value, error) {
		if v.Kind() == value.Double {
			v = value.NewDouble(math.RoundToEven(v.Float()))
		}
		exact, err := toDecimal(env, v)
		if err == nil {
			exact, err = value.Round(exact, 0, value.HalfUp)
		}
		return asKind(exact, value.Bigint, err)
	}
}

func toPostgresText(env *Env, v value.Value) (value.Value, error) {
	const clock = "15:04:05.999999999"
	switch v.Kind() {
	case value.Time:
		return env.text(v.Time().Format(clock))
	case value.Timestamp:
		return env.text(v.Time().Format(time.DateOnly + " " + clock))
	}
	t := v.Time().In(env.Zone)
	return env.text(t.Format(time.DateOnly+" "+clock) + shortOffset(t))
}

// shortOffset has minutes only if there are any.
func shortOffset(t time.Time) string { return strings.TrimSuffix(t.Format("-07:00"), ":00") }

// arrow binds a->key, and a->>key, which gives text.
func (b *Binder) arrow(e *syntax.Expr) *Expr {
	part := b.arrowPart(e)
	// A timestamp has lost the spelling of its record. As other text, it would compare wrongly, so it stays a time.
	if kind := part.Type.Kind; e.Name == "->" || kind == value.String || kind == value.Timestamp || kind == value.TimestampLTZ {
		return part
	}
	return b.cast("CAST", part, value.Of(value.String), e.Span)
}

// arrowField returns the field that an arrow names if it follows a ROW. A bare name after -> is ksqlDB's way.
func arrowField(e *syntax.Expr) (name syntax.Name, exists bool) {
	key := e.Args[1]
	switch {
	case key.Kind == syntax.Literal && key.Value.Kind() == value.String:
		name = syntax.Name{Span: key.Span, Text: key.Value.Text(), IsQuoted: true}
	case key.Kind == syntax.Path && len(key.Names) == 1 && e.Name == "->":
		name = key.Names[0]
	default:
		return name, false
	}
	name.IsField = true
	return name, true
}

// arrowPath returns a->'b'->'c' as the path a.b.c, or nil if it has another form.
func arrowPath(e *syntax.Expr) *syntax.Expr {
	of := e.Args[0]
	if of.Name == "->" {
		of = arrowPath(of)
	}
	name, hasField := arrowField(e)
	if of == nil || of.Kind != syntax.Path || !hasField || !indexOfStep(e).IsNull() {
		return nil
	}
	return &syntax.Expr{Span: e.Span, Kind: syntax.Path, Names: append(slices.Clip(of.Names), name)}
}

func (b *Binder) arrowPart(e *syntax.Expr) *Expr {
	// As a path, a field is decoded alone, and can be read although another field of its row is masked.
	var pathErr error
	if path := arrowPath(e); path != nil {
		var column *Expr
		if column, pathErr = b.tryResolve(path); pathErr == nil {
			return column
		}
	}
	of := b.Bind(e.Args[0])
	bound, index := Expr{Op: "->", At: e.Span}, indexOfStep(e)
	switch name, hasField := arrowField(e); {
	case of.Type.Kind == value.Null:
		return of
	case of.Type.Kind == value.Row && pathErr != nil:
		panic(pathErr)
	case of.Type.Kind == value.Row && hasField:
		return b.Field(of, name, e.Span)
	case of.Type.Kind == value.Row:
		panic(syntax.Errorf(e.Args[1].Span, "%s, so the key must be constant text", describe(of)).Try("write a field's name in single quotes"))
	case of.Type.Kind == value.Map:
		bound.Op, bound.Args = "[]", []*Expr{of, require(b.Bind(e.Args[1]), "a MAP's key", value.String)}
		return b.typedNode(bound, *of.Type.Item, strict(mapValue))
	case of.Type.Kind == value.Array && !index.IsNull():
		bound.Args = []*Expr{of, newConstant(index, value.Of(value.Bigint), e.Span)}
		return b.typedNode(bound, *of.Type.Item, strict(elementFromZero))
	case of.Type.Kind == value.Array:
		bound.Args = []*Expr{of, b.wholeNumber(b.Bind(e.Args[1]), "an ARRAY's index")}
		return b.typedNode(bound, *of.Type.Item, strict(elementFromZero))
	}
	key := b.Bind(e.Args[1])
	if key.Type.Kind != value.String {
		key = b.wholeNumber(key, e.Name)
	}
	bound.Args = []*Expr{require(of, e.Name, value.String, value.JSON), key}
	if !index.IsNull() {
		bound.Op = pathStepWord
		return b.strictNode(bound, value.JSON, keyOrIndex(index))
	}
	return b.strictNode(bound, value.JSON, partOfJSON)
}

// fromEitherEnd returns the place of an index that counts from 0, or from the end if it is negative.
func fromEitherEnd(index, count int64) (place int, exists bool) {
	if index < 0 {
		index += count
	}
	return int(index), index >= 0 && index < count
}

func elementFromZero(_ *Env, args []value.Value) (value.Value, error) {
	items := args[0].Items()
	if place, exists := fromEitherEnd(args[1].Int(), int64(len(items))); exists {
		return items[place], nil
	}
	return value.Value{}, nil
}

func partOfJSON(env *Env, args []value.Value) (value.Value, error) {
	json, err := validJSON(args[0])
	if err != nil {
		return value.Value{}, err
	}
	s, exists := step{args[1].Text(), -1}, true
	if args[1].Kind() == value.Bigint {
		s.index, exists = fromEitherEnd(args[1].Int(), countElements(json))
	}
	if json = s.follow(json); !exists || isAbsent(json) {
		return value.Value{}, nil
	}
	return value.NewJSON(string(json)), env.create(len(json))
}
