package expr

// A statement of the PostgreSQL port gets PostgreSQL's result, or an error. Its calls are therefore bound by a list of their own, which
// has only what has been compared with a real server. Gregor's other functions are at hand only if PostgreSQL lacks their names.

import (
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// commonForms differ in the two dialects only by their conversions, which comparable and Unify choose.
var commonForms = append(strings.Fields("AND OR = <> < <= > >= BETWEEN IN CASE COALESCE"),
	"IS NULL", "IS TRUE", "IS FALSE", "IS DISTINCT FROM")

// ownFunctions are those that PostgreSQL lacks, and that remedies print, or that read what only topics have.
var ownFunctions = strings.Fields(`IF IFNULL TIMESTAMPDIFF TO_TIMESTAMP_LTZ FROM_UNIXTIME UNIX_TIMESTAMP DATE_FORMAT JSON_VALUE
	ARRAY_CONTAINS MAP_KEYS MAP_VALUES REGEXP_EXTRACT TO_BASE64 FROM_BASE64 HEX PARSE_URL URL_DECODE`)

// overloads has the functions and the operators. Of two that fit a call equally well, the first is taken.
var overloads = func() map[string][]overload {
	all := numberOverloads()
	for _, group := range []map[string][]overload{sessionOverloads, timeOverloads, textOverloads, nestedOverloads} {
		for _, name := range slices.Sorted(maps.Keys(group)) {
			all[name] = slices.Concat(all[name], group[name])
		}
	}
	return all
}()

func (b *Binder) bindAsPostgres(e *syntax.Expr) *Expr {
	switch e.Kind {
	case syntax.Literal:
		return postgresLiteral(e)
	case syntax.Parameter:
		return b.parameter(e)
	case syntax.Interval:
		return b.fixedInterval(e)
	case syntax.Path:
		return b.Resolve(e)
	case syntax.Call:
		if column := b.ColumnCall(e); column != nil {
			return column
		}
		return b.callAsPostgres(e)
	}
	return b.bind(e)
}

// postgresLiteral leaves the type of text to its context.
func postgresLiteral(e *syntax.Expr) *Expr {
	constant := newConstant(e.Value, value.Of(e.Value.Kind()), e.Span)
	if n := e.Value.Int(); e.Value.Kind() == value.Bigint && n == int64(int32(n)) {
		constant.Type = value.Int4
	}
	constant.isOpen = e.Value.Kind() == value.String
	return constant
}

func (b *Binder) callAsPostgres(e *syntax.Expr) *Expr {
	_, isListed := overloads[e.Name]
	switch {
	case IsAggregateName(e.Name):
		return b.aggregate(e)
	case slices.Contains(commonForms, e.Name), slices.Contains(ownFunctions, e.Name):
		return b.call(e)
	case e.IsStar || e.IsDistinct || e.Filter != nil || e.OrderBy != nil:
		panic(syntax.Errorf(e.Span, "there is no aggregate %s", strings.ToLower(e.Name)).WithCode(syntax.UndefinedFunction))
	case e.Name == "::":
		return b.writtenCast(e)
	case (e.Name == "ANY" || e.Name == "ALL") && e.Word != "":
		return b.quantifiedAsPostgres(e)
	case e.Name == "EXTRACT":
		return b.overloaded(Expr{Op: e.Name, Args: []*Expr{newText(e.Word, e.Span), b.Bind(e.Args[0])}, At: e.Span})
	case e.Name == "USER" && !b.isKeyword(&syntax.Expr{Span: e.Span, Kind: syntax.Path, Names: []syntax.Name{{Text: "user"}}}, "user"):
		panic(syntax.Errorf(e.Span, "in PostgreSQL, user is the session's user, and not the column").
			Try(`write "user" for the column, or current_user`).WithCode(syntax.AmbiguousColumn))
	case e.Word != "" && e.Name != "TRIM":
		panic(unsupported(e.Span, "rounding to a unit").Try("write date_trunc('hour', t)"))
	case isListed:
		return b.overloaded(Expr{Op: e.Name, Args: b.bindAll(e.Args), At: e.Span, Detail: e.Word})
	}
	if f, exists := genericFunctions[e.Name]; exists && len(e.Args) >= f.least && len(e.Args) <= f.most {
		return f.bind(b, Expr{Op: e.Name, Args: b.bindAll(e.Args), At: e.Span})
	}
	panic(noSuchFunction(Expr{Op: e.Name, Args: b.bindAll(e.Args), At: e.Span}))
}

func unsupported(at syntax.Span, what string) *syntax.Error {
	return syntax.Errorf(at, "%s is not supported", what).WithCode(syntax.FeatureNotSupported)
}

func noSuchFunction(e Expr) *syntax.Error {
	names := make([]string, len(e.Args))
	for i, arg := range e.Args {
		if names[i] = pgvalue.NameOf(arg.Type); arg.lacksType() {
			names[i] = "unknown"
		}
	}
	err := syntax.Errorf(e.At, "function %s(%s) does not exist in Gregor", strings.ToLower(e.Op), strings.Join(names, ", "))
	if value.QuoteName(e.Op) != e.Op && len(names) == 2 {
		err.Message = "operator does not exist in Gregor: " + names[0] + " " + e.Op + " " + names[1]
	}
	var known []string
	for _, o := range overloads[e.Op] {
		known = append(known, "("+strings.ReplaceAll(o.written, " ", ", ")+")")
	}
	if known != nil {
		err.Try("add a cast, as in x::int4; it takes %s", strings.Join(known, ", "))
	}
	return err.WithCode(syntax.UndefinedFunction)
}

// overload is a function with the types of its parameters.
type overload struct {
	written    string
	parameters []value.Type
	result     value.Type
	// bind gets the call with converted arguments, and with its type.
	bind func(b *Binder, e Expr) *Expr
}

// define takes signatures such as "text int4: text".
func define(bind func(*Binder, Expr) *Expr, signatures ...string) (all []overload) {
	named := func(name string) value.Type {
		if item, isArray := strings.CutSuffix(name, "[]"); isArray {
			return arrayOf(value.PostgresTypes[item])
		}
		return value.PostgresTypes[name]
	}
	for _, signature := range signatures {
		written, result, _ := strings.Cut(signature, ": ")
		o := overload{written: written, result: named(result), bind: bind}
		for name := range strings.FieldsSeq(written) {
			o.parameters = append(o.parameters, named(name))
		}
		all = append(all, o)
	}
	return all
}

// computed is like define, for a function that gives NULL for any NULL.
func computed(f call, signatures ...string) []overload {
	return define(func(b *Binder, e Expr) *Expr { return b.typedNode(e, e.Type, strict(f)) }, signatures...)
}

// prepared is like computed, for a function that looks at its constant arguments once, and so must not get NULL there.
func prepared(bind func(*Binder, Expr) *Expr, signatures ...string) []overload {
	return define(func(b *Binder, e Expr) *Expr {
		if slices.ContainsFunc(e.Args, (*Expr).isNull) {
			return b.typedNode(e, e.Type, strict(nil))
		}
		return retyped(bind(b, e), e.Type)
	}, signatures...)
}

// shared is like prepared, for one of Gregor's functions that has PostgreSQL's results.
func shared(name string, signatures ...string) []overload {
	f, exists := functions[name]
	if !exists {
		f = everydayFunctions[name]
	}
	return prepared(f.bind, signatures...)
}

func (e *Expr) isNull() bool { return e.Op == Constant && e.Value.IsNull() }

func retyped(e *Expr, t value.Type) *Expr {
	changed := *e
	changed.Type = t
	return &changed
}

// overloaded chooses the overload that needs the fewest conversions.
func (b *Binder) overloaded(e Expr) *Expr {
	var best overload
	most := -1
	for _, o := range overloads[e.Op] {
		if exact := o.fit(e.Args); exact > most {
			best, most = o, exact
		}
	}
	if most < 0 {
		for i, arg := range e.Args {
			rejectUntyped(arg, likelyKind(overloads[e.Op], i))
		}
		panic(noSuchFunction(e))
	}
	for i, arg := range e.Args {
		e.Args[i] = b.coerce(arg, best.parameters[i])
	}
	e.Type = best.result
	return best.bind(b, e)
}

func likelyKind(all []overload, place int) value.Kind {
	if place < len(all[0].parameters) {
		return all[0].parameters[place].Kind
	}
	return value.Null
}

// fit returns how many arguments have just the types of the parameters, or -1 if one cannot get that.
func (o overload) fit(args []*Expr) (exact int) {
	if len(args) != len(o.parameters) {
		return -1
	}
	for i, arg := range args {
		switch from, to := seenType(arg.Type), o.parameters[i]; {
		case arg.lacksType():
		case from.Equal(to):
			exact++
		case to.IsFloat || !widens(from, to): // beside another number, a float4 becomes a float8
			return -1
		}
	}
	return exact
}

// genericFunctions take arguments of any type.
var genericFunctions = map[string]function{
	"NULLIF":             {2, 2, nullIfAsPostgres},
	"GREATEST":           {1, anyNumber, extremeAsPostgres(1)},
	"LEAST":              {1, anyNumber, extremeAsPostgres(-1)},
	"CONCAT":             {1, anyNumber, concatAsPostgres},
	"CONCAT_WS":          {2, anyNumber, concatAsPostgres},
	"||":                 {2, 2, joinAsPostgres},
	"ARRAY":              {1, anyNumber, arrayAsPostgres},
	"[]":                 {2, 2, subscript},
	"CARDINALITY":        {1, 1, lengthOfArray},
	"ARRAY_LENGTH":       {2, 2, lengthOfArray},
	"ARRAY_POSITION":     {2, 2, positionInArray},
	"ARRAY_APPEND":       {2, 2, joinArrays},
	"ARRAY_PREPEND":      {2, 2, joinArrays},
	"ARRAY_CAT":          {2, 2, joinArrays},
	"ARRAY_TO_STRING":    {2, 2, arrayToString},
	"@>":                 {2, 2, containsAsPostgres},
	"<@":                 {2, 2, containsAsPostgres},
	"&&":                 {2, 2, containsAsPostgres},
	"TO_JSONB":           {1, 1, toJSONB},
	"JSONB_BUILD_OBJECT": {0, anyNumber, buildJSONB},
}

func nullIfAsPostgres(b *Binder, e Expr) *Expr {
	pair := b.comparable(e.Op, slices.Clone(e.Args))
	first := e.Args[0]
	if kind := first.Type.Kind; first.lacksType() {
		first = b.coerce(first, b.Unify(e.Op, slices.Clone(e.Args)))
	} else if kind.IsNumber() && kind != pair[0].Type.Kind {
		first = pair[0]
	}
	if e.Type = first.Type; e.Type.Equal(value.Varchar) {
		e.Type = textType
	}
	e.Args = append(pair, first)
	return b.typedNode(e, e.Type, strictIn(0, func(_ *Env, args []value.Value) (value.Value, error) {
		if value.Compare(args[0], args[1]) == 0 {
			return value.Value{}, nil
		}
		return args[2], nil
	}))
}

// extremeAsPostgres skips NULL. The sign is that of a comparison in which the first value wins.
func extremeAsPostgres(sign int) func(*Binder, Expr) *Expr {
	return func(b *Binder, e Expr) *Expr {
		t := b.Unify(e.Op, e.Args)
		RequireScalar(e.Args[0], e.Op)
		return b.typedNode(e, t, strictIn(0, func(_ *Env, args []value.Value) (best value.Value, _ error) {
			for _, v := range args {
				if best.IsNull() || !v.IsNull() && value.Compare(v, best) == sign {
					best = v
				}
			}
			return best, nil
		}))
	}
}
