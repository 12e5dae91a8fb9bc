package balancer

import (
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// MemberInfo is what an instance tells the group leader when it joins.
type MemberInfo struct {
	Topology string           `json:"topology,omitempty"` // the id of its manifest.Topology
	Stores   int              `json:"stores,omitempty"`   // how many that has
	Inputs   int              `json:"inputs,omitempty"`   // how many input partitions the instance knows
	URL      string           `json:"url,omitempty"`      // see Config.QueryURL
	Standbys []TaskID         `json:"standbys,omitempty"` // the tasks for which the instance has a standby
	Offsets  map[TaskID]int64 `json:"offsets,omitempty"`  // see package statedir

	TakesWarmups bool             `json:"takes_warmups,omitempty"`
	Warmups      []TaskID         `json:"warmups,omitempty"` // the open ones are also in Standbys, for a leader without warm-ups
	Lags         map[TaskID]int64 `json:"lags,omitempty"`    // of its copies, and of the tasks that have most of their restore ahead

	unknownInputs []string // the leader adds these
}

// GroupInfo is what the group leader tells an instance, in addition to its partitions.
type GroupInfo struct {
	Active   []TaskID            `json:"active,omitempty"`    // the tasks assigned to the instance, even if their owners have yet to let go
	Standbys []TaskID            `json:"standbys,omitempty"`  // the standby tasks assigned to the instance
	Warmups  []TaskID            `json:"warmups,omitempty"`   // the tasks that it gets when their copies have caught up
	HasHeirs bool                `json:"has_heirs,omitempty"` // other instances warm up some of its tasks
	Tasks    map[string][]TaskID `json:"tasks,omitempty"`     // the tasks of each instance that has a URL
	Inputs   int                 `json:"inputs,omitempty"`    // the most input partitions that an instance with its topology knows

	// See versions.go.
	Topology      string   `json:"topology,omitempty"` // of the instance, when the assignment was made
	UnknownInputs []string `json:"unknown_inputs,omitempty"`
}

// parseMemberInfo decodes a member's user data. The result is empty if the member has sent none.
func parseMemberInfo(userData []byte) (m MemberInfo) {
	_ = json.Unmarshal(userData, &m)
	return m
}

// assignmentPlan is an assignment of partitions with a GroupInfo for each member.
type assignmentPlan struct {
	partitions *kgo.BalancePlan
	infos      map[string]GroupInfo // by member ID
}

// IntoSyncAssignment implements kgo.IntoSyncAssignment.
func (p assignmentPlan) IntoSyncAssignment() []kmsg.SyncGroupRequestGroupAssignment {
	all := p.partitions.IntoSyncAssignment()
	for i := range all {
		a := kmsg.NewConsumerMemberAssignment()
		mustSucceed(a.ReadFrom(all[i].MemberAssignment))
		var err error
		a.UserData, err = json.Marshal(p.infos[all[i].MemberID])
		mustSucceed(err)
		all[i].MemberAssignment = a.AppendTo(nil)
	}
	return all
}

// infosOf returns the GroupInfo for each member ID. known[i] is the MemberInfo of members[i], and owners[id] is the
// index of the member that task id is assigned to. heirs[id] gets a warm-up.
func (t *Balancer) infosOf(
	members []kmsg.JoinGroupResponseMember, known []MemberInfo, owners, heirs map[TaskID]int,
) map[string]GroupInfo {
	tasks, active := map[string][]TaskID{}, make([][]TaskID, len(members))
	for id, owner := range owners {
		active[owner] = append(active[owner], id)
		if url := known[owner].URL; url != "" {
			tasks[url] = append(tasks[url], id)
		}
	}
	warmups, hasHeirs := make([][]TaskID, len(members)), make([]bool, len(members))
	for id, heir := range heirs {
		warmups[heir] = append(warmups[heir], id)
		hasHeirs[owners[id]] = true
	}
	inputs := map[string]int{}
	for _, m := range known {
		inputs[m.Topology] = max(inputs[m.Topology], m.Inputs)
	}
	infos := map[string]GroupInfo{}
	for i, standbys := range assignStandbys(owners, heirs, known, t.Standbys, t.HasState) {
		infos[members[i].MemberID] = GroupInfo{Active: active[i], Standbys: standbys, Warmups: warmups[i], HasHeirs: hasHeirs[i], Tasks: tasks,
			Topology: known[i].Topology, UnknownInputs: known[i].unknownInputs, Inputs: inputs[known[i].Topology]}
	}
	return infos
}

// assignStandbys chooses the members that keep standby copies of each task's stores, and returns the standby tasks for
// each member. It prefers members that already have a copy, and then those with the fewest standby tasks so far.
func assignStandbys(owners, heirs map[TaskID]int, members []MemberInfo, copies int, hasState func(TaskID) bool) [][]TaskID {
	assigned := make([][]TaskID, len(members))
	var tasks []TaskID
	for id := range owners {
		if hasState(id) {
			tasks = append(tasks, id)
		}
	}
	slices.SortFunc(tasks, TaskID.Compare)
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

// mustSucceed checks the encoding of values that this package has made.
func mustSucceed(err error) {
	if err != nil {
		panic(err)
	}
}
