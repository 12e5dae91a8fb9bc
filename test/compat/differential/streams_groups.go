package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

type (
	streamsHeartbeat = kmsg.StreamsGroupHeartbeatRequest
	topology         = kmsg.StreamsGroupHeartbeatRequestTopology
	subtopology      = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartitioning   = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// testStreamsGroups sends random sequences of requests to streams groups (KIP-1071) with random topologies. Like
// testConsumerGroups, it does not report which tasks a member gets, because Kafka assigns them in hash map order.
func (r *runner) testStreamsGroups() (found int, err error) {
	if err := r.createTopics(map[string]int32{"a": 6, "b": 6, "c": 2}); err != nil {
		return 0, err
	}
	return r.playSequences(r.playStreamsGroup), nil
}

// playStreamsGroup plays one sequence. It returns a trace of the requests up to the first difference between the
// systems, or "" if there is no difference.
func (r *runner) playStreamsGroup(rng *rand.Rand) (trace string) {
	group := fmt.Sprint("g-", *seed)
	t, static, standbys := randomTopology(rng, group), rng.IntN(8), rng.IntN(3)
	gregor, apache := newStreamsClients(r.gregor, group, t), newStreamsClients(r.kafka, group, t)
	trace = fmt.Sprintf("%d standbys, %s\n", standbys, show(&streamsHeartbeat{Topology: t}))
	for _, c := range []*streamsClients{gregor, apache} {
		c.setGroupConfig(group, "streams.num.standby.replicas", fmt.Sprint(standbys))
	}
	defer gregor.deleteInternalTopics()
	defer apache.deleteInternalTopics()
	for i := range 10 + rng.IntN(40) {
		member := rng.IntN(3)
		name, request := chooseStreamsRequest(rng)
		if i == 0 {
			name, request = "join", func(c *streamsClients, m *streamsMember) string { return c.beat(m, nil) }
		}
		got, want := request(gregor, gregor.member(member, static)), request(apache, apache.member(member, static))
		if i > 0 && got != want && strings.Contains(want, "3] null") && strings.Contains(want, "NotReady") {
			r.unstable++ // Kafka's coordinator has not noticed the new internal topics yet
			return ""
		}
		if r.step(&trace, fmt.Sprint(member, " ", name), got, want) {
			return trace
		}
	}
	if *verbose {
		fmt.Println(trace)
	}
	return ""
}

// randomTopology returns a topology with up to two subtopologies. Some of these topologies are invalid for the existing
// topics, for example because a source topic is missing.
func randomTopology(rng *rand.Rand, group string) *topology {
	sources := [][]string{{"a"}, {"a"}, {"a"}, {"a", "b"}, {"a", "c"}, {"c", "a"}, {"a", "none"}}[rng.IntN(7)]
	first := subtopology{SubtopologyID: "0", SourceTopics: sources}
	if len(sources) > 1 && rng.IntN(3) == 0 {
		first.CopartitionGroups = []copartitioning{{SourceTopics: []int16{0, 1}}}
	}
	if rng.IntN(3) > 0 {
		first.StateChangelogTopics = []kmsg.TopicInfo{{Topic: group + "-changelog",
			Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}}
	}
	if rng.IntN(2) == 0 {
		return &topology{Epoch: 1, Subtopologies: []subtopology{first}}
	}
	second := subtopology{SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: group + "-repartition",
		NumPartitions: []int32{0, 0, 3, 6}[rng.IntN(4)], ReplicationFactor: int16(rng.IntN(2))}}}
	if rng.IntN(8) > 0 {
		first.RepartitionSinkTopics = []string{group + "-repartition"}
	}
	if rng.IntN(3) == 0 && len(sources) == 1 {
		second.SourceTopics = []string{[]string{"b", "c"}[rng.IntN(2)]}
		second.CopartitionGroups = []copartitioning{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}}
	}
	return &topology{Epoch: 1, Subtopologies: []subtopology{first, second}}
}

type streamsRequest = func(*streamsClients, *streamsMember) string

