package metrics

import (
	"cmp"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// keys reports this node's key indexes, and the cluster's erasures.
func (c *collector) keys(e *emitter) {
	stats := &c.Node.Replicas.Stats
	e.count("conditional_appends_total", "Appends whose expected-offset was the key's version.", stats.ConditionalAppends.Load())
	e.count("append_conflicts_total", "Batches that were rejected because a key had another version.", stats.Conflicts.Load())
	e.count("key_reads_total", "Requests for the records of one key.", stats.KeyReads.Load())
	indexes, _ := c.Node.Replicas.KeyIndexes()
	e.count("key_index_memory_bytes", "Memory that the key indexes use.", indexes.Memory)
	e.count("key_index_disk_bytes", "Size of the key indexes' files.", indexes.Disk)
	e.count("key_index_lag_offsets", "Committed offsets that the key indexes lack.", indexes.Lag)
	health, age := cmp.Or(c.Node.Erasures.Health(), new(wire.KeyHealth)), 0.0
	if health.Erasures > 0 {
		age = max(time.Since(time.UnixMilli(health.ErasingSince)).Seconds(), 0)
	}
	e.count("erasures_pending", "Erasures in the cluster that are not done.", int64(health.Erasures))
	e.emit("gregor_erasure_age_seconds", "Age of the oldest pending erasure, or 0.", age)
}
