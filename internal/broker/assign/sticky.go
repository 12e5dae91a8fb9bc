package assign

import (
	"cmp"
	"container/heap"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/affinity"
)

// Task is the unit of work in a streams group: a subtopology, applied to one partition of each of its input topics.
type Task struct {
	Subtopology string
	Partition   int32
}

// Compare orders tasks by subtopology, then by partition.
func (t Task) Compare(other Task) int {
	return cmp.Or(strings.Compare(t.Subtopology, other.Subtopology), cmp.Compare(t.Partition, other.Partition))
}

// Subtopology describes the tasks of one part of a topology.
type Subtopology struct {
	ID       string
	Tasks    int32
	Stateful bool // only stateful tasks get standbys
}

// Tasks is the assignment of one member of a streams group.
type Tasks struct{ Active, Standby, Warmup []Task }

// TaskOffset says how much of a task's state a member has on disk: the sum of the offsets in the task's changelogs.
type TaskOffset struct {
	Task
	Offset int64
}

// StreamsMember is a member of a streams group.
type StreamsMember struct {
	ID string
	// Process identifies the instance of the application. The members in one process share a state directory, so the
	// assignor never gives a process two copies of a task.
	Process  string
	Version  affinity.Version
	Previous Tasks // may include tasks that no longer exist
	Offsets  []TaskOffset
	// Lags is nil unless the member takes warm-ups. A copy with a lag of 0 is ready, and an active task with more is restoring.
	Lags map[Task]int64
}

// Sticky is the task assignor of streams groups (KIP-1071). It returns each member's tasks, sorted, in a slice that is
// parallel to members.
//
// Each task is active on one member. A stateful task also gets up to the given number of standbys, each in a different
// process. A task stays with a member that has its state, unless that member already has its fair share of tasks. The
// remaining tasks go to the least loaded member of the least loaded process. If members report state on disk, package
// affinity then exchanges tasks to save restores. It also decides which tasks stay with their owners for a warm-up.
func Sticky(members []StreamsMember, subtopologies []Subtopology, standbys int) []Tasks {
	result := make([]Tasks, len(members))
	if len(members) == 0 {
		return result
	}
	p := newTaskPlan(members, subtopologies, result)
	var stateful []*plannedTask
	for _, t := range p.tasks {
		if t.stateful {
			stateful = append(stateful, t)
		}
	}
	standbys = min(standbys, len(p.processes)-1)
	p.active = fairShare{tasks: len(p.tasks), members: len(members)}
	total := fairShare{tasks: len(p.tasks) + standbys*len(stateful), members: len(members)}
	p.total = total
	p.assignActive()
	if slices.ContainsFunc(members, func(m StreamsMember) bool { return len(m.Offsets)+len(m.Previous.Warmup) > 0 }) {
		p.followState(total)
	}
	p.avoidOutdated(total)
	p.assignWarmups()
	p.assignStandbys(stateful, standbys)
	for _, tasks := range result {
		slices.SortFunc(tasks.Active, Task.Compare)
		slices.SortFunc(tasks.Standby, Task.Compare)
	}
	return result
}

// taskPlan is a task assignment in progress.
type taskPlan struct {
	tasks         []*plannedTask // by subtopology, then by partition
	processes     workers
	members       []*worker // by order
	active, total fairShare
}

type plannedTask struct {
	Task
	stateful  bool
	owner     *worker   // the member on which the task was active
	copies    []*worker // the members that had a standby of the task
	heir      *worker   // the member that had a warm-up of the task
	isWarming bool      // one of placed gets a warm-up
	leftover  []holding // the members that report state on disk
	active    *worker   // the member that gets the active task
	placed    []*worker // the processes that get the task
}

type holding struct {
	member *worker
	offset int64
}

// worker is a process or a member.
type worker struct {
	order   int // breaks ties
	at      int // the index in the heap
	count   int // of active and standby tasks
	members workers
	process *worker        // nil for a process
	tasks   *Tasks         // nil for a process
	lags    map[Task]int64 // see StreamsMember
	version affinity.Version
}

// compare orders workers by load, which is the number of tasks per member. Processes with the same load are ordered by
// their least loaded members.
func (w *worker) compare(other *worker) int {
	c := cmp.Compare(w.count*max(len(other.members), 1), other.count*max(len(w.members), 1))
	if c == 0 && w.process == nil {
		c = cmp.Compare(w.members[0].count, other.members[0].count)
	}
	return cmp.Or(c, cmp.Compare(w.order, other.order))
}

// workers is a heap with the least loaded worker on top.
type workers []*worker

func (h workers) Len() int           { return len(h) }
func (h workers) Less(i, j int) bool { return h[i].compare(h[j]) < 0 }
func (h workers) Swap(i, j int)      { h[i], h[j], h[i].at, h[j].at = h[j], h[i], j, i }

func (h *workers) Push(w any) {
	w.(*worker).at = len(*h)
	*h = append(*h, w.(*worker))
}

