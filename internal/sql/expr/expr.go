// Package expr gives types to the expressions of Gregor's SQL, and evaluates them. It owns the operators, the functions and the
// aggregates, with SQL's rules for NULL. It knows columns only as slots of a row.
//
// No error of an evaluation quotes a value, so errors can go to logs, and to users who may not see the records.
package expr

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The operations that are no operator or function of the language.
const (
	Column   = "column"
	Constant = "constant"
	Shift    = "shift" // a time plus an interval
	field    = "field"
)

// Expr is an expression with a type. It does not change, and any goroutine may evaluate it.
type Expr struct {
	Op   string // as in syntax.Expr.Name, or one of the constants
	Args []*Expr
	Type value.Type
	At   syntax.Span

	// Detail is what else tells the expression from others: a column's name, a unit, an interval or a cast's type.
	Detail   string
	Slot     int           // of a Column
	Value    value.Value   // of a Constant
	Duration time.Duration // of a Shift; 0 for months

	Sample Sample // of a Column

	gathering *gathering // of an aggregate that picks or collects values

	keepsScale bool // of MIN or MAX
	// isOpen means that a constant's context can give it another type than text. If it is a parameter, that gets the type too.
	isOpen    bool
	parameter *Parameter

	size int // the number of nodes
	// fails means that the expression has no columns, and no value either. It is in a branch that may not be taken.
	fails bool
	eval  func(*Expr, *Env) (value.Value, error)
}

// Sample is what a topic's records say about a column, beyond its type.
type Sample struct {
	// Retype is a format for the declaration that gives the column another type. It is empty if none can.
	Retype string
	// Untyped says why the column has the type JSON, and Likely is the type that most likely suits it.
	Untyped, Likely string
	// Guess returns the type with which a one-off query can go on, or nil. It may be nil itself.
	Guess func(wanted value.Kind) *syntax.Guess
	// OfField may be nil too. It serves the fields of a column that a subquery has selected as a whole.
	OfField    func(name string) Sample
	IsNumerals bool // the column is a STRING, and all its values look like numbers
	// Binary says how to use a column of BYTES that has no text. It is empty for others.
	Binary string
	// LostType says what the column may have been in its database, and how it gets that type. It is empty for most.
	LostType string
	HasTimes bool // the column is a STRING, but most of its values are timestamps
}

// NewColumn returns the expression for a slot of the row.
func NewColumn(name string, slot int, t value.Type, at syntax.Span) *Expr {
	return &Expr{Op: Column, Detail: name, Slot: slot, Type: t, At: at, size: 1, eval: evalColumn}
}

func evalColumn(e *Expr, env *Env) (value.Value, error) { return env.Row[e.Slot], nil }

// NewPart describes some part of an array or a map. It cannot be evaluated.
func NewPart(of *Expr, t value.Type) *Expr {
	return &Expr{Op: "UNNEST", Args: []*Expr{of}, Type: t, At: of.At, size: of.size + 1}
}

// NewConstant returns the expression for a value.
func NewConstant(v value.Value, t value.Type) *Expr { return newConstant(v, t, syntax.Span{}) }

func newConstant(v value.Value, t value.Type, at syntax.Span) *Expr {
	return &Expr{Op: Constant, Value: v, Type: t, At: at, size: 1, eval: evalConstant}
}

func evalConstant(e *Expr, _ *Env) (value.Value, error) { return e.Value, nil }

// Eval returns the expression's value for the row of env. An error is a *syntax.Error, or that of Env.Pause.
func (e *Expr) Eval(env *Env) (value.Value, error) { return e.eval(e, env) }

// Holds reports whether a condition is TRUE. A nil condition always is.
func (e *Expr) Holds(env *Env) (bool, error) {
	if e == nil {
		return true, nil
	}
	v, err := e.eval(e, env)
	return v.IsTrue(), err
}

