package tree

// The key of a relation orders the rows that tie in ROW_NUMBER, and identifies the rows of an updating result. It follows from the
// operators, whether the statement selects its columns or not. KeyOf adds those that are missing, so it must precede Prune.

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Key has the columns in which no two rows of a relation are equal. Here, NULL equals NULL. A relation with at most one row needs none.
type Key struct {
	Columns []*expr.Expr
	// Unreadable is a table whose keys are no columns, so that Columns do not suffice. It is nil for most.
	Unreadable *plan.Source

	mayBeNull bool // all columns of one row
}

// KeyOf returns the key of a node.
func KeyOf(s *plan.Statement, n Node) *Key {
	r := n.Base()
	if r.key == nil {
		r.key = deriveKey(s, n)
	}
	return r.key
}

// KeyInUse returns the columns that have been taken for the key of a scan's rows, or nil if nothing depends on that.
func (n *Scan) KeyInUse() []*expr.Expr {
	if n.key == nil {
		return nil
	}
	return n.key.Columns
}

func deriveKey(s *plan.Statement, n Node) *Key {
	switch n := n.(type) {
	case *Values:
		return &Key{mayBeNull: true}
	case *Scan:
		if columns := n.Source.UniqueKey(); columns != nil {
			return &Key{Columns: columns}
		}
		return &Key{Unreadable: n.Source}
	case *Window:
		return KeyOf(s, n.Input()).with(&Key{Columns: n.uniqueKey()})
	case *Aggregate:
		k := &Key{mayBeNull: true}
		for i, e := range n.Keys {
			k.Columns = append(k.Columns, expr.NewColumn(e.String(), n.KeySlots[i], e.Type, e.At))
		}
		return k
	case *Rank:
		return n.uniqueKey(s)
	case *Unnest:
		return KeyOf(s, n.Input()).with(&Key{Columns: []*expr.Expr{n.Position}, mayBeNull: n.IsLeft})
	case *Match:
		return n.uniqueKey(s)
	case *Join:
		return n.uniqueKey(s)
	case *Union:
		return n.uniqueKey(s)
	}
	return KeyOf(s, n.Base().Input())
}

func (k *Key) with(other *Key) *Key {
	both := &Key{slices.Concat(k.Columns, other.Columns), k.Unreadable, k.mayBeNull && other.mayBeNull}
	if both.Unreadable == nil {
		both.Unreadable = other.Unreadable
	}
	return both
}

// uniqueKey returns what tells the repetitions of a row apart.
func (n *Window) uniqueKey() []*expr.Expr {
	if n.Size == n.Slide {
		return nil
	}
	return []*expr.Expr{n.End}
}

// HasOwnKey reports whether the partition and the number identify its rows, instead of the key of its input.
func (n *Rank) HasOwnKey() bool {
	return n.Spelling != Limit && (n.Limit == 1 || n.IsNumbered && n.Limit != syntax.NoLimit)
}

func (n *Rank) uniqueKey(s *plan.Statement) *Key {
	switch {
	case !n.HasOwnKey():
		return KeyOf(s, n.Input())
	case n.Limit == 1:
		return &Key{Columns: asColumns(s, n, n.PartitionBy), mayBeNull: true}
	}
	return &Key{Columns: append(asColumns(s, n, n.PartitionBy), n.Number)}
}

// asColumns computes expressions before a node, so that an outer join after it makes them NULL.
func asColumns(s *plan.Statement, n Node, all []*expr.Expr) (columns []*expr.Expr) {
	for _, e := range all {
		if e.Op != expr.Column {
			e = compute(s, &n.Base().Inputs[0], e.String(), e)
		}
		columns = append(columns, e)
	}
	return columns
}

// compute adds a column to an input.
func compute(s *plan.Statement, input *Node, name string, e *expr.Expr) *expr.Expr {
	column := s.NewColumn(name, e.Type, e.At, e)
	*input = &Project{over(*input), []plan.Computed{{Slot: column.Slot, Expr: e}}}
	return column
}

func (n *Join) uniqueKey(s *plan.Statement) *Key {
	left := KeyOf(s, n.Inputs[0])
	if !n.IsRight && n.HasOneMatch(s) {
		return left
	}
	right := KeyOf(s, n.Inputs[1])
	both := left.with(right)
	if n.IsLeft && n.IsRight && both.mayBeNull { // each side can have an unmatched row whose key is all NULL
		always := expr.NewConstant(value.NewBoolean(true), value.Of(value.Boolean))
		both.Columns = append(both.Columns, compute(s, &n.Inputs[0], "_left", always))
	}
	both.mayBeNull = left.mayBeNull || right.mayBeNull
	return both
}

