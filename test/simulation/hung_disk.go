package simulation

import (
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A slow sync runs other events from inside the call. That does not do for a sync that hangs, because the calls further up
// the stack, on other hosts, would hang with it. So while a disk hangs, its loops run as coroutines, and a sync suspends them.
// So do all loops that sync in a run with a layout, where the slowest disk would otherwise set the pace of the others.
// Writes do not hang here: they hold locks, on which the simulation's only thread would block. test/e2e/operations hangs those.

const (
	// hangTimeout is log.dir.hang.timeout.ms.
	hangTimeout = 2 * time.Second
	// handoverTime is how long after that a node with a hung disk must be fenced. It covers a change of the controller.
	handoverTime = 4 * time.Second
)

// hungDisk is a host's disk whose syncs do not return.
type hungDisk struct {
	dirs           []string // the entries of log.dirs
	sparesMetadata bool
	resumes        []func() // of the suspended loops
}

// hangs reports whether the loop syncs files on a disk that hangs.
func (l *processLoop) hangs() bool {
	hung := l.process.host.hung
	return hung != nil && slices.ContainsFunc(hung.dirs, func(dir string) bool {
		return l.name == "raft disk" && dir == dataDir && !hung.sparesMetadata ||
			l.name == "flush "+dir+"/logs" || l.name == "touch "+dir+"/logs"
	})
}

// runSuspendable runs a function of the loop, and lets the loop go on when that has returned.
func (l *processLoop) runSuspendable(f func()) {
	p := l.process
	next, _ := iter.Pull(func(yield func(struct{}) bool) {
		l.suspend = func() { yield(struct{}{}) }
		f()
	})
	if l.resume == nil {
		p.sim.coroutines = append(p.sim.coroutines, l)
	}
	l.resume = func() {
		previous := p.current
		l.running, p.current = true, l
		_, suspended := next()
		p.current = previous
		if !suspended {
			l.running, l.suspend = false, nil
			l.schedule()
		}
	}
	l.resume()
}

// endCoroutines fails the syncs that are suspended when a run has ended. Their goroutines would keep it in memory. After a
// violation, they could wait for a lock that the panic has left locked.
func (s *simulation) endCoroutines() {
	for _, l := range s.coroutines {
		if s.ended && l.suspend != nil && l.process.Dead() {
			l.resume()
		}
	}
}

// hang makes the syncs in some of the host's directories hang for a while, unless some do already.
func (h *host) hang(dirs []string, d time.Duration) {
	if h.hung != nil {
		return
	}
	h.sim.fault("hung disk", "host %d, %s, for %v", h.number, strings.Join(dirs, " "), d)
	h.hung = &hungDisk{dirs: dirs}
	hung := h.hung
	h.sim.after(d, func() {
		if h.hung == hung {
			h.endHang()
		}
	})
}

func (h *host) endHang() {
	if h.hung == nil {
		return
	}
	for _, resume := range h.hung.resumes {
		h.sim.world.Schedule(0, resume)
	}
	h.hung = nil
}

func (s *simulation) allDirs() []string { return append([]string{dataDir}, s.moreDirs...) }

// randomDisk returns one of the log directories.
func (i *injector) randomDisk() []string {
	all := i.sim.allDirs()
	return []string{all[i.sim.rand.IntN(len(all))]}
}

// hangDisk hangs a disk in the midst of other faults.
func (i *injector) hangDisk() {
	i.randomHost().hang(i.randomDisk(), i.sim.between(hangTimeout/2, 4*hangTimeout))
}

// failOverToUnsyncedLogs kills a host while the others cannot sync their logs, and cuts their power once they have taken over.
func (i *injector) failOverToUnsyncedLogs() {
	s, first := i.sim, i.randomHost()
	i.alone(first, func(func() bool) time.Duration {
		others := slices.DeleteFunc(slices.Clone(s.hosts), func(h *host) bool { return h == first })
		for _, h := range others {
			h.hang(s.allDirs(), 1500*ms)
			h.hung.sparesMetadata = true
		}
		s.after(300*ms, func() { first.kill("while the others do not sync") })
		s.after(s.between(700*ms, 1400*ms), func() {
			for _, h := range others {
				h.powerCut("before its sync")
			}
		})
		return 1500 * ms
	})
}

// hangOneDiskAlone hangs a disk of a healthy cluster, and checks that other nodes take over.
func (i *injector) hangOneDiskAlone() {
	s, h := i.sim, i.randomHost()
	i.alone(h, func(undisturbed func() bool) time.Duration {
		h.hang(i.randomDisk(), hangTimeout+handoverTime+time.Millisecond)
		s.after(hangTimeout+handoverTime, func() {
			if undisturbed() && h.hung != nil { // a run with a link ends its faults, and then goes on
				s.expect(s.isFenced(h), "host %d is in service although its disk has hung for %v", h.number, hangTimeout+handoverTime)
				s.count("hung disks handed over", 1)
			}
		})
		return hangTimeout + handoverTime
	})
}

// hangAllDisksAlone hangs all disks of a healthy cluster, and checks that no node is fenced for it.
func (i *injector) hangAllDisksAlone() {
	s := i.sim
	i.alone(i.randomHost(), func(undisturbed func() bool) time.Duration {
		length := s.between(hangTimeout, 3*hangTimeout)
		for _, h := range s.hosts {
			h.hang(s.allDirs(), length+s.between(0, hangTimeout/10))
		}
		for at := length; at < length+2*hangTimeout; at += 50 * time.Millisecond {
			s.after(at, func() {
				fenced := slices.IndexFunc(s.hosts, s.isFenced)
				s.expect(fenced < 0 || !undisturbed(), "host %d is fenced although all disks have hung together", fenced)
			})
		}
		return length + 2*hangTimeout
	})
}

// alone stops other faults, and begins a trial once the cluster is healthy and can do without a host. It gives up if that
// takes too long. begin returns how long the trial lasts. Its argument reports whether nothing else has interfered so far.
func (i *injector) alone(h *host, begin func(undisturbed func() bool) time.Duration) {
	s, tries := i.sim, 80
	i.inTrial = true
	var try func()
	try = func() {
		if tries--; s.healing || tries == 0 {
			i.inTrial = false
			return
		}
		if !s.healthy() || !s.hasQuorumWithout(h) || s.removingVoters > 0 || !s.disksAreFast() || slices.ContainsFunc(s.hosts, s.isFenced) {
			s.after(100*time.Millisecond, try)
			return
		}
		processes := s.processes
		undisturbed := func() bool {
			return !s.healing && !i.stopped && s.serving() && s.processes == processes && s.network.Bandwidth == 0 && s.removingVoters == 0 &&
				s.hasQuorumWithout(h)
		}
		s.after(begin(undisturbed)+time.Millisecond, func() { i.inTrial = false })
	}
	try()
}

// disksAreFast reports whether no disk hangs, and no node remembers one that did.
func (s *simulation) disksAreFast() bool {
	return !slices.ContainsFunc(s.hosts, func(h *host) bool { return h.hung != nil || len(h.process.node.HungDisks()) > 0 })
}

// isFenced reports whether the newest metadata has a host's node as fenced.
func (s *simulation) isFenced(h *host) bool {
	for _, other := range s.hosts {
		if other.running() {
			s.observe(other.process.node.Image())
		}
	}
	b := s.latest.Broker(h.id())
	return b != nil && b.Fenced
}

// editDiskReports returns a planted bug that changes what heartbeats say about disks.
func editDiskReports(edit func(*controller.DiskReport)) func(kmsg.Request) {
	return func(request kmsg.Request) {
		var report controller.DiskReport
		if r, ok := request.(*kmsg.BrokerHeartbeatRequest); ok && wire.Tag(&r.UnknownTags, controller.DisksTag, &report) {
			edit(&report)
			wire.SetTag(&r.UnknownTags, controller.DisksTag, report)
		}
	}
}

var (
	hideHungDisks = editDiskReports(func(r *controller.DiskReport) { r.Hung = nil })
	hideSlowDisks = editDiskReports(func(r *controller.DiskReport) { r.Slow = false })
)
