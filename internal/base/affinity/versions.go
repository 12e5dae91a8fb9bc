package affinity

import "slices"

// Version is the version of the application that a member runs.
type Version struct {
	Topology string // an id; empty if the member does not say
	Stores   int    // 0 if the member does not say
}

// KeepFromOutdated changes an assignment so that no member gains a task if another runs a version with more stores. These stores
// would miss the task's input. The balance suffers only until the deploy ends. versions has an entry for each member.
func KeepFromOutdated(tasks []Task, versions []Version) {
	if len(versions) == 0 {
		return
	}
	newest := slices.MaxFunc(versions, func(a, b Version) int { return a.Stores - b.Stores })
	isOutdated := func(member int) bool {
		v := versions[member]
		return v.Stores < newest.Stores && v.Topology != newest.Topology && v.Topology != ""
	}
	loads := make([]int, len(versions))
	var homeless []*Task
	for i := range tasks {
		t := &tasks[i]
		if isOutdated(t.Member) {
			t.Member = t.Owner
		}
		if t.Member == NoOwner {
			homeless = append(homeless, t)
		} else {
			loads[t.Member]++
		}
	}
	for _, t := range homeless {
		for member, load := range loads {
			if !isOutdated(member) && (t.Member == NoOwner || load < loads[t.Member]) {
				t.Member = member
			}
		}
		loads[t.Member]++
	}
}
