package expr

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const assign = "ASSIGN"

// Assign converts a result for a declared column. It is stricter than a cast: a number keeps its fraction or fails, unless the column
// has a scale to round to, and text is not parsed. If the types do not suit each other, it panics with a *syntax.Error.
func Assign(e *Expr, column value.Field) *Expr {
	if e.Type.Equal(column.Type) {
		return e
	}
	return assignWith(assigner(e.Type, column.Type), e, column)
}

// AssignAsInFlink is like Assign for a column of Flink's, whose precision takes effect.
func AssignAsInFlink(e *Expr, column value.Field) *Expr {
	if e.Type.Equal(column.Type) && value.Narrower(e.Type, column.Type) == nil {
		return e
	}
	return assignWith(withPrecision(assigner(e.Type, column.Type), e.Type, column.Type), e, column)
}

// assignWith takes nil if the types do not suit each other.
func assignWith(convert convertFunc, e *Expr, column value.Field) *Expr {
	name, to := value.QuoteName(column.Name), column.Type
	if convert == nil {
		mistake := syntax.Errorf(e.At, "%s is a %s, but the output declares %s as %s", e.brief(), e.Type, name, to)
		if converter(e.Type, to) == nil {
			panic(mistake.Try("declare it as %s", e.Type))
		}
		panic(mistake.Try("write CAST(%s AS %s), or declare it as %s", e.brief(), to, e.Type))
	}
	failure := fmt.Errorf("a value of %s does not fit the declared column %s %s", e.brief(), name, to)
	eval := func(env *Env, args []value.Value) (value.Value, error) {
		v, err := convert(env, args[0])
		if err != nil {
			return value.Value{}, failure
		}
		return v, nil
	}
	return &Expr{Op: assign, Args: []*Expr{e}, Type: to, At: e.At, Detail: to.String(), size: e.size + 1, eval: strict(eval)}
}

// assigner returns nil if values of a type cannot be assigned to the other.
func assigner(from, to value.Type) convertFunc {
	losesTime := to.Kind == value.Date || to.Kind == value.Time
	switch {
	case from.Kind == value.Null || from.Equal(to):
		return converter(from, to)
	case to.Kind == value.JSON:
		return func(env *Env, v value.Value) (value.Value, error) {
			return value.NewJSON(string(value.AppendJSON(nil, v, from, env.Zone))), nil
		}
	case from.Kind.IsTime() && to.Kind == value.String: // a sample takes text for a time, so it keeps its letters
		return func(env *Env, v value.Value) (value.Value, error) {
			return value.NewString(strings.Trim(string(value.AppendJSON(nil, v, from, env.Zone)), `"`)), nil
		}
	case to.Kind == value.Bigint && (from.Kind.IsNumber() || from.Kind == value.JSON):
		return toWhole(converter(from, value.Of(value.Decimal)))
	case from.Kind == value.JSON, from.Kind.IsNumber() && to.Kind.IsNumber(), from.Kind.IsTime() && to.Kind.IsTime() && !losesTime:
		return converter(from, to)
	case from.Kind != to.Kind:
		return nil
	case to.Kind == value.Row:
		return rowAssigner(from, to)
	}
	return itemAssigner(from, to)
}

func toWhole(toDecimal convertFunc) convertFunc {
	return func(env *Env, v value.Value) (value.Value, error) {
		exact, err := toDecimal(env, v)
		return asKind(exact, value.Bigint, err)
	}
}

// rowAssigner matches fields by their names, and those of ROW(…) by their positions. Each must be declared.
func rowAssigner(from, to value.Type) convertFunc {
	names, places, converts := value.Names(to.Fields), []int(nil), []convertFunc(nil)
	for i, f := range from.Fields {
		place := syntax.Name{Text: f.Name}.Find(names)
		if place < 0 && f.Name == fieldName(i) && len(from.Fields) == len(names) {
			place = i
		}
		if place < 0 || slices.Contains(places, place) {
			return nil
		}
		convert := assigner(f.Type, to.Fields[place].Type)
		if convert == nil {
			return nil
		}
		places, converts = append(places, place), append(converts, convert)
	}
	return func(env *Env, v value.Value) (_ value.Value, err error) {
		items := make([]value.Value, len(names))
		for i, item := range v.Items() {
			if !item.IsNull() && err == nil {
				items[places[i]], err = converts[i](env, item)
			}
		}
		return value.NewNested(value.Row, items), err
	}
}

func itemAssigner(from, to value.Type) convertFunc {
	convert := assigner(*from.Item, *to.Item)
	if convert == nil {
		return nil
	}
	return func(env *Env, v value.Value) (_ value.Value, err error) {
		items := slices.Clone(v.Items())
		for i, item := range items {
			if isKey := to.Kind == value.Map && i%2 == 0; !isKey && !item.IsNull() && err == nil {
				items[i], err = convert(env, item)
			}
		}
		return value.NewNested(to.Kind, items), err
	}
}
