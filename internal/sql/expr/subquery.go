package expr

import (
	"cmp"
	"strconv"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Subquery keeps the result of a query in an expression. An executor adds all its rows before it evaluates that expression.
// The rows of a correlated query end with their key. The others all have the empty one.
type Subquery struct {
	at       syntax.Span
	isExists bool
	// keys, and item for IN, convert the values of a row to the types of their comparisons.
	keys []*Expr
	item *Expr

	answers map[string]*answer
	members map[string]struct{} // for IN: each key, followed by each of its values
	// missing is for the keys without rows, and missingKey is their place in members. No other key begins like that.
	missing answer
	key     []byte
}

var missingKey = value.AppendKey(nil, value.Value{})

// answer has what the rows of one key give.
type answer struct {
	rows    int
	sole    value.Value // of a query that stands for a value
	hasNull bool
	err     error
}

// BindSubquery binds a query whose last columns must equal some expressions of the outer one. The number tells it from the others
// of its statement.
func (b *Binder) BindSubquery(e *syntax.Expr, columns []value.Field, outerKeys []*syntax.Expr, number int) (*Expr, *Subquery) {
	s := &Subquery{at: e.Span, isExists: e.Name == syntax.Exists, answers: map[string]*answer{}, members: map[string]struct{}{}}
	column := func(i int) *Expr {
		eval := func(_ *Expr, env *Env) (value.Value, error) { return env.Row[i], nil }
		return &Expr{Op: "subquery", Detail: strconv.Itoa(number), Type: columns[i].Type, At: e.Query.Span, size: 1, eval: eval}
	}
	result := column(0)
	for i, written := range outerKeys {
		pair := b.comparable("=", []*Expr{b.Bind(written), column(len(columns) - len(outerKeys) + i)})
		result.Args, result.size, s.keys = append(result.Args, pair[0]), result.size+pair[0].size, append(s.keys, pair[1])
	}
	if result.eval = s.value; s.isExists {
		result.Type = boolean
	}
	if len(e.Args) == 0 {
		return result, s
	}
	pair := b.comparable("IN", []*Expr{b.Bind(e.Args[0]), column(0)})
	s.item = pair[1]
	return b.node(Expr{Op: "IN", Args: []*Expr{pair[0], result}, Type: boolean, At: e.Span, eval: s.contains}), s
}

// Comparable converts the sides of an equality to their common type.
func (b *Binder) Comparable(user string, left, right *Expr) []*Expr {
	return b.comparable(user, []*Expr{left, right})
}

// IsNotNull returns that test of an expression.
func (b *Binder) IsNotNull(e *Expr) *Expr {
	return b.test(&syntax.Expr{Span: e.At, Name: "IS NOT NULL"}, e, func(v value.Value) bool { return !v.IsNull() })
}

func appendSubqueryKey(key []byte, of []*Expr, env *Env) (_ []byte, hasNull bool, _ error) {
	for _, e := range of {
		v, err := e.Eval(env)
		if err != nil || v.IsNull() {
			return key, true, err
		}
		key = value.AppendKey(key, v)
	}
	return key, false, nil
}

// Add takes the row of env. It returns by how many bytes the result has grown.
func (s *Subquery) Add(env *Env) (grown int, err error) {
	const answerSize = 128
	hasNull := false
	if s.key, hasNull, err = appendSubqueryKey(s.key[:0], s.keys, env); hasNull {
		return 0, err
	}
	a := s.answers[string(s.key)]
	if a == nil {
		a, grown = &answer{}, answerSize+len(s.key)
		s.answers[string(s.key)] = a
	}
	more, err := s.addTo(a, env)
	if err == nil && s.keys == nil { // there is no other key that the outer query could ask for
		err = a.err
	}
	return grown + more, err
}

// SetMissing takes the row of env for all keys that have none, or else the error that these give.
func (s *Subquery) SetMissing(env *Env, err error) {
	if s.key = append(s.key[:0], missingKey...); err == nil {
		_, err = s.addTo(&s.missing, env)
	}
	s.missing.err = err
}

// addTo expects the answer's key in s.key.
func (s *Subquery) addTo(a *answer, env *Env) (grown int, err error) {
	switch a.rows++; {
	case s.isExists || a.err != nil:
		return 0, nil
	case s.item == nil && a.rows > 1:
		a.err = syntax.Errorf(s.at, "the subquery stands for one value, but has several rows").
			Try("write IN instead of =, or use an aggregate").WithCode(syntax.CardinalityViolation)
		return 0, nil
	case s.item == nil:
		a.sole = env.Row[0]
		return a.sole.Size(), nil
	}
	v, err := s.item.Eval(env)
	if err != nil || v.IsNull() {
		a.hasNull = true
		return 0, err
	}
	s.key = value.AppendKey(s.key, v)
	if _, isKnown := s.members[string(s.key)]; isKnown {
		return 0, nil
	}
	const entrySize = 56
	s.members[string(s.key)] = struct{}{}
	return len(s.key) + entrySize, nil
}

// find returns the answer for the outer query's row, and appends its key to an empty buffer.
func (s *Subquery) find(buffer []byte, outerKeys []*Expr, env *Env) (*answer, []byte, error) {
	key, hasNull, err := appendSubqueryKey(buffer, outerKeys, env)
	a := s.answers[string(key)]
	if a == nil || hasNull {
		a, key = &s.missing, append(key[:0], missingKey...)
	}
	return a, key, cmp.Or(err, a.err)
}

func (s *Subquery) value(e *Expr, env *Env) (value.Value, error) {
	var buffer [64]byte
	a, _, err := s.find(buffer[:0], e.Args, env)
	if s.isExists {
		return value.NewBoolean(a.rows > 0), err
	}
	return a.sole, err
}

func (s *Subquery) contains(e *Expr, env *Env) (value.Value, error) {
	v, err := e.Args[0].Eval(env)
	if err != nil {
		return value.Value{}, err
	}
	var buffer [64]byte
	a, key, err := s.find(buffer[:0], e.Args[1].Args, env)
	if err != nil || a.rows == 0 {
		return value.NewBoolean(false), err
	}
	_, isFound := s.members[string(value.AppendKey(key, v))]
	if isUnknown := v.IsNull() || !isFound && a.hasNull; isUnknown {
		return value.Value{}, nil
	}
	return value.NewBoolean(isFound), nil
}

// NewOperation returns an expression whose code is outside this package. Expressions with the same op, detail and arguments must
// have the same value.
func NewOperation(op, detail string, t value.Type, at syntax.Span, args []*Expr, eval func(*Expr, *Env) (value.Value, error)) *Expr {
	e := &Expr{Op: op, Detail: detail, Args: args, Type: t, At: at, size: 1, eval: eval}
	for _, arg := range args {
		e.size += arg.size
	}
	return e
}
