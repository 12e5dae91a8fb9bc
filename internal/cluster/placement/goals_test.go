package placement

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

const mib = 1 << 20

// skewedCluster returns a cluster with three replicas of each partition. Sizes and traffic are log-normal. The replicas
// ignore the racks, and leave the last tenth of the brokers empty.
func skewedCluster(chance *rand.Rand, brokers, racks, partitions int) (c Cluster) {
	for id := range brokers {
		c.Brokers = append(c.Brokers, Broker{ID: int32(id), Rack: fmt.Sprint(id % racks)})
	}
	for n := range partitions {
		var replicas []int32
		for _, id := range chance.Perm(brokers - brokers/10)[:3] {
			replicas = append(replicas, int32(id))
		}
		p := partitionOn(fmt.Sprintf("t%06d", n/24), int32(n%24), replicas...)
		p.Size, p.Traffic = int64(100*mib*math.Exp(chance.NormFloat64())), int64(mib*math.Exp(chance.NormFloat64()))
		c.Partitions = append(c.Partitions, p)
	}
	return c
}

func bytesByBroker(partitions []Partition) map[int32]int64 {
	bytes := map[int32]int64{}
	for _, p := range partitions {
		for _, id := range p.Replicas {
			bytes[id] += p.Size
		}
	}
	return bytes
}

// withDisks gives the first brokers disks of the given capacities, in MiB.
func withDisks(c Cluster, capacities ...int64) Cluster {
	c.Brokers = slices.Clone(c.Brokers)
	used := bytesByBroker(c.Partitions)
	for id, capacity := range capacities {
		c.Brokers[id].Disks = []Disk{{Used: used[int32(id)], Free: capacity*mib - used[int32(id)]}}
	}
	return c
}

func sizedTopic(partitions int32, size int64, replicas ...int32) (all []Partition) {
	for n := range partitions {
		p := partitionOn("big", n, replicas...)
		p.Size = size * mib
		all = append(all, p)
	}
	return all
}

func TestSpreadGivesEachBrokerItsShareOfBytes(t *testing.T) {
	worst := 0.0
	for seed := range uint64(200) {
		chance := rand.New(rand.NewPCG(seed, 1))
		brokers, racks := 4+chance.IntN(27), []int{1, 3}[seed%2]
		c := skewedCluster(chance, brokers, racks, brokers*(4+chance.IntN(20)))
		s := New(c)
		s.Spread(Scope{})
		s.check(t)
		c.Partitions = s.result()
		var total, largest int64
		for _, p := range c.Partitions {
			total, largest = total+3*p.Size, max(largest, p.Size)
			if racks == 3 && 1<<(p.Replicas[0]%3)|1<<(p.Replicas[1]%3)|1<<(p.Replicas[2]%3) != 7 {
				t.Fatalf("seed %d: %v share a rack", seed, p.Replicas)
			}
		}
		bytes := bytesByBroker(c.Partitions)
		for id := range brokers {
			inRack := (brokers - id%racks + racks - 1) / racks
			fair := total / int64(racks*inRack)
			if largest < fair {
				worst = max(worst, math.Abs(float64(bytes[int32(id)])/float64(fair)-1))
			}
		}
		if worst > 0.1 {
			t.Fatalf("seed %d: a broker is %.0f%% from its share: %v", seed, 100*worst, bytes)
		}
		again := New(c)
		again.Spread(Scope{})
		if moves := again.Moves(); len(moves) > 0 {
			t.Fatalf("seed %d: a second plan has the moves %v", seed, moves)
		}
	}
	t.Logf("the largest difference from a fair share is %.1f%%", 100*worst)
}

func TestSpreadOfFewLargePartitions(t *testing.T) {
	c := skewedCluster(rand.New(rand.NewPCG(1, 2)), 12, 3, 100)
	for i := range c.Partitions {
		c.Partitions[i].Size = int64(100 + oneIf(i < 8)*20*mib)
	}
	s := New(c)
	s.Spread(Scope{})
	for id, bytes := range bytesByBroker(s.result()) {
		if bytes/mib != 40 || s.byID[id].replicas != 25 {
			t.Errorf("broker %d has %d MiB in %d replicas, want 40 in 25", id, bytes/mib, s.byID[id].replicas)
		}
	}
}

