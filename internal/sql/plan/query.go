// Package plan binds a statement to its tables. The result says what each SELECT reads, joins, groups and returns, with all types checked.
// Package tree turns that into operators.
//
// All queries of a statement share one row. Each column in use has a slot in it, and no other column is decoded. The keys and the
// aggregates of a group have slots of their own.
package plan

import (
	"cmp"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Statement has what a query shares with those inside it.
type Statement struct {
	Settings   Settings
	Version    planversion.Version
	IsPostgres bool // it has come through the PostgreSQL port

	Sources []*Source // all that read a topic, as they are written
	// Subqueries has the queries in the expressions of a one-off query.
	Subqueries []*Subquery
	Slots      int
	Views      []*syntax.View // those of the script that it uses
	Clock      *expr.Expr     // the column of PROCTIME(), which an executor sets for each row; may be nil
	Now        time.Time      // zero for a continuous query

	Size     int // the number of its expressions
	Warnings []string
	// Faults says where the results are wrong or surprising, because the plan's version is outdated.
	Faults []string

	// definitions has the expression of each slot that is not decoded, or one for each branch of a union. Bounds and Clock have none.
	definitions map[int][]*expr.Expr
	owners      []*Source // of each slot; nil for those of groups and results
	// Names has what outer queries call the slots that subqueries compute.
	Names map[int]string
}

// Definitions returns what the value of a slot is computed from.
func (s *Statement) Definitions(slot int) []*expr.Expr { return s.definitions[slot] }

// KeepFault adds to Faults. The text must follow "in which".
func (s *Statement) KeepFault(text string) {
	if !slices.Contains(s.Faults, text) {
		s.Faults = append(s.Faults, text)
	}
}

// Query is a bound SELECT.
type Query struct {
	*Statement
	Syntax *syntax.Select

	From   []*Source
	Window *Window // of the first source; may be nil
	Where  *expr.Expr
	// SemiJoins has the queries in the expressions of a continuous query, each after those that its keys use.
	SemiJoins []*SemiJoin
	// Repeats follow Where. They serve a function that gives rows in the list of the SELECT, and grouping sets.
	Repeats  []*Unnest
	Grouping *Grouping // nil if the query has none
	Having   *expr.Expr
	Overs    []*Over
	Ranks    []*Rank
	Qualify  *expr.Expr
	First    *First // may be nil
	Match    *Match // if it is not nil, there is one source, and no other clause

	Columns []value.Field
	// Outputs has an expression for each column. In a one-off query, those that only ORDER BY needs follow.
	Outputs []*expr.Expr
	// Rests has the fields that the outermost * stands for beyond Columns; see stars.go.
	Rests []*expr.Expr
	// With DISTINCT, ORDER BY or LIMIT, Kept has a column for each of them. Results computes those that were none before.
	Kept    []*expr.Expr
	Results []Computed
	Order   []Order
	Per     []*expr.Expr // of EMIT FIRST, on the same row as Outputs
}

// Source is a table of a query.
type Source struct {
	Syntax    syntax.Source
	Table     *tables.Table
	Alias     string
	Uses      []tables.Use
	Computed  []Computed // in the order in which they can be evaluated
	Slots     []int      // those of the uses and the computed columns
	HasStar   bool       // the output has all its fields
	IsStarred bool       // some * stands for them, so the positions of columns depend on them

	// A source can be other queries instead of a topic. It then has no uses, and its table only names the columns; see nesting.go.
	Branches []*Query
	Merged   []Merged       // with more than one branch
	Unnest   *Unnest        // instead of branches
	parts    [][]*expr.Expr // of each column, one for each branch

	Join       *Join        // nil for the first source
	PrimaryKey []*expr.Expr // of current rows, if one is declared
	// WholeRow has all stored columns, if a change event takes back any row that equals the one before it. Rows can then be equal.
	WholeRow []*expr.Expr
	// KeyColumns repeat the keys of a table's records. They are set only if a continuous query relies on that, and so checks it.
	KeyColumns []*expr.Expr
	// Time is the event time. It is nil if the query needs none.
	Time *expr.Expr
	// FollowsCommits means that Time is that of the commits, for AS OF. No version is then earlier than the previous one of its key.
	FollowsCommits bool
	binder         *binder
	Types          *tables.TypeMix // nil if the query tells the types of its records apart, or must not name them
}

// Computed is a computed column.
type Computed struct {
	Slot int
	Expr *expr.Expr
}

// Join says which rows of a source match the row so far.
type Join struct {
	// IsLeft keeps the rows so far that have no match, and IsRight those of the source.
	IsLeft, IsRight bool
	At              syntax.Span  // of its condition
	Left, Right     []*expr.Expr // must be equal pair by pair; Right uses only this source
	Residual        *expr.Expr   // the rest of ON, without the Interval; may be nil
	AsOf            *expr.Expr   // the time of the row so far, for a temporal join
	Interval        *Interval    // may be nil
	// IsLoop means that it has no equality, and tries each pair. MaxRows then limits the rows of the source, unless it is 0.
	IsLoop  bool
	MaxRows int
}

// Interval bounds the time of a joined row: Left + Lower <= Right <= Left + Upper. Both times are columns.
type Interval struct {
	Left, Right  *expr.Expr
	Lower, Upper time.Duration
}

// Grouping is GROUP BY, or the one group of a query that has only aggregates.
type Grouping struct {
	Keys, Aggregates         []*expr.Expr
	KeySlots, AggregateSlots []int // of their values in the row of a group
	// Totals has the numbers of the empty grouping sets, which give a row even without input. That number is the last key.
	Totals []int64
}

// GroupColumns returns the positions of the columns that depend on the keys of a grouping, and on nothing else.
func (q *Query) GroupColumns() (columns []int) {
	if q.Grouping == nil {
		return nil
	}
	isKey := func(e *expr.Expr) bool { return e.Op == expr.Column && slices.Contains(q.Grouping.KeySlots, e.Slot) }
	isOther := func(e *expr.Expr) bool { return e.Op == expr.Column && !isKey(e) }
	for i, e := range q.Outputs[:len(q.Columns)] {
		if at := slices.IndexFunc(q.Results, func(c Computed) bool { return e.Op == expr.Column && c.Slot == e.Slot }); at >= 0 {
			e = q.Results[at].Expr
		}
		if e.Has(isKey) && !e.Has(isOther) {
			columns = append(columns, i)
		}
	}
	return columns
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

// MergeSources returns a source that decodes the columns of several, which read one topic as a stream.
func MergeSources(all []*Source) *Source {
	merged := *all[0]
	merged.Uses, merged.Computed = nil, nil
	var computed []Computed
	for _, s := range all {
		for _, u := range s.Uses {
			i := slices.IndexFunc(merged.Uses, func(other tables.Use) bool {
				return slices.Equal(other.Path, u.Path) && other.IsOfRecord == u.IsOfRecord
			})
			if i < 0 {
				merged.Uses = append(merged.Uses, u)
				continue
			}
			first := &merged.Uses[i]
			first.IsCopied, first.IsOrdered, first.IsMatched = first.IsCopied || u.IsCopied, first.IsOrdered || u.IsOrdered, first.IsMatched || u.IsMatched
			first.Below = max(first.Below, u.Below)
			merged.Computed = append(merged.Computed, Computed{u.Slot, expr.NewColumn("", first.Slot, u.Type, syntax.Span{})})
		}
		computed = append(computed, s.Computed...)
		merged.HasStar, merged.Time = merged.HasStar || s.HasStar, cmp.Or(merged.Time, s.Time)
	}
	merged.Computed = append(merged.Computed, computed...)
	return &merged
}

// Keep removes the columns that neither some slots nor the source itself need.
func (s *Source) Keep(slots []int) {
	needed := slices.Concat([]*expr.Expr{s.Time}, s.PrimaryKey, s.KeyColumns, s.WholeRow)
	for _, slot := range slots {
		needed = append(needed, expr.NewColumn("", slot, value.Type{}, syntax.Span{}))
	}
	narrowed := s.Narrowed(needed)
	s.Uses, s.Computed, s.Slots = narrowed.Uses, narrowed.Computed, nil
	for _, u := range s.Uses {
		s.Slots = append(s.Slots, u.Slot)
	}
	for _, c := range s.Computed {
		s.Slots = append(s.Slots, c.Slot)
	}
	slices.Sort(s.Slots)
}

// IsExtra reports whether an expression is one of the source's extra columns, such as _offset.
func (s *Source) IsExtra(e *expr.Expr, name string) bool {
	for _, u := range s.Uses {
		if e.Op == expr.Column && e.Slot == u.Slot {
			return len(u.Path) == 1 && u.Path[0] == name && (u.IsOfRecord || s.Table.Column(name).IsExtra)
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
			b = value.AppendKey(b, w.Bound(bounds.Start))
		case key.Equal(w.End):
			b = value.AppendKey(b, w.Bound(bounds.End))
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

// SetRow puts the keys of a group and the results of its aggregates into their slots.
func (g *Grouping) SetRow(row []value.Value, key []byte, states []expr.State) error {
	if err := SetKey(row, g.Keys, g.KeySlots, key); err != nil {
		return err
	}
	return g.SetResults(row, states)
}

// SetResults puts the results of a group's aggregates into their slots.
func (g *Grouping) SetResults(row []value.Value, states []expr.State) (err error) {
	for i, a := range g.Aggregates {
		if row[g.AggregateSlots[i]], err = a.Result(&states[i]); err != nil {
			return err
		}
	}
	return nil
}

// SetKey puts the values of a result of AppendKey into slots.
func SetKey(row []value.Value, of []*expr.Expr, slots []int, key []byte) error {
	var usual [4]value.Value
	values, err := DecodeKey(usual[:0], of, key)
	for i, v := range values {
		row[slots[i]] = v
	}
	return err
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

// SetRow puts values into the source's slots. Without values, it makes the slots NULL.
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

// EventTime returns the source's time in milliseconds.
func (s *Source) EventTime(env *expr.Env) (int64, error) { return TimeOf(s.Time, env) }

// TimeOf returns an event time in milliseconds. A row without one does not fit.
func TimeOf(at *expr.Expr, env *expr.Env) (int64, error) {
	t, err := at.Eval(env)
	if err == nil && t.IsNull() {
		err = &tables.Misfit{Problem: "the event time " + at.String() + " is NULL", Remedy: "give it a default with COALESCE in a computed column"}
	}
	return t.Millis(), err
}
