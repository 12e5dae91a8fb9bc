package expr

// PostgreSQL's conversions. Text in quotes, NULL and a parameter without a type take the type that their context needs.

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var textType, jsonbType = value.Of(value.String), value.Of(value.JSON)

// ladders have the types that convert implicitly to those after them.
var ladders = [][]value.Type{
	{value.Int2, value.Int4, value.Of(value.Bigint), value.Of(value.Decimal), value.Float, value.Of(value.Double)},
	{value.Of(value.Date), value.Of(value.Timestamp), value.Of(value.TimestampLTZ)},
}

func (e *Expr) lacksType() bool { return e.isOpen || e.Type.Kind == value.Null }

func isExactNumber(e *Expr) bool { return e.Type.Kind == value.Bigint || e.Type.Kind == value.Decimal }

func isPlainArray(t value.Type) bool { return t.Kind == value.Array && t.Item.Kind.IsScalar() }

// IsShownAsJSONB reports whether the PostgreSQL port gives a nested type as jsonb.
func IsShownAsJSONB(t value.Type) bool { return isNested(t) && !isPlainArray(t) }

// seenType returns the type that a client sees, without its length or precision.
func seenType(t value.Type) value.Type {
	if IsShownAsJSONB(t) {
		return jsonbType
	}
	return t.Bare()
}

// widens reports whether one result of seenType converts implicitly to another.
func widens(from, to value.Type) bool {
	if from.Kind == value.Array && to.Kind == value.Array {
		return widens(*from.Item, *to.Item)
	}
	for _, ladder := range ladders {
		if step := slices.IndexFunc(ladder, from.Equal); step >= 0 {
			return slices.ContainsFunc(ladder[step:], to.Equal)
		}
	}
	return from.Equal(to) || from.Kind == value.String && to.Kind == value.String
}

// settle gives a type to a constant that lacks one. It leaves other expressions alone.
func (b *Binder) settle(e *Expr, t value.Type) *Expr {
	if b.Postgres == nil || e.Op != Constant || !e.lacksType() {
		return e
	}
	if t = seenType(t); e.parameter != nil {
		if earlier := e.parameter.Type; earlier.Kind != value.Null && !earlier.Equal(t) {
			panic(syntax.Errorf(e.At, "the parameter is needed as both %s and %s", pgvalue.NameOf(earlier), pgvalue.NameOf(t)).
				Try("add a cast").WithCode(syntax.DatatypeMismatch))
		}
		e.parameter.Type = t
	}
	if e.Value.IsNull() {
		return newConstant(e.Value, t, e.At)
	}
	v, err := pgvalue.ParseText(e.Value.Text(), t, b.Zone)
	if mistake, isMistake := err.(*syntax.Error); isMistake {
		panic(syntax.Errorf(e.At, "%s: %s", mistake.Message, e.brief()).Try("%s", mistake.Remedy).WithCode(mistake.Code))
	}
	return newConstant(v, t, e.At)
}

// coerce converts implicitly. If no value would change, the expression stays as it is, so that a column can still serve a seek.
func (b *Binder) coerce(e *Expr, to value.Type) *Expr {
	e = b.settle(e, to)
	if e.Type.Kind == value.Null || e.Type.Equal(to) || pgvalue.OIDOf(e.Type) == pgvalue.OIDOf(to) && !IsShownAsJSONB(e.Type) {
		return e
	} else if e.Type.Kind == to.Kind && to.Kind.IsScalar() {
		return e
	}
	return b.castAsPostgres(e, to, e.At)
}

// commonTypeAsPostgres returns the first type to which all others widen, or text.
func commonTypeAsPostgres(user string, all []*Expr) value.Type {
	if user == "CASE" { // ELSE counts first
		all = slices.Concat(all[len(all)-1:], all)
	}
	typed := slices.DeleteFunc(slices.Clone(all), (*Expr).lacksType)
	if len(typed) == 0 {
		return textType
	}
	first := typed[0]
	isOther := func(e *Expr) bool { return !e.Type.Equal(first.Type) }
	if !slices.ContainsFunc(all, isOther) {
		return first.Type
	}
	common := seenType(first.Type)
	for _, e := range typed[1:] {
		if t := seenType(e.Type); !widens(t, common) && widens(common, t) {
			common = t
		} else if !widens(t, common) {
			rejectUntyped(first, t.Kind)
			rejectUntyped(e, common.Kind)
			panic(mismatchAsPostgres(user, common, e))
		}
	}
	return common
}

func mismatchAsPostgres(user string, t value.Type, other *Expr) *syntax.Error {
	left, right := pgvalue.NameOf(t), pgvalue.NameOf(other.Type)
	err := syntax.Errorf(other.At, "%s types %s and %s cannot be matched", user, left, right).WithCode(syntax.DatatypeMismatch)
	if _, isOperator := comparisons[user]; isOperator || user == "IN" {
		err.Message, err.Code = fmt.Sprintf("operator does not exist: %s %s %s", left, user, right), syntax.UndefinedFunction
	}
	return err.Try("add a cast, as in x::%s", left)
}

