package daemon

import "github.com/gregorhq/gregor/internal/protocol/wire"

// damage reports damaged replicas, strays and the scrubber's work.
func (c *collector) damage(e *emitter) {
	replicas := c.d.node.Replicas
	faults := map[wire.FaultKind]int64{wire.Damaged: 0, wire.Flawed: 0, wire.Cut: 0, wire.Unopened: 0}
	for _, f := range replicas.Faults() {
		faults[f.Kind]++
	}
	for kind, n := range faults { // any order
		e.count("faulty_replicas", "Replicas on this node that are offline or have lost records.", n, "kind", string(kind))
	}
	const repairs = "Damaged replicas that were replaced with a new copy, or repaired with a loss."
	e.count("replica_repairs_total", repairs, replicas.Stats.Replaced.Load(), "how", "copied")
	e.count("replica_repairs_total", repairs, replicas.Stats.Repaired.Load(), "how", "loss_accepted")
	e.count("stray_logs", "Logs that this node keeps although the metadata does not know them.", int64(len(replicas.Strays())))
	e.count("scrub_bytes_total", "Bytes of logs that the scrubber has checked.", replicas.Stats.BytesScrubbed.Load())
	e.count("scrub_finished_timestamp_seconds", "When the scrubber last finished checking all logs, in Unix seconds, or 0.",
		replicas.Stats.LastScrub.Load())
}
