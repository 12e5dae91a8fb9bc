// Package balancer assigns tasks, standbys and warm-ups in a classic group, and owns what the members and their leader tell each
// other for that. It knows the topology only as a [Layout]. In a streams group, the coordinator does this work.
package balancer

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/affinity"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// TaskID identifies a task.
type TaskID = engine.TaskID

// Balancer assigns tasks to the members of the consumer group. All partitions of a task go to the same member. A
// member keeps its tasks as long as the assignment is balanced, and continues to process them during a rebalance
// (KIP-429).
type Balancer struct {
	Layout   func() Layout     // returns the current one
	Member   func() MemberInfo // describes this instance
	Assigned func(GroupInfo)   // receives this instance's assignment
	Standbys int               // see streams.Config.Standbys
	HasState func(TaskID) bool
}

// Layout says which task reads which partitions.
type Layout struct {
	Sources      []string
	Tasks        []TaskID
	TaskOf       func(engine.Partition) (TaskID, bool)
	PartitionsOf func(TaskID) []engine.Partition
}

// ProtocolName returns a name that differs from that of Java's assignor, so that the broker never admits Go and Java
// instances to the same group. They would not be able to read each other's assignments.
func (*Balancer) ProtocolName() string { return "gregor-streams" }

func (*Balancer) IsCooperative() bool { return true }

func (t *Balancer) JoinGroupMetadata(topics []string, owned map[string][]int32, generation int32) []byte {
	meta := kmsg.NewConsumerMemberMetadata()
	meta.Version = 3
	meta.Topics = topics
	meta.Generation = generation
	var names []string
	for topic := range owned {
		names = append(names, topic)
	}
	slices.Sort(names)
	for _, topic := range names {
		p := kmsg.NewConsumerMemberMetadataOwnedPartition()
		p.Topic, p.Partitions = topic, owned[topic]
		meta.OwnedPartitions = append(meta.OwnedPartitions, p)
	}
	info, err := json.Marshal(t.Member())
	mustSucceed(err)
	meta.UserData = info
	return meta.AppendTo(nil)
}

func (t *Balancer) ParseSyncAssignment(b []byte) (map[string][]int32, error) {
	a := kmsg.NewConsumerMemberAssignment()
	var info GroupInfo
	if a.ReadFrom(b) == nil && json.Unmarshal(a.UserData, &info) == nil {
		t.Assigned(info)
	}
	return kgo.ParseConsumerSyncAssignment(b)
}

func (t *Balancer) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	b, err := kgo.NewConsumerBalancer(t, members)
	if err != nil {
		return nil, nil, err
	}
	return b, b.MemberTopics(), nil
}

// Balance implements kgo.ConsumerBalancerBalance.
func (t *Balancer) Balance(b *kgo.ConsumerBalancer, _ map[string]int32) kgo.IntoSyncAssignment {
	layout := t.Layout()
	var members []kmsg.JoinGroupResponseMember
	var infos []MemberInfo
	owners := map[TaskID]int{}
	b.EachMember(func(m *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		for _, o := range meta.OwnedPartitions {
			for _, p := range o.Partitions {
				if id, ok := layout.TaskOf(engine.Partition{Topic: o.Topic, Number: p}); ok {
					owners[id] = len(members)
				}
			}
		}
		info := parseMemberInfo(meta.UserData)
		info.unknownInputs = t.unknownInputs(info, meta.Topics)
		members, infos = append(members, *m), append(infos, info)
	})
	plan := b.NewPlan()
	assigned, heirs := t.assign(layout.Tasks, owners, infos)
	for id, member := range assigned {
		for _, p := range layout.PartitionsOf(id) {
			plan.AddPartition(&members[member], p.Topic, p.Number)
		}
	}
	plan.AdjustCooperative(b)
	return assignmentPlan{plan, t.infosOf(members, infos, assigned, heirs)}
}

