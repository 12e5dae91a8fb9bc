package simulation

import (
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// dataDir is the node's data directory on every host.
const dataDir = "/gregor"

// host is a machine with a disk and a clock. It runs at most one process, a Gregor node.
type host struct {
	sim        *simulation
	number     int // also the node id
	config     config.Static
	process    *process // nil while no process is running
	disk       *vfs.Memory
	capacity   int64 // the size that the disk reports; 0 for plenty
	measured   int64 // the last result of segmentBytes, which is slow
	measuredAt int   // faults.changes at that time
	faults     diskFaults
	hung       *hungDisk     // nil unless a disk hangs
	slowdown   float64       // factor by which disk syncs are slowed; 1 is normal
	clockSkew  time.Duration // wall clock offset
	joins      bool          // with an empty disk, the node joins the cluster instead of forming a new one
	joined     bool          // the node has served clients at least once
	addedLater bool          // added while the cluster was in use
	// troubledUntil is when the disk was last replaced, or when a process followed one that had met a disk error.
	troubledUntil time.Time
}

func newHost(s *simulation, number int) *host {
	return &host{sim: s, number: number, disk: vfs.NewMemory(), slowdown: 1, joins: number > 0}
}

func (h *host) id() kafka.NodeID { return kafka.NodeID(h.number) }

// cores returns the size of the machine. In a third of all runs, the hosts differ. Planted bugs keep their seeds.
func (h *host) cores() int {
	if h.sim.seed%3 != 2 || h.sim.options.Mutant != nil {
		return 2
	}
	sizes := []int{16, 32, 1, 8}
	return sizes[(h.sim.seed+uint64(h.number))%uint64(len(sizes))]
}

// address returns the address at which clients and other nodes reach the host's node.
func (h *host) address() peer.Address {
	return peer.Address{Host: h.sim.hostName(h.number), Port: 9092}
}

func (s *simulation) hostName(number int) string { return fmt.Sprint(s.prefix, "host", number) }

// seeds returns the addresses of all other hosts.
func (h *host) seeds() (all []peer.Address) {
	for _, other := range h.sim.hosts {
		if other != h {
			all = append(all, other.address())
		}
	}
	return all
}

// running reports whether the node is open. It may not be serving clients yet.
func (h *host) running() bool { return h.process != nil && h.process.node != nil && !h.process.Dead() }

// serves reports whether the node is serving clients.
func (h *host) serves() bool { return h.process != nil && h.process.serving }

// start starts a process, which opens the data directory or joins the cluster.
func (h *host) start() {
	s := h.sim
	s.processes++
	p := &process{sim: s, host: h, number: s.processes, clockSkew: h.clockSkew}
	h.process = p
	if h.faults.occurred {
		h.troubledUntil = s.world.Now()
	}
	h.faults.startProcess()
	h.evictSometimes()
	h.checkMarks()
	p.fs = h.filesystem(p)
	p.Process = s.network.Start(h.address())
	if h.joins {
		formatted, err := node.Formatted(p.fs, dataDir)
		if err != nil {
			p.startFailed(err)
			return
		}
		if !formatted {
			p.join()
			return
		}
	}
	p.open(nil)
}

func (h *host) startAfter(d time.Duration) {
	h.sim.after(d, func() {
		if h.process == nil && h.sim.replacing != h {
			h.start()
		}
	})
}

// restart shuts the node down gracefully and starts it again.
func (h *host) restart() {
	p, s := h.process, h.sim
	if p == nil || p.stopping {
		return
	}
	s.fault("clean restart", "")
	p.stopping, p.serving = true, false
	for _, c := range p.Conns() {
		if c.Client() == s.clients {
			c.Close()
		}
	}
	stopped := func() {
		p.exit()
		h.startAfter(s.between(time.Millisecond, 500*time.Millisecond))
	}
	if p.node == nil {
		stopped() // the process is still asking to join the cluster
		return
	}
	diskFailed := h.faults.occurred
	p.node.Stop(func(err error) {
		if p.Dead() {
			return
		}
		s.expect(err == nil || diskFailed || h.faults.occurred || p.failure != nil,
			"process %d: graceful stop: %v", p.number, err)
		s.logf("process %d stopped: %v", p.number, err)
		stopped()
	})
}

// kill ends the process like SIGKILL, and starts a new one later. The disk keeps everything that the process has
// written.
func (h *host) kill(format string, args ...any) {
	if h.process == nil {
		return
	}
	h.sim.fault("kill", format, args...)
	h.process.exit()
	h.startAfter(h.sim.between(time.Millisecond, time.Second))
}

// powerCut ends the process and loses a random part of what was written but not synced. The host starts again later.
func (h *host) powerCut(format string, args ...any) {
	h.sim.fault("power cut", format, args...)
	h.losePower()
	if h.process != nil {
		h.process.exit()
	}
	h.startAfter(h.sim.between(time.Millisecond, time.Second))
}

func (h *host) losePower() {
	h.disk = h.disk.Crash(h.sim.rand)
	h.sim.model.powerLost()
}

// replaceDisk gives the host an empty disk, so its node has to rejoin the cluster.
func (h *host) replaceDisk() {
	h.sim.fault("empty disk", "on host %d", h.number)
	h.disk, h.faults, h.joins = vfs.NewMemory(), diskFaults{}, true
	h.sim.diskLoss.noteFailure()
	h.troubledUntil = h.sim.world.Now()
}
