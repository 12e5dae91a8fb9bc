package streams

import (
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// memberInfo is what an instance tells the group leader when it joins.
type memberInfo struct {
	Topology string           `json:"topology,omitempty"` // the id of its manifest.Topology
	Stores   int              `json:"stores,omitempty"`   // how many that has
	Inputs   int              `json:"inputs,omitempty"`   // how many input partitions the instance knows
	URL      string           `json:"url,omitempty"`      // see Config.QueryURL
	Standbys []taskID         `json:"standbys,omitempty"` // the tasks for which the instance has a standby
	Offsets  map[taskID]int64 `json:"offsets,omitempty"`  // see package statedir

	TakesWarmups bool             `json:"takes_warmups,omitempty"`
	Warmups      []taskID         `json:"warmups,omitempty"` // the open ones are also in Standbys, for a leader without warm-ups
	Lags         map[taskID]int64 `json:"lags,omitempty"`    // see session.lags

	unknownInputs []string // the leader adds these
}

// groupInfo is what the group leader tells an instance, in addition to its partitions.
type groupInfo struct {
	Active   []taskID            `json:"active,omitempty"`    // the tasks assigned to the instance, even if their owners have yet to let go
	Standbys []taskID            `json:"standbys,omitempty"`  // the standby tasks assigned to the instance
	Warmups  []taskID            `json:"warmups,omitempty"`   // the tasks that it gets when their copies have caught up
	HasHeirs bool                `json:"has_heirs,omitempty"` // other instances warm up some of its tasks
	Tasks    map[string][]taskID `json:"tasks,omitempty"`     // the tasks of each instance that has a URL
	Inputs   int                 `json:"inputs,omitempty"`    // the most input partitions that an instance with its topology knows

	// See app_group_versions.go.
	Topology      string   `json:"topology,omitempty"` // of the instance, when the assignment was made
	UnknownInputs []string `json:"unknown_inputs,omitempty"`
}

// parseMemberInfo decodes a member's user data. The result is empty if the member has sent none.
func parseMemberInfo(userData []byte) (m memberInfo) {
	_ = json.Unmarshal(userData, &m)
	return m
}

// assignmentPlan is an assignment of partitions with a groupInfo for each member.
type assignmentPlan struct {
	partitions *kgo.BalancePlan
	infos      map[string]groupInfo // by member ID
}

// IntoSyncAssignment implements kgo.IntoSyncAssignment.
func (p assignmentPlan) IntoSyncAssignment() []kmsg.SyncGroupRequestGroupAssignment {
	all := p.partitions.IntoSyncAssignment()
	for i := range all {
		a := kmsg.NewConsumerMemberAssignment()
		must(a.ReadFrom(all[i].MemberAssignment))
		var err error
		a.UserData, err = json.Marshal(p.infos[all[i].MemberID])
		must(err)
		all[i].MemberAssignment = a.AppendTo(nil)
	}
	return all
}

// infosOf returns the groupInfo for each member ID. known[i] is the memberInfo of members[i], and owners[id] is the
// index of the member that task id is assigned to. heirs[id] gets a warm-up.
func (t *taskBalancer) infosOf(
	members []kmsg.JoinGroupResponseMember, known []memberInfo, owners, heirs map[taskID]int,
) map[string]groupInfo {
	tasks, active := map[string][]taskID{}, make([][]taskID, len(members))
	for id, owner := range owners {
		active[owner] = append(active[owner], id)
		if url := known[owner].URL; url != "" {
			tasks[url] = append(tasks[url], id)
		}
	}
	warmups, hasHeirs := make([][]taskID, len(members)), make([]bool, len(members))
	for id, heir := range heirs {
		warmups[heir] = append(warmups[heir], id)
		hasHeirs[owners[id]] = true
	}
	inputs := map[string]int{}
	for _, m := range known {
		inputs[m.Topology] = max(inputs[m.Topology], m.Inputs)
	}
	infos := map[string]groupInfo{}
	for i, standbys := range assignStandbys(owners, heirs, known, t.standbys, t.hasState) {
		infos[members[i].MemberID] = groupInfo{Active: active[i], Standbys: standbys, Warmups: warmups[i], HasHeirs: hasHeirs[i], Tasks: tasks,
			Topology: known[i].Topology, UnknownInputs: known[i].unknownInputs, Inputs: inputs[known[i].Topology]}
	}
	return infos
}

// assignStandbys chooses the members that keep standby copies of each task's stores, and returns the standby tasks for
// each member. It prefers members that already have a copy, and then those with the fewest standby tasks so far.
func assignStandbys(owners, heirs map[taskID]int, members []memberInfo, copies int, hasState func(taskID) bool) [][]taskID {
	assigned := make([][]taskID, len(members))
	var tasks []taskID
	for id := range owners {
		if hasState(id) {
			tasks = append(tasks, id)
		}
	}
	slices.SortFunc(tasks, taskID.Compare)
	for _, id := range tasks {
		var others []int
		for m := range members {
			heir, isWarming := heirs[id]
			if m != owners[id] && (!isWarming || m != heir) {
				others = append(others, m)
			}
		}
		slices.SortStableFunc(others, func(x, y int) int {
			xCopies, yCopies := slices.Contains(members[x].Standbys, id), slices.Contains(members[y].Standbys, id)
			switch {
			case xCopies && !yCopies:
				return -1
			case yCopies && !xCopies:
				return 1
			}
			return len(assigned[x]) - len(assigned[y])
		})
		for _, m := range others[:min(copies, len(others))] {
			assigned[m] = append(assigned[m], id)
		}
	}
	return assigned
}

// hasState reports whether a task has stores that can be restored from changelogs.
func (in *instance) hasState(id taskID) bool {
	return slices.ContainsFunc(in.topology.subtopologies[id.Subtopology].nodes, func(n *node) bool {
		return slices.ContainsFunc(n.stores, func(name string) bool { return in.topology.stores[name].logged })
	})
}

// memberInfo returns what this instance tells the group leader.
func (s *session) memberInfo() memberInfo {
	m := memberInfo{Topology: s.deployer.Published.ID, Stores: len(s.topology.stores), URL: s.config.QueryURL, Offsets: s.stateDirs.Report()}
	m.TakesWarmups, m.Lags, m.Inputs = true, s.lags(), len(s.layout.Load().plan.Inputs)
	if g := s.group.Load(); g != nil {
		m.Warmups = s.standbys.warmupsIn(g)
	}
	for _, standby := range slices.Concat(s.standbys.metrics()) {
		m.Standbys = append(m.Standbys, taskID(standby.ID))
	}
	return m
}
