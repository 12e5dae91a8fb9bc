package affinity

import "slices"

// A task that simply moves stops until its new member has restored the state, which can take an hour. So the task stays with
// its owner, and the new member, its heir, first gets a warm-up: a temporary standby. The heir says when that copy is ready, and
// asks for another assignment. It also says so if the copy does not catch up, so assignors need neither a clock nor a memory.
//
// An assignor always plans the balanced result, in which it treats heirs as owners, so that no warm-up is wasted. Steps then says
// how far each task can follow that plan now.

// MaxWarmups is the number of warm-ups that a member has at a time.
const MaxWarmups = 8

// Step says what happens to a task in this assignment.
type Step int8

// These are the steps of a task.
const (
	Run    Step = iota // it runs on Task.Member
	WarmUp             // it stays with Task.Owner, and Task.Member gets a warm-up
	Wait               // it stays with Task.Owner, because Task.Member has enough warm-ups
)

// Heir returns the member that should get the task because of its warm-up, or NoOwner. A task whose owner has gone is better off
// with a standby that is ready than with a warm-up that is not.
func (t *Task) Heir() int {
	i := slices.IndexFunc(t.Copies, func(c Copy) bool { return c.Warmup })
	if i < 0 {
		return NoOwner
	}
	hasBetterCopy := !t.Copies[i].Ready && slices.ContainsFunc(t.Copies, func(c Copy) bool { return c.Ready })
	if t.Owner == NoOwner && hasBetterCopy {
		return NoOwner
	}
	return t.Copies[i].Member
}

// wouldStop reports whether the planned move would stop a running task for a restore.
func (t *Task) wouldStop() bool {
	isRunning := t.Owner != NoOwner && !t.Restoring
	isReady := slices.ContainsFunc(t.Copies, func(c Copy) bool { return c.Member == t.Member && c.Ready })
	return t.Stateful && isRunning && t.Member != t.Owner && !isReady
}

// Steps returns the step of each task. canWarmUp reports whether the task's new member takes a warm-up. A member for which tasks
// wait always has a warm-up.
func Steps(tasks []Task, canWarmUp func(Task) bool) []Step {
	steps, warmups := make([]Step, len(tasks)), map[int]int{}
	for _, hasBegun := range []bool{true, false} {
		for i, t := range tasks {
			if (t.Heir() == t.Member) != hasBegun || !t.wouldStop() || !canWarmUp(t) {
				continue
			}
			steps[i] = Wait
			if warmups[t.Member] < MaxWarmups {
				steps[i] = WarmUp
				warmups[t.Member]++
			}
		}
	}
	return steps
}