// HasOneMatch reports whether ON has an equality for each column of the joined side's key.
func (n *Join) HasOneMatch(s *plan.Statement) bool {
	if scan, isScan := Below(n.Inputs[1]).(*Scan); isScan {
		columns := n.joinedKey(scan.Source)
		if columns != nil {
			scan.key = &Key{Columns: columns}
		}
		return columns != nil || n.AsOf != nil
	}
	right := KeyOf(s, n.Inputs[1])
	isOpen := func(column *expr.Expr) bool { return !slices.ContainsFunc(n.Right, column.Equal) }
	return right.Unreadable == nil && !slices.ContainsFunc(right.Columns, isOpen)
}

// joinedKey returns the expressions of ON that are the key of a joined table, or nil if they do not cover it. They can be fields that
// repeat the record's key. A continuous query checks that for each record.
func (n *Join) joinedKey(s *plan.Source) (key []*expr.Expr) {
	exact := slices.DeleteFunc(slices.Clone(n.Right), rounds)
	places, missing := s.KeyPlaces(exact)
	if missing != "" || s.Table.Read != tables.CurrentRows {
		return nil
	} else if s.PrimaryKey != nil {
		return s.PrimaryKey
	}
	fields := value.Names(s.Table.Column(tables.KeyColumn).Type.Fields)
	for i, e := range exact {
		if !places[i] {
			continue
		}
		key = append(key, e)
		path := s.StoredColumn(e).Path
		isOtherField := hasNamesake(s) && !strings.EqualFold(path[len(path)-1], fields[0])
		if path[0] != tables.KeyColumn && (isOtherField || !s.MayRepeatKey(path)) {
			return nil
		}
	}
	return key
}

// hasNamesake reports whether a table's keys have one field, which a column with its name repeats. Another column can then equal the key
// by chance, as when the first customer has placed the first order.
func hasNamesake(s *plan.Source) bool {
	fields := s.Table.Column(tables.KeyColumn).Type.Fields
	if len(fields) != 1 {
		return false
	}
	column := s.Table.Find(syntax.Name{Text: fields[0].Name})
	return column != nil && s.MayRepeatKey([]string{column.Name})
}

// rounds reports whether an expression is a cast that gives different keys one value. A DECIMAL without a scale, which is what JSON's
// integers are, counts as whole for BIGINT. Plan version 1 has taken that for the key, and the results must keep their keys.
func rounds(e *expr.Expr) bool {
	if e.Op != "CAST" {
		return false
	}
	from, to := e.Args[0].Type, e.Type
	switch to.Kind {
	case value.Boolean, value.Date, value.Time:
		return from.Kind != to.Kind && from.Kind != value.String
	case value.Bigint:
		return from.Kind == value.Double || from.Kind == value.Decimal && from.Scale > 0
	case value.Decimal:
		hasMorePlaces := from.Kind == value.Double || from.Kind == value.Decimal && (from.Precision == 0 || from.Scale > to.Scale)
		return to.Precision > 0 && hasMorePlaces
	}
	return false
}

// uniqueKey has the number of the branch, and that branch's key. The branches share a column where their keys have the same type.
func (n *Union) uniqueKey(s *plan.Statement) *Key {
	k := &Key{}
	var parts [][]*expr.Expr // of each column, one for each branch
	for i, input := range n.Inputs {
		own := KeyOf(s, input)
		if k.Unreadable == nil {
			k.Unreadable = own.Unreadable
		}
		branch := expr.NewConstant(value.NewBigint(int64(i+1)), value.Of(value.Bigint))
		for _, column := range append([]*expr.Expr{branch}, own.Columns...) {
			place := slices.IndexFunc(parts, func(part []*expr.Expr) bool { return part[i] == nil && firstOf(part).Type.Equal(column.Type) })
			if place < 0 {
				place, parts = len(parts), append(parts, make([]*expr.Expr, len(n.Inputs)))
			}
			parts[place][i] = column
		}
	}
	for i, part := range parts {
		name := firstOf(part).String()
		if i == 0 {
			name = "_branch"
		}
		k.Columns = append(k.Columns, n.merged(s, name, part))
	}
	return k
}

func firstOf(parts []*expr.Expr) *expr.Expr {
	return parts[slices.IndexFunc(parts, func(e *expr.Expr) bool { return e != nil })]
}

// merged returns the column with some parts, and adds it unless the statement has it. A part that is nil means NULL.
func (n *Union) merged(s *plan.Statement, name string, parts []*expr.Expr) *expr.Expr {
	first := firstOf(parts)
	for i, part := range parts {
		if part == nil {
			parts[i] = expr.NewConstant(value.Value{}, first.Type)
		}
	}
	for _, c := range n.Columns {
		if slices.EqualFunc(c.Exprs, parts, (*expr.Expr).Equal) {
			return expr.NewColumn(s.Names[c.Slot], c.Slot, first.Type, first.At)
		}
	}
	column := s.NewColumn(name, first.Type, first.At, parts...)
	s.Names[column.Slot], n.Columns = name, append(slices.Clip(n.Columns), plan.Merged{Slot: column.Slot, Exprs: parts})
	return column
}
