package expr

// Some spellings have one meaning in Flink, and another in PostgreSQL. Gregor has Flink's. A warning at each use would be noise,
// since the two agree on most values. So a one-off query warns only once it has met a value on which they differ.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// caveat returns a function that makes the query give a warning. Any goroutine may call it.
func (b *Binder) caveat(warning string) (raise func()) {
	if isContinuous := b.Now.IsZero(); isContinuous { // its status would have the warning for good
		return func() {}
	}
	i := slices.IndexFunc(b.TryCasts, func(f *failures) bool { return f.caveat == warning })
	if i < 0 {
		i, b.TryCasts = len(b.TryCasts), append(b.TryCasts, &failures{caveat: warning})
	}
	count := &b.TryCasts[i].count
	return func() {
		if count.Load() == 0 { // later rows write no shared memory
			count.Store(1)
		}
	}
}

// warnOfNull adds a caveat to a function that gives NULL for any NULL, where PostgreSQL's skips those.
func (b *Binder) warnOfNull(e *Expr, remedy string) {
	raise := b.caveat(e.Op + " has given NULL because an argument was NULL, as in Flink, whereas PostgreSQL skips that; " + remedy)
	eval := e.eval
	e.eval = func(e *Expr, env *Env) (value.Value, error) {
		v, err := eval(e, env)
		if v.IsNull() && err == nil {
			raise()
		}
		return v, err
	}
}

// writtenExtract is EXTRACT as a statement has it, whereas other functions also bind to extract.
func writtenExtract(b *Binder, e Expr) *Expr {
	if e.Detail == "DOW" {
		b.caveat("EXTRACT(DOW …) counts from 1 for Sunday, as in Flink, whereas PostgreSQL counts from 0; " +
			"to choose, write DAYOFWEEK(t) for 1, or DATE_PART('dow', t) for 0")()
	}
	return extract(b, e)
}
