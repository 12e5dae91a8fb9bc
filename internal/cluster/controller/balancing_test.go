package controller

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/balance"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// rebalancingCluster moves replicas to new brokers after ten seconds, and repairs after a minute. No broker reports its load.
type rebalancingCluster struct {
	*cluster
	settings balance.Settings
}

func newRebalancingCluster(t *testing.T, brokers int) *rebalancingCluster {
	c := &rebalancingCluster{cluster: newCluster(t, brokers)}
	c.settings = balance.Settings{Automatic: true, SettleDelay: 10 * time.Second, RepairDelay: time.Minute}
	c.options.Balance = &BalanceOptions{
		Settings: func(*metadata.Image) balance.Settings { return c.settings },
		AskLoads: func(_ loop.Loop, _ []kafka.NodeID, done func([]balance.Report)) { done(nil) },
	}
	c.Lead(2, c.log)
	c.settle()
	return c
}

func (c *cluster) control(command wire.PlacementCommand) error {
	err := errors.New("not answered")
	c.controlPlacement(command, func(_ wire.Outcome, failed error) { err = failed })
	c.settle()
	return err
}

func (c *cluster) intend(action wire.PlacementAction, nodes ...int32) {
	c.t.Helper()
	if err := c.control(wire.PlacementCommand{Action: action, Nodes: nodes, ForMs: 200_000}); err != nil {
		c.t.Fatal(err)
	}
}

// createPlanned creates a topic as if the planner had chosen its replicas.
func (c *cluster) createPlanned(t kmsg.CreateTopicsRequestTopic) {
	c.mustCreate(t)
	c.setOwner(t.Topic, placement.Planner)
}

func (c *cluster) setOwner(topic string, owner placement.Owner) {
	c.decide(func(m *machine) (records []metadata.Record) {
		t := m.image().Topic(topic)
		for _, p := range t.Partitions {
			owned := *p
			owned.Origin.Owner = owner
			records = append(records, &metadata.PartitionRecord{Topic: t.ID, Partition: owned})
		}
		return records
	}, func(error) {})
	c.settle()
}

func TestRepairKeepsTheOwner(t *testing.T) {
	c := newRebalancingCluster(t, 4)
	c.mustCreate(assigned("t", []int32{1, 2, 3}))
	c.heartbeats(60, 1, 2, 4)
	c.Lead(3, c.log) // a new controller begins the delay again
	c.heartbeats(55, 1, 2, 4)
	c.expect(t, c.reassignments())
	c.heartbeats(10, 1, 2, 4)
	c.expect(t, c.reassignments(), "t-0 [1 2 4 3]+[4]-[3]")
	if s := c.BalanceStatus(); s.Moves[0].Reason != "repair" || s.Started["repair"] != 1 {
		t.Errorf("status: %+v", s)
	}
	c.expectAlter("the new replica", c.proposal("t", 0, 1, 2, 4), kafka.None)
	p := c.image().Partition("t", 0)
	if len(p.Replicas) != 3 || p.Origin != (metadata.Origin{Owner: placement.User}) || !c.awaitingReplicas(3) {
		t.Errorf("partition: %+v; the lost broker awaits replicas: %v", p, c.awaitingReplicas(3))
	}
}

func TestRepairIsCancelledWhenTheBrokerHasCaughtUp(t *testing.T) {
	c := newRebalancingCluster(t, 4)
	c.mustCreate(assigned("t", []int32{1, 2, 3}))
	c.heartbeats(70, 1, 2, 4)
	c.start(3)
	c.heartbeats(3, 1, 2, 3, 4)
	c.expect(t, c.reassignments(), "t-0 [1 2 4 3]+[4]-[3]")
	c.expectAlter("the old replica", c.proposal("t", 0, 1, 2, 3), kafka.None)
	c.heartbeats(2, 1, 2, 3, 4)
	c.expect(t, c.reassignments())
}