func TestNoReplicaGoesWhereItDoesNotFit(t *testing.T) {
	c := withDisks(Cluster{Brokers: brokersOf("", "", "", ""), Partitions: sizedTopic(8, 20, 1, 2, 3)}, 64)
	for name, goal := range map[string]func(*Plan){
		"join":   func(s *Plan) { s.SpreadTo([]int32{0}, Scope{}) },
		"spread": func(s *Plan) { s.Spread(Scope{}) },
		"drain":  func(s *Plan) { s.Evacuate([]int32{1}, ForDrain, Scope{}) },
		"resize": func(s *Plan) { s.Resize("big", 4, Scope{}) },
	} {
		s := New(c)
		goal(s)
		if got := bytesByBroker(s.result())[0] / mib; got != 40 {
			t.Errorf("%s: the disk of 64 MiB gets %d", name, got)
		}
	}
	// Replicas that are leaving still take their space.
	c.Partitions[0].Removing, c.Partitions[1].Removing = []int32{0}, []int32{0}
	s := New(c)
	atRest := Scope{Only: func(p *Partition) bool { return !p.Moving() }}
	if stuck := s.Resize("big", 4, atRest); len(stuck) != 6 || stuck[0].Obstacle != NoRoom {
		t.Errorf("obstacles: %v", stuck)
	}
}

func TestRelief(t *testing.T) {
	for name, c := range map[string]struct {
		racks      []string
		held, want int32 // MiB on a disk of 100
	}{
		"below the limit":           {[]string{"a", "b", "a"}, 80, 80},
		"above it":                  {[]string{"a", "b", "a"}, 85, 70},
		"racks come first":          {[]string{"a", "b", "b"}, 85, 85},
		"unless it is nearly full":  {[]string{"a", "b", "b"}, 99, 90},
		"no other broker can help:": {[]string{"a", "b"}, 99, 99},
	} {
		cluster := Cluster{Brokers: brokersOf(c.racks...), Partitions: sizedTopic(c.held, 1, 0, 1)}
		s := New(withDisks(cluster, 100))
		stuck := s.Relieve(Scope{})
		if got := int32(s.byID[0].replicas); got != c.want || (len(stuck) > 0) != (got > 90) {
			t.Errorf("%s: %d MiB stay, want %d; %d replicas are stuck", name, got, c.want, len(stuck))
		}
		cluster.Partitions = s.result()
		again := New(withDisks(cluster, 100))
		again.MendRacks(Scope{})
		again.Relieve(Scope{})
		if len(again.Moves()) > 0 {
			t.Errorf("%s: the next plan has the moves %v", name, again.Moves())
		}
	}
}

func TestReliefOfOneOfTwoDisks(t *testing.T) {
	c := Cluster{Brokers: brokersOf("", ""), Partitions: sizedTopic(20, 1, 0)}
	c.Brokers[0].Disks = []Disk{{Used: 10 * mib, Free: 1000 * mib}, {Used: 10 * mib}}
	for n := range 10 {
		c.Partitions[n].Disks = map[int32]int{0: 1}
	}
	s := New(c)
	s.Relieve(Scope{})
	if moves := s.Moves(); len(moves) != 3 || moves[2].Partition >= 10 {
		t.Errorf("moves: %v", moves)
	}
}

func TestLeadersFollowTraffic(t *testing.T) {
	c := Cluster{Brokers: brokersOf("", "", ""), TrafficFloor: 1000}
	for n := range int32(18) {
		p := partitionOn("t", n, n%3, (n+1)%3, (n+2)%3)
		p.Traffic = int64(oneIf(n%3 == 0) * mib)
		c.Partitions = append(c.Partitions, p)
	}
	s := New(c)
	skewed := s.TrafficIsSkewed()
	s.FollowTraffic(Scope{})
	if !skewed || s.TrafficIsSkewed() || len(s.Moves()) != 4 || s.byID[1].traffic.value != 2*mib {
		t.Errorf("skewed before: %v; moves: %v", skewed, s.Moves())
	}
	c.TrafficFloor = 10 * mib
	if New(c).TrafficIsSkewed() {
		t.Error("traffic below the floor counts")
	}
}

// BenchmarkSpread plans for 100 brokers, of which ten are new, in three racks that the replicas have ignored.
func BenchmarkSpread(b *testing.B) {
	for _, replicas := range []int{20_000, 200_000} {
		c := skewedCluster(rand.New(rand.NewPCG(1, 1)), 100, 3, replicas/3)
		b.Run(fmt.Sprint(replicas), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				s := New(c)
				s.Spread(Scope{})
				b.ReportMetric(float64(len(s.Moves())), "moves")
			}
		})
	}
}
