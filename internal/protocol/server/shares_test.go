package server

import (
	"testing"

	"github.com/gregorhq/gregor/internal/base/memory"
)

// A share gets its guarantee whatever the others hold. So the guarantees together must fit the pool, however a node is sized.
func TestGuaranteesFitTheirPools(t *testing.T) {
	for available := int64(128 << 20); available <= 1<<40; available *= 2 {
		usual := memory.DefaultBudget(available)
		for _, sizes := range []memory.Sizes{
			{Available: available, Total: usual},
			{Available: available, Total: usual, Contained: true},
			{Available: available, Total: 2 * usual, Contained: true},
			{Available: available, Total: usual, Contained: true, Requests: available},
		} {
			budget := memory.NewBudget(sizes)
			newShares(Config{Memory: budget.Connections, BusyClients: budget.BusyClients, Responses: budget.Responses,
				SocketBuffers: budget.SocketBuffers})
			check := func(state string) {
				if work, clients := budget.Connections.Spare(), budget.BusyClients.Spare(); work < 0 || clients < 0 {
					t.Errorf("%+v, %s: the guarantees leave %d bytes for requests, and %d for busy clients", sizes, state, work, clients)
				}
			}
			check("empty")
			for _, pool := range []*memory.Pool{budget.Groups, budget.Producers, budget.Indexes} {
				pool.Add(pool.Limit())
			}
			budget.Rebalance(budget.MaxPartitions())
			check("full")
		}
	}
}
