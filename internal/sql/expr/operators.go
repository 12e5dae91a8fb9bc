package expr

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var boolean = value.Of(value.Boolean)

// comparisons says for each operator whether it holds if the left side is less, equal or greater.
var comparisons = map[string][3]bool{
	"=": {false, true, false}, "<>": {true, false, true},
	"<": {true, false, false}, "<=": {true, true, false},
	">": {false, false, true}, ">=": {false, true, true},
}

// operator returns nil if the call is no operator.
func (b *Binder) operator(e *syntax.Expr) *Expr {
	if comparison := b.compareRowValues(e); comparison != nil {
		return comparison
	}
	switch e.Name {
	case "AND", "OR":
		args := []*Expr{b.Condition(e.Args[0], e.Name), b.Condition(e.Args[1], e.Name)}
		return b.node(Expr{Op: e.Name, Args: args, Type: boolean, At: e.Span, eval: evalLogic})
	case "=", "<>", "<", "<=", ">", ">=":
		left, right := withoutDifference(e.Args[0], e.Args[1])
		return b.compare(e.Name, b.Bind(left), b.Bind(right), e.Span)
	case "ANY", "ALL":
		if e.Word != "" {
			return b.quantified(e)
		}
	case "::":
		return b.shortCast(e)
	case "->", "->>":
		return b.arrow(e)
	case "BETWEEN":
		args := b.bindAll(e.Args)
		bounds := []*Expr{b.compare(">=", args[0], args[1], e.Span), b.compare("<=", args[0], args[2], e.Span)}
		return b.node(Expr{Op: "AND", Args: bounds, Type: boolean, At: e.Span, eval: evalLogic})
	case "IN":
		return b.among(b.comparable("IN", b.bindAll(e.Args)), e.Span)
	case "IS NULL":
		return b.test(e, b.Bind(e.Args[0]), value.Value.IsNull)
	case "IS TRUE":
		return b.test(e, b.Condition(e.Args[0], e.Name), value.Value.IsTrue)
	case "IS FALSE":
		return b.test(e, b.Condition(e.Args[0], e.Name), isFalse)
	case "IS DISTINCT FROM":
		return b.node(Expr{Op: e.Name, Args: b.comparable(e.Name, b.bindAll(e.Args)), Type: boolean, At: e.Span, eval: evalDistinct})
	case "CASE":
		return b.choice(b.bindBranches(e.Args), e.Span)
	case "[]":
		return b.element(e)
	case "+", "-", "*", "/", "%":
		return b.arithmetic(e)
	}
	return nil
}

func isFalse(v value.Value) bool { return !v.IsNull() && !v.IsTrue() }

// evalLogic evaluates the right side of AND or OR only if the left one leaves the result open.
func evalLogic(e *Expr, env *Env) (value.Value, error) {
	decisive := e.Op == "OR"
	left, err := e.Args[0].Eval(env)
	if err != nil || !left.IsNull() && left.IsTrue() == decisive {
		return value.NewBoolean(decisive), err
	}
	right, err := e.Args[1].Eval(env)
	if err != nil || right.IsNull() || left.IsNull() && right.IsTrue() != decisive {
		return value.Value{}, err
	}
	return value.NewBoolean(right.IsTrue()), nil
}

func (b *Binder) comparable(user string, args []*Expr) []*Expr {
	if b.Postgres != nil {
		return b.comparableAsPostgres(user, args)
	}
	hasText := slices.ContainsFunc(args, func(e *Expr) bool { return e.Value.Kind() == value.String })
	for i, arg := range args {
		if arg.Op == durationText {
			panic(syntax.Errorf(arg.At, "the name of a difference of times cannot be compared").Try("repeat its expression"))
		}
		rejectUntyped(arg, args[(i+1)%len(args)].Type.Kind)
		RequireScalar(arg, user)
		if arg.Op == Column && hasText {
			b.MatchedSlots = append(b.MatchedSlots, arg.Slot)
		}
	}
	b.objectToDayZero(args)
	b.Unify(user, args)
	return args
}

func (b *Binder) compare(op string, left, right *Expr, at syntax.Span) *Expr {
	if b.Postgres == nil && (left.Type.Kind == value.Null || right.Type.Kind == value.Null) {
		panic(syntax.Errorf(at, "a comparison with NULL is never true").Try("write IS NULL or IS NOT NULL"))
	}
	if b.Postgres == nil && op != "=" && op != "<>" {
		b.noteOrder(left)
		b.noteOrder(right)
		rejectTextOrder(left, right)
		rejectTextOrder(right, left)
		if left.Sample.IsNumerals && right.Sample.IsNumerals || left.Sample.HasTimes && right.Sample.HasTimes || left.Sample.LostType != "" {
			b.Ordered(left, op)
		}
	}
	holds := comparisons[op]
	eval := func(e *Expr, env *Env) (value.Value, error) {
		x, y, err := e.evalPair(env)
		if err != nil || x.IsNull() || y.IsNull() {
			return value.Value{}, err
		}
		return value.NewBoolean(holds[value.Compare(x, y)+1]), nil
	}
	args := b.comparable(op, []*Expr{left, right})
	if (op == "=" || op == "<>") && args[1].Value.Kind() == value.String {
		eval = textEquality(args[1].Value.Text(), op == "=")
	}
	if args[0].Type.Kind == value.Double && b.hasFlinkPrecisions() {
		eval = unordered(op)
	}
	return b.node(Expr{Op: op, Args: args, Type: boolean, At: at, eval: eval})
}

