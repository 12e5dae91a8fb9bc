package host

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// problems returns what is wrong with the things that the process holds for its node.
func (h *Host) problems() []wire.HostProblem {
	own := slices.Concat(h.issuerProblems(), h.groupClaimProblems(), h.connectionLimits().problems, h.memoryProblems())
	own = append(own, h.logins.keytabProblems(h.Config.Static, h.Listeners)...)
	own = append(own, h.logins.plainProblems(h.Listeners)...)
	if stale := h.staleKeys.Load(); stale != nil {
		own = append(own, *stale)
	}
	if attached := h.attachedProblems.Load(); attached != nil {
		own = append(own, (*attached)()...)
	}
	if h.Config.Problems == nil {
		return own
	}
	return append(own, h.Config.Problems()...)
}

// ReportProblems adds the problems of the attached services to the node's health. The function must not block.
func (h *Host) ReportProblems(find func() []wire.HostProblem) { h.attachedProblems.Store(&find) }
