package expr

import (
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	// MaxTextBytes limits the text and the nested values that all expressions together create for one row.
	MaxTextBytes = 8 << 20
	// workPerPause is about a millisecond's work, in bytes that functions read.
	workPerPause = 1 << 18
	// WorkPerRow is the least that a row costs, in the same unit.
	WorkPerRow = 100
)

var errTooMuchText = fmt.Errorf("the expressions create more than %d MiB of text, arrays and maps for one row", MaxTextBytes>>20)

// stopped is an error of Env.Pause, which is no fault of an expression.
type stopped struct{ error }

// Env is what an evaluation sees. Each goroutine needs its own.
type Env struct {
	Row  []value.Value
	Zone *time.Location
	// Pause is called during long evaluations, which it can slow down or end. It may be nil.
	Pause func() error
	// Unnested counts the elements of arrays and maps that the current row has passed.
	Unnested int

	created, work int
	stack         []value.Value // the arguments of the functions that are running
	buffer        []byte
}

// NextRow renews the allowance of MaxTextBytes.
func (env *Env) NextRow() { env.created = 0 }

// create must be called before a function creates text.
func (env *Env) create(bytes int) error {
	if env.created += bytes; env.created > MaxTextBytes {
		return errTooMuchText
	}
	return nil
}

// text returns a STRING that a function has created, and that is at most a few times as long as its arguments.
func (env *Env) text(s string) (value.Value, error) { return value.NewString(s), env.create(len(s)) }

// nested returns an ARRAY, a MAP or a ROW of values that exist already, and keeps the slice. It counts them with their content,
// because a result that repeats a large value is written as often.
func (env *Env) nested(kind value.Kind, items []value.Value) (value.Value, error) {
	v := value.NewNested(kind, items)
	return v, env.create(v.Size())
}

// add appends a value to the items of an array or a map that may become too large.
func (env *Env) add(items *[]value.Value, v value.Value) error {
	*items = append(*items, v)
	return env.create(v.Size())
}

// Spend counts work, and pauses if that is due.
func (env *Env) Spend(work int) error {
	if env.work += work; env.work < workPerPause || env.Pause == nil {
		return nil
	}
	env.work = 0
	return env.Pause()
}

// call is the code of a function. It must not keep args.
type call func(env *Env, args []value.Value) (value.Value, error)

// strict returns an evaluation that gives NULL if any argument is NULL.
func strict(f call) func(*Expr, *Env) (value.Value, error) { return strictIn(anyNumber, f) }

// strictIn is like strict, but only for so many arguments. The function gets the others even if they are NULL.
func strictIn(leading int, f call) func(*Expr, *Env) (value.Value, error) {
	return func(e *Expr, env *Env) (result value.Value, err error) {
		base, work := len(env.stack), 0
		defer func() { env.stack = env.stack[:base] }()
		for i, arg := range e.Args {
			v, err := arg.eval(arg, env)
			if err != nil || v.IsNull() && i < leading {
				return value.Value{}, err
			}
			env.stack = append(env.stack, v)
			work += v.Size()
		}
		if err := env.Spend(work); err != nil {
			return value.Value{}, err
		}
		if result, err = f(env, env.stack[base:]); err != nil {
			return e.failed(err)
		}
		return result, nil
	}
}
