package continuous

// A masked field stays masked where a query copies it, under any name. What a query computes from it is a new value: a user who
// may see the field has decided to publish that, as with the last digits of a card's number.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// MaskedResults returns the paths in the output's records that have copies of what some rules hide in the inputs.
func (p *Plan) MaskedResults(rules []browse.MaskRule) (paths [][]string) {
	var inRow [][]string
	for i, parts := range p.maskedParts(p.Outputs[:len(p.Columns)], rules) {
		for _, part := range parts {
			inRow = append(inRow, slices.Concat([]string{p.Columns[i].Name}, part))
		}
	}
	for _, s := range p.Sources {
		masks := browse.MaskedFields(rules, s.Table.Name)
		if p.Output.IsCopy {
			inRow = append(inRow, s.Table.MasksOfRow(masks)...)
		}
		if s.Join == nil {
			paths = append(paths, p.maskedFrame(masks)...)
		}
	}
	wrappers := [][]string{{"value"}}
	if sink := p.Output.Sink; sink != nil && sink.HasChangeEvents() {
		wrappers = [][]string{{"value", "before"}, {"value", "after"}}
	}
	for _, wrapper := range wrappers {
		for _, path := range inRow {
			paths = append(paths, slices.Concat(wrapper, path))
		}
	}
	for _, column := range p.Output.Key {
		if p.maskedParts([]*expr.Expr{column.Expr}, rules)[0] != nil {
			paths = append(paths, []string{"key"})
		}
	}
	return paths
}

// maskedFrame returns what the results take over of the masks for an input's keys and headers.
func (p *Plan) maskedFrame(masks [][]string) (paths [][]string) {
	for _, mask := range masks {
		switch {
		case mask[0] != "value" && p.Output.KeepsKey:
			paths = append(paths, mask)
		case mask[0] == "key" && (p.FollowsTable() || p.RecordKey != nil):
			paths = append(paths, []string{"key"})
		}
	}
	return paths
}

// maskedParts returns the masked parts of each expression over the query's last row. An empty path stands for all of one.
func (p *Plan) maskedParts(all []*expr.Expr, rules []browse.MaskRule) [][][]string {
	ofStored := func(s *plan.Source, path []string, _ value.Type) [][]string {
		if s == nil || len(path) == 0 {
			return nil
		}
		return s.Table.MasksBelow(browse.MaskedFields(rules, s.Table.Name), path)
	}
	ofDerived := func(e *expr.Expr, args [][][]string) [][]string {
		if e.Op != "COALESCE" { // which also stands for a union
			return nil
		}
		return slices.Concat(args...)
	}
	q := *p.Query
	q.Outputs, q.Columns = all, make([]value.Field, len(all))
	return plan.Trace(&q, ofStored, ofDerived)
}
