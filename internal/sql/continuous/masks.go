package continuous

// A column is masked as a whole if a query computes it from anything that has a masked part. Only counts are exempt. A copy of
// whole rows has its fields in the same places as the input, so it has the same masks. So has a * that passes on unknown fields.

import (
	"context"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// MaskOutput adds the rules for the output of a connector, if that is a query.
func MaskOutput(ctx context.Context, rules []browse.MaskRule, config map[string]string) []browse.MaskRule {
	if previous := wire.PreviousGeneration(config); previous != nil {
		rules = MaskOutput(ctx, rules, previous)
	}
	isMasked := func(topic string) bool { return browse.MaskedFields(rules, topic) != nil }
	output := config[wire.QueryOutputOption]
	if output == "" || !slices.ContainsFunc(strings.Split(config[wire.QueryInputsOption], ","), isMasked) {
		return rules
	}
	p, err := Load(ctx, config)
	if err != nil { // a newer version has stored it, so the copies can be anywhere
		return browse.AddMaskRules(rules, output, browse.WholeRecord)
	}
	return browse.AddMaskRules(rules, output, p.maskedResults(rules))
}

// maskedResults returns the paths in the output's records that are computed from what some rules hide in the inputs.
func (p *Plan) maskedResults(rules []browse.MaskRule) (paths [][]string) {
	var inRow [][]string
	for i, isMasked := range p.areMasked(p.Outputs[:len(p.Columns)], rules) {
		if isMasked && !p.Output.IsCopy {
			inRow = append(inRow, []string{p.Columns[i].Name})
		}
	}
	for _, s := range p.Sources {
		masks := browse.MaskedFields(rules, s.Table.Name)
		if p.Output.IsCopy || slices.ContainsFunc(s.Uses, tables.Use.IsRest) {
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
		if p.areMasked([]*expr.Expr{column.Expr}, rules)[0] {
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

// areMasked reports for each expression over the query's last row whether it is computed from a masked field.
func (p *Plan) areMasked(all []*expr.Expr, rules []browse.MaskRule) []bool {
	ofStored := func(s *plan.Source, path []string, t value.Type) bool {
		return s != nil && len(path) > 0 && s.Table.IsMaskedBy(browse.MaskedFields(rules, s.Table.Name), path, t)
	}
	ofDerived := func(e *expr.Expr, args []bool) bool { return e.Op != "COUNT" && slices.Contains(args, true) }
	q := *p.Query
	q.Outputs, q.Columns = all, make([]value.Field, len(all))
	return plan.Trace(&q, ofStored, ofDerived)
}
