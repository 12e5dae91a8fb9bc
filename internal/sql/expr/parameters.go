package expr

// This file has what a statement of the PostgreSQL port takes from its session: parameters, the user and the time.

import (
	"cmp"
	"time"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Postgres is what a statement of the PostgreSQL port knows of its session.
type Postgres struct {
	User    string
	Version string    // the setting server_version; may be empty
	Began   time.Time // the start of the transaction, which NOW() gives
	// SearchesPublic means that a name without a schema can be a topic.
	SearchesPublic bool
	Parameters     []Parameter
	// HasValues is false if the statement is only described.
	HasValues bool
}

// Parameter is $1, $2 and so on. If the client has given it no type, the binder sets that of its context.
type Parameter struct {
	Type  value.Type
	Value value.Value
}

// isDescribing means that all parameters are NULL, so an error of an evaluation says nothing.
func (b *Binder) isDescribing() bool { return b.Postgres != nil && !b.Postgres.HasValues }

// parameterBytesPerNode makes each use of a large parameter count, since the binder compares and prints constants.
const parameterBytesPerNode = 512

// parameter returns a constant, so that it can serve a seek.
func (b *Binder) parameter(e *syntax.Expr) *Expr {
	number := e.Value.Int()
	if number < 1 || number > int64(len(b.Postgres.Parameters)) {
		panic(syntax.Errorf(e.Span, "there is no parameter $%d", number).WithCode(syntax.UndefinedParameter))
	}
	p := &b.Postgres.Parameters[number-1]
	if b.nodes += p.Value.Size() / parameterBytesPerNode; b.nodes > maxNodes {
		panic(syntax.Errorf(e.Span, "the parameters are too large").Try("use each large one only once"))
	}
	constant := newConstant(p.Value, p.Type, e.Span)
	if p.Type.Kind == value.Null {
		constant.Type, constant.isOpen, constant.parameter = textType, true, p
	}
	return constant
}

// RowCount returns the number after LIMIT or OFFSET. It reports false for nil and for NULL.
func (b *Binder) RowCount(e *syntax.Expr, clause string) (_ int64, exists bool) {
	if e == nil {
		return 0, false
	}
	count := b.settle(b.Bind(e), value.Of(value.Bigint))
	count = b.castAsPostgres(require(count, clause, numbers...), value.Of(value.Bigint), e.Span)
	switch {
	case count.Op != Constant && !count.fails:
		panic(unsupported(e.Span, "a query or a column in "+clause).Try("write a number or a parameter"))
	case count.Value.Int() < 0:
		panic(syntax.Errorf(e.Span, "%s must not be negative", clause).WithCode(syntax.InvalidRowCount))
	}
	return min(count.Value.Int(), syntax.AllRows), !count.Value.IsNull()
}

// AsLiteral gives a constant or a parameter to code that reads the number or the text from the syntax. That gets a stand-in for NULL
// while the statement is described.
func (b *Binder) AsLiteral(e *syntax.Expr, t value.Type, standIn value.Value) *syntax.Expr {
	if b.Postgres == nil {
		return e
	}
	switch bound := b.settle(b.Bind(e), t); {
	case bound.Op != Constant || !bound.Type.Kind.IsScalar():
		return e
	case bound.isNull() && b.isDescribing():
		return &syntax.Expr{Span: e.Span, Kind: syntax.Literal, Value: standIn}
	default:
		return &syntax.Expr{Span: e.Span, Kind: syntax.Literal, Value: bound.Value}
	}
}

var sessionOverloads = func() map[string][]overload {
	text := func(result string, of func(*Postgres) string) []overload {
		return define(func(b *Binder, e Expr) *Expr { return newConstant(value.NewString(of(b.Postgres)), e.Type, e.At) }, ": "+result)
	}
	user := text("name", func(p *Postgres) string { return p.User })
	database := text("name", func(*Postgres) string { return syntax.Database })
	start := define(transactionTime, ": timestamptz")
	return map[string][]overload{
		"USER": user, "CURRENT_USER": user, "SESSION_USER": user, "CURRENT_ROLE": user,
		"CURRENT_DATABASE": database, "CURRENT_CATALOG": database,
		"VERSION": text("text", func(p *Postgres) string { return "PostgreSQL " + cmp.Or(p.Version, "15.0") }),

		"NOW": start, "CURRENT_TIMESTAMP": start, "TRANSACTION_TIMESTAMP": start,
		"CURRENT_DATE": define(transactionTime, ": date"),
		"LOCALTIME":    define(transactionTime, ": time"),
		localTimestamp: define(transactionTime, ": timestamp"),
	}
}()

func transactionTime(b *Binder, e Expr) *Expr {
	began := value.NewTime(value.TimestampLTZ, b.Postgres.Began.Truncate(time.Microsecond))
	return newConstant(began.As(e.Type.Kind, b.Zone), e.Type, e.At)
}
