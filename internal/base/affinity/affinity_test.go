package affinity

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func loads(tasks []Task, members int) []int {
	counts := make([]int, members)
	for _, t := range tasks {
		counts[t.Member]++
	}
	slices.Sort(counts)
	return counts
}

// Each case hides a balanced assignment without a cold task.
func TestEveryTaskFindsItsState(t *testing.T) {
	for seed := range uint64(3000) {
		random := rand.New(rand.NewPCG(seed, 0))
		members := 1 + random.IntN(6)
		tasks := make([]Task, members*(1+random.IntN(6)))
		for i, place := range random.Perm(len(tasks)) {
			copies := []Copy{{Member: i % members, Offset: 100}, {Member: random.IntN(members), Offset: random.Int64N(150)}}
			tasks[i] = Task{Member: place % members, Owner: NoOwner, Stateful: true, Copies: copies}
			if random.IntN(2) == 0 {
				tasks[i].Owner = copies[1].Member
			}
		}
		before := loads(tasks, members)
		Improve(tasks, members)
		for i, task := range tasks {
			if !slices.Contains(task.holders(2), task.Member) || !slices.Equal(before, loads(tasks, members)) {
				t.Fatalf("seed %d: task %d is cold, or the loads have changed: %v", seed, i, tasks)
			}
			tasks[i].Owner = task.Member
		}
		Improve(tasks, members)
		if slices.ContainsFunc(tasks, func(t Task) bool { return t.Member != t.Owner }) {
			t.Fatalf("seed %d: a second rebalance moves tasks: %v", seed, tasks)
		}
	}
}

func onDisk(member, owner, holder int) Task {
	return Task{Member: member, Owner: owner, Stateful: true, Copies: []Copy{{Member: holder, Offset: 5}}}
}

func TestOddTaskStaysWithItsState(t *testing.T) {
	tasks := []Task{onDisk(0, NoOwner, 0), onDisk(0, NoOwner, 1), onDisk(1, NoOwner, 1)}
	if Improve(tasks, 2); tasks[0].Member != 0 || tasks[1].Member != 1 || tasks[2].Member != 1 {
		t.Errorf("got %v", tasks)
	}
}

func TestNewMemberTakesStatefulTasks(t *testing.T) {
	tasks := []Task{onDisk(0, 0, 0), onDisk(1, 0, 0), {Member: 0}, {Member: 1}}
	if Improve(tasks, 2); tasks[0].Member == tasks[1].Member {
		t.Errorf("got %v", tasks)
	}
}