func chooseStreamsRequest(rng *rand.Rand) (name string, request streamsRequest) {
	beat := func(edit func(*streamsHeartbeat)) streamsRequest {
		return func(c *streamsClients, m *streamsMember) string { return c.beat(m, edit) }
	}
	change := rng.Int32N(4) - 2
	switch rng.IntN(30) {
	case 0:
		return "rejoin", func(c *streamsClients, m *streamsMember) string { m.epoch = 0; return c.beat(m, nil) }
	case 1:
		return fmt.Sprintf("join with topology epoch%+d", change), func(c *streamsClients, m *streamsMember) string {
			if strings.HasSuffix(c.describe(), "Empty") { // only Gregor lets an empty group change its topology
				return "skipped;"
			}
			m.epoch = 0
			return c.beat(m, func(req *streamsHeartbeat) { req.Topology.Epoch = max(req.Topology.Epoch+change, 0) })
		}
	case 2, 3:
		return fmt.Sprintf("heartbeat epoch%+d",
			change), beat(func(req *streamsHeartbeat) { req.MemberEpoch += change })
	case 4, 5:
		return fmt.Sprint("leave ", -1-change&1), beat(func(req *streamsHeartbeat) {
			req.MemberEpoch, req.Topology = -1-change&1, nil
		})
	case 6, 7:
		return "heartbeat without tasks", beat(func(req *streamsHeartbeat) {
			req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = nil, nil, nil
		})
	case 8:
		return "change tags", beat(func(req *streamsHeartbeat) {
			req.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "zone", Value: fmt.Sprint(change)}}
		})
	case 9:
		return "change timeout", beat(func(req *streamsHeartbeat) { req.RebalanceTimeoutMillis = 500_000 + change })
	case 10:
		return "unknown task", beat(func(req *streamsHeartbeat) {
			req.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: fmt.Sprint(change), Partitions: []int32{7}}}
		})
	case 11:
		return "shut down", beat(func(req *streamsHeartbeat) { req.ShutdownApplication = change == 0 })
	case 12, 13, 14:
		change = min(change, 0) // whether an older epoch is valid depends on the member's tasks
		return fmt.Sprintf("commit epoch%+d", -change), func(c *streamsClients, m *streamsMember) string {
			return c.commit(m, m.epoch-change)
		}
	case 15:
		return "other group APIs", func(c *streamsClients,
			_ *streamsMember) string {
			return c.otherGroupAPIs(c.group) + ";"
		}
	}
	return "heartbeat", beat(nil)
}

// streamsClients contains the members of a streams group in one system.
type streamsClients struct {
	*system
	group    string
	topology *topology
	members  [3]streamsMember
}

type streamsMember struct {
	id              string
	instance        *string
	epoch           int32
	active, standby []kmsg.TaskIDs
}

func newStreamsClients(s *system, group string, t *topology) *streamsClients {
	return &streamsClients{system: s, group: group, topology: t}
}

// member returns member i. static is a bitmask of the members that have an instance id.
func (c *streamsClients) member(i, static int) *streamsMember {
	m := &c.members[i]
	if m.id = fmt.Sprint("m", i); static>>i&1 == 1 {
		m.instance = kmsg.StringPtr(fmt.Sprint("i", i))
	}
	return m
}

// beat sends a correct heartbeat, which joins the group if necessary. edit can change the request.
func (c *streamsClients) beat(m *streamsMember, edit func(*streamsHeartbeat)) string {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = 1, c.group, m.id, m.instance, m.epoch
	if m.epoch == 0 {
		m.active, m.standby = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		req.Topology = &topology{Epoch: c.topology.Epoch, Subtopologies: c.topology.Subtopologies}
		req.RebalanceTimeoutMillis, req.ProcessID = 600_000, &m.id
	}
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = m.active, m.standby, []kmsg.TaskIDs{}
	if edit != nil {
		edit(req)
	}
	resp := retry(c.system, req, func(resp *kmsg.StreamsGroupHeartbeatResponse) int16 { return resp.ErrorCode })
	var statuses []int8
	for _, s := range resp.Status {
		if statuses = append(statuses, s.StatusCode); strings.HasPrefix(s.StatusDetail, "Internal topics are missing") {
			c.awaitInternalTopics()
		}
	}
	if resp.ErrorCode == 0 {
		if m.epoch = max(resp.MemberEpoch, 0); resp.ActiveTasks != nil {
			m.active, m.standby = resp.ActiveTasks, resp.StandbyTasks
		}
	}
	slices.Sort(statuses)
	return fmt.Sprintf("%v %v null=%v %d/%d/%d/%d, %s, epoch %d with %d+%d tasks", kafka.ErrorCode(resp.ErrorCode),
		statuses,
		resp.Status == nil, resp.HeartbeatIntervalMillis, resp.TaskOffsetIntervalMillis, resp.AcceptableRecoveryLag,
		resp.AcceptableRecoveryLagLegacy, c.describe(), resp.MemberEpoch, countTasks(m.active), countTasks(m.standby))
}

func countTasks(tasks []kmsg.TaskIDs) (n int) {
	for _, ids := range tasks {
		n += len(ids.Partitions)
	}
	return n
}

