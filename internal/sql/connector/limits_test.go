package connector

import (
	"context"
	"slices"
	"time"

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

// SetMissWait changes how long the lookups of a plugin that has not run yet wait for a row.
func SetMissWait(plugin *connect.Plugin, wait time.Duration) {
	plugin.Private.(*engine).missWait = wait
}

// OmitParking makes the lookups of a plugin give up on a row at once.
func OmitParking(plugin *connect.Plugin) {
	plugin.Private.(*engine).alterPlan = func(p *continuous.Plan) {
		for _, l := range p.Lookups {
			l.Parks = false
		}
	}
}

// OmitCorrections makes the windows of a plugin's queries drop their late records.
func OmitCorrections(plugin *connect.Plugin) {
	plugin.Private.(*engine).alterPlan = func(p *continuous.Plan) {
		for _, g := range p.Groups {
			g.Corrects = false
		}
	}
}

// Guards has the parts of a rebuild that OmitGuard can leave out.
var Guards = map[string]guard{"fence previous": fencesPrevious, "fence builder": fencesBuilder, "fence publisher": fencesPublisher,
	"reread phase": rereadsPhase, "drain": drains, "hold offsets": holdsOffsets, "align watermarks": alignsWatermarks}

// OmitGuard changes a plugin that has not run yet.
func OmitGuard(plugin *connect.Plugin, g guard) { plugin.Private.(*engine).omitted = g }

// AtPhaseEnd makes the first task of a rebuild call a function before it asks for the next phase.
func AtPhaseEnd(plugin *connect.Plugin, call func(ctx context.Context, phase string)) {
	plugin.Private.(*engine).atPhaseEnd = call
}

// SetVersionWait changes how long the tables of a plugin that has not run yet wait for an older version of a deleted key.
func SetVersionWait(plugin *connect.Plugin, wait time.Duration) {
	plugin.Private.(*engine).versionWait = wait
}

// CacheEagerly makes the lookups of a plugin that has not run yet use a cache after one record, however often their tables change.
func CacheEagerly(plugin *connect.Plugin) {
	limits := &plugin.Private.(*engine).cacheLimits
	limits.records, limits.calm, limits.firstPause, limits.longestPause = 1, 0, time.Millisecond, 100*time.Millisecond
}

// LimitCache changes the size of a cached table, and for how long an unused one stays.
func LimitCache(plugin *connect.Plugin, bytes int64, idle time.Duration) {
	limits := &plugin.Private.(*engine).cacheLimits
	limits.bytes, limits.idle = bytes, idle
}

// CachedBytes returns the memory that a plugin has counted for cached tables.
func CachedBytes(plugin *connect.Plugin) int64 {
	e := plugin.Private.(*engine)
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.cached
}