func (b *Binder) unifyAsPostgres(user string, all []*Expr) value.Type {
	common := commonTypeAsPostgres(user, all)
	for i, e := range all {
		all[i] = b.coerce(e, common)
	}
	return common
}

// comparedType returns the type in which expressions are compared.
func comparedType(user string, args []*Expr) value.Type {
	common := commonTypeAsPostgres(user, args).Bare()
	switch {
	case common.Kind == value.String && len(args) <= 2: // a longer list keeps a varchar
		return textType
	case common.IsFloat && len(args) == 2 && slices.ContainsFunc(args, isExactNumber):
		return value.Of(value.Double)
	}
	return common
}

func (b *Binder) comparableAsPostgres(user string, args []*Expr) []*Expr {
	for i, arg := range args {
		rejectUntyped(arg, args[(i+1)%len(args)].Type.Kind)
	}
	common := comparedType(user, args)
	for i, arg := range args {
		if args[i] = RequireScalar(b.coerce(arg, common), user); common.Equal(value.Interval) {
			args[i] = b.strictNode(Expr{Op: "LENGTH", Args: []*Expr{args[i]}, At: arg.At}, value.Bigint, intervalLength)
		}
	}
	return args
}

func intervalLength(_ *Env, args []value.Value) (value.Value, error) {
	return value.NewBigint(pgvalue.IntervalOf(args[0]).Length()), nil
}

// writtenCast binds :: and CAST.
func (b *Binder) writtenCast(e *syntax.Expr) *Expr {
	of := e.Args[0]
	if of.Name == "ARRAY" && e.Type.Kind == value.Array { // each item is cast, so there need be none
		items := b.bindAll(of.Args)
		for i, item := range items {
			items[i] = b.castAsPostgres(item, *e.Type.Item, item.At)
		}
		return b.typedNode(Expr{Op: of.Name, Args: items, At: e.Span}, e.Type, strictIn(0, collectItems))
	}
	cast := b.castAsPostgres(b.Bind(of), e.Type, e.Span)
	if e.Digits == nil || *e.Digits >= value.MicrosDigits {
		return cast
	}
	step := time.Duration(math.Pow10(value.TimeDigits - *e.Digits))
	rounded := Expr{Op: "ROUND", Args: []*Expr{cast}, At: e.Span, Detail: step.String()}
	return b.typedNode(rounded, e.Type, strict(func(_ *Env, args []value.Value) (value.Value, error) {
		t := args[0].Time()
		if t.Year() < 2000 && e.Type.Kind != value.Time { // halves round away from PostgreSQL's epoch
			t = t.Add(-time.Nanosecond)
		}
		return pgvalue.InRange(value.NewTime(e.Type.Kind, t.Round(step)))
	}))
}

func (b *Binder) castAsPostgres(arg *Expr, to value.Type, at syntax.Span) *Expr {
	if arg = b.settle(arg, to); arg.Type.Equal(to) {
		return arg
	}
	if to.Kind != value.String && to.Kind != value.JSON {
		rejectUntyped(arg, to.Kind)
	}
	convert := converterAsPostgres(arg.Type, to)
	if convert == nil {
		panic(syntax.Errorf(at, "cannot cast type %s to %s", pgvalue.NameOf(arg.Type), pgvalue.NameOf(to)).WithCode(syntax.CannotCoerce))
	}
	e := Expr{Op: "::", Args: []*Expr{arg}, At: at, Detail: pgvalue.NameOf(to)}
	return b.typedNode(e, to, strict(func(env *Env, args []value.Value) (value.Value, error) { return convert(env, args[0]) }))
}

// converterAsPostgres returns nil if there is no such cast.
func converterAsPostgres(from, to value.Type) convertFunc {
	convert := bareConverter(from, to)
	if convert == nil || to.Precision == 0 {
		return convert
	}
	return func(env *Env, v value.Value) (_ value.Value, err error) {
		if v, err = convert(env, v); err != nil {
			return v, err
		} else if to.Kind == value.String {
			return env.text(strings.Clone(v.Text()[:skipCharacters(v.Text(), int64(to.Precision))]))
		} else if v, err = toNumber(v, to); err != nil {
			return pgvalue.OutOfRange(to)
		}
		return v, nil
	}
}