func TestRepairFinishesAUsersMoveElsewhere(t *testing.T) {
	c := newRebalancingCluster(t, 4)
	c.mustCreate(assigned("t", []int32{1, 2}))
	c.reassign("t", 0, []int32{1, 2, 3})
	c.heartbeats(80, 1, 2, 4)
	c.expect(t, c.reassignments(), "t-0 [1 2 4]+[4]-[]")
}

func (c *cluster) remove(id int32) {
	c.UnregisterBroker(&kmsg.UnregisterBrokerRequest{BrokerID: id}, func(*kmsg.UnregisterBrokerResponse) {})
	c.settle()
}

func TestRemovalOfATargetKeepsAUsersMove(t *testing.T) {
	c := newRebalancingCluster(t, 4)
	c.mustCreate(assigned("t", []int32{1}))
	c.reassign("t", 0, []int32{1, 2, 3})
	c.remove(3)
	c.heartbeats(15, 1, 2, 4)
	c.expect(t, c.reassignments(), "t-0 [1 2 4]+[2 4]-[]")

	c.remove(4)
	c.heartbeats(15, 1, 2)
	if stalls := c.BalanceStatus().Stalls; len(stalls) != 1 || stalls[0].Node != 4 || stalls[0].Obstacle != "too_few_nodes" {
		t.Errorf("without a spare broker, the stalls are %+v", stalls)
	}
	c.settings.Automatic = false
	c.start(5)
	c.intend(wire.DrainNodes, 4)
	c.expect(t, c.reassignments(), "t-0 [1 2 5]+[2 5]-[]")
}

func TestRemovalOfATargetLeavesAnInternalTopicWhatFits(t *testing.T) {
	c := newRebalancingCluster(t, 1)
	c.createPlanned(assigned("__consumer_offsets", []int32{1}))
	c.start(2)
	c.start(3)
	c.heartbeats(15, 1, 2, 3)
	c.expect(t, c.reassignments(), "__consumer_offsets-0 [1 2 3]+[2 3]-[]")
	c.remove(3)
	c.expect(t, c.reassignments(), "__consumer_offsets-0 [1 2]+[2]-[]")
	c.remove(2)
	c.expect(t, c.reassignments())
}

func TestBalanceStatusNamesTheNodesThatMayNotVote(t *testing.T) {
	c := newRebalancingCluster(t, 2)
	c.decide(func(m *machine) []metadata.Record {
		return []metadata.Record{&metadata.BrokerChange{ID: 2, Epoch: m.image().Broker(2).Epoch, ExcludedFromQuorum: metadata.Set}}
	}, func(error) {})
	c.heartbeats(2, 1, 2)
	if nodes := c.BalanceStatus().Nodes; nodes[0].NoVote || !nodes[1].NoVote {
		t.Errorf("nodes: %+v", nodes)
	}
}

func TestUndrainCancelsTheMoves(t *testing.T) {
	c := newRebalancingCluster(t, 2)
	c.mustCreate(assigned("t", []int32{1}))
	c.intend(wire.DrainNodes, 1)
	c.expect(t, c.reassignments(), "t-0 [2 1]+[2]-[1]")
	c.intend(wire.UndrainNodes, 1)
	c.expect(t, c.reassignments())
}

func TestRepairIsHeldOff(t *testing.T) {
	all := []kafka.NodeID{1, 2, 4, 5}
	for name, hold := range map[string]func(*rebalancingCluster) (running []kafka.NodeID){
		"no automatic moves": func(c *rebalancingCluster) []kafka.NodeID { c.settings.Automatic = false; return all },
		"no repair":          func(c *rebalancingCluster) []kafka.NodeID { c.settings.RepairDelay = -1; return all },
		"maintenance":        func(c *rebalancingCluster) []kafka.NodeID { c.intend(wire.BeginMaintenance, 3); return all },
		"too many are down":  func(*rebalancingCluster) []kafka.NodeID { return []kafka.NodeID{1, 4, 5} },
	} {
		t.Run(name, func(t *testing.T) {
			c := newRebalancingCluster(t, 5)
			c.mustCreate(assigned("t", []int32{1, 2, 3}))
			usual := c.settings
			c.heartbeats(190, hold(c)...)
			c.expect(t, c.reassignments())
			c.settings = usual
			c.heartbeats(15, all...)
			c.expect(t, c.reassignments(), "t-0 [1 2 4 3]+[4]-[3]")
		})
	}
}