func (h *workers) Pop() any {
	w := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return w
}

// fairShare computes the limit on how many tasks a member may keep: the remaining tasks divided by the remaining
// members, rounded up. When a member reaches the limit, that member and its tasks leave the calculation, which can
// lower the limit. As a result, if the tasks do not divide evenly, no more members than necessary get an extra task.
type fairShare struct{ tasks, members int }

func (s fairShare) limit() int {
	if s.members == 0 {
		return 0
	}
	return (s.tasks + s.members - 1) / s.members
}

// reached records that a member now has count tasks.
func (s *fairShare) reached(count int) {
	if count == s.limit() {
		s.tasks, s.members = s.tasks-count, s.members-1
	}
}

func newTaskPlan(members []StreamsMember, subtopologies []Subtopology, result []Tasks) *taskPlan {
	p, byID := new(taskPlan), map[Task]*plannedTask{}
	for _, s := range subtopologies {
		for n := range s.Tasks {
			t := &plannedTask{Task: Task{s.ID, n}, stateful: s.Stateful}
			p.tasks, byID[t.Task] = append(p.tasks, t), t
		}
	}
	slices.SortFunc(p.tasks, func(a, b *plannedTask) int { return a.Compare(b.Task) })
	order := make([]int, len(members))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(members[a].ID, members[b].ID) })
	processes := map[string]*worker{}
	for n, i := range order {
		m := &members[i]
		if processes[m.Process] == nil {
			processes[m.Process] = &worker{order: n}
			p.processes.Push(processes[m.Process]) // appending keeps the heap valid, because all loads are 0
		}
		w := &worker{order: n, process: processes[m.Process], tasks: &result[i], lags: m.Lags, version: m.Version}
		w.process.members.Push(w)
		p.members = append(p.members, w)
		w.remember(m, byID)
	}
	return p
}

// remember records which tasks a member has state for.
func (w *worker) remember(m *StreamsMember, tasks map[Task]*plannedTask) {
	for _, id := range m.Previous.Active {
		if t := tasks[id]; t != nil {
			t.owner = w
		}
	}
	for _, id := range m.Previous.Warmup {
		if t := tasks[id]; t != nil {
			t.heir = w
		}
	}
	for _, id := range m.Previous.Standby {
		if t := tasks[id]; t != nil && t.heir != w {
			t.copies = append(t.copies, w)
		}
	}
	for _, o := range m.Offsets {
		if t := tasks[o.Task]; t != nil {
			t.leftover = append(t.leftover, holding{w, o.Offset})
		}
	}
}

// byPartition returns tasks ordered by partition. This order interleaves the subtopologies, so a member that cannot
// keep all of its tasks still keeps tasks from each subtopology.
func byPartition(tasks []*plannedTask) []*plannedTask {
	tasks = slices.Clone(tasks)
	slices.SortStableFunc(tasks, func(a, b *plannedTask) int { return cmp.Compare(a.Partition, b.Partition) })
	return tasks
}

func (p *taskPlan) assignActive() {
	tasks := byPartition(p.tasks)
	for _, t := range tasks {
		if t.goesToHeir() && t.heir.count < p.active.limit() {
			p.place(t, t.heir)
		}
	}
	for _, t := range tasks {
		if len(t.placed) == 0 && t.owner != nil && t.owner.count < p.active.limit() {
			p.place(t, t.owner)
		}
	}
	for _, t := range tasks {
		if len(t.placed) > 0 {
			continue
		}
		if m := t.bestCopy(p.active.limit()); m != nil {
			p.place(t, m)
		}
	}
	for _, t := range p.tasks {
		if len(t.placed) == 0 {
			p.place(t, p.processes[0].members[0])
		}
	}
}

// followState places the active tasks again.
func (p *taskPlan) followState(total fairShare) {
	tasks := p.affinity()
	affinity.Improve(tasks, len(p.members))
	p.placeAgain(tasks, total)
}

// avoidOutdated keeps tasks from going back to a version that lacks stores.
func (p *taskPlan) avoidOutdated(total fairShare) {
	if !slices.ContainsFunc(p.members, func(m *worker) bool { return m.version != p.members[0].version }) {
		return
	}
	tasks, versions := p.affinity(), make([]affinity.Version, len(p.members))
	for i, m := range p.members {
		versions[i] = m.version
	}
	affinity.KeepFromOutdated(tasks, versions)
	p.placeAgain(tasks, total)
}

func (p *taskPlan) placeAgain(tasks []affinity.Task, total fairShare) {
	for _, m := range p.members {
		m.count, m.process.count, m.tasks.Active = 0, 0, nil
	}
	for _, process := range p.processes {
		heap.Init(&process.members)
	}
	heap.Init(&p.processes)
	p.total = total
	for i, t := range p.tasks {
		t.placed = nil
		p.place(t, p.members[tasks[i].Member])
	}
}