func (c *streamsClients) internalTopics() (names []string) {
	for _, s := range c.topology.Subtopologies {
		for _, t := range slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics) {
			names = append(names, t.Topic)
		}
	}
	return names
}

// awaitInternalTopics waits until the coordinator has created the internal topics.
func (c *streamsClients) awaitInternalTopics() {
	req := &kmsg.MetadataRequest{Version: 12}
	for _, name := range c.internalTopics() {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	retry(c.system, req, func(resp *kmsg.MetadataResponse) int16 {
		if slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode != 0 }) {
			return kafka.CoordinatorLoadInProgress.Code()
		}
		return 0
	})
	newState("", 0).refresh(c.system)
	time.Sleep(150 * time.Millisecond)
}

func (c *streamsClients) deleteInternalTopics() {
	_, _ = c.call(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 5000, TopicNames: c.internalTopics()})
}

// describe describes the group. The part before the semicolon must be the same in both systems.
func (c *streamsClients) describe() string {
	req := &kmsg.StreamsGroupDescribeRequest{Version: 1, Groups: []string{c.group}, IncludeTopologyDescription: true}
	code := func(resp *kmsg.StreamsGroupDescribeResponse) int16 { return resp.Groups[0].ErrorCode }
	g := retry(c.system, req, code).Groups[0]
	text := fmt.Sprintf("group %d/%d description %d", g.AssignmentEpoch, g.Epoch, g.TopologyDescriptionStatus)
	// Kafka shows the partition counts as of the last heartbeat. If that heartbeat created the group, it shows no
	// counts.
	if g.Topology != nil && len(g.Members) > 0 && g.Epoch > 2 && g.State != "NotReady" {
		for _, s := range g.Topology.Subtopologies {
			for _, t := range slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics) {
				text += fmt.Sprintf(" %d*%d%v", t.NumPartitions, t.ReplicationFactor, len(t.Configs))
			}
		}
	}
	var members []string
	for _, m := range g.Members {
		members = append(members, fmt.Sprintf("%s:%d/%d", m.MemberID, m.TopologyEpoch, len(m.ClientTags)))
	}
	slices.Sort(members)
	return fmt.Sprintf("%s %v; %s", text, members, g.State)
}

func (c *streamsClients) commit(m *streamsMember, epoch int32) string {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.MemberID, req.Generation = 9, c.group, m.id, epoch
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "a", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}
	code := func(resp *kmsg.OffsetCommitResponse) int16 { return resp.Topics[0].Partitions[0].ErrorCode }
	fetch := &kmsg.OffsetFetchRequest{Version: 9,
		Groups: []kmsg.OffsetFetchRequestGroup{{Group: c.group, MemberID: &m.id, MemberEpoch: epoch}}}
	fetchCode := func(resp *kmsg.OffsetFetchResponse) int16 { return resp.Groups[0].ErrorCode }
	return fmt.Sprintf("%v, fetch %v;", kafka.ErrorCode(code(retry(c.system, req, code))),
		kafka.ErrorCode(fetchCode(retry(c.system, fetch, fetchCode))))
}

// otherGroupAPIs returns the error codes of group APIs that either apply to every type of group or are meant for a
// different type than this group's. The last request deletes the group if it is empty.
func (s *system) otherGroupAPIs(group string) string {
	groups := []string{group}
	var codes []string
	for _, req := range []kmsg.Request{
		&kmsg.DescribeGroupsRequest{Version: 6, Groups: groups},
		&kmsg.ConsumerGroupDescribeRequest{Groups: groups},
		&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: groups},
		&kmsg.StreamsGroupDescribeRequest{Groups: groups},
		&kmsg.HeartbeatRequest{Version: 4, Group: group, MemberID: "x"},
		&kmsg.SyncGroupRequest{Version: 3, Group: group, MemberID: "x"},
		&kmsg.LeaveGroupRequest{Version: 2, Group: group, MemberID: "x"},
		&kmsg.ConsumerGroupHeartbeatRequest{Group: group, MemberID: "x", MemberEpoch: 3},
		&kmsg.DeleteGroupsRequest{Version: 2, Groups: groups},
	} {
		resp, err := s.call(req)
		if err != nil {
			return err.Error()
		}
		for path, value := range newState("", 0).fields(resp) {
			if strings.HasSuffix(path, "ErrorCode") {
				codes = append(codes, kmsg.NameForKey(req.Key())+"="+value)
			}
		}
	}
	return strings.Join(codes, " ")
}

// setGroupConfig sets a config of a group, and waits until the change takes effect.
func (s *system) setGroupConfig(group, key, value string) {
	_, _ = s.call(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}})
	s.awaitConfigs()
}
