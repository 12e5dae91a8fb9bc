package balance

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// node is a registered node, or a removed one that still has replicas.
type node struct {
	placement.Broker
	intent         metadata.Intent
	removed        bool
	awaitsReplicas bool
	replicas       int
	staying        int // the replicas that no move removes
}

func (r *round) surveyNodes() {
	r.byID = map[int32]*node{}
	for _, b := range r.cluster.Brokers {
		r.addNode(b).awaitsReplicas = r.Image.Broker(kafka.NodeID(b.ID)).AwaitingReplicas
	}
	for i := range r.cluster.Partitions {
		p := &r.cluster.Partitions[i]
		for _, id := range slices.Concat(p.Replicas, p.Removing) {
			r.node(id).replicas++
		}
		for _, id := range p.Replicas {
			r.node(id).staying++
		}
	}
	slices.SortFunc(r.nodes, func(a, b *node) int { return cmp.Compare(a.ID, b.ID) })
	maps.DeleteFunc(r.downSince, func(id int32, _ time.Time) bool { return r.byID[id] == nil })
	r.notAwaited = r.nodesWhere(func(n *node) bool {
		// Without the second condition, a new controller would wait for every node that died long ago.
		wasRepaired := n.awaitsReplicas && n.replicas == 0
		return n.Down && (r.isLost(n) || wasRepaired || n.Drained)
	})
}

func (r *round) addNode(b placement.Broker) *node {
	n := &node{Broker: b, intent: r.Image.Intent(kafka.NodeID(b.ID))}
	n.Drained = n.intent.Drained
	r.nodes = append(r.nodes, n)
	r.byID[b.ID] = n
	return n
}

func (r *round) node(id int32) *node {
	if n := r.byID[id]; n != nil {
		return n
	}
	n := r.addNode(placement.Broker{ID: id, Down: true})
	n.removed = true
	if _, known := r.downSince[id]; !known {
		r.downSince[id] = r.Now
	}
	return n
}

func (r *round) nodesWhere(holds func(*node) bool) (ids []int32) {
	for _, n := range r.nodes {
		if holds(n) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// repairAt returns when a node counts as lost, or the zero time if it is running or there is no repair.
func (r *round) repairAt(n *node) time.Time {
	if !n.Down || !r.repairs() {
		return time.Time{}
	}
	delay := r.RepairDelay
	if n.removed {
		delay = min(delay, r.SettleDelay)
	}
	at := r.downSince[n.ID].Add(delay)
	if n.intent.InMaintenance(at) {
		return time.UnixMilli(n.intent.MaintenanceUntil)
	}
	return at
}

func (r *round) isLost(n *node) bool {
	at := r.repairAt(n)
	return !at.IsZero() && !r.Now.Before(at)
}
