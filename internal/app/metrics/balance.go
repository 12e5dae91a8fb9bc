package metrics

import (
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// unknownReason labels the moves that another version has started, and those that the controller does not list.
const unknownReason = "unknown"

// balance reports the moves of replicas, if this node has the active controller.
func (c *collector) balance(e *emitter) {
	status := c.Node.API.Controller.BalanceStatus()
	if status == nil {
		return
	}
	reportMoves(e, status)
	stalled := map[string]int64{}
	for _, stall := range status.Stalls {
		stalled[stall.Reason] += int64(stall.Partitions)
	}
	for _, reason := range []placement.Reason{placement.ForRepair, placement.ForDrain, placement.ForDisk} {
		e.count("cluster_stalled_partitions", "Partitions that should leave a node and cannot, counted for each such node.",
			stalled[string(reason)], "reason", string(reason))
	}
	var drained, inMaintenance float64
	for _, n := range status.Nodes {
		drained += bit(n.Drained && !n.Removed)
		inMaintenance += bit(n.MaintenanceUntilMs > 0)
	}
	e.emit("gregor_cluster_drained_nodes", "Nodes that are drained, or are being drained.", drained)
	e.emit("gregor_cluster_maintenance_nodes", "Nodes in maintenance.", inMaintenance)
}

func reportMoves(e *emitter, status *wire.BalanceStatus) {
	moving, bytesLeft := map[string]int64{}, int64(0)
	for _, m := range status.Moves {
		moving[m.Reason]++
		bytesLeft += max(m.Bytes-m.Copied, 0)
	}
	const movingHelp = "Partitions whose replicas are being moved."
	others := int64(status.Moving)
	for _, reason := range slices.Concat(placement.PlannedReasons, []placement.Reason{placement.ForUser}) {
		e.count("cluster_moving_partitions", movingHelp, moving[string(reason)], "reason", string(reason))
		others -= moving[string(reason)]
	}
	e.count("cluster_moving_partitions", movingHelp, others, "reason", unknownReason)
	e.count("cluster_move_remaining_bytes", "Bytes that the first 1,000 reassignments in progress still have to copy.", bytesLeft)
	for _, reason := range placement.PlannedReasons {
		e.count("cluster_moves_started_total", "Reassignments that this controller has planned and started.",
			status.Started[string(reason)], "reason", string(reason))
	}
}