// bareConverter ignores the length or the precision.
func bareConverter(from, to value.Type) convertFunc {
	seen := seenType(from)
	switch {
	case from.Kind == value.Null || from.Bare().Equal(to.Bare()) && to.Kind != value.Array:
		return func(_ *Env, v value.Value) (value.Value, error) { return v, nil }
	case to.Kind == value.String && from.Kind == value.Boolean:
		return toText(from)
	case to.Kind == value.String, to.Equal(value.JSONText) && seen.Kind == value.JSON:
		return func(env *Env, v value.Value) (value.Value, error) { return env.textOf(to.Kind, v, from) }
	case to.Kind == value.JSON && seen.Kind == value.JSON:
		return func(env *Env, v value.Value) (value.Value, error) {
			return env.json(value.AppendJSON(nil, v, from, env.Zone))
		}
	case from.Kind == value.String:
		return func(env *Env, v value.Value) (value.Value, error) {
			parsed, err := pgvalue.ParseText(v.Text(), to, env.Zone)
			if err == nil {
				err = env.create(parsed.Size())
			}
			return parsed, err
		}
	case from.Kind.IsNumber() && to.Kind.IsNumber():
		return func(_ *Env, v value.Value) (value.Value, error) { return numberAsPostgres(v, from, to) }
	case from.Kind == value.Boolean && to.Equal(value.Int4):
		return func(_ *Env, v value.Value) (value.Value, error) { return value.NewBigint(v.Int()), nil }
	case from.Equal(value.Int4) && to.Kind == value.Boolean:
		return func(_ *Env, v value.Value) (value.Value, error) { return value.NewBoolean(v.Int() != 0), nil }
	case from.Kind.IsTime() && to.Kind.IsTime() && converter(from, to) != nil:
		return func(env *Env, v value.Value) (value.Value, error) {
			return pgvalue.FromWall(to.Kind, v.Wall(env.Zone), env.Zone)
		}
	case from.Equal(jsonbType) && (to.Kind.IsNumber() || to.Kind == value.Boolean):
		return func(_ *Env, v value.Value) (value.Value, error) { return fromJSONB(string(jsonOf(v)), to) }
	case seen.Kind == value.Array && to.Kind == value.Array:
		return itemConverter(converterAsPostgres(*from.Item, *to.Item))
	}
	return nil
}

// textOf returns PostgreSQL's text of a value, as a STRING or as JSON.
func (env *Env) textOf(kind value.Kind, v value.Value, t value.Type) (value.Value, error) {
	text := pgvalue.AppendText(nil, v, t, env.Zone)
	if kind == value.JSON {
		return env.json(text)
	}
	return env.text(string(text))
}

func (env *Env) json(text []byte) (value.Value, error) {
	return value.NewJSON(string(text)), env.create(len(text))
}

func itemConverter(convert convertFunc) convertFunc {
	if convert == nil {
		return nil
	}
	return func(env *Env, v value.Value) (_ value.Value, err error) {
		items := slices.Clone(v.Items())
		for i, item := range items {
			if item.IsNull() {
				continue
			} else if items[i], err = convert(env, item); err != nil {
				return value.Value{}, err
			}
		}
		return env.nested(value.Array, items)
	}
}

func numberAsPostgres(v value.Value, from, to value.Type) (_ value.Value, err error) {
	switch {
	case to.Kind == value.Bigint:
		if v.Kind() != value.Bigint {
			v, err = toNearestWhole(from)(nil, v)
		}
		if err != nil {
			return pgvalue.OutOfRange(to)
		}
		return pgvalue.Integer(v.Int(), to)
	case to.Kind == value.Double:
		return floatResult(v.Float(), to, v.Kind() == value.Double && v.Float() == 0 || v.Kind() != value.Double && v.Sign() == 0, v)
	case v.Kind() != value.Double:
		return v.AsDecimal(), nil
	}
	digits := map[int]int{32: 6, 64: 15}[from.Bits()] // those that any such float keeps
	if v, err = value.ParseDecimal(strconv.FormatFloat(v.Float(), 'g', digits, 64)); err != nil {
		return pgvalue.OutOfRange(to)
	}
	return v, nil
}

func fromJSONB(json string, to value.Type) (value.Value, error) {
	if number, err := value.ParseDecimal(json); err == nil && to.Kind.IsNumber() {
		return numberAsPostgres(number, value.Of(value.Decimal), to)
	} else if to.Kind == value.Boolean && (json == "true" || json == "false") {
		return value.NewBoolean(json == "true"), nil
	}
	return value.Value{}, coded(syntax.InvalidParameterValue, "cannot cast this jsonb to type "+pgvalue.NameOf(to))
}

// coded returns an error of an evaluation.
func coded(code, message string) error { return &syntax.Error{Message: message, Code: code} }

// codeOf returns the SQLSTATE for an error of an evaluation.
func codeOf(err error) string {
	if mistake, isMistake := err.(*syntax.Error); isMistake {
		return mistake.Code
	}
	switch err {
	case errDivision, value.ErrDivisionByZero:
		return syntax.DivisionByZero
	case errOverflow, errDoubleOverflow, value.ErrTooManyDigits:
		return syntax.NumericValueOutOfRange
	case errTimeRange, errEpochRange, errNoDate:
		return syntax.DatetimeFieldOverflow
	}
	return syntax.DataException
}
