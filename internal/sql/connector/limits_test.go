package connector

import (
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
)

// SetLimits changes the batches of a plugin that has not run yet.
func SetLimits(plugin *connect.Plugin, limits blocks.Limits) {
	plugin.Private.(*engine).limits = limits
}

// OmitOrdering makes the queries of a plugin write their results without the step that orders them.
func OmitOrdering(plugin *connect.Plugin) {
	plugin.Private.(*engine).alterPlan = func(p *continuous.Plan) {
		p.Operators = slices.DeleteFunc(p.Operators, func(o *continuous.Operator) bool { return o.Node == nil })
	}
}
