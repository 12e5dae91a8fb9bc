package replica

import (
	"github.com/gregorhq/gregor/internal/broker/storage"
)

// Count returns the number of records that this replica has at the offsets [from, to). See storage.Log.Count.
func (p *Partition) Count(from, to int64, budget *storage.CountBudget) storage.Counted {
	log := p.log.Load()
	if log == nil || log.Offline() {
		return storage.Counted{Records: max(to-from, 0), Partial: from < to}
	}
	counted := log.Count(from, to, p.HighWatermark(), budget)
	if remote := min(to, log.LogStart()) - max(from, p.LogStart()); remote > 0 {
		counted.Records, counted.Partial = counted.Records+remote, true
	}
	return counted
}
