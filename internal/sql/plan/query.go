// Package plan binds a SELECT to its tables. The result says what to read, join, group and return, with all types checked, and
// serves both executors: the one that scans up to the present ends, and the one that runs continuously.
//
// All sources of a query share one row. Each column in use has a slot in it, and no other column is decoded. After GROUP BY, the
// row has the keys and then the results of the aggregates.
package plan

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Query is a bound SELECT. It does not change.
type Query struct {
	Syntax   *syntax.Select
	Settings Settings
	Version  planversion.Version

	Sources  []*Source
	Slots    int
	Window   *Window // of the first source; may be nil
	Where    *expr.Expr
	Grouping *Grouping // nil if the query has none
	Having   *expr.Expr

	Columns []value.Field
	// Outputs has an expression for each column, and then those that only ORDER BY needs.
	Outputs []*expr.Expr
	Order   []Order
	Per     []*expr.Expr // of EMIT FIRST, on the same row as Outputs

	Size     int // the number of its expressions
	Warnings []string
	// Faults says where the results are wrong or surprising, because the plan's version is outdated.
	Faults   []string
	TryCasts expr.TryCasts
}

// KeepFault adds to Faults. The text must follow "in which".
func (q *Query) KeepFault(text string) {
	if !slices.Contains(q.Faults, text) {
		q.Faults = append(q.Faults, text)
	}
}

// Source is a table of a query.
type Source struct {
	Syntax   syntax.Source
	Table    *tables.Table
	Alias    string
	Uses     []tables.Use
	Computed []Computed // in the order in which they can be evaluated
	Slots    []int      // those of the uses and the computed columns
	HasStar  bool       // the output has all its fields

	Join       *Join        // nil for the first source
	PrimaryKey []*expr.Expr // of current rows, if one is declared
	// Time is the event time. It is nil if the query needs none.
	Time *expr.Expr
	// FollowsCommits means that Time is that of the commits, for AS OF. No version is then earlier than the previous one of its key.
	FollowsCommits bool
	Snapshots      *tables.SnapshotWatch // nil unless change events are read as inserts
	Types          *tables.TypeMix       // nil if the query tells the types of its records apart, or must not name them
}

// Computed is a computed column.
type Computed struct {
	Slot int
	Expr *expr.Expr
}

// Join says which rows of a source match the row so far.
type Join struct {
	IsLeft      bool
	Left, Right []*expr.Expr // must be equal pair by pair; Right uses only this source
	Residual    *expr.Expr   // the rest of ON, without the Interval; may be nil
	AsOf        *expr.Expr   // the time of the row so far, for a temporal join
	Interval    *Interval    // may be nil
}

// Interval bounds the time of a joined row: Left + Lower <= Right <= Left + Upper. Both times are columns.
type Interval struct {
	Left, Right  *expr.Expr
	Lower, Upper time.Duration
}

// Grouping is GROUP BY, or the one group of a query that has only aggregates.
type Grouping struct {
	Keys, Aggregates []*expr.Expr
}

// Order is an entry of ORDER BY.
type Order struct {
	Output                   int
	IsDescending, NullsFirst bool
}

// Compute sets the slots of the source's computed columns.
func (s *Source) Compute(env *expr.Env) (err error) {
	for _, c := range s.Computed {
		if env.Row[c.Slot], err = c.Expr.Eval(env); err != nil {
			return err
		}
	}
	return nil
}

// Narrowed returns the source with only the uses and computed columns that some expressions need.
func (s *Source) Narrowed(needed []*expr.Expr) *Source {
	needed = slices.Clone(needed)
	isNeeded := func(slot int) bool {
		isColumn := func(e *expr.Expr) bool { return e.Op == expr.Column && e.Slot == slot }
		return slices.ContainsFunc(needed, func(e *expr.Expr) bool { return e.Has(isColumn) })
	}
	narrowed := *s
	narrowed.Computed = nil
	for _, c := range slices.Backward(s.Computed) {
		if isNeeded(c.Slot) {
			needed, narrowed.Computed = append(needed, c.Expr), slices.Insert(narrowed.Computed, 0, c)
		}
	}
	narrowed.Uses = slices.DeleteFunc(slices.Clone(s.Uses), func(u tables.Use) bool { return !isNeeded(u.Slot) })
	return &narrowed
}

// IsExtra reports whether an expression is one of the source's extra columns, such as _offset.
func (s *Source) IsExtra(e *expr.Expr, name string) bool {
	for _, u := range s.Uses {
		if e.Op == expr.Column && e.Slot == u.Slot {
			return len(u.Path) == 1 && u.Path[0] == name && s.Table.Column(name).IsExtra
		}
	}
	return false
}