// textEquality is the most usual filter, in a form that copies no values.
func textEquality(text string, wantsEqual bool) func(*Expr, *Env) (value.Value, error) {
	return func(e *Expr, env *Env) (v value.Value, err error) {
		if column := e.Args[0]; column.Op == Column && !env.Row[column.Slot].IsNull() {
			return value.NewBoolean((env.Row[column.Slot].Text() == text) == wantsEqual), nil
		}
		if v, err = e.Args[0].Eval(env); err != nil || v.IsNull() {
			return value.Value{}, err
		}
		return value.NewBoolean((v.Text() == text) == wantsEqual), nil
	}
}

func (e *Expr) evalPair(env *Env) (x, y value.Value, err error) {
	if x, err = e.Args[0].Eval(env); err == nil {
		y, err = e.Args[1].Eval(env)
	}
	return x, y, err
}

func evalDistinct(e *Expr, env *Env) (value.Value, error) {
	x, y, err := e.evalPair(env)
	return value.NewBoolean(value.Compare(x, y) != 0), err
}

func (b *Binder) test(e *syntax.Expr, arg *Expr, holds func(value.Value) bool) *Expr {
	eval := func(e *Expr, env *Env) (value.Value, error) {
		v, err := e.Args[0].Eval(env)
		return value.NewBoolean(holds(v)), err
	}
	return b.node(Expr{Op: e.Name, Args: []*Expr{arg}, Type: boolean, At: e.Span, eval: eval})
}

// among binds IN. It searches the constants of the list in their order, so that a long one costs little more than a short one.
func (b *Binder) among(args []*Expr, at syntax.Span) *Expr {
	var constants []value.Value
	var others []int
	for i := 1; i < len(args); i++ {
		if args[i].Op == Constant && !args[i].Value.IsNull() {
			constants = append(constants, args[i].Value)
		} else {
			others = append(others, i)
		}
	}
	slices.SortFunc(constants, value.Compare)
	eval := func(e *Expr, env *Env) (value.Value, error) {
		v, err := e.Args[0].Eval(env)
		if err != nil || v.IsNull() {
			return value.Value{}, err
		}
		_, isFound := slices.BinarySearchFunc(constants, v, value.Compare)
		hasNull := false
		for i := 0; i < len(others) && !isFound; i++ {
			other, err := e.Args[others[i]].Eval(env)
			if err != nil {
				return value.Value{}, err
			}
			isFound, hasNull = value.Compare(v, other) == 0, hasNull || other.IsNull()
		}
		if hasNull && !isFound {
			return value.Value{}, nil
		}
		return value.NewBoolean(isFound), nil
	}
	return b.node(Expr{Op: "IN", Args: args, Type: boolean, At: at, eval: eval})
}

func (b *Binder) choice(args []*Expr, at syntax.Span) *Expr {
	var results []*Expr
	for i := 0; i < len(args)-1; i += 2 {
		args[i] = require(b.settle(args[i], boolean), "WHEN", value.Boolean)
		results = append(results, args[i+1])
	}
	results = append(results, args[len(args)-1])
	t := b.unifyBranches("CASE", results)
	for i, result := range results {
		args[min(2*i+1, len(args)-1)] = result
	}
	return b.node(Expr{Op: "CASE", Args: args, Type: t, At: at, eval: evalCase})
}

func evalCase(e *Expr, env *Env) (value.Value, error) {
	args := e.Args
	for ; len(args) > 1; args = args[2:] {
		if holds, err := args[0].Holds(env); err != nil {
			return value.Value{}, err
		} else if holds {
			return args[1].Eval(env)
		}
	}
	return args[0].Eval(env)
}

func (b *Binder) element(e *syntax.Expr) *Expr {
	if b.isKeyword(e.Args[0], "ARRAY") {
		return b.call(&syntax.Expr{Span: e.Span, Kind: syntax.Call, Name: "ARRAY", Args: e.Args[1:]})
	}
	args := b.bindAll(e.Args)
	of := require(args[0], "[…]", value.Array, value.Map)
	if of.Type.Kind == value.Null {
		return of
	}
	pick := mapValue
	if of.Type.Kind == value.Map {
		require(args[1], "a MAP's key", value.String)
	} else {
		args[1], pick = b.wholeNumber(args[1], "an ARRAY's index"), arrayElement
		if args[1].Value.Kind() == value.Bigint && args[1].Value.Int() < 1 {
			panic(syntax.Errorf(args[1].At, "arrays count from 1").Try("write %s[1] for the first element", of.brief()))
		}
	}
	return b.node(Expr{Op: "[]", Args: args, Type: *of.Type.Item, At: e.Span, eval: strict(pick)})
}

func arrayElement(_ *Env, args []value.Value) (value.Value, error) {
	if items, i := args[0].Items(), args[1].Int(); i >= 1 && i <= int64(len(items)) {
		return items[i-1], nil
	}
	return value.Value{}, nil
}

// mapValue takes the last entry with the key, as headers can repeat.
func mapValue(_ *Env, args []value.Value) (found value.Value, _ error) {
	for entry := range slices.Chunk(args[0].Items(), 2) {
		if entry[0].Text() == args[1].Text() {
			found = entry[1]
		}
	}
	return found, nil
}
