package host

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// problems returns what is wrong with the things that the process holds for its node.
func (h *Host) problems() []wire.HostProblem {
	if h.Config.Problems == nil {
		return h.issuerProblems()
	}
	return slices.Concat(h.issuerProblems(), h.Config.Problems())
}
