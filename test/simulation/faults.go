package simulation

import (
	"slices"
	"time"
)

// injector causes faults at random times. Each run uses a random subset of the fault kinds, which may be just one kind.
type injector struct {
	sim         *simulation
	kinds       []func(*injector)
	interval    time.Duration
	left        int // number of faults that may still occur
	slowReaders int // each connection reads slowly with probability 1/slowReaders; 0 for never
	stopped     bool
	inTrial     bool // see alone
}

// A seed selects faults by their position in these lists, so a change to the lists also changes the runs of existing
// seeds.
var (
	hostFaults = []func(*injector){
		(*injector).kill, (*injector).powerCut, (*injector).powerCutSoon, (*injector).restart, (*injector).failSync,
		(*injector).failWrite, (*injector).fullDisk, (*injector).slowDisk, (*injector).clockJump, (*injector).breakConnections,
		(*injector).powerCutInRecovery, (*injector).failRead, (*injector).killDuringSync, (*injector).hangDisk,
	}
	clusterFaults = []func(*injector){
		(*injector).isolate, (*injector).cutOneWay, (*injector).split, (*injector).slowNetwork, (*injector).pause, (*injector).powerCutAll,
		(*injector).isolate, (*injector).cutOneWay, (*injector).pause, (*injector).replace, (*injector).corrupt,
		(*injector).limitBandwidth, (*injector).hangOneDiskAlone, (*injector).hangAllDisksAlone,
	}
)

func newInjector(s *simulation) *injector {
	i := &injector{sim: s, interval: s.between(300*time.Millisecond, 4*time.Second), left: s.options.Faults}
	if i.left < 0 {
		i.left = 1 << 20
	}
	all := hostFaults
	if s.multiNode() {
		all = append(slices.Clip(all), clusterFaults...)
	}
	for _, kind := range all {
		if s.rand.IntN(2) == 0 {
			i.kinds = append(i.kinds, kind)
		}
	}
	if s.expiry != nil && s.expiry.wrong != nil {
		i.kinds = append(i.kinds, (*injector).wrongClock, (*injector).wrongClock)
	}
	if s.layout != nil && s.options.Mutant == nil && s.layout.rand.IntN(2) == 0 {
		i.kinds = append(i.kinds, slices.Repeat([]func(*injector){(*injector).loseFollowersInTurn}, 1+len(i.kinds)/4)...)
	}
	i.kinds = append(i.kinds, s.addressFaults()...)
	i.kinds = append(i.kinds, s.writebackFaults(len(i.kinds))...)
	if m := s.options.Mutant; m != nil && m.Fault != nil {
		i.kinds = []func(*injector){m.Fault}
	}
	if len(i.kinds) == 0 {
		i.kinds = []func(*injector){(*injector).powerCut}
	}
	if s.rand.IntN(3) == 0 {
		i.slowReaders = 2 + s.rand.IntN(8)
	}
	return i
}

// start schedules the next fault, which in turn schedules the one after it.
func (i *injector) start() {
	if i.stopped || i.left <= 0 {
		return
	}
	i.sim.after(i.sim.between(i.interval/4, 2*i.interval), func() {
		if i.stopped {
			return
		}
		i.left--
		if inject := i.kinds[i.sim.rand.IntN(len(i.kinds))]; i.sim.corrupted == nil && !i.inTrial {
			inject(i)
		}
		i.start()
	})
}

func (i *injector) stop() { i.stopped = true }

// slowReader decides at random whether a new client connection reads its responses slowly.
func (i *injector) slowReader() bool {
	if i.slowReaders == 0 || i.stopped || i.sim.rand.IntN(i.slowReaders) > 0 {
		return false
	}
	i.sim.faults["slow reader"]++
	return true
}

func (i *injector) randomHost() *host { return i.sim.hosts[i.sim.rand.IntN(len(i.sim.hosts))] }

// randomPair returns two different hosts.
func (i *injector) randomPair() (from, to *host) {
	from = i.randomHost()
	n := len(i.sim.hosts)
	return from, i.sim.hosts[(from.number+1+i.sim.rand.IntN(n-1))%n]
}

func (i *injector) kill()     { i.randomHost().kill("now") }
func (i *injector) powerCut() { i.randomHost().powerCut("now") }
func (i *injector) restart()  { i.randomHost().restart() }

// powerCutSoon cuts a host's power just before one of the next few operations that modify its disk.
func (i *injector) powerCutSoon() { i.randomHost().faults.powerCutAt = 1 + i.sim.rand.IntN(40) }

// powerCutInRecovery cuts a host's power, and cuts it again while the node recovers.
func (i *injector) powerCutInRecovery() {
	h := i.randomHost()
	h.powerCut("now")
	h.faults.powerCutAt = 1 + i.sim.rand.IntN(60)
}

// powerCutAll cuts power to all hosts at once.
func (i *injector) powerCutAll() {
	for _, h := range i.sim.hosts {
		h.powerCut("of all hosts")
	}
}

// killDuringSync kills a process while it waits for a slow disk. Later, after the node has restarted, it cuts the
// power. The restarted process may have relied on data that the first process wrote but did not sync.
func (i *injector) killDuringSync() {
	s, h := i.sim, i.randomHost()
	h.slowdown = 200
	s.after(s.between(10*time.Millisecond, 400*time.Millisecond), func() {
		h.kill("while the disk is slow")
		h.slowdown = 1
		s.after(s.between(time.Second, 2*time.Second), func() {
			if !i.stopped && s.corrupted == nil {
				h.powerCut("after a kill")
			}
		})
	})
}

