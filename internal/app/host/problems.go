package host

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// problems returns what is wrong with the things that the process holds for its node.
func (h *Host) problems() []wire.HostProblem {
	return slices.Concat(h.issuerProblems())
}