// assign returns the member that runs each task, and the member that gets a warm-up of it, if any.
func (t *Balancer) assign(ids []TaskID, owners map[TaskID]int, members []MemberInfo) (assigned, heirs map[TaskID]int) {
	ids = slices.SortedFunc(slices.Values(ids), TaskID.Compare)
	tasks := t.describe(ids, owners, members)
	preferred := withStandbys(owners, members)
	var inherited, others []TaskID
	for i, id := range ids {
		if heir := tasks[i].Heir(); heir != affinity.NoOwner {
			preferred[id] = heir
			inherited = append(inherited, id)
		} else {
			others = append(others, id)
		}
	}
	assigned = assignTasks(slices.Concat(inherited, others), preferred, len(members))
	for i, id := range ids {
		tasks[i].Member = assigned[id]
	}
	if slices.ContainsFunc(members, func(m MemberInfo) bool { return len(m.Offsets)+len(m.Warmups) > 0 }) {
		affinity.Improve(tasks, len(members))
	}
	versions := make([]affinity.Version, len(members))
	for i, m := range members {
		versions[i] = affinity.Version{Topology: m.Topology, Stores: m.Stores}
	}
	affinity.KeepFromOutdated(tasks, versions)
	heirs = map[TaskID]int{}
	for i, step := range affinity.Steps(tasks, func(task affinity.Task) bool { return members[task.Member].TakesWarmups }) {
		switch id, task := ids[i], tasks[i]; step {
		case affinity.Run:
			assigned[id] = task.Member
		case affinity.WarmUp:
			assigned[id], heirs[id] = task.Owner, task.Member
		case affinity.Wait:
			assigned[id] = task.Owner
		}
	}
	return assigned, heirs
}

// describe says where the tasks run, and where their state is.
func (t *Balancer) describe(ids []TaskID, owners map[TaskID]int, members []MemberInfo) []affinity.Task {
	copies := map[TaskID][]affinity.Copy{}
	for i, m := range members {
		for id, offset := range m.Offsets {
			copies[id] = append(copies[id], affinity.Copy{Member: i, Offset: offset})
		}
	}
	for i, m := range members {
		for _, id := range engine.Union(m.Standbys, m.Warmups) {
			lag, isKnown := m.Lags[id]
			copies[id] = append(copies[id], affinity.Copy{Member: i, Offset: affinity.Current,
				Warmup: slices.Contains(m.Warmups, id), Ready: !m.TakesWarmups || isKnown && lag == 0})
		}
	}
	tasks := make([]affinity.Task, len(ids))
	for i, id := range ids {
		tasks[i] = affinity.Task{Owner: affinity.NoOwner, Stateful: t.HasState(id), Copies: copies[id]}
		if owner, isOwned := owners[id]; isOwned {
			tasks[i].Owner, tasks[i].Restoring = owner, members[owner].Lags[id] > 0
		}
	}
	return tasks
}

// withStandbys returns a copy of owners in which each unowned task is attributed to a member that has a standby copy of
// the task, if there is such a member. That member can take over the task quickly.
func withStandbys(owners map[TaskID]int, members []MemberInfo) map[TaskID]int {
	all := maps.Clone(owners)
	for i, m := range members {
		for _, id := range m.Standbys {
			if _, ok := all[id]; !ok && !slices.Contains(m.Warmups, id) {
				all[id] = i
			}
		}
	}
	return all
}

// assignTasks returns, for each task, the index of the member it is assigned to. Members keep the tasks that they own,
// up to their fair share.
func assignTasks(tasks []TaskID, owners map[TaskID]int, members int) map[TaskID]int {
	of, load := map[TaskID]int{}, make([]int, members)
	least, extra := len(tasks)/members, len(tasks)%members
	var unassigned []TaskID
	for _, id := range tasks {
		owner, owned := owners[id]
		switch {
		case owned && load[owner] < least:
		case owned && load[owner] == least && extra > 0:
			extra--
		default:
			unassigned = append(unassigned, id)
			continue
		}
		of[id] = owner
		load[owner]++
	}
	for _, id := range unassigned {
		lightest := 0
		for m, n := range load {
			if n < load[lightest] {
				lightest = m
			}
		}
		of[id] = lightest
		load[lightest]++
	}
	return of
}
