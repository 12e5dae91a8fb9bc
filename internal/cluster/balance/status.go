package balance

import (
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxListedMoves limits wire.BalanceStatus.Moves.
const maxListedMoves = 1000

// stall adds replicas that cannot move to the status.
func (r *round) stall(reason placement.Reason, stuck []placement.Stuck) {
	var stalls []wire.Stall
	for _, s := range stuck {
		at := slices.IndexFunc(stalls, func(old wire.Stall) bool { return old.Node == s.Broker && old.Obstacle == string(s.Obstacle) })
		if at < 0 {
			at = len(stalls)
			stalls = append(stalls, wire.Stall{Node: s.Broker, Reason: string(reason), Obstacle: string(s.Obstacle),
				Topic: s.Topic, Partition: s.Partition})
		}
		stalls[at].Partitions++
	}
	r.decision.Status.Stalls = append(r.decision.Status.Stalls, stalls...)
}

// stallAll reports all replicas of the lost nodes, because too many nodes are down for a repair.
func (r *round) stallAll(lost []int32) {
	var stuck []placement.Stuck
	for i := range r.cluster.Partitions {
		p := &r.cluster.Partitions[i]
		for _, id := range p.Replicas {
			if slices.Contains(lost, id) {
				stuck = append(stuck, placement.Stuck{Topic: p.Topic, Partition: p.Number, Broker: id, Obstacle: placement.TooManyDown})
			}
		}
	}
	r.stall(placement.ForRepair, stuck)
}

// describe adds the nodes and the moves in progress to the status.
func (r *round) describe() {
	status := &r.decision.Status
	status.Automatic = r.Automatic
	for _, n := range r.nodes {
		status.Nodes = append(status.Nodes, r.describeNode(n))
	}
	for i := range r.cluster.Partitions {
		p := &r.cluster.Partitions[i]
		if !p.Moving() {
			continue
		}
		status.Moving++
		if len(status.Moves) < maxListedMoves {
			status.Moves = append(status.Moves, r.progress(p))
		}
	}
}

func (r *round) describeNode(n *node) wire.NodeBalance {
	d := wire.NodeBalance{Node: n.ID, Drained: n.Drained, Removed: n.removed, Cordoned: n.Cordoned, Replicas: n.replicas}
	d.NoVote = !n.removed && r.Image.Broker(kafka.NodeID(n.ID)).ExcludedFromQuorum
	if n.Maintenance {
		d.MaintenanceUntilMs = n.intent.MaintenanceUntil
	}
	if at := r.repairAt(n); !at.IsZero() && n.replicas > 0 {
		d.RepairAtMs = at.UnixMilli()
	}
	if load := r.loads.nodes[n.ID]; load != nil {
		d.Measured, d.Bytes, d.Traffic = true, load.bytes, int64(load.traffic.rate)
	}
	for _, disk := range n.Disks {
		d.Capacity += disk.Capacity()
	}
	return d
}

func (r *round) progress(p *placement.Partition) wire.MoveProgress {
	m := wire.MoveProgress{Topic: p.Topic, Partition: p.Number, Adding: p.Adding, Removing: p.Removing, Reason: string(p.Reason)}
	id := metadata.PartitionID{Topic: r.Image.Topic(p.Topic).ID, Partition: p.Number}
	for _, node := range p.Adding {
		m.Bytes += p.Size
		m.Copied += r.loads.replica(node, id).Size
	}
	return m
}