// assignWarmups gives the tasks that cannot move yet back to their owners. The loads stay as planned, so that standbys go where
// they can stay.
func (p *taskPlan) assignWarmups() {
	if !slices.ContainsFunc(p.members, func(m *worker) bool { return m.lags != nil }) {
		return
	}
	steps := affinity.Steps(p.affinity(), func(t affinity.Task) bool {
		heir, owner := p.members[t.Member], p.members[t.Owner]
		return heir.lags != nil && heir.process != owner.process
	})
	for _, m := range p.members {
		m.tasks.Active = nil
	}
	for i, t := range p.tasks {
		heir := t.active
		if steps[i] != affinity.Run {
			t.active, t.placed[0] = t.owner, t.owner.process
		}
		if steps[i] == affinity.WarmUp {
			t.isWarming = true
			t.placed = append(t.placed, heir.process)
			heir.tasks.Warmup = append(heir.tasks.Warmup, t.Task)
		}
		t.active.tasks.Active = append(t.active.tasks.Active, t.Task)
	}
}

func (t *plannedTask) goesToHeir() bool {
	if t.heir == nil {
		return false
	}
	described := t.affinity()
	return described.Heir() != affinity.NoOwner
}

func (p *taskPlan) affinity() []affinity.Task {
	tasks := make([]affinity.Task, len(p.tasks))
	for i, t := range p.tasks {
		tasks[i] = t.affinity()
		tasks[i].Member = t.active.order
	}
	return tasks
}

// copyOn describes a member's standby or warm-up.
func (t *plannedTask) copyOn(m *worker) affinity.Copy {
	lag, isKnown := m.lags[t.Task]
	return affinity.Copy{Member: m.order, Offset: affinity.Current, Warmup: m == t.heir, Ready: m.lags == nil || isKnown && lag == 0}
}

// affinity describes the task as it was before this assignment.
func (t *plannedTask) affinity() affinity.Task {
	described := affinity.Task{Owner: affinity.NoOwner, Stateful: t.stateful}
	if t.owner != nil {
		described.Owner, described.Restoring = t.owner.order, t.owner.lags[t.Task] > 0
	}
	if t.heir != nil {
		described.Copies = append(described.Copies, t.copyOn(t.heir))
	}
	for _, m := range t.copies {
		described.Copies = append(described.Copies, t.copyOn(m))
	}
	for _, h := range t.leftover {
		described.Copies = append(described.Copies, affinity.Copy{Member: h.member.order, Offset: h.offset})
	}
	return described
}

func (p *taskPlan) assignStandbys(tasks []*plannedTask, standbys int) {
	for _, t := range slices.Backward(byPartition(tasks)) {
		for p.lacksStandby(t, standbys) {
			m := t.owner
			if m == nil || !t.fits(m, p.total.limit()) {
				m = t.bestCopy(p.total.limit())
			}
			if m == nil {
				break
			}
			p.place(t, m)
		}
	}
	for _, t := range slices.Backward(tasks) {
		for p.lacksStandby(t, standbys) {
			for _, process := range t.placed {
				heap.Remove(&p.processes, process.at)
			}
			m := p.processes[0].members[0]
			for _, process := range t.placed {
				heap.Push(&p.processes, process)
			}
			p.place(t, m)
		}
	}
}

// lacksStandby counts a warm-up as a standby only if no other process is left.
func (p *taskPlan) lacksStandby(t *plannedTask, standbys int) bool {
	if t.isWarming {
		standbys = min(standbys+1, len(p.processes)-1)
	}
	return len(t.placed) <= standbys
}

// fits reports whether a member has fewer than limit tasks, and its process does not have t yet.
func (t *plannedTask) fits(m *worker, limit int) bool {
	return m.count < limit && !slices.Contains(t.placed, m.process)
}

// bestCopy returns the least loaded member that had a standby of t, or else the member with the most state on disk. It
// considers only members that fit, and returns nil if there is none.
func (t *plannedTask) bestCopy(limit int) (best *worker) {
	for _, m := range t.copies {
		if t.fits(m, limit) && (best == nil || cmp.Or(m.process.compare(best.process), m.compare(best)) < 0) {
			best = m
		}
	}
	if best != nil {
		return best
	}
	var furthest holding
	for _, h := range t.leftover {
		if t.fits(h.member, limit) && (furthest.member == nil || h.offset > furthest.offset) {
			furthest = h
		}
	}
	return furthest.member
}

// place gives a member a copy of t. The first copy is the active one.
func (p *taskPlan) place(t *plannedTask, m *worker) {
	m.count++
	m.process.count++
	if len(t.placed) == 0 {
		m.tasks.Active = append(m.tasks.Active, t.Task)
		t.active = m
		p.active.reached(m.count)
	} else {
		m.tasks.Standby = append(m.tasks.Standby, t.Task)
	}
	p.total.reached(m.count)
	t.placed = append(t.placed, m.process)
	heap.Fix(&m.process.members, m.at)
	heap.Fix(&p.processes, m.process.at)
}
