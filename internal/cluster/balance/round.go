package balance

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// MovesAtOnce is how many partitions move at a time for one reason. A large cluster moves two for each node.
	MovesAtOnce = 20
	// MaxMovesAtOnce limits what an operator may ask for.
	MaxMovesAtOnce = 1000
	// joinPatience is how long new nodes wait for partitions that cannot move.
	joinPatience = 15 * time.Minute
	// targetPatience is how long a move waits for a new replica's node that is down.
	targetPatience = 5 * time.Minute
	// restPeriods is for how many traffic periods a partition keeps a leader that it has got for its traffic.
	restPeriods = 12
)

// Decision is the result of a round.
type Decision struct {
	Cancel []placement.Name
	Moves  []placement.Move
	// Refill has the nodes that lose replicas to a repair. They get their share again if they return.
	Refill []int32
	// Filled has the new nodes that have their share.
	Filled []int32
	// Brokers and Loads are for the placement of new partitions.
	Brokers []placement.Broker
	Loads   map[int32]placement.Load
	Status  wire.BalanceStatus
}

// round is one look at the cluster.
type round struct {
	*Balancer
	View
	cluster     placement.Cluster
	plan        *placement.Plan
	nodes       []*node // sorted by id
	byID        map[int32]*node
	tooManyDown bool
	// running counts the moves that can advance, by reason.
	running   map[placement.Reason]int
	cancelled map[*placement.Partition]bool
	decision  Decision
}

// Plan decides the next moves. Observe must have seen the view.
func (b *Balancer) Plan(v View) Decision {
	r := &round{Balancer: b, View: v, cluster: b.Cluster(v)}
	r.plan = placement.New(r.cluster)
	r.tooManyDown = r.cluster.TooManyDown()
	r.surveyNodes()
	r.surveyMoves()
	r.repair()
	r.drain()
	settled := b.isSettled(v)
	if v.Automatic && !r.tooManyDown {
		r.relieve()
		if settled {
			r.improve()
		}
	}
	d := &r.decision
	d.Moves, d.Brokers, d.Loads = r.plan.Moves(), r.cluster.Brokers, r.plan.Loads()
	r.describe()
	b.roundAt, b.roundOffset = v.Now, v.Image.Offset()
	b.busy = !settled || d.Status.Moving+len(d.Moves) > 0
	return *d
}

func (r *round) atOnce() int { return min(max(MovesAtOnce, 2*len(r.View.Brokers)), MaxMovesAtOnce) }

// surveyMoves counts the moves in progress, and cancels those that have lost their point.
func (r *round) surveyMoves() {
	r.running, r.cancelled = map[placement.Reason]int{}, map[*placement.Partition]bool{}
	isDown := func(id int32) bool { return r.byID[id].Down }
	for i := range r.cluster.Partitions {
		p := &r.cluster.Partitions[i]
		switch {
		case !p.Moving() || p.Leader < 0:
		case len(r.cancelled) < MaxMovesAtOnce && r.isPointless(p):
			r.cancelled[p] = true
			r.decision.Cancel = append(r.decision.Cancel, placement.Name{Topic: p.Topic, Partition: p.Number})
		case !slices.ContainsFunc(p.Adding, isDown):
			r.running[p.Reason]++
		}
	}
}

// MayCancel reports whether the cluster may give up a move. It must finish one whose result a user has asked for.
func MayCancel(reason placement.Reason) bool {
	return slices.Contains(placement.PlannedReasons, reason) && reason != placement.ForReplicas
}

func (r *round) isPointless(p *placement.Partition) bool {
	inSync := func(id int32) bool { return slices.Contains(p.InSync, id) }
	if !MayCancel(p.Reason) || slices.ContainsFunc(p.Adding, inSync) {
		return false
	}
	hasToLeave := func(id int32) bool { return !inSync(id) || r.byID[id].Drained }
	evacuates := p.Reason == placement.ForRepair || p.Reason == placement.ForDrain
	if evacuates && !slices.ContainsFunc(p.Removing, hasToLeave) {
		return true // the node has returned and caught up, or is no longer drained
	}
	isFull := func(id int32) bool { return r.byID[id].Full }
	canArrive := func(id int32) bool {
		n := r.byID[id]
		isOverdue := n.Down && !n.Maintenance && r.Now.Sub(r.downSince[id]) >= targetPatience
		return !isOverdue && !r.isLost(n)
	}
	// If one of several new replicas is lost, a repair replaces it, and the others keep what they have copied.
	return slices.ContainsFunc(p.Adding, isFull) || len(p.Adding) > 0 && !slices.ContainsFunc(p.Adding, canArrive)
}

func (r *round) isNotCancelled(p *placement.Partition) bool { return !r.cancelled[p] }

// repair replaces the replicas of lost nodes, whoever has chosen them. Other moves never take its slots.
func (r *round) repair() {
	lost := r.nodesWhere(func(n *node) bool { return n.replicas > 0 && !n.Drained && r.isLost(n) })
	if r.tooManyDown {
		r.stallAll(lost)
		return
	}
	scope := placement.Scope{Only: r.isNotCancelled, Budget: placement.NewBudget(r.atOnce() - r.running[placement.ForRepair])}
	r.stall(placement.ForRepair, r.plan.Evacuate(lost, placement.ForRepair, scope))
	planned := r.plan.Loads()
	r.decision.Refill = slices.DeleteFunc(lost, func(id int32) bool { return planned[id].Replicas == r.byID[id].staying })
}

