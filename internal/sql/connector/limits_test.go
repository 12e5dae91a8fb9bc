package connector

import (
	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/sql/blocks"
)

// SetLimits changes the batches of a plugin that has not run yet.
func SetLimits(plugin *connect.Plugin, limits blocks.Limits) {
	plugin.Private.(*engine).limits = limits
}
