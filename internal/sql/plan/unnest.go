package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxUnnested limits the elements that one row passes, since a second UNNEST multiplies those of the first.
const maxUnnested = 1_000_000

// Unnest repeats a row for each element of an array or a map.
type Unnest struct {
	Of *expr.Expr
	// Parts are the columns for an element, for its fields, or for a key and its value.
	Parts     []*expr.Expr
	HasFields bool
	Position  *expr.Expr // it counts from 1
	On        *expr.Expr // may be nil
	IsLeft    bool
	// Whole has an element beside its fields. It is nil unless the query uses that.
	Whole      *expr.Expr
	IsFunction bool // it is not written as UNNEST
}

// bindUnnest makes a derived source without queries, whose columns all have their slots.
func (b *binder) bindUnnest(s *Source) {
	written := s.Syntax
	name := "UNNEST"
	if written.IsFunction {
		name = strings.ToLower(written.Unnest.Name)
	}
	isFirstOfStream := len(b.From) == 0 && b.Now.IsZero() && !b.testsElements
	if isFirstOfStream || written.IsRight || written.Using != nil || written.AsOf != nil {
		panic(misplacedUnnest(written.Span))
	}
	u := &Unnest{Of: b.collection(written), IsLeft: written.IsLeft, IsFunction: written.IsFunction}
	expr.RejectAggregates(u.Of, "UNNEST", "use a column")
	s.Unnest, s.Branches, s.Join = u, []*Query{}, &Join{IsLeft: u.IsLeft, At: written.Span}
	s.Table = &tables.Table{Name: cmp.Or(written.Alias.Text, name), Read: tables.Stream}
	s.Alias = s.Table.Name
	for _, f := range u.columns(written) {
		if slices.Contains(s.Table.Names(), f.Name) {
			panic(syntax.Errorf(written.Span, "two columns are called %s", value.QuoteName(f.Name)).Try("name each once"))
		}
		column := b.place(s, b.newColumn(s, []string{f.Name}, f.Type, written.Span))
		b.definitions[column.Slot] = []*expr.Expr{expr.NewPart(u.Of, f.Type)}
		s.Table.Columns = append(s.Table.Columns, tables.Column{Name: f.Name, Type: f.Type})
		b.columns[columnID{s, value.QuoteName(f.Name)}], u.Parts = column, append(u.Parts, column)
	}
	if last := len(u.Parts) - 1; written.HasOrdinality {
		u.Parts, u.Position = u.Parts[:last], u.Parts[last]
	} else {
		u.Position = b.NewColumn("_position", value.Of(value.Bigint), written.Span)
	}
}

func misplacedUnnest(at syntax.Span) *syntax.Error {
	return syntax.Errorf(at, "UNNEST follows its table, after a comma, CROSS JOIN or LEFT JOIN").
		Try("write FROM t CROSS JOIN UNNEST(t.items) AS item")
}

// columns follows Flink, which makes a column of each field. A list with one name gives the element as a whole.
func (u *Unnest) columns(written syntax.Source) (all []value.Field) {
	t, parts := u.Of.Type, len(written.Columns)
	if written.HasOrdinality {
		parts--
	}
	switch u.HasFields = !u.IsFunction && t.Kind == value.Array && len(t.Item.Fields) > 0 && (parts != 1 || len(t.Item.Fields) == 1); {
	case t.Kind == value.Map:
		all = []value.Field{{Name: "key", Type: value.Of(value.String)}, {Name: "value", Type: *t.Item}}
	case u.HasFields:
		all = slices.Clone(t.Item.Fields)
	default:
		all = []value.Field{{Name: elementName(written), Type: *t.Item}}
	}
	if written.HasOrdinality {
		all = append(all, value.Field{Name: "ordinality", Type: value.Of(value.Bigint)})
	}
	if written.Columns != nil && len(written.Columns) != len(all) {
		panic(syntax.Errorf(written.Columns[0].Span, "the list has %d names, but UNNEST has %d columns", len(written.Columns), len(all)).
			Try("name each once, or remove the list"))
	}
	for i, name := range written.Columns {
		all[i].Name = name.Text
	}
	return all
}

// Each calls next for each of the rows that the row of env gives.
func (u *Unnest) Each(env *expr.Env, next func() error) error {
	of, err := u.Of.Eval(env)
	if err != nil {
		return err
	}
	var items []value.Value
	if !of.IsNull() {
		items = of.Items()
	}
	width := 1
	if u.Of.Type.Kind == value.Map {
		width = 2
	}
	if isOutermost := env.Unnested == 0; isOutermost {
		defer func() { env.Unnested = 0 }()
	}
	if env.Unnested += len(items) / width; env.Unnested > maxUnnested {
		return syntax.Errorf(u.Of.At, "UNNEST makes more than %d rows of one", maxUnnested)
	}
	hasMatch := false
	for i := 0; i < len(items); i += width {
		if err := env.Spend(expr.WorkPerRow); err != nil {
			return err
		}
		u.setRow(env, items[i:i+width], value.NewBigint(int64(i/width+1)))
		passes, err := u.On.Holds(env)
		if passes {
			hasMatch, err = true, next()
		}
		if err != nil {
			return err
		}
	}
	if hasMatch || !u.IsLeft {
		return nil
	}
	u.setRow(env, nil, value.Value{})
	return next()
}

// setRow takes no element for a row without a match.
func (u *Unnest) setRow(env *expr.Env, element []value.Value, position value.Value) {
	if u.Whole != nil {
		if env.Row[u.Whole.Slot] = (value.Value{}); element != nil {
			env.Row[u.Whole.Slot] = element[0]
		}
	}
	if u.HasFields && element != nil && !element[0].IsNull() {
		element = element[0].Items()
	}
	for i, column := range u.Parts {
		if env.Row[column.Slot] = (value.Value{}); i < len(element) {
			env.Row[column.Slot] = element[i]
		}
	}
	env.Row[u.Position.Slot] = position
	env.NextRow()
}
