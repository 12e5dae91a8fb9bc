package controller

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A broker whose disk hangs goes on sending heartbeats, but can neither lead nor follow. The controller fences it, as if it
// were down, and unfences it when the broker no longer reports the disk.
//
// Fencing every broker that reports a hung disk would be wrong. Disks that share a storage system stall together, and
// their brokers would be fenced one after another, for nothing but elections. So brokers report a slow disk well before it
// counts as hung, and the controller fences a broker only while at least half of all brokers have no slow disk.

// DiskReport is what a broker reports about the speed of its disks.
type DiskReport struct {
	// Slow is set if a call has recently taken half of log.dir.hang.timeout.ms, or if Hung has entries.
	Slow bool            `json:"slow"`
	Hung []wire.HungDisk `json:"hung,omitempty"`
}

// reportLifetime is how long a heartbeat says something about the broker's disks.
const reportLifetime = time.Second

// overdue reports whether a disk hangs at present, rather than having done so recently.
func (r DiskReport) overdue() bool {
	for _, d := range r.Hung {
		if d.WaitedMs > 0 {
			return true
		}
	}
	return false
}

// diskSpeeds counts the brokers that may be running. Those that have not reported recently are neither fast nor slow.
type diskSpeeds struct{ all, fast, slow int }

func (m *machine) diskSpeeds() (n diskSpeeds) {
	for b := range m.image().Brokers {
		s := m.session(b)
		known := m.hasReported(s)
		if known || !b.Fenced {
			n.all++
		}
		if known && s.disks.Slow {
			n.slow++
		} else if known && b.Active() {
			n.fast++
		}
	}
	return n
}

func (m *machine) hasReported(s *session) bool {
	return s.reported && m.options.Runtime.Now().Sub(s.lastHeartbeat) < reportLifetime
}

// mustLeave reports whether a broker has to be fenced because of its disks.
func (m *machine) mustLeave(r DiskReport) bool {
	if !r.overdue() {
		return false
	}
	n := m.diskSpeeds()
	return 2*n.fast >= n.all
}

// mustStayOut reports whether a broker has to stay fenced because of its disks. If most disks are slow, it does not, or else
// a cluster on slow disks could never start.
func (m *machine) mustStayOut(r DiskReport) bool {
	if len(r.Hung) == 0 {
		return false
	}
	n := m.diskSpeeds()
	return 2*n.slow <= n.all
}

func (m *machine) fenceForDisk(b *metadata.Broker, r DiskReport) []metadata.Record {
	m.options.Log.Warn("broker fenced: its disk hangs", "broker", b.ID, "directory", r.Hung[0].Directory)
	return m.fence(b)
}

// noteHungDisks brings the result of HungDisks up to date after a heartbeat.
func (c *Controller) noteHungDisks(m *machine, r DiskReport) {
	if len(r.Hung) == 0 && c.hung.Load() == nil {
		return
	}
	var all []wire.HungDisk
	for b := range m.image().Brokers {
		if s := m.session(b); m.hasReported(s) || s.unanswered > 0 {
			all = append(all, s.disks.Hung...)
		}
	}
	if all == nil {
		c.hung.Store(nil)
		return
	}
	c.hung.Store(&all)
}

// HungDisks returns the hung disks of all running brokers. It is nil unless this is the active controller. Clients learn of
// them in this way, because they do not ask a fenced broker.
func (c *Controller) HungDisks() []wire.HungDisk {
	if all := c.hung.Load(); all != nil && c.Active() {
		return *all
	}
	return nil
}
