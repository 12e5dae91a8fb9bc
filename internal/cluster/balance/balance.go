// Package balance decides when the cluster moves replicas and leaders by itself. Package placement decides where they go,
// and the controller carries the moves out as ordinary reassignments.
//
// A stored plan would be wrong as soon as a topic was deleted or a node failed, and the next controller would have to
// understand it. So there is none. In each round, the controller asks all nodes for their load, and the Balancer plans the
// next few moves from that and from the metadata. A move in progress counts as done, except that it frees no space yet, so
// later rounds build on it and do not undo it.
//
// The Balancer remembers only clocks and measurements. A new controller begins without them, which delays moves, and never
// causes one. A node without a load report is treated as having room.
package balance

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// Tick is how often the controller calls Observe.
	Tick = time.Second
	// idleInterval is the longest time between rounds, except in a very large cluster.
	idleInterval = 10 * time.Second
	// partitionsPerTick spaces the rounds of a large cluster, so that they take the same part of a core at any size.
	partitionsPerTick = 10_000
)

// Settings are the configs of the automatic moves.
type Settings struct {
	Automatic   bool          // auto.replica.rebalance.enable
	SettleDelay time.Duration // auto.replica.rebalance.delay.ms
	RepairDelay time.Duration // replica.repair.delay.ms; negative for no repair
	// TrafficPeriod is how long traffic must be skewed before leaders change; 0 for never.
	TrafficPeriod time.Duration
	TrafficFloor  int64 // auto.leader.rebalance.min.bytes.per.second
}

func (s Settings) repairs() bool { return s.repairOff() == "" }

// repairOff returns the setting that turns the repair off, if there is one.
func (s Settings) repairOff() string {
	switch {
	case !s.Automatic:
		return "auto.replica.rebalance.enable=false"
	case s.RepairDelay < 0:
		return "replica.repair.delay.ms=-1"
	}
	return ""
}

// View is the controller's state at one moment. Nothing in it changes, so another loop can use it.
type View struct {
	Settings
	Now     time.Time
	Image   *metadata.Image
	Brokers []placement.Broker // the registered ones, without their disks
	// MinInSync returns min.insync.replicas. WantedReplicas returns the number that a topic gets as nodes join, or 0.
	MinInSync      func(*metadata.Topic) metadata.MinISR
	WantedReplicas func(*metadata.Topic) int
}

// Balancer belongs to one active controller. It is not safe for concurrent use.
type Balancer struct {
	loads loads

	downSince map[int32]time.Time // of nodes that are down, or were removed with replicas
	epochs    map[int32]int64     // of the registrations that Observe has last seen
	// unsettledAt is when a node last started, or was down and expected back.
	unsettledAt time.Time
	// notAwaited has the nodes that were down in the last round, and that no move has to wait for.
	notAwaited  []int32
	progressAt  time.Time // when a new node last got a replica
	skewedSince time.Time // zero while the traffic is even
	ledAt       map[placement.Name]time.Time

	roundAt     time.Time
	roundOffset int64
	busy        bool // the last round has left something to wait for
}

// New returns the Balancer of a controller that has just become active.
func New() *Balancer {
	return &Balancer{loads: newLoads(), downSince: map[int32]time.Time{}, epochs: map[int32]int64{},
		ledAt: map[placement.Name]time.Time{}}
}

// Observe advances the clocks, and reports whether a round is due. It does not look at partitions.
func (b *Balancer) Observe(v View) (due bool) {
	for _, broker := range v.Brokers {
		epoch := v.Image.Broker(kafka.NodeID(broker.ID)).Epoch
		known, seen := b.epochs[broker.ID]
		started := !seen || known != epoch
		b.epochs[broker.ID] = epoch
		_, wasDown := b.downSince[broker.ID]
		awaited := broker.Down && !slices.Contains(b.notAwaited, broker.ID)
		if started || awaited || wasDown != broker.Down {
			b.unsettledAt = v.Now
		}
		if !broker.Down {
			delete(b.downSince, broker.ID)
		} else if !wasDown {
			b.downSince[broker.ID] = v.Now
		}
	}
	pause := v.Now.Sub(b.roundAt)
	if pause < time.Duration(v.Image.PartitionCount()/partitionsPerTick)*Tick {
		return false
	}
	changed := v.Image.Offset() != b.roundOffset
	if len(v.Brokers) < 2 {
		return changed
	}
	return changed || b.busy || pause >= min(idleInterval, v.SettleDelay)
}

func (b *Balancer) isSettled(v View) bool { return v.Now.Sub(b.unsettledAt) >= v.SettleDelay }

// Cluster returns what the planner needs to know.
func (b *Balancer) Cluster(v View) placement.Cluster {
	c := placement.Cluster{Brokers: slices.Clone(v.Brokers), TrafficFloor: v.TrafficFloor, RepairOff: v.repairOff()}
	for i := range c.Brokers {
		if node := b.loads.nodes[c.Brokers[i].ID]; node != nil {
			c.Brokers[i].Disks = node.disks
		}
	}
	c.Partitions = make([]placement.Partition, 0, v.Image.PartitionCount())
	for t := range v.Image.Topics {
		minInSync := v.MinInSync(t)
		for _, p := range t.Partitions {
			described := placement.Partition{
				Topic: t.Name, Number: p.Number, Owner: p.Origin.Owner, Reason: p.Origin.Reason,
				Replicas: numbers(p.Replicas, p.Removing...), Adding: numbers(p.Adding), Removing: numbers(p.Removing),
				Leader: int32(p.Leader), InSync: numbers(p.ISR), Eligible: numbers(p.ELR), MinInSync: minInSync.Wanted(p),
			}
			b.loads.describe(&described, t, p)
			c.Partitions = append(c.Partitions, described)
		}
	}
	return c
}

func numbers(ids []kafka.NodeID, except ...kafka.NodeID) []int32 {
	list := make([]int32, 0, len(ids))
	for _, id := range ids {
		if !slices.Contains(except, id) {
			list = append(list, int32(id))
		}
	}
	return list
}
