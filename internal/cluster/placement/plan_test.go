package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func brokersOf(racks ...string) (all []Broker) {
	for id, rack := range racks {
		all = append(all, Broker{ID: int32(id), Rack: rack})
	}
	return all
}

func partitionOn(topic string, number int32, replicas ...int32) Partition {
	return Partition{Topic: topic, Number: number, Replicas: replicas, InSync: replicas, Owner: Planner}
}

func planOf(brokers []Broker, partitions []Partition) *Plan {
	return New(Cluster{Brokers: brokers, Partitions: partitions})
}

// result returns the partitions after the moves.
func (s *Plan) result() (all []Partition) {
	for _, p := range s.partitions {
		moved := *p.Partition
		moved.Replicas, moved.InSync, moved.Leader = p.planned(), p.planned(), p.on[0].ID
		all = append(all, moved)
	}
	return all
}

// loads returns how many replicas and preferred leaders each broker has.
func (s *Plan) loads() (replicas, leaders []int) {
	for _, b := range s.brokers {
		replicas, leaders = append(replicas, b.replicas), append(leaders, b.leaders)
	}
	return replicas, leaders
}

// check verifies that each partition has as many replicas as before, on different brokers.
func (s *Plan) check(t *testing.T) {
	t.Helper()
	counted := map[int32]int{}
	for i, p := range s.result() {
		if len(p.Replicas) != len(s.partitions[i].Replicas) {
			t.Errorf("%v has a different number of replicas than before: %v", p, s.partitions[i].Replicas)
		}
		for n, id := range p.Replicas {
			counted[id]++
			if slices.Contains(p.Replicas[:n], id) {
				t.Errorf("%v has two replicas on broker %d", p, id)
			}
		}
	}
	for id, n := range counted { // any order
		if s.byID[id].replicas != n {
			t.Errorf("broker %d has %d replicas, but the plan counts %d", id, n, s.byID[id].replicas)
		}
	}
}

func TestSpreadToNewBroker(t *testing.T) {
	var partitions []Partition
	for n := range int32(12) {
		partitions = append(partitions, partitionOn("t", n, n%3, (n+1)%3, (n+2)%3))
	}
	s := planOf(brokersOf("", "", "", ""), partitions)
	s.Spread(Scope{})
	s.check(t)
	if replicas, leaders := s.loads(); !slices.Equal(replicas, []int{9, 9, 9, 9}) || !slices.Equal(leaders, []int{3, 3, 3, 3}) {
		t.Errorf("brokers have %v replicas and lead %v", replicas, leaders)
	}
	copied := 0
	for _, m := range s.Moves() {
		for _, id := range m.To {
			if !slices.Contains(m.From, id) {
				copied++
				if id != 3 {
					t.Errorf("%v copies to an old broker", m)
				}
			}
		}
	}
	if copied != 9 {
		t.Errorf("%d replicas are copied, want 9", copied)
	}
	again := planOf(brokersOf("", "", "", ""), s.result())
	if again.Spread(Scope{}); len(again.Moves()) != 0 {
		t.Errorf("a balanced cluster should not change: %v", again.Moves())
	}
}

func TestSpreadKeepsReplicasInDifferentRacks(t *testing.T) {
	// Each partition has one replica in each rack, and one of the two racks has only one broker.
	var partitions []Partition
	for n := range int32(6) {
		partitions = append(partitions, partitionOn("t", n, 0, 2))
	}
	s := planOf(brokersOf("a", "a", "b"), partitions)
	s.Spread(Scope{})
	s.check(t)
	for _, p := range s.result() {
		if s.byID[p.Replicas[0]].Rack == s.byID[p.Replicas[1]].Rack {
			t.Errorf("%v has both replicas in the same rack", p)
		}
	}
	if replicas, _ := s.loads(); !slices.Equal(replicas, []int{3, 3, 6}) {
		t.Errorf("brokers have %v replicas", replicas)
	}
}

func TestDrain(t *testing.T) {
	partitions := []Partition{partitionOn("t", 0, 0, 1), partitionOn("t", 1, 1, 2), partitionOn("t", 2, 2, 0), partitionOn("wide", 0, 0, 1, 2)}
	s := planOf(brokersOf("", "", ""), partitions)
	stuck := s.Evacuate([]int32{2}, ForDrain, Scope{})
	s.check(t)
	if got := fmt.Sprint(s.Moves()); got != "[{t 1 [1 2] [1 0] drain 0} {t 2 [2 0] [1 0] drain 0}]" {
		t.Errorf("moves are %s", got)
	}
	if len(stuck) != 1 || stuck[0].Topic != "wide" {
		t.Errorf("partitions that cannot move: %v", stuck)
	}
}

func TestSpreadAndDrainRandomClusters(t *testing.T) {
	chance := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		brokers := 2 + chance.IntN(6)
		var partitions []Partition
		for n := range chance.IntN(60) {
			partitions = append(partitions, partitionOn("t", int32(n)))
			for _, id := range chance.Perm(brokers)[:1+chance.IntN(min(3, brokers))] {
				partitions[n].Replicas = append(partitions[n].Replicas, int32(id))
			}
		}
		s := planOf(brokersOf(make([]string, brokers)...), partitions)
		s.Spread(Scope{})
		s.check(t)
		if replicas, _ := s.loads(); slices.Max(replicas)-slices.Min(replicas) > 1 {
			t.Fatalf("brokers have %v replicas: %v", replicas, s.result())
		}
		gone := int32(chance.IntN(brokers))
		for _, p := range s.Evacuate([]int32{gone}, ForDrain, Scope{}) {
			if len(partitions[p.Partition].Replicas) < brokers {
				t.Errorf("%v cannot leave broker %d of %d", p, gone, brokers)
			}
		}
		s.check(t)
	}
}