// drain empties the drained nodes. An operator has asked for that, so nothing turns it off.
func (r *round) drain() {
	drained := r.nodesWhere(func(n *node) bool { return n.Drained && n.replicas > 0 })
	atOnce := MaxMovesAtOnce
	for _, id := range drained {
		atOnce = min(atOnce, cmp.Or(r.byID[id].intent.AtOnce, r.atOnce()))
	}
	scope := placement.Scope{Only: r.isNotCancelled, Budget: placement.NewBudget(atOnce - r.running[placement.ForDrain])}
	r.stall(placement.ForDrain, r.plan.Evacuate(drained, placement.ForDrain, scope))
}

// relieve does not wait until replicas are in sync, because one on a full disk never is.
func (r *round) relieve() {
	scope := placement.Scope{
		Only:   func(p *placement.Partition) bool { return p.Owner == placement.Planner && !p.Moving() },
		Budget: placement.NewBudget(r.atOnce() - r.running[placement.ForDisk]),
	}
	r.stall(placement.ForDisk, r.plan.Relieve(scope))
}

// isHealthy reports whether a partition is at rest, with all replicas in sync.
func isHealthy(p *placement.Partition) bool { return !p.Moving() && len(p.InSync) == len(p.Replicas) }

// movesUnnoticed reports whether a partition can move without disturbing its clients. One with fewer replicas than
// min.insync.replicas takes no writes while it has an additional one that is behind.
func movesUnnoticed(p *placement.Partition) bool {
	return isHealthy(p) && p.MinInSync <= len(p.Replicas)
}

// improve makes the moves that can wait until no node is expected back. That keeps a rolling restart from causing any.
func (r *round) improve() {
	inProgress := len(r.plan.Moves())
	for _, count := range r.running { // any order
		inProgress += count
	}
	budget := placement.NewBudget(r.atOnce() - inProgress)
	mayMend := func(p *placement.Partition) bool { return p.Owner == placement.Planner && movesUnnoticed(p) }
	if r.knowsAllRacks() {
		r.plan.MendRacks(placement.Scope{Only: mayMend, Budget: budget})
	}
	// A full node would get nothing, and then count as filled.
	recipients := r.nodesWhere(func(n *node) bool { return n.awaitsReplicas && !n.Down && !n.Maintenance && !n.Full })
	if len(recipients) > 0 {
		r.fill(recipients, budget)
	}
	switch {
	case inProgress+len(r.plan.Moves()) > 0:
		r.progressAt, r.skewedSince = r.Now, time.Time{}
	case len(recipients) == 0:
		r.progressAt = r.Now
		r.followTraffic()
	case !r.awaitsPartitions():
		r.decision.Filled = recipients
	}
}

// knowsAllRacks reports whether each node that may keep replicas has a rack. A rolling restart that adds racks can pause between
// nodes for any length of time, and a move that is planned with some of the racks may have to be made again.
func (r *round) knowsAllRacks() bool {
	return !slices.ContainsFunc(r.nodes, func(n *node) bool { return n.Rack == "" && !n.Down && !n.Drained })
}

// fill gives new nodes their share. Topics also get the replicas for which there were too few nodes.
func (r *round) fill(recipients []int32, budget *placement.Budget) {
	mayGrow := func(p *placement.Partition) bool { return p.Owner != placement.User && isHealthy(p) }
	for t := range r.Image.Topics {
		if wanted := r.WantedReplicas(t); wanted > 0 {
			r.plan.AddReplicas(t.Name, wanted, placement.Scope{Only: mayGrow, Budget: budget})
		}
	}
	mayMove := func(p *placement.Partition) bool { return p.Owner != placement.User && movesUnnoticed(p) }
	r.plan.SpreadTo(recipients, placement.Scope{Only: mayMove, Budget: budget})
}

// awaitsPartitions reports whether new nodes should wait for partitions that may be able to move soon.
func (r *round) awaitsPartitions() bool {
	if min(r.Now.Sub(r.progressAt), r.Now.Sub(r.unsettledAt)) >= joinPatience {
		return false
	}
	isDown := func(id int32) bool { return r.byID[id].Down }
	return slices.ContainsFunc(r.cluster.Partitions, func(p placement.Partition) bool {
		return !isHealthy(&p) && !slices.ContainsFunc(p.Replicas, isDown)
	})
}

func (r *round) followTraffic() {
	inMaintenance := len(r.nodesWhere(func(n *node) bool { return n.Maintenance })) > 0
	if r.TrafficPeriod == 0 || inMaintenance || !r.plan.TrafficIsSkewed() {
		r.skewedSince = time.Time{}
		return
	}
	if r.skewedSince.Before(r.unsettledAt) {
		r.skewedSince = r.Now
	}
	isMeasured := r.Now.Sub(r.unsettledAt)-r.trafficWindow() >= r.SettleDelay
	if !isMeasured || r.Now.Sub(r.skewedSince) < r.TrafficPeriod {
		return
	}
	r.skewedSince = time.Time{}
	maps.DeleteFunc(r.ledAt, func(_ placement.Name, at time.Time) bool { return r.Now.Sub(at)/restPeriods > r.TrafficPeriod })
	mayChange := func(p *placement.Partition) bool {
		_, rests := r.ledAt[placement.Name{Topic: p.Topic, Partition: p.Number}]
		return p.Owner == placement.Planner && isHealthy(p) && !rests
	}
	r.plan.FollowTraffic(placement.Scope{Only: mayChange, Budget: placement.NewBudget(MaxMovesAtOnce)})
	for _, m := range r.plan.Moves() {
		r.ledAt[placement.Name{Topic: m.Topic, Partition: m.Partition}] = r.Now
	}
}
