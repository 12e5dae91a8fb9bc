// Package affinity moves the tasks of a stream application to the members that have their state, and keeps the balance.
//
// A sticky assignor places one task after the other. After a restart, it therefore fills a member with tasks that others could
// have taken, and sends the rest where they must be restored. This package mends such an assignment as one grows a bipartite
// matching. A cold task moves to a member that has its state, which passes on one of its own tasks in the same way, until the
// chain comes back to the first member.
package affinity

import "slices"

const (
	// NoOwner is the owner of a task that does not run.
	NoOwner = -1
	// Current is the offset of a copy that is kept up to date.
	Current = -1
)

// Task is an assigned task. Members are numbered from 0.
type Task struct {
	Member    int
	Owner     int // where it runs now
	Stateful  bool
	Restoring bool // its owner is still far from running it
	Copies    []Copy
}

// Copy is state that a member has of a task.
type Copy struct {
	Member int
	Offset int64 // the sum of the offsets in its changelogs
	Warmup bool  // the member keeps it in order to take over the task
	Ready  bool  // the task need not wait for it any longer
}

// holders returns the members whose state has come at least 1/part as far as the best.
func (t *Task) holders(part int64) (members []int) {
	var best int64
	for _, c := range t.Copies {
		best = max(best, c.Offset)
	}
	ownerIsKnown := t.Owner == NoOwner
	for _, c := range t.Copies {
		ownerIsKnown = ownerIsKnown || c.Member == t.Owner
		if c.Offset < 0 || c.Offset >= best/part {
			members = append(members, c.Member)
		}
	}
	if t.Stateful && !ownerIsKnown { // it has the state in memory
		members = append(members, t.Owner)
	}
	return members
}

// maxSteps limits the time of a pass to some milliseconds. What it leaves undone costs only a restore.
const maxSteps = 1 << 22

// Improve changes the members of tasks. The sorted list of the members' loads stays the same.
func Improve(tasks []Task, members int) {
	// Running tasks move last. Otherwise, the second step of a cooperative rebalance could take away others than the first.
	for _, p := range []pass{{part: 1}, {part: 2}, {part: 2, movesRunning: true}} {
		p.run(tasks, members)
	}
}

// pass tries to find a holder for each cold task.
type pass struct {
	part         int64 // see holders
	movesRunning bool

	tasks    []Task
	holders  [][]int // by task
	heirs    []int   // by task
	assigned [][]int // the tasks of each member
	hasState []bool  // by member
	steps    int
}

func (p *pass) run(tasks []Task, members int) {
	p.tasks, p.assigned, p.hasState = tasks, make([][]int, members), make([]bool, members)
	for i, t := range tasks {
		p.holders = append(p.holders, t.holders(p.part))
		p.heirs = append(p.heirs, t.Heir())
		p.assigned[t.Member] = append(p.assigned[t.Member], i)
		for _, c := range t.Copies {
			p.hasState[c.Member] = true
		}
	}
	for _, heir := range p.heirs {
		if heir != NoOwner {
			p.hasState[heir] = false // it counts as new until its last warm-up
		}
	}
	for i := range tasks {
		if !p.isWarm(i) && p.canMove(i) && p.steps < maxSteps {
			p.warm(i)
		}
	}
}

func (p *pass) isWarm(task int) bool { return slices.Contains(p.holders[task], p.tasks[task].Member) }

func (p *pass) canMove(task int) bool {
	t := &p.tasks[task]
	return t.Member != p.heirs[task] && (p.movesRunning || t.Member != t.Owner)
}

// warm searches breadth first for a chain that gives a cold task to a holder.
func (p *pass) warm(cold int) {
	first := p.tasks[cold].Member
	gets := map[int]int{} // the task that each member on a chain would get
	spare := -1           // a task on a chain that loses nothing by going to the first member
	for offered := []int{cold}; len(offered) > 0; offered = offered[1:] {
		for _, m := range p.holders[offered[0]] {
			p.steps++
			if _, isReached := gets[m]; isReached {
				continue
			}
			gets[m] = offered[0]
			if m == first || len(p.assigned[m]) == len(p.assigned[first])-1 {
				p.move(m, first, gets)
				return
			}
			for _, next := range p.assigned[m] {
				p.steps += 1 + len(p.holders[next])
				if !p.canMove(next) {
					continue
				}
				offered = append(offered, next)
				// A new member takes its share of the stateful tasks, or adding one would not spread the work.
				if spare < 0 && !p.isWarm(next) && (p.tasks[next].Stateful || p.hasState[first]) {
					spare = next
				}
			}
		}
	}
	if spare >= 0 {
		gets[first] = spare
		p.move(first, first, gets)
	}
}

// move carries out a chain, from its last member back to the first.
func (p *pass) move(to, first int, gets map[int]int) {
	for {
		task := gets[to]
		from := p.tasks[task].Member
		p.steps += len(p.assigned[from])
		p.assigned[from] = slices.DeleteFunc(p.assigned[from], func(other int) bool { return other == task })
		p.assigned[to], p.tasks[task].Member = append(p.assigned[to], task), to
		if from == first {
			return
		}
		to = from
	}
}