func (i *injector) randomDir() string {
	return []string{"/logs/", "/logs/", "/metadata/", "/"}[i.sim.rand.IntN(4)]
}

func (i *injector) failSync() { i.failNext(10, "sync", "sync", "sync", "syncdir") }
func (i *injector) failWrite() {
	i.failNext(10, "write", "write", "truncate", "create", "rename", "remove")
}
func (i *injector) failRead() { i.failNext(30, "read") }

// failNext makes one of the next n matching operations on a host's disk return an error.
func (i *injector) failNext(n int, ops ...string) {
	op := ops[0]
	if len(ops) > 1 {
		op = ops[i.sim.rand.IntN(len(ops))]
	}
	h := i.randomHost()
	h.faults.errors = append(h.faults.errors, diskError{op: op, dir: i.randomDir(), after: i.sim.rand.IntN(n), err: errIO})
}

func (i *injector) fullDisk() { i.randomHost().fillDisk(i.randomDir()) }

// fillDisk leaves no space, for a while, for the paths that contain dir.
func (h *host) fillDisk(dir string) {
	h.faults.fullDir = dir
	h.sim.fault("full disk", "host %d, %s", h.number, dir)
	h.sim.after(h.sim.between(50*time.Millisecond, 4*time.Second), func() { h.faults.fullDir = "" })
}

func (i *injector) slowDisk() {
	if i.sim.healing {
		return
	}
	h := i.randomHost()
	h.slowdown = float64(10 + i.sim.rand.IntN(300))
	i.sim.fault("slow disk", "host %d, %v times slower", h.number, h.slowdown)
	i.sim.after(i.sim.between(100*time.Millisecond, 4*time.Second), func() { h.slowdown = 1 })
}

// clockJump changes a host's wall clock. The node sees the change the next time it starts.
func (i *injector) clockJump() {
	h := i.randomHost()
	h.clockSkew += i.sim.between(-i.sim.maxJump, i.sim.maxJump)
	if h.clockSkew.Abs() < wrongBy/2 {
		i.sim.maxAhead = max(i.sim.maxAhead, h.clockSkew)
		i.sim.maxBehind = max(i.sim.maxBehind, -h.clockSkew)
	}
	i.sim.fault("clock jump", "host %d, now off by %v", h.number, h.clockSkew)
}

// breakConnections breaks some or all of a node's connections.
func (i *injector) breakConnections() {
	p := i.randomHost().process
	if p == nil {
		return
	}
	i.sim.fault("connections cut", "host %d", p.host.number)
	all := i.sim.rand.IntN(2) == 0
	for _, c := range p.Conns() {
		if all || i.sim.rand.IntN(3) == 0 {
			c.Break()
		}
	}
}

// direction is one direction of the network between two hosts.
type direction struct{ from, to *host }

// cut blocks traffic in the given directions for a while.
func (i *injector) cut(kind string, directions ...direction) {
	s := i.sim
	setCut := func(cut bool) {
		for _, d := range directions {
			s.network.Cut(d.from.address().Host, d.to.address().Host, cut)
		}
	}
	setCut(true)
	s.fault(kind, "%d directions", len(directions))
	s.after(s.between(100*time.Millisecond, 8*time.Second), func() { setCut(false) })
}

// isolate cuts a host off from all others.
func (i *injector) isolate() {
	h := i.randomHost()
	var directions []direction
	for _, other := range i.sim.hosts {
		if other != h {
			directions = append(directions, direction{h, other}, direction{other, h})
		}
	}
	i.cut("host cut off", directions...)
}

// cutOneWay cuts the network between two hosts in one direction only.
func (i *injector) cutOneWay() {
	from, to := i.randomPair()
	i.cut("one direction cut", direction{from, to})
}

// split divides the hosts into two groups that cannot reach each other.
func (i *injector) split() {
	var directions []direction
	at := 1 + i.sim.rand.IntN(len(i.sim.hosts)-1)
	for _, a := range i.sim.hosts[:at] {
		for _, b := range i.sim.hosts[at:] {
			directions = append(directions, direction{a, b}, direction{b, a})
		}
	}
	i.cut("network split", directions...)
}

// slowNetwork delays all messages from one host to another for a while.
func (i *injector) slowNetwork() {
	from, to := i.randomPair()
	key := [2]string{from.address().Host, to.address().Host}
	i.sim.delayed[key] = i.sim.between(5*time.Millisecond, time.Second)
	i.sim.fault("slow network", "host %d to %d, %v", from.number, to.number, i.sim.delayed[key])
	i.sim.after(i.sim.between(100*time.Millisecond, 8*time.Second), func() { delete(i.sim.delayed, key) })
}

// limitBandwidth limits the bandwidth of each connection for a while.
func (i *injector) limitBandwidth() {
	n := i.sim.network
	n.Bandwidth = 100_000 + i.sim.rand.IntN(1_000_000)
	i.sim.fault("low bandwidth", "%d bytes/s", n.Bandwidth)
	i.sim.after(i.sim.between(100*time.Millisecond, 8*time.Second), func() { n.Bandwidth = 0 })
}

// pause pauses a process for a while.
func (i *injector) pause() {
	if p := i.randomHost().process; p != nil && !p.Paused() {
		i.sim.fault("pause", "host %d", p.host.number)
		p.pause(i.sim.between(50*time.Millisecond, 6*time.Second))
	}
}
