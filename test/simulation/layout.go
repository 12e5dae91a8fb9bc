package simulation

import (
	"math/rand/v2"
	"time"
)

// layout is what makes hosts unequal: their sites, and their disks. Unlike a fault, it lasts for the whole run.
type layout struct {
	rand       *rand.Rand          // apart from the run's, so that a seed keeps its layout when the clients change
	sites      []int               // by host
	roundTrips [3][3]time.Duration // between sites
	syncs      []time.Duration     // by host
}

// drawLayout puts the hosts in three zones, in three regions, or in two zones and another region.
func drawLayout(seed uint64, hosts int) *layout {
	l := &layout{rand: rand.New(rand.NewPCG(seed, 0x6c61796f)), sites: make([]int, hosts), syncs: make([]time.Duration, hosts)}
	farSites := l.rand.IntN(3)
	for a := range l.roundTrips {
		roundTrip := l.between(ms, 2*ms)
		if a < farSites {
			roundTrip = l.between(30*ms, 200*ms)
		}
		for b := a + 1; b < len(l.roundTrips); b++ {
			l.roundTrips[a][b], l.roundTrips[b][a] = roundTrip, roundTrip
		}
	}
	firstSite := l.rand.IntN(3)
	for h := range hosts {
		l.sites[h] = (firstSite + h) % 3
		l.syncs[h] = l.between(ms/10, 2*ms)
		if l.rand.IntN(3) == 0 {
			l.syncs[h] = l.between(2*ms, 40*ms)
		}
	}
	return l
}

func (l *layout) between(from, to time.Duration) time.Duration {
	return from + time.Duration(l.rand.Int64N(int64(to-from)))
}

// addLayout gives the hosts a layout, and adds the writer that never pauses.
func (s *simulation) addLayout() {
	s.layout = drawLayout(s.seed, len(s.hosts)+1) // one may be added later
	s.logf("layout: sites %v, round trips %v, syncs %v", s.layout.sites, s.layout.roundTrips, s.layout.syncs)
	s.distances = map[[2]string]time.Duration{}
	for a, from := range s.layout.sites {
		for b, to := range s.layout.sites {
			s.distances[[2]string{s.hostName(a), s.hostName(b)}] = s.layout.roundTrips[from][to] / 2
		}
	}
	s.busy = newBusyWriter(s, s.layout.between(5*ms, 20*ms))
	s.workloads = append(s.workloads, s.busy)
}

// syncTime returns how long the host's next sync takes.
func (h *host) syncTime() time.Duration {
	d := time.Duration(h.slowdown * float64(h.sim.between(50*time.Microsecond, 2*ms)))
	if l := h.sim.layout; l != nil {
		return max(d, l.syncs[h.number])
	}
	return d
}