func TestOnlyThePlannersPartitionsMoveForRacks(t *testing.T) {
	c := newRebalancingCluster(t, 0)
	c.racks = map[kafka.NodeID]string{1: "a", 2: "a", 3: "b"}
	for id := range kafka.NodeID(3) {
		c.start(id + 1)
	}
	c.mustCreate(assigned("chosen", []int32{1, 2}), assigned("older", []int32{1, 2}))
	c.setOwner("older", placement.Unknown)
	c.createPlanned(assigned("planned", []int32{1, 2}))
	c.createPlanned(assigned("confirmed", []int32{1, 2}))
	c.reassign("confirmed", 0, []int32{1, 2})
	c.heartbeats(15, 1, 2, 3)
	c.expect(t, c.reassignments(), "planned-0 [1 3 2]+[3]-[2]")
	c.reassign("planned", 0, nil)
	c.heartbeats(15, 1, 2, 3)
	c.expect(t, c.reassignments())
	c.intend(wire.ReleasePartitions)
	if got := c.reassignments(); len(got) != 4 {
		t.Errorf("after a release, the moves are %v", got)
	}
}

func TestNothingMovesForRacksUntilAllBrokersHaveOne(t *testing.T) {
	c := newRebalancingCluster(t, 4)
	c.createPlanned(assigned("t", []int32{1, 2}))
	addRack := func(id kafka.NodeID, rack string) {
		b := *c.image().Broker(id)
		b.Rack = rack
		c.store(t, &metadata.RegisterBroker{Broker: b})
		c.heartbeats(30, 1, 2, 3, 4)
	}
	addRack(1, "a")
	addRack(2, "a")
	addRack(3, "b")
	c.expect(t, c.reassignments())
	c.mustCreate(topic("meanwhile", 1, 4))
	addRack(4, "a")
	c.expect(t, c.reassignments(), "t-0 [1 3 2]+[3]-[2]")
}

func TestJoinMovesOlderPlacementsButNotChosenOnes(t *testing.T) {
	c := newRebalancingCluster(t, 1)
	c.mustCreate(assigned("chosen", slices.Repeat([][]int32{{1}}, 9)...), assigned("older", []int32{1}))
	c.setOwner("older", placement.Unknown)
	c.start(2)
	c.heartbeats(15, 1, 2)
	c.expect(t, c.reassignments(), "older-0 [2 1]+[2]-[1]")
}

func TestDrainedBrokerStaysEmptyUntilItIsRemoved(t *testing.T) {
	c := newRebalancingCluster(t, 2)
	c.settings.Automatic = false
	c.mustCreate(topic("t", 2, 1, "min.insync.replicas", "2"))
	c.intend(wire.DrainNodes, 2)
	c.completeReassignments()
	c.start(2)
	c.mustCreate(topic("u", 4, 1))
	if got := c.distribution(); got != "map[1:6] map[1:6]" {
		t.Errorf("replicas and leaders: %s", got)
	}
	if got := c.reassign("t", 0, []int32{2}); got != "INVALID_REPLICA_ASSIGNMENT" {
		t.Errorf("a move to the drained broker: %s", got)
	}
	for _, nodes := range [][]int32{nil, {1}, {7}} {
		if err := c.control(wire.PlacementCommand{Action: wire.DrainNodes, Nodes: nodes}); !errors.Is(err, kafka.InvalidRequest) {
			t.Errorf("drain %v: %v", nodes, err)
		}
	}
	c.UnregisterBroker(&kmsg.UnregisterBrokerRequest{BrokerID: 2}, func(*kmsg.UnregisterBrokerResponse) {})
	c.start(2)
	if got := c.reassign("t", 0, []int32{2}); got != "NONE" {
		t.Errorf("a move to a new broker with the same id: %s", got)
	}
}

