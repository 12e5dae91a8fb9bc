package expr

// Values of the type ROW cannot be compared. Lists of values such as (a, b) can, part by part.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

func isRowValue(e *syntax.Expr) bool {
	return e.Kind == syntax.Call && e.Name == "ROW" && len(e.Args) > 0
}

// compareRowValues binds =, <> and IN between lists of values. It returns nil for other expressions.
func (b *Binder) compareRowValues(e *syntax.Expr) *Expr {
	isEquality := e.Name == "=" || e.Name == "<>" || e.Name == "IN"
	if !isEquality || slices.ContainsFunc(e.Args, func(arg *syntax.Expr) bool { return !isRowValue(arg) }) {
		return nil
	}
	call := func(name string, args ...*syntax.Expr) *syntax.Expr {
		return &syntax.Expr{Span: e.Span, Kind: syntax.Call, Name: name, Args: args}
	}
	var join func(name string, all []*syntax.Expr) *syntax.Expr // by halves, so that a long list is not deep
	join = func(name string, all []*syntax.Expr) *syntax.Expr {
		if len(all) == 1 {
			return all[0]
		}
		return call(name, join(name, all[:len(all)/2]), join(name, all[len(all)/2:]))
	}
	var alternatives []*syntax.Expr
	for _, other := range e.Args[1:] {
		if len(other.Args) != len(e.Args[0].Args) {
			panic(syntax.Errorf(other.Span, "the lists differ in length").Try("give each as many values as the first"))
		}
		var equalities []*syntax.Expr
		for i, part := range other.Args {
			equalities = append(equalities, call("=", e.Args[0].Args[i], part))
		}
		alternatives = append(alternatives, join("AND", equalities))
	}
	if e.Name == "<>" {
		return b.Bind(call("NOT", alternatives[0]))
	}
	return b.Bind(join("OR", alternatives))
}

// keyOfRowValue lets COUNT(DISTINCT (a, b)) count a list, also one that has NULL. It leaves other expressions alone.
func (b *Binder) keyOfRowValue(e *Expr) *Expr {
	if e.Op != "ROW" {
		return e
	}
	for _, part := range e.Args {
		RequireScalar(part, "COUNT(DISTINCT …)")
	}
	key := Expr{Op: "KEY", Args: e.Args, At: e.At}
	return b.typedNode(key, value.Of(value.Bytes), strictIn(0, func(env *Env, args []value.Value) (value.Value, error) {
		if err := env.create(value.SizeOf(args)); err != nil {
			return value.Value{}, err
		}
		var encoded []byte
		for _, arg := range args {
			encoded = value.AppendKey(encoded, arg)
		}
		return value.NewBytes(string(encoded)), nil
	}))
}
