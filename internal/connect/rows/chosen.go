package rows

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// TypeConflict is a field whose schema has a type that its column cannot take.
type TypeConflict struct {
	Path          string
	Field, Column Type
}

// TypeConflicts is the error for a record with such fields.
type TypeConflicts []TypeConflict

func (c TypeConflicts) Error() string {
	first := c[0]
	return fmt.Sprintf("%s: the field has the type %s, but its column has %s; cast or rename the field with a transformation",
		first.Path, strings.TrimSuffix(first.Field.String(), "<>"), first.Column)
}

// Types returns the types that a user can choose for a new table, so that it takes both the old values and the new ones.
func (c TypeConflicts) Types() map[string]Type {
	types := map[string]Type{}
	for _, conflict := range c {
		types[conflict.Path] = commonType(conflict.Field, conflict.Column)
	}
	return types
}

// commonType returns the type a, unless the values of b need another one. See arena.cast.
func commonType(a, b Type) Type {
	isMoment := func(t Type) bool { return t.Kind == Date || t.Kind == Timestamp || t.Kind == ZonedTimestamp }
	isNumber := func(t Type) bool { return t.Kind >= Int && t.Kind <= Double }
	scale := max(a.Scale, b.Scale)
	fitsDecimal := func(t Type) bool {
		wholeDigits, isExact := map[Kind]int{Int: 10, Long: 19, Decimal: t.Precision - t.Scale}[t.Kind]
		return isExact && wholeDigits+scale <= MaxPrecision
	}
	fitsDouble := func(t Type) bool { return t.Kind == Int || t.Kind == Float || t.Kind == Double }
	switch {
	case isMoment(a) && isMoment(b) && a.Kind == Date, a.Kind == Boolean && isNumber(b):
		return b
	case isMoment(a) && isMoment(b), isNumber(a) && b.Kind == Boolean:
		return a
	case fitsDecimal(a) && fitsDecimal(b):
		return Type{Kind: Decimal, Precision: MaxPrecision, Scale: scale}
	case fitsDouble(a) && fitsDouble(b):
		return Type{Kind: Double}
	}
	return Type{Kind: String}
}

// FormatTypes returns a text for ParseTypes.
func FormatTypes(types map[string]Type) string {
	var items []string
	for _, path := range slices.Sorted(maps.Keys(types)) {
		items = append(items, path+":"+strings.ReplaceAll(types[path].String(), " ", ""))
	}
	return strings.Join(items, ",")
}

// chooseTypes marks the columns that have a chosen type. A column that already has another one overrules the choice.
func (m *Mapper) chooseTypes(root *node) {
	m.options.Types, m.overruled = maps.Clone(m.wanted), map[string]Type{}
	var visit func(parent *node, prefix string)
	visit = func(parent *node, prefix string) {
		for _, n := range parent.children {
			path := prefix + n.Name
			chosen, isWanted := m.wanted[path]
			n.isChosen = isWanted && promotes(chosen, n.Type)
			if isWanted && !n.isChosen {
				m.overruled[path] = n.Type
				delete(m.options.Types, path)
			}
			visit(n, path+".")
		}
	}
	visit(root, "")
}

// Overruled returns the real types of the columns that do not have the chosen ones, by path.
func (m *Mapper) Overruled() map[string]Type { return m.overruled }

// TextNumbers returns the paths of the numeric fields so far whose columns are text, although the user has not chosen that.
func (m *Mapper) TextNumbers() []string { return slices.Sorted(maps.Keys(m.textNumbers)) }

// hasPath reports whether a column at any depth has that path.
func hasPath(columns []Column, path string) bool {
	return slices.ContainsFunc(columns, func(c Column) bool {
		rest, isInside := strings.CutPrefix(path, c.Name+".")
		return c.Name == path || isInside && hasPath(c.Type.Fields, rest)
	})
}

// Has reports whether a column at any depth has that path.
func (s *Schema) Has(path string) bool { return hasPath(s.Columns, path) }
