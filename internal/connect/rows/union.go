package rows

// A union's own column is a struct with a field for each branch. But a field can become a union after it has got its column.
// That column then takes the branches that fit it, and the others are misfits.

import (
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// branchOf returns the branch of a union that is set. Any other value stays as it is.
func branchOf(s *connect.Schema, value any) (*connect.Schema, any) {
	union, ok := value.(*connect.Struct)
	if !ok || !convert.IsUnion(union.Schema) {
		return s, value
	}
	i := slices.IndexFunc(union.Values, func(v any) bool { return v != nil })
	if i < 0 {
		return s, nil
	}
	return branchOf(union.Schema.Fields[i].Schema, union.Values[i])
}

// recordBranch returns the branch for which a struct column was made, or nil if the column is the union's own.
func recordBranch(t *Type, union *connect.Schema) (best *connect.Schema) {
	if sharedFields(t, union) > 0 {
		return nil
	}
	most := 0
	for _, branch := range union.Fields {
		if n := sharedFields(t, branch.Schema); n > most {
			best, most = branch.Schema, n
		}
	}
	return best
}

func sharedFields(t *Type, s *connect.Schema) (n int) {
	if s == nil {
		return 0
	}
	for _, field := range s.Fields {
		if (&Schema{t.Fields}).Index(nestedName(field.Name)) >= 0 {
			n++
		}
	}
	return n
}

// takesBranch reports whether s is a union, and the column was not made for it.
func takesBranch(t *Type, s *connect.Schema) bool {
	return convert.IsUnion(s) && (t.Kind != Struct || recordBranch(t, s) != nil)
}

// widenForBranches is widen for a column that takes branches.
func (m *merger) widenForBranches(t Type, union *connect.Schema, depth int) (Type, error) {
	if t.Kind == Struct {
		return m.widen(t, recordBranch(&t, union), depth)
	}
	for _, branch := range union.Fields {
		trial := *m
		if wider, err := trial.widen(t, branch.Schema, depth); err == nil {
			t, *m = wider, trial
		}
	}
	return t, nil
}

// putBranch is put for a column that takes branches.
func (h *shredder) putBranch(n *node, union *connect.Struct, repetition int) bool {
	s, value := branchOf(union.Schema, union)
	isOtherRecord := n.Type.Kind == Struct && s != recordBranch(&n.Type, union.Schema)
	return !isOtherRecord && h.put(n, s, value, repetition)
}
