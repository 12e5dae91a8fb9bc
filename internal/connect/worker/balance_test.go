package worker

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// TestBalanceConverges changes the members and the tasks of a group at random. After each change, the group must
// converge within a few rounds, so that each task runs exactly once and all members have about the same number of
// tasks.
func TestBalanceConverges(t *testing.T) {
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 1))
		b := &balancer{delay: time.Minute}
		now := time.Unix(0, 0)
		held := map[string][]taskID{"first": nil}
		stopped := map[taskID]bool{}
		var tasks []taskID
		for step := range 12 {
			now = now.Add(time.Duration(random.IntN(30)) * time.Second)
			switch random.IntN(5) {
			case 0, 1:
				held[fmt.Sprint("member-", step)] = nil
			case 2:
				members := slices.Sorted(maps.Keys(held))
				member := members[random.IntN(len(members))]
				if len(members) > 1 {
					for _, task := range held[member] {
						stopped[task] = random.IntN(2) == 0
					}
					delete(held, member)
				}
			case 3:
				for i := range 1 + random.IntN(6) {
					tasks = append(tasks, taskID{fmt.Sprint("connector-", step), i})
				}
			case 4:
				tasks = slices.DeleteFunc(tasks, func(taskID) bool { return random.IntN(3) == 0 })
			}
			rounds := 0
			for again := true; again; rounds++ {
				if rounds > 5 {
					t.Fatalf("seed %d, step %d: not balanced after %d rounds: %v", seed, step, rounds, held)
				}
				again = balanceOnce(t, b, &now, tasks, held, stopped)
			}
			checkBalance(t, seed, tasks, held)
		}
	}
}

// balanceOnce runs one round of rebalancing, and reports whether another round must follow.
func balanceOnce(t *testing.T, b *balancer, now *time.Time, tasks []taskID, held map[string][]taskID, stopped map[taskID]bool) (again bool) {
	shares := b.assign(*now, tasks, held, func(task taskID) bool { return stopped[task] })
	running := map[taskID]bool{}
	for member := range held { // includes revoked tasks, which run until their member stops them
		for _, task := range held[member] {
			running[task] = true
		}
	}
	for member, s := range shares {
		for _, task := range s.Assigned {
			if running[task] {
				t.Fatalf("%v was assigned to %s while it was still running", task, member)
			}
			running[task] = true
		}
	}
	for member, s := range shares {
		held[member] = slices.DeleteFunc(append(held[member], s.Assigned...), func(task taskID) bool { return slices.Contains(s.Revoked, task) })
		for _, task := range s.Assigned {
			delete(stopped, task)
		}
		again = again || len(s.Revoked) > 0 || s.Delay > 0
		if s.Delay > 0 && !now.After(now.Add(s.Delay)) {
			*now = now.Add(s.Delay)
		}
	}
	return again
}

func checkBalance(t *testing.T, seed uint64, tasks []taskID, held map[string][]taskID) {
	t.Helper()
	count, least, most := 0, len(tasks), 0
	for _, list := range held {
		count += len(list)
		least, most = min(least, len(list)), max(most, len(list))
		for _, task := range list {
			if !slices.Contains(tasks, task) {
				t.Fatalf("seed %d: %v was deleted but is still running", seed, task)
			}
		}
	}
	if count != len(tasks) || most > least+1 {
		t.Fatalf("seed %d: %d tasks, but the members have %v", seed, len(tasks), held)
	}
}

func TestTasksOfMissingWorkerWait(t *testing.T) {
	b := &balancer{delay: time.Minute}
	tasks := []taskID{{"c", 0}, {"c", 1}}
	now := time.Unix(0, 0)
	crashed := func(taskID) bool { return false }
	b.assign(now, tasks, map[string][]taskID{"a": nil, "b": nil}, crashed)
	left := map[string][]taskID{"a": {{"c", 0}}}
	if s := b.assign(now, tasks, left, crashed)["a"]; len(s.Assigned) != 0 || s.Delay != time.Minute {
		t.Errorf("right after the crash: %+v", s)
	}
	if s := b.assign(now.Add(20*time.Second), tasks, left, crashed)["a"]; len(s.Assigned) != 0 || s.Delay != 40*time.Second {
		t.Errorf("20 seconds later: %+v", s)
	}
	if s := b.assign(now.Add(time.Minute), tasks, left, crashed)["a"]; len(s.Assigned) != 1 || s.Delay != 0 {
		t.Errorf("after the delay: %+v", s)
	}
}

func TestTopicSettings(t *testing.T) {
	got := topicSettings(connect.Config{"topic.creation.groups": "a", "topic.creation.a.include": "x.*", "topic.creation.a.partitions": "5",
		"topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "3"}, "xy")
	if got.partitions != 5 || got.replication != 3 {
		t.Errorf("%+v", got)
	}
}
