package streamsapp

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/manifest"
)

// The names of the libraries' assignors in a classic group.
const (
	javaAssignor = "stream"
	goAssignor   = "gregor-streams"
)

// Instance is a process that runs an application.
type Instance struct {
	Client, Host    string
	Members         []string // in Java, one for each thread
	Tasks, Standbys []string // such as 0_3, sorted
	Warmups         []string // the tasks that move here once their state is copied
	TasksUnknown    bool
	Topology        string // the id of a manifest.Topology, if it tells one

	process   string
	isJoining bool // a classic group hides what its members have told it until a rebalance ends
}

// groupFacts is what a group's coordinator knows beyond the snapshot.
type groupFacts struct {
	isApplication bool
	language      string
	topology      *kmsg.StreamsGroupDescribeResponseGroupTopology
	instances     []Instance
	err           error

	settled bool // the group had no members, so these facts hold until it has some
}

func (f *groupFacts) addMember(id string, member Instance) {
	member.Host = strings.TrimPrefix(member.Host, "/")
	member.Client, _, _ = strings.Cut(member.Client, "-StreamThread-")
	i := slices.IndexFunc(f.instances, func(other Instance) bool { return member.process != "" && other.process == member.process })
	if i < 0 {
		member.Members = []string{id}
		f.instances = append(f.instances, member)
		return
	}
	in := &f.instances[i]
	in.Members, in.TasksUnknown = append(in.Members, id), in.TasksUnknown || member.TasksUnknown
	in.Tasks, in.Standbys = append(in.Tasks, member.Tasks...), append(in.Standbys, member.Standbys...)
	in.Warmups = append(in.Warmups, member.Warmups...)
}

func (f *groupFacts) sort() {
	byNumbers := func(a, b string) int {
		subA, partitionA, _ := strings.Cut(a, "_")
		subB, partitionB, _ := strings.Cut(b, "_")
		return cmp.Or(len(subA)-len(subB), cmp.Compare(subA, subB), len(partitionA)-len(partitionB), cmp.Compare(a, b))
	}
	for i := range f.instances {
		in := &f.instances[i]
		slices.Sort(in.Members)
		slices.SortFunc(in.Tasks, byNumbers)
		slices.SortFunc(in.Standbys, byNumbers)
		slices.SortFunc(in.Warmups, byNumbers)
		in.Tasks, in.Standbys = slices.Compact(in.Tasks), slices.Compact(in.Standbys)
	}
	slices.SortFunc(f.instances, func(a, b Instance) int {
		return cmp.Or(cmp.Compare(a.Client, b.Client), cmp.Compare(a.Members[0], b.Members[0]))
	})
}

// examineGroups returns the facts about each group that can be an application's. before has those of an earlier snapshot.
func examineGroups(ctx context.Context, client *kgo.Client, s *diagnose.Snapshot, before map[string]*groupFacts) map[string]*groupFacts {
	facts := map[string]*groupFacts{}
	var classic, stopped []string
	streams := map[int32][]string{} // by coordinator, which the Kafka client does not find for these
	for i := range s.Groups {
		g := &s.Groups[i]
		old := cmp.Or(before[g.Name], &groupFacts{})
		f := &groupFacts{isApplication: true, language: old.language, settled: len(g.Members) == 0, err: errNoAnswer}
		isClassic := g.Type == "classic" || g.Type == "offsets"
		switch {
		case f.settled && old.settled && old.err == nil && (old.topology != nil) == (g.Type == admin.StreamsType):
			f = old
		case g.Type == admin.StreamsType:
			f.topology, streams[g.Coordinator] = old.topology, append(streams[g.Coordinator], g.Name)
		case g.Assignor == javaAssignor:
			f.language, classic = Java, append(classic, g.Name)
		case g.Assignor == goAssignor:
			f.language, classic = Go, append(classic, g.Name)
		case isClassic && g.Assignor == "": // it has no members, or they have yet to agree on an assignor
			f.isApplication, stopped = old.isApplication, append(stopped, g.Name)
		default:
			continue
		}
		facts[g.Name] = f
	}
	var coordinators sync.WaitGroup
	defer coordinators.Wait()
	for node, all := range streams {
		coordinators.Go(func() {
			admin.EachBatch(all, func(names []string) { describeStreamsGroups(ctx, client.Broker(int(node)), names, facts) })
		})
	}
	admin.EachBatch(classic, func(names []string) { describeClassicGroups(ctx, client, names, facts) })
	admin.EachBatch(stopped, func(names []string) { examineCommits(ctx, client, names, facts) })
	return facts
}

