package continuous

// A task reserves only what it takes while it is idle, whatever the size of its worker. The stores of all queries share the rest,
// which goes to those that use it.

import (
	"strconv"

	"github.com/gregorhq/gregor/internal/sql/tree"
)

// Memory divides the half of a process's memory that its queries have.
type Memory int64

const (
	kib, mib = 1 << 10, 1 << 20
	// clientBytes is what a task takes without state, and databaseBytes what it takes for each open database.
	clientBytes, databaseBytes = 600 * kib, 280 * kib
	// leastSearchShares is how many times databaseBytes all partitions of a pattern have together, for the searches of open matches.
	leastSearchShares = 8
)

// Buffers returns the size of the pool for the records that are on their way through any query.
func (m Memory) Buffers() int64 { return max(int64(m)/8, mib) }

// Reservable returns how much all tasks together may reserve.
func (m Memory) Reservable() int64 {
	leastStores := max(int64(m)/32, min(int64(m)/8, 16*mib))
	return int64(m) - m.Buffers() - leastStores
}

// Stores returns the size of the caches and write buffers of all stores, beside some reservations.
func (m Memory) Stores(reserved int64) int64 { return max(int64(m)-m.Buffers()-reserved, mib) }

// Updates returns the most that a task's cache of updates takes of that.
func (m Memory) Updates() int64 { return min(max(int64(m)/1024, mib), 8*mib) }

// HasState reports whether a stored query has stores.
func HasState(config map[string]string) bool { return storesOf(config) > 0 }

func storesOf(config map[string]string) int64 {
	stores, _ := strconv.ParseInt(config[storesOption], 10, 64) // assigned by Complete
	return stores
}

// Reservation returns what a task of a query takes beside the shared memory.
func Reservation(config map[string]string) int64 { return clientBytes + storesOf(config)*databaseBytes }

// SearchBytes returns the memory for each partition of each pattern.
func SearchBytes(partitions int) int {
	return searchShares(partitions) * databaseBytes / max(partitions, 1)
}

func searchShares(partitions int) int { return max(partitions, leastSearchShares) }

// stores returns how many times databaseBytes the query needs for all its partitions.
func (p *Plan) stores(partitions int) int {
	count := p.databases() * partitions
	for _, o := range p.Operators {
		if _, isMatch := o.Node.(*tree.Match); isMatch {
			count += searchShares(partitions)
		}
	}
	return count
}