// Admits reports whether two times are within the interval.
func (i *Interval) Admits(left, right value.Value) bool {
	distance := right.Time().Sub(left.Time())
	return !left.IsNull() && !right.IsNull() && distance >= i.Lower && distance <= i.Upper
}

// AppendKey appends an encoding of some values that is the same for equal ones. It also reports whether one is NULL.
func AppendKey(b []byte, of []*expr.Expr, env *expr.Env) (_ []byte, hasNull bool, err error) {
	for _, e := range of {
		v, err := e.Eval(env)
		if err != nil {
			return b, false, err
		}
		b, hasNull = value.AppendKey(b, v), hasNull || v.IsNull()
	}
	return b, hasNull, nil
}

// AppendKey appends the encoding of a row's group.
func (g *Grouping) AppendKey(b []byte, env *expr.Env) ([]byte, error) {
	b, _, err := AppendKey(b, g.Keys, env)
	return b, err
}

// AppendWindowKey appends the encoding of a group, given its window and the values of its other keys.
func (g *Grouping) AppendWindowKey(b []byte, w *Window, others []*expr.Expr, values []value.Value, bounds Bounds) []byte {
	for _, key := range g.Keys {
		switch {
		case key.Equal(w.Start):
			b = value.AppendKey(b, w.bound(bounds.Start))
		case key.Equal(w.End):
			b = value.AppendKey(b, w.bound(bounds.End))
		default:
			b = value.AppendKey(b, values[slices.IndexFunc(others, key.Equal)])
		}
	}
	return b
}

// Inputs appends what each aggregate takes of a row.
func (g *Grouping) Inputs(inputs []value.Value, env *expr.Env) ([]value.Value, error) {
	for _, a := range g.Aggregates {
		v, err := a.Input(env)
		if err != nil {
			return nil, err
		}
		inputs = append(inputs, v)
	}
	return inputs, nil
}

// Add gives each aggregate its input. It returns by how many bytes the states have grown.
func (g *Grouping) Add(states []expr.State, inputs []value.Value) (grown int, err error) {
	for i, a := range g.Aggregates {
		more, err := a.Add(&states[i], inputs[i])
		if grown += more; err != nil {
			return grown, err
		}
	}
	return grown, nil
}

// Row appends the row of a group: its keys, and the results of its aggregates.
func (g *Grouping) Row(row []value.Value, key []byte, states []expr.State) ([]value.Value, error) {
	row, err := DecodeKey(row, g.Keys, key)
	if err != nil {
		return nil, err
	}
	for i, a := range g.Aggregates {
		result, err := a.Result(&states[i])
		if err != nil {
			return nil, err
		}
		row = append(row, result)
	}
	return row, nil
}

// DecodeKey appends the values of a result of AppendKey, with the types of their expressions.
func DecodeKey(values []value.Value, of []*expr.Expr, key []byte) ([]value.Value, error) {
	first := len(values)
	values, err := value.DecodeAll(values, key)
	if err != nil || len(values) != first+len(of) {
		return nil, value.ErrCorrupt
	}
	for i, e := range of {
		if v := &values[first+i]; !v.IsNull() && e.Type.Kind == value.Bigint {
			*v, _ = v.AsBigint() // it was one
		} else if !v.IsNull() && e.Type.Kind == value.Decimal {
			*v, _ = value.Fit(*v, e.Type) // it had that scale
		}
	}
	return values, nil
}

// AppendRow appends the encoding of the source's slots.
func (s *Source) AppendRow(b []byte, row []value.Value) []byte {
	for _, slot := range s.Slots {
		b = value.Append(b, row[slot])
	}
	return b
}

// SetRow puts the values that AppendRow has encoded back into their slots. Without values, it makes the slots NULL.
func (s *Source) SetRow(row, values []value.Value) error {
	if values != nil && len(values) != len(s.Slots) {
		return value.ErrCorrupt
	}
	for i, slot := range s.Slots {
		if row[slot] = (value.Value{}); values != nil {
			row[slot] = values[i]
		}
	}
	return nil
}

// EventTime returns the source's time in milliseconds. A row without one does not fit.
func (s *Source) EventTime(env *expr.Env) (int64, error) {
	t, err := s.Time.Eval(env)
	if err == nil && t.IsNull() {
		err = &tables.Misfit{Problem: "the event time " + s.Time.String() + " is NULL", Remedy: "give it a default with COALESCE in a computed column"}
	}
	return t.Millis(), err
}
