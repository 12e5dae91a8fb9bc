package host

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// problems returns what is wrong with the things that the process holds for its node.
func (h *Host) problems() []wire.HostProblem {
	own := slices.Concat(h.issuerProblems(), h.groupClaimProblems(), h.connectionLimits().problems, h.memoryProblems())
	if h.Config.Problems == nil {
		return own
	}
	return append(own, h.Config.Problems()...)
}