func TestSpreadToMovesOnlyToRecipients(t *testing.T) {
	chance := rand.New(rand.NewPCG(3, 4))
	for range 300 {
		old, recipients := 1+chance.IntN(4), []int32{}
		for n := range 1 + chance.IntN(3) {
			recipients = append(recipients, int32(old+n))
		}
		var partitions []Partition
		for n := range chance.IntN(80) {
			p := partitionOn("t", int32(n))
			for _, id := range chance.Perm(old)[:1+chance.IntN(old)] {
				p.Replicas = append(p.Replicas, int32(id))
			}
			partitions = append(partitions, p)
		}
		brokers := brokersOf(make([]string, old+len(recipients))...)
		// Make the changes in small steps, like the controller. Each step starts from the result of the last one.
		for steps := 0; ; steps++ {
			s := planOf(brokers, partitions)
			s.SpreadTo(recipients, Scope{Budget: NewBudget(1 + chance.IntN(5))})
			s.check(t)
			moves := s.Moves()
			if len(moves) == 0 {
				break
			}
			if steps > 400 {
				t.Fatalf("the plan does not converge: %v", moves)
			}
			for _, m := range moves {
				for _, id := range m.To {
					if !slices.Contains(m.From, id) && !slices.Contains(recipients, id) {
						t.Fatalf("%v moves something to a broker that is not a recipient", m)
					}
				}
			}
			partitions = s.result()
		}
		s := planOf(brokers, partitions)
		replicas, _ := s.loads()
		for _, recipient := range recipients {
			if slices.Max(replicas)-replicas[recipient] > 1 {
				t.Fatalf("replicas per broker: %v; recipients %v did not all get their fair share: %v",
					replicas, recipients, partitions)
			}
		}
	}
}

func TestSpreadToBalancesEachTopic(t *testing.T) {
	var partitions []Partition
	for topic := range 10 {
		for n := range int32(12) {
			partitions = append(partitions, partitionOn(fmt.Sprint("t", topic), n, n%3, (n+1)%3, (n+2)%3))
		}
	}
	s := planOf(brokersOf("", "", "", ""), partitions)
	s.SpreadTo([]int32{3}, Scope{})
	s.check(t)
	if replicas, leaders := s.loads(); !slices.Equal(replicas, []int{90, 90, 90, 90}) || !slices.Equal(leaders, []int{30, 30, 30, 30}) {
		t.Errorf("brokers have %v replicas and lead %v", replicas, leaders)
	}
	for n := range 10 {
		topic := s.topic(fmt.Sprint("t", n))[0].ofTopic
		for id := range int32(4) {
			if topic[id].replicas < 8 || topic[id].replicas > 10 || topic[id].leaders < 2 || topic[id].leaders > 4 {
				t.Errorf("topic %d: broker %d has %d of 36 replicas and %d of 12 preferred leaders",
					n, id, topic[id].replicas, topic[id].leaders)
			}
		}
	}
}

func TestOnlyAllowedPartitionsMove(t *testing.T) {
	s := planOf(brokersOf("", ""), []Partition{partitionOn("t", 0, 0), partitionOn("t", 1, 0), partitionOn("u", 0, 0)})
	scope := Scope{Only: func(p *Partition) bool { return p.Topic != "t" || p.Number != 0 }}
	s.SpreadTo([]int32{1}, scope)
	s.AddReplicas("t", 2, scope)
	if stuck := s.Evacuate([]int32{0}, ForDrain, scope); len(stuck) != 1 || s.byID[0].replicas != 2 { // t-1 is on both brokers
		t.Errorf("%v cannot move; %d replicas remain", stuck, s.byID[0].replicas)
	}
	if first := s.Moves()[0]; first.Partition == 0 {
		t.Errorf("a fixed partition moves: %v", first)
	}
}

func TestStepsShareOnlyTheBudgetThatTheyGet(t *testing.T) {
	s := planOf(brokersOf("", ""), []Partition{partitionOn("a", 0, 0), partitionOn("b", 0, 0), partitionOn("c", 0, 0)})
	shared := Scope{Budget: NewBudget(1)}
	s.AddReplicas("a", 2, shared)
	s.AddReplicas("b", 2, shared)
	s.AddReplicas("c", 2, Scope{})
	if moves := s.Moves(); len(moves) != 2 || moves[0].Topic != "a" || moves[1].Topic != "c" {
		t.Errorf("moves are %v", moves)
	}
}

func TestAddReplicas(t *testing.T) {
	partitions := []Partition{partitionOn("narrow", 0, 0), partitionOn("narrow", 1, 0), partitionOn("narrow", 2, 1, 2), partitionOn("other", 0, 0)}
	brokers := brokersOf("a", "a", "b")
	s := planOf(brokers, partitions)
	s.AddReplicas("narrow", 2, Scope{})
	if got := fmt.Sprint(s.Moves()); got != "[{narrow 0 [0] [0 2] replicas 0} {narrow 1 [0] [0 2] replicas 0}]" {
		t.Errorf("moves are %s; the new replicas should be in the other rack", got)
	}
	s = planOf(brokers, partitions)
	stuck := s.AddReplicas("narrow", 5, Scope{Budget: NewBudget(1)})
	if got := fmt.Sprint(s.Moves(), stuck); got != "[{narrow 0 [0] [0 2 1] replicas 0}] [{narrow 0 -1 too_few_nodes}]" {
		t.Errorf("moves and obstacles are %s", got)
	}
}
