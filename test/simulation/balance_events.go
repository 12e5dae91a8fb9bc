package simulation

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// choosePlacements places some partitions as a user does, without regard to racks.
func (b *balanceRun) choosePlacements() {
	b.noManualMoves = true // keeps the operator from going on by itself
	for _, l := range b.loads[:b.rand.IntN(3)] {
		to := b.admin.drawReplicas()
		isPlaced := func() bool {
			return slices.EqualFunc(b.partitions()[l.Partition].Replicas, to, func(a kafka.NodeID, b int32) bool { return int32(a) == b })
		}
		if isPlaced() {
			continue
		}
		b.admin.reassign(l.TopicPartition, to)
		b.await("a user's placement", isPlaced)
		b.chosen[l.TopicPartition] = true
	}
}

func (b *balanceRun) command(action wire.PlacementAction, h *host, d time.Duration) {
	b.fault(string(action), "host %d", h.number)
	command := wire.PlacementCommand{Action: action, Nodes: []int32{int32(h.number)}, ForMs: d.Milliseconds()}
	outcome := askTagged(b, wire.PlacementTag, command, func(o wire.Outcome) bool { return !o.Again })
	b.expect(outcome.Error == "", "%s of node %d: %s", action, h.number, outcome.Error)
}

func (b *balanceRun) join() {
	h := newHost(b.simulation, len(b.hosts))
	b.fault("join", "host %d", h.number)
	h.config = maps.Clone(b.hosts[0].config)
	h.config["node.id"] = fmt.Sprint(h.number)
	b.equip(h)
	b.hosts = append(b.hosts, h)
	b.startHosts(h)
}

func (b *balanceRun) startHosts(hosts ...*host) {
	for _, h := range hosts {
		h.start()
	}
	for _, h := range hosts {
		b.await(fmt.Sprint("the start of node ", h.number), h.serves)
	}
}

func (b *balanceRun) drain() {
	if len(b.usable()) <= b.replicationFactor() {
		return
	}
	h := b.drawHost()
	b.drained[h.id()] = true
	b.command(wire.DrainNodes, h, 0)
}

// maintain keeps a node in maintenance down for longer than a repair waits.
func (b *balanceRun) maintain() {
	h := b.drawHost()
	b.command(wire.BeginMaintenance, h, time.Hour)
	h.process.exit()
	b.pass(repairDelay + 5*time.Second)
	b.startHosts(h)
	b.command(wire.EndMaintenance, h, 0)
}

func (b *balanceRun) changeController() {
	h := b.awaitController()
	h.powerCut("of the controller, host %d", h.number)
	b.await("the former controller", h.serves)
}

func (b *balanceRun) loseNode() { b.lose(b.drawHost(), "node lost") }

func (b *balanceRun) lose(h *host, kind string) {
	if h.serves() && len(b.usable()) > b.replicationFactor() && b.canSpare(h) {
		b.fault(kind, "host %d", h.number)
		h.process.exit()
	}
}

func (b *balanceRun) loseNodeInMove() {
	b.join()
	moving := func() int { return slices.IndexFunc(b.partitions(), (*metadata.Partition).Reassigning) }
	if b.watchUntil(repairDelay, func() bool { return moving() >= 0 }) {
		replicas := b.partitions()[moving()].Replicas
		b.lose(b.hosts[replicas[b.rand.IntN(len(replicas))]], "node lost in a move")
	}
}

// shrinkDisk lets another program take most of a disk's free space.
func (b *balanceRun) shrinkDisk() {
	h := b.drawHost()
	h.capacity = max(h.segmentBytes()*100/85, 10_000)
	b.fault("small disk", "host %d, %d bytes", h.number, h.capacity)
}

// restartInTurn restarts up to eight nodes, each when the one before is in sync again.
func (b *balanceRun) restartInTurn() {
	b.noMoves = "in a rolling restart"
	hosts := b.usable()
	for _, h := range hosts[:min(len(hosts), 8)] {
		if !b.canSpare(h) {
			continue
		}
		h.restart()
		b.await("a restarted node", func() bool { return h.serves() && b.caughtUp() })
	}
	b.pass(12 * time.Second) // until leaders may change again
	b.noMoves = ""           // the audit that follows changes the traffic
}

// caughtUp reports whether exactly the replicas on running nodes are in sync.
func (b *balanceRun) caughtUp() bool {
	for _, p := range b.partitions() {
		if slices.ContainsFunc(p.Replicas, func(id kafka.NodeID) bool { return b.isDown(id) == slices.Contains(p.ISR, id) }) {
			return false
		}
	}
	return true
}
