package balancer

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/base/affinity"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// classicGroup is a model of cooperative rebalances, in which a task has no owner for one generation when it moves.
type classicGroup struct {
	balancer Balancer
	tasks    []TaskID
	owners   map[TaskID]int
	members  []MemberInfo
}

// rebalance returns the tasks that start without their state.
func (g *classicGroup) rebalance(random *rand.Rand) (cold []TaskID, heirs map[TaskID]int) {
	assigned, heirs := g.balancer.assign(g.tasks, g.owners, g.members)
	standbys, warmups := assignStandbys(assigned, heirs, g.members, g.balancer.Standbys, g.balancer.HasState), map[int][]TaskID{}
	for _, id := range g.tasks {
		to := assigned[id]
		_, isWarm := g.members[to].Lags[id]
		if owner, isOwned := g.owners[id]; !isOwned {
			g.owners[id] = to
			if !isWarm && g.balancer.HasState(id) {
				cold = append(cold, id)
			}
		} else if owner != to {
			delete(g.owners, id)
			if isWarm {
				warmups[to] = append(warmups[to], id)
			}
		} else if heir, isWarming := heirs[id]; isWarming {
			warmups[heir] = append(warmups[heir], id)
		}
	}
	for i := range g.members {
		m, catchesUp, lags := &g.members[i], random.IntN(2) == 0, map[TaskID]int64{}
		m.Warmups, m.Standbys = warmups[i], engine.Union(standbys[i], warmups[i])
		for _, id := range m.Standbys {
			if _, wasWarm := m.Lags[id]; wasWarm || catchesUp {
				lags[id] = 0
			}
		}
		m.Lags = lags
	}
	for id, owner := range g.owners {
		if onDisk := g.members[owner].Offsets; onDisk != nil && g.balancer.HasState(id) {
			onDisk[id] = 100
		}
	}
	return cold, heirs
}

func TestBalancerMovesOnlyWarmTasks(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		g := classicGroup{owners: map[TaskID]int{}}
		g.balancer = Balancer{Standbys: random.IntN(2), HasState: func(id TaskID) bool { return id.Subtopology == 1 }}
		tasks, sizes := 1+random.IntN(80), []int{1, 2 + random.IntN(2), 4 + random.IntN(3)}
		if seed == 0 {
			tasks, sizes = 1000, []int{1, 25, 50}
		}
		for i := range tasks {
			g.tasks = append(g.tasks, TaskID{Subtopology: i % 2, Partition: int32(i / 2)})
		}
		for _, size := range sizes {
			for len(g.members) < size {
				m := MemberInfo{TakesWarmups: true}
				if seed%2 == 0 {
					m.Offsets = map[TaskID]int64{}
				}
				g.members = append(g.members, m)
			}
			for round, isDone := 0, false; !isDone; round++ {
				cold, heirs := g.rebalance(random)
				if len(cold) > 0 && size > 1 || round > 100 || slices.Max(tasksByMember(heirs, size)) > affinity.MaxWarmups {
					t.Fatalf("seed %d, round %d: the tasks %v start cold, and %d warm up", seed, round, cold, len(heirs))
				}
				isDone = len(heirs) == 0 && len(g.owners) == tasks
			}
			if loads := tasksByMember(g.owners, size); slices.Max(loads)-slices.Min(loads) > 1 {
				t.Fatalf("seed %d: the loads are %v", seed, loads)
			}
		}
	}
}

func tasksByMember(assigned map[TaskID]int, members int) []int {
	counts := make([]int, members)
	for _, m := range assigned {
		counts[m]++
	}
	return counts
}

func TestReleasedMemberGetsNoWarmUp(t *testing.T) {
	b, tasks := Balancer{HasState: func(TaskID) bool { return true }}, []TaskID{task(0, 0), task(0, 1)}
	assigned, heirs := b.assign(tasks, map[TaskID]int{task(0, 0): 0, task(0, 1): 0}, []MemberInfo{{TakesWarmups: true}, {}})
	if assigned[tasks[1]] != 1 || len(heirs) > 0 {
		t.Errorf("assigned %v, with the warm-ups %v", assigned, heirs)
	}
}
