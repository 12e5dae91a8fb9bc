package console

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// This file drains nodes and puts them into maintenance.

// nodeToMark returns the id of the node in the request's path, and the layout, if the user may change what the cluster
// does with the node. A cluster that cannot remember that is refused with the fallback, a "gregor cluster" command, if any.
func (c *call) nodeToMark(fallback string) (int32, *admin.Layout, error) {
	if err := c.needCluster(auth.Alter); err != nil {
		return 0, nil, err
	}
	n, err := c.node()
	if err != nil {
		return 0, nil, err
	}
	brokers, err := c.connect()
	if err != nil {
		return 0, nil, err
	}
	layout, err := brokers.Placement.Layout(c.ctx)
	if err != nil || layout.FromController {
		return n.ID, layout, err
	}
	refusal := conflict("unsupported", "", "Apache Kafka and older versions of Gregor know neither drained nodes nor maintenance")
	if fallback != "" {
		refusal.Hint, refusal.Command = "use the command instead", nodeCommand(fallback, n.ID)
	}
	return 0, nil, refusal
}

func nodeCommand(verb string, id int32, flags ...string) string {
	return diagnose.Command(append([]string{"cluster", verb, strconv.Itoa(int(id))}, flags...)...)
}

// mark sends a command for one node, and waits until the controller's report shows it.
func (c *call) mark(result Change, command wire.PlacementCommand, shows func(wire.NodeBalance) bool) (Change, error) {
	send := func(brokers *admin.Client) error { return brokers.Placement.ControlPlacement(c.ctx, command) }
	return c.apply(result, send, func(v *monitor.View) bool {
		reported, _ := v.NodeBalance(command.Nodes[0])
		return shows(reported)
	})
}

func (c *call) drainNode() (Change, error) {
	id, layout, err := c.nodeToMark("drain")
	if err != nil {
		return Change{}, err
	}
	nodes, plan := []int32{id}, layout.Plan()
	stuck := plan.Evacuate(nodes, placement.ForDrain, placement.Scope{})
	// Offline partitions must not keep the others from getting their copies back.
	homeless := keep(stuck, func(s *placement.Stuck) bool { return s.Obstacle != placement.NoLeader })
	if len(homeless) > 0 {
		return Change{}, conflict("cannot_drain", "add a node or disk space, or lower the number of replicas",
			"cannot drain node %d: %s", id, strings.TrimSuffix(strings.Join(c.stuckSentences(homeless), " "), "."))
	}
	result := c.change(nodeCommand("drain", id), "%s Node %d gets no replicas until you undo the drain.", planText(plan.Moves()), id)
	result.Warnings = c.stuckSentences(stuck)
	brokers, err := c.connect()
	if err != nil {
		return Change{}, err
	}
	for _, l := range surveyor(brokers).NodeRemoval(c.ctx, nodes) {
		result.warn("Without node %d, %s.", id, diagnose.Clip(strings.Join(l.Clauses(loss.Would), "; "), 2*maxMessage))
	}
	return c.mark(result, wire.PlacementCommand{Action: wire.DrainNodes, Nodes: nodes},
		func(n wire.NodeBalance) bool { return n.Drained })
}

// planText says how much each node gets from some moves.
func planText(moves []placement.Move) string {
	if len(moves) == 0 {
		return "No partition starts to move."
	}
	arrivals, bytes := map[int32]int{}, int64(0)
	for _, m := range moves {
		bytes += m.Bytes
		for _, id := range m.To {
			if !slices.Contains(m.From, id) {
				arrivals[id]++
			}
		}
	}
	text := fmt.Sprintf("%s with %s %s while clients keep running", diagnose.Count(len(moves), "partition"),
		bytesize.Format(bytes), diagnose.Verb(len(moves), "moves", "move"))
	for _, id := range slices.Sorted(maps.Keys(arrivals)) {
		text += fmt.Sprintf(", %s to node %d", diagnose.Number(arrivals[id]), id)
	}
	return text + "."
}

func (c *call) undrainNode() (Change, error) {
	id, _, err := c.nodeToMark("")
	if err != nil {
		return Change{}, err
	}
	result := c.change(nodeCommand("undrain", id), "Node %d may have replicas again, like a new node.", id)
	return c.mark(result, wire.PlacementCommand{Action: wire.UndrainNodes, Nodes: []int32{id}},
		func(n wire.NodeBalance) bool { return !n.Drained })
}

// longestMaintenance is the controller's limit, which a dry run would not meet.
const longestMaintenance = 30 * 24 * time.Hour

func (c *call) beginMaintenance(m *Maintenance) (Change, error) {
	id, layout, err := c.nodeToMark("")
	if err != nil {
		return Change{}, err
	}
	span, err := duration("for", m.For)
	if err != nil {
		return Change{}, err
	}
	if span < time.Millisecond || span > longestMaintenance {
		return Change{}, invalid("for", "a maintenance must last between 1 ms and 30 days, not %s", m.For)
	}
	result := c.change(nodeCommand("maintenance", id, "--for", span.String()),
		"For %s, node %d leads only where no other replica can, and its replicas are not replaced while it is down.",
		diagnose.Duration(span), id)
	brokers, err := c.connect()
	if err != nil {
		return Change{}, err
	}
	if forecast, err := brokers.Placement.WhatIf(c.ctx, layout, []int32{id}, false); err != nil {
		result.warn("Whether it is safe to stop node %d was not checked: %v.", id, err)
	} else if !forecast.Safe() {
		result.warn("It is not safe to stop node %d now. %s", id, strings.Join(c.effectSentences(forecast), " "))
	}
	return c.mark(result, wire.PlacementCommand{Action: wire.BeginMaintenance, Nodes: []int32{id}, ForMs: span.Milliseconds()},
		func(n wire.NodeBalance) bool { return n.MaintenanceUntilMs > 0 })
}

func (c *call) endMaintenance() (Change, error) {
	id, _, err := c.nodeToMark("")
	if err != nil {
		return Change{}, err
	}
	result := c.change(nodeCommand("maintenance", id, "--end"), "Node %d may lead again, and nothing holds off its repair.", id)
	return c.mark(result, wire.PlacementCommand{Action: wire.EndMaintenance, Nodes: []int32{id}},
		func(n wire.NodeBalance) bool { return n.MaintenanceUntilMs == 0 })
}