// InstancesOf returns the instances of the application that has this group.
func InstancesOf(ctx context.Context, client *kgo.Client, g admin.Group) ([]Instance, error) {
	f := &groupFacts{err: errNoAnswer}
	names, facts := []string{g.Group}, map[string]*groupFacts{g.Group: f}
	switch {
	case len(g.Members) == 0:
		return nil, nil
	case g.Type == admin.StreamsType:
		describeStreamsGroups(ctx, client.Broker(int(g.Coordinator)), names, facts)
	case g.Assignor == javaAssignor:
		describeClassicGroups(ctx, client, names, facts)
	case g.Assignor == goAssignor, g.Assignor == "" && g.Type == "classic": // a rebalance hides the assignor
		f.language = Go
		describeClassicGroups(ctx, client, names, facts)
	default:
		return nil, errors.New(`its members are not a stream application: use "gregor group describe"`)
	}
	return f.instances, f.err
}

// answers returns the responses of the coordinators that have answered. The facts of other groups keep errNoAnswer.
func answers[R kmsg.Response](ctx context.Context, client *kgo.Client, request kmsg.Request) (responses []R) {
	for _, shard := range client.RequestSharded(ctx, request) {
		if response, ok := shard.Resp.(R); ok && shard.Err == nil {
			responses = append(responses, response)
		}
	}
	return responses
}

func describeStreamsGroups(ctx context.Context, coordinator *kgo.Broker, names []string, facts map[string]*groupFacts) {
	response, err := (&kmsg.StreamsGroupDescribeRequest{Groups: names}).RequestWith(ctx, coordinator)
	if err != nil {
		return
	}
	for _, d := range response.Groups {
		f := facts[d.Group]
		if f == nil {
			continue
		}
		if f.err = kerr.ErrorForCode(d.ErrorCode); f.err != nil {
			continue
		}
		f.topology = d.Topology
		for _, m := range d.Members {
			member := Instance{Client: m.ClientID, Host: m.ClientHost, process: m.ProcessID, Tasks: taskNames(m.Assignment.ActiveTasks),
				Standbys: taskNames(m.Assignment.StandbyTasks), Warmups: taskNames(m.Assignment.WarmupTasks)}
			f.language = Java
			for _, tag := range m.ClientTags {
				switch tag.Key {
				case kafka.SessionTimeoutTag:
					f.language = Go
				case manifest.TopologyTag:
					member.Topology = tag.Value
				}
			}
			f.addMember(m.MemberID, member)
		}
		f.sort()
	}
}

func taskNames(tasks []kmsg.TaskIDs) (names []string) {
	for _, ids := range tasks {
		for _, n := range ids.Partitions {
			names = append(names, fmt.Sprintf("%s_%d", ids.SubtopologyID, n))
		}
	}
	return names
}

func describeClassicGroups(ctx context.Context, client *kgo.Client, names []string, facts map[string]*groupFacts) {
	for _, response := range answers[*kmsg.DescribeGroupsResponse](ctx, client, &kmsg.DescribeGroupsRequest{Groups: names}) {
		for _, d := range response.Groups {
			f := facts[d.Group]
			if f == nil {
				continue
			}
			f.err = kerr.ErrorForCode(d.ErrorCode)
			for _, m := range d.Members {
				var joined kmsg.ConsumerMemberMetadata
				var assigned kmsg.ConsumerMemberAssignment
				_, _ = joined.ReadFrom(m.ProtocolMetadata), assigned.ReadFrom(m.MemberAssignment) // both are empty during a rebalance
				member := parseJavaMember(joined.UserData, assigned.UserData)
				if f.language == Go {
					member = parseGoMember(joined.UserData, assigned)
				}
				member.Client, member.Host = m.ClientID, m.ClientHost
				f.addMember(m.MemberID, member)
			}
			f.sort()
		}
	}
}

// parseGoMember reads memberInfo and groupInfo of package streams. The leader of an earlier release names no active tasks.
func parseGoMember(joined []byte, assigned kmsg.ConsumerMemberAssignment) Instance {
	var member struct{ Topology string }
	var assignment struct{ Active, Standbys, Warmups []string }
	_ = json.Unmarshal(joined, &member)
	err := json.Unmarshal(assigned.UserData, &assignment)
	return Instance{Topology: member.Topology, isJoining: len(joined) == 0, Tasks: assignment.Active, Standbys: assignment.Standbys,
		Warmups: assignment.Warmups, TasksUnknown: err != nil || len(assignment.Active) == 0 && len(assigned.Topics) > 0}
}

// examineCommits recognizes a stopped application by the stream time that both libraries commit with their offsets.
func examineCommits(ctx context.Context, client *kgo.Client, names []string, facts map[string]*groupFacts) {
	request := kmsg.NewPtrOffsetFetchRequest()
	for _, name := range names {
		one := kmsg.NewOffsetFetchRequestGroup()
		one.Group = name
		request.Groups = append(request.Groups, one)
	}
	for _, response := range answers[*kmsg.OffsetFetchResponse](ctx, client, request) {
		for _, g := range response.Groups {
			f := facts[g.Group]
			if f == nil {
				continue
			}
			f.err = kerr.ErrorForCode(g.ErrorCode)
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					f.isApplication = f.isApplication || p.Metadata != nil && HoldsStreamTime(*p.Metadata)
				}
			}
		}
	}
}