func TestMaintenanceMovesLeadersAwayAndBack(t *testing.T) {
	c := newRebalancingCluster(t, 2)
	c.mustCreate(assigned("t", []int32{1, 2}), assigned("alone", []int32{1}))
	c.intend(wire.BeginMaintenance, 1)
	c.mustCreate(topic("new", 2, 2))
	c.heartbeats(2, 1, 2)
	if got := c.distribution(); got != "map[1:4 2:3] map[1:1 2:3]" {
		t.Errorf("replicas and leaders: %s", got)
	}
	c.intend(wire.EndMaintenance, 1)
	c.expectPartition("t", 0, "replicas=[1 2] isr=[1 2] elr=[] leader=1/2 epoch=2")
}

// heldRuntime keeps the balancer's loop from running, as a long plan does.
type heldRuntime struct{ loop.Runtime }

type heldLoop struct{ loop.Loop }

func (heldLoop) Do(func()) {}

func (r heldRuntime) Loop(name string) loop.Loop {
	if name == "balancer" {
		return heldLoop{}
	}
	return r.Runtime.Loop(name)
}

func TestFailoverDoesNotWaitForThePlanner(t *testing.T) {
	c := newRebalancingCluster(t, 3)
	c.options.Runtime = heldRuntime{c.world}
	c.Lead(3, c.log)
	c.settle()
	c.mustCreate(assigned("t", []int32{1, 2}))
	c.heartbeats(7, 2, 3)
	c.expectPartition("t", 0, "replicas=[1 2] isr=[2] elr=[] leader=2/1 epoch=1")
	if c.BalanceStatus() != nil {
		t.Error("a plan was made on another loop")
	}
}

func TestAllLeadersReturnAtOnce(t *testing.T) {
	const partitions = 2*maxElections + 500
	c := newRebalancingCluster(t, 2)
	c.mustCreate(assigned("t", slices.Repeat([][]int32{{1, 2}}, partitions)...))
	expect := func(when string, leader int) {
		t.Helper()
		if got := c.distribution(); !strings.HasSuffix(got, fmt.Sprintf(" map[%d:%d]", leader, partitions)) {
			t.Fatalf("replicas and leaders %s: %s", when, got)
		}
	}
	c.intend(wire.BeginMaintenance, 1)
	c.heartbeats(5, 1, 2)
	expect("in maintenance", 2)
	c.intend(wire.EndMaintenance, 1)
	expect("after the maintenance", 1)

	c.intend(wire.BeginMaintenance, 1)
	c.heartbeats(5, 1, 2)
	c.decide(func(m *machine) []metadata.Record { return m.forgetIntent(1) }, func(error) {})
	c.settle()
	expect("before the check", 2)
	c.options.LeaderRebalanceInterval = 10 * time.Second
	c.Lead(3, c.log)
	c.settle()
	c.heartbeats(11, 1, 2)
	expect("after one check", 1)
}

func TestLeadersReturnToANodeThatCatchesUpAfterItsMaintenance(t *testing.T) {
	c := newRebalancingCluster(t, 2)
	c.mustCreate(assigned("t", []int32{1, 2}))
	c.intend(wire.BeginMaintenance, 1)
	c.start(1)
	c.intend(wire.EndMaintenance, 1)
	c.expectAlter("the restarted replica is in sync", c.proposal("t", 0, 2, 1), kafka.None)
	c.heartbeats(2, 1, 2)
	c.expectPartition("t", 0, "replicas=[1 2] isr=[2 1] elr=[] leader=1/2 epoch=3")
}
