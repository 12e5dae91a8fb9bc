package metrics

import (
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (c *collector) losses(e *emitter) {
	stats, losses := &c.Node.Replicas.Stats, &c.Node.API.Losses
	e.count("duplicate_batches_total", "Batches that were acknowledged and dropped as retries.", stats.Duplicates.Load())
	const compared = "Sampled duplicates, by how their records compare with the stored batch."
	e.count("duplicates_compared_total", compared, stats.TrueRetries.Load(), "result", "same")
	e.count("duplicates_compared_total", compared, stats.FalseRetries.Load(), "result", "different")
	e.count("duplicates_compared_total", compared, stats.UnprovenRetries.Load(), "result", "unknown")
	var refused, expiring, unauthenticated int64
	for _, l := range losses.Lasting(time.Now()) {
		switch {
		case l.Reason.IsExpiry():
			expiring++
		case l.Reason == wire.LossAuthentication:
			unauthenticated++
		case l.Reason != wire.LossFalseRetry:
			refused++
		}
	}
	e.count("lasting_refusals", "Combinations of client, topic and reason whose records keep being rejected.", refused)
	e.count("expiring_writers", "Combinations of client and topic whose records expire on arrival.", expiring)
	e.count("lasting_authentication_failures", "Clients that keep failing to authenticate.", unauthenticated)
	e.count("losses_untracked_total", "Rejections and false retries that the node had no room to track.", losses.Untracked.Load())
}