// EvalAll appends the values of expressions.
func EvalAll(values []value.Value, all []*Expr, env *Env) ([]value.Value, error) {
	for _, e := range all {
		v, err := e.eval(e, env)
		if err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, nil
}

// Equal reports whether two expressions are the same, wherever they are written.
func (e *Expr) Equal(other *Expr) bool {
	switch {
	case e.size != other.size || e.Op != other.Op || !e.Type.Equal(other.Type):
		return false
	case e.Op == Column:
		return e.Slot == other.Slot
	case e.Op == Constant:
		return e.String() == other.String()
	}
	return e.Detail == other.Detail && slices.EqualFunc(e.Args, other.Args, (*Expr).Equal)
}

// Has reports whether the expression, which may be nil, or any part of it meets a condition.
func (e *Expr) Has(meets func(*Expr) bool) bool {
	return e != nil && (meets(e) || slices.ContainsFunc(e.Args, func(arg *Expr) bool { return arg.Has(meets) }))
}

// Rewrite returns the expression with the outermost parts replaced for which replace does not return nil.
func (e *Expr) Rewrite(replace func(*Expr) *Expr) *Expr {
	if replacement := replace(e); replacement != nil {
		return replacement
	}
	changed := *e
	changed.Args = make([]*Expr, len(e.Args))
	for i, arg := range e.Args {
		changed.Args[i] = arg.Rewrite(replace)
	}
	return &changed
}

// infallible has the operations that give a value for any arguments.
var infallible = strings.Fields("column constant field OR AND NOT = <> < <= > >= IN LIKE ILIKE COALESCE")

// CanFail reports whether an evaluation may give an error.
func (e *Expr) CanFail() bool {
	return e.Has(func(part *Expr) bool {
		return !slices.Contains(infallible, part.Op) && !strings.HasPrefix(part.Op, "IS ")
	})
}

// Conjuncts returns the conditions that AND joins, and none for nil.
func (e *Expr) Conjuncts() []*Expr {
	switch {
	case e == nil:
		return nil
	case e.Op == "AND":
		return append(e.Args[0].Conjuncts(), e.Args[1].Conjuncts()...)
	}
	return []*Expr{e}
}

// And joins two conditions, of which the first may be nil.
func And(a, b *Expr) *Expr {
	if a == nil {
		return b
	}
	return &Expr{Op: "AND", Args: []*Expr{a, b}, Type: value.Of(value.Boolean), At: b.At, size: a.size + b.size + 1, eval: evalLogic}
}

var infix = append(strings.Fields("OR AND = <> < <= > >= + - * / % || -> ->> ~ ~* ILIKE @> && ?"), "AT TIME ZONE")

// String returns the expression much as SQL has it. The state of continuous queries is tied to this text, so it never changes.
func (e *Expr) String() string {
	args := make([]string, len(e.Args))
	for i, arg := range e.Args {
		if args[i] = arg.String(); arg.isInfix() && e.isInfix() {
			args[i] = "(" + args[i] + ")"
		}
	}
	switch {
	case e.Op == Column:
		return e.Detail
	case e.Op == Constant:
		return literalText(e.Value, e.Type)
	case e.Op == Shift:
		return args[0] + " + " + e.Detail
	case e.Op == field:
		return args[0] + "." + e.Detail
	case e.Op == "[]":
		return args[0] + "[" + args[1] + "]"
	case e.Op == "CAST" || e.Op == "TRY_CAST":
		return fmt.Sprintf("%s(%s AS %s)", e.Op, args[0], e.Detail)
	case e.Op == "::":
		return "(" + args[0] + ")::" + e.Detail
	case e.Op == "ARRAY" || e.Op == "MAP":
		return e.Op + "[" + strings.Join(args, ", ") + "]"
	case e.Op == "ANY" || e.Op == "ALL":
		return fmt.Sprintf("(%s %s %s(%s))", args[0], e.Detail, e.Op, args[1])
	case e.Op == "IN":
		return args[0] + " IN (" + strings.Join(args[1:], ", ") + ")"
	case strings.HasPrefix(e.Op, "IS "):
		return strings.TrimSpace(args[0] + " " + e.Op + " " + strings.Join(args[1:], ""))
	case e.isInfix():
		return args[0] + " " + e.Op + " " + args[1]
	case e.IsAggregate():
		return e.aggregateText(args)
	case e.Detail != "":
		args = slices.Insert(args, 0, e.Detail)
	}
	return e.Op + "(" + strings.Join(args, ", ") + ")"
}

func (e *Expr) isInfix() bool {
	return len(e.Args) == 2 && slices.Contains(infix, e.Op) || e.Op == Shift || e.Op == "IN" || strings.HasPrefix(e.Op, "IS ")
}

func literalText(v value.Value, t value.Type) string {
	text := string(value.AppendText(nil, v, t, time.UTC))
	switch kind := v.Kind(); {
	case kind == value.Null:
		return "NULL"
	case kind == value.Boolean:
		return strings.ToUpper(text)
	case kind == value.String:
		return value.QuoteText(text)
	case kind == value.Bigint || kind == value.Decimal:
		return text
	}
	return t.Kind.String() + " " + value.QuoteText(text)
}

// Join returns the texts of expressions, with commas between them.
func Join(all []*Expr) string {
	texts := make([]string, len(all))
	for i, e := range all {
		texts[i] = e.String()
	}
	return strings.Join(texts, ", ")
}

// brief names an expression in an error.
func (e *Expr) brief() string {
	const longest = 60
	if e.size <= longest {
		if text := e.String(); len(text) <= longest {
			return text
		}
	}
	return "…"
}

// failed gives an error of an evaluation the expression's position.
func (e *Expr) failed(err error) (value.Value, error) {
	if err == nil {
		return value.Value{}, nil
	}
	if stop, ok := err.(stopped); ok {
		return value.Value{}, stop.error
	}
	return value.Value{}, &syntax.Error{Span: e.At, Message: err.Error(), Code: codeOf(err)}
}
