package balancer

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// Every task has one owner, no member has more than its fair share, and no more tasks move than necessary.
func TestAssignTasksIsBalancedAndSticky(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 4))
		var tasks []TaskID
		for i := range 1 + random.IntN(40) {
			tasks = append(tasks, TaskID{Subtopology: i % 3, Partition: int32(i / 3)})
		}
		members := 1 + random.IntN(6)
		owners := map[TaskID]int{}
		before := make([]int, members)
		for _, id := range tasks {
			if random.IntN(5) > 0 {
				owners[id] = random.IntN(members)
				before[owners[id]]++
			}
		}
		shared := assignTasks(tasks, owners, members)
		after := make([]int, members)
		moved := 0
		for _, id := range tasks {
			member, ok := shared[id]
			if !ok {
				t.Fatalf("seed %d: task %s has no owner", seed, id)
			}
			after[member]++
			if owner, ok := owners[id]; ok && owner != member {
				moved++
			}
		}
		least, extra := len(tasks)/members, len(tasks)%members
		for m, n := range after {
			if n < least || n > least+1 {
				t.Fatalf("seed %d: member %d has %d of %d tasks, with %d members", seed, m, n, len(tasks), members)
			}
		}
		needed := 0 // a member's tasks above its share have to move; some shares are one task larger
		for _, n := range before {
			if n > least && extra > 0 {
				extra--
				n--
			}
			needed += max(0, n-least)
		}
		if moved > needed {
			t.Fatalf("seed %d: %d tasks moved, but %d would have been enough", seed, moved, needed)
		}
	}
}

func TestAssignTasksKeepsBalancedAssignment(t *testing.T) {
	tasks := []TaskID{task(0, 0), task(0, 1), task(0, 2), task(1, 0), task(1, 1)}
	first := assignTasks(tasks, nil, 2)
	if again := assignTasks(tasks, first, 2); len(again) != 5 {
		t.Fatal(again)
	} else {
		for id, m := range again {
			if first[id] != m {
				t.Errorf("task %s moved from %d to %d", id, first[id], m)
			}
		}
	}
}

// Each stateful task has standbys on members other than its owner. A member that already hosts a standby keeps it.
func TestAssignStandbys(t *testing.T) {
	owners := map[TaskID]int{task(0, 0): 0, task(1, 0): 0, task(1, 1): 1, task(1, 2): 2}
	hasState := func(id TaskID) bool { return id.Subtopology == 1 }
	members := []MemberInfo{{}, {}, {Standbys: []TaskID{task(1, 0), task(1, 1)}}}
	if got, want := fmt.Sprint(assignStandbys(owners, nil, members, 1, hasState)), "[[1_2] [] [1_0 1_1]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, want := fmt.Sprint(assignStandbys(owners, nil, members, 5, hasState)), "[[1_1 1_2] [1_0 1_2] [1_0 1_1]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func task(subtopology int, partition int32) TaskID {
	return TaskID{Subtopology: subtopology, Partition: partition}
}
