package assign

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

func TestStickySpreadsEachSubtopology(t *testing.T) {
	members := []StreamsMember{{ID: "a", Process: "p"}, {ID: "b", Process: "q"}}
	got := fmt.Sprint(Sticky(members, []Subtopology{{"0", 4, false}, {"1", 2, true}}, 1))
	if want := "[{[{0 0} {0 2} {1 0}] [{1 1}] []} {[{0 1} {0 3} {1 1}] [{1 0}] []}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestStickyPrefersMembersWithState(t *testing.T) {
	task := func(n int32) Task { return Task{"0", n} }
	members := []StreamsMember{
		{ID: "a", Process: "a", Offsets: []TaskOffset{{task(1), 5}, {task(2), 9}}},
		{ID: "b", Process: "b", Offsets: []TaskOffset{{task(1), 7}}},
		{ID: "c", Process: "c", Previous: Tasks{Standby: []Task{task(0)}}},
	}
	got := fmt.Sprint(Sticky(members, []Subtopology{{"0", 3, true}}, 0))
	if want := "[{[{0 2}] [] []} {[{0 1}] [] []} {[{0 0}] [] []}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestStickyInvariants checks that the assignment stays valid and balanced while members join and leave.
func TestStickyInvariants(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		subtopologies := []Subtopology{{"0", rng.Int32N(20), false}, {"1", rng.Int32N(20), true}}
		standbys, threads := rng.IntN(3), 1+rng.IntN(2)
		var members []StreamsMember
		for step := range 12 {
			if len(members) > threads && rng.IntN(3) == 0 {
				at := rng.IntN(len(members)/threads) * threads
				members = slices.Delete(members, at, at+threads)
			} else {
				for i := range threads {
					members = append(members, StreamsMember{ID: fmt.Sprint(step, "-", i), Process: fmt.Sprint(step)})
				}
			}
			result := Sticky(members, subtopologies, standbys)
			if err := checkTasks(members, result, subtopologies, min(standbys, len(members)/threads-1)); err != nil {
				t.Fatalf("seed %d: %v: %v", seed, err, result)
			}
			for i := range members {
				members[i].Previous = result[i]
			}
			for i, again := range Sticky(members, subtopologies, standbys) {
				if !reflect.DeepEqual(again.Active, result[i].Active) {
					t.Fatalf("seed %d: tasks moved without a reason: %v became %v", seed, result[i], again)
				}
			}
		}
	}
}

func checkTasks(members []StreamsMember, result []Tasks, subtopologies []Subtopology, standbys int) error {
	active, processes, counts := map[Task]int{}, map[Task][]string{}, []int{}
	for i, tasks := range result {
		counts = append(counts, len(tasks.Active))
		for _, task := range tasks.Active {
			active[task]++
		}
		for _, task := range slices.Concat(tasks.Active, tasks.Standby) {
			if slices.Contains(processes[task], members[i].Process) {
				return fmt.Errorf("a process has %v twice", task)
			}
			processes[task] = append(processes[task], members[i].Process)
		}
	}
	for _, s := range subtopologies {
		for n := range s.Tasks {
			task, copies := Task{s.ID, n}, 1
			if s.Stateful {
				copies += standbys
			}
			if active[task] != 1 || len(processes[task]) != copies {
				return fmt.Errorf("%v is active %d times, and has %d copies", task, active[task], len(processes[task]))
			}
		}
	}
	if slices.Max(counts)-slices.Min(counts) > 1 {
		return fmt.Errorf("the members have %v active tasks", counts)
	}
	return nil
}
