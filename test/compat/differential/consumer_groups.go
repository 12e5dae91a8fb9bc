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

// testConsumerGroups sends random sequences of requests to consumer groups (KIP-848) in both Gregor and Kafka, and
// reports the first difference in each sequence. Some members use the classic protocol.
//
// Kafka assigns partitions in hash map order, so chance decides which partitions a member gets, and sometimes which
// member has to wait for another to revoke a partition. The test therefore reports only differences in error codes and
// group epochs. If anything else differs, such as a member's partition count or the group state, the test ends the
// sequence without a report, because later responses would differ, too. This happens in about one in 20 sequences.
func (r *runner) testConsumerGroups() (found int, err error) {
	// 12 partitions can be divided evenly among up to four members.
	if err := r.createTopics(map[string]int32{"a": 12, "b": 12}); err != nil {
		return 0, err
	}
	return r.playSequences(r.playConsumerGroup), nil
}

// createTopics creates topics with the given partition counts in both systems.
func (r *runner) createTopics(partitions map[string]int32) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 7, 5000
	for name, n := range partitions {
		req.Topics = append(req.Topics,
			kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: n, ReplicationFactor: 1})
	}
	for _, s := range []*system{r.gregor, r.kafka} {
		if _, err := s.call(req); err != nil {
			return err
		}
		if !newState("", 0).refresh(s) {
			return fmt.Errorf("%s did not create the topics", s.name)
		}
	}
	time.Sleep(100 * time.Millisecond) // let the coordinators learn about the topics
	return nil
}

// playSequences calls play for one seed after another. It returns the number of sequences with a difference.
func (r *runner) playSequences(play func(*rand.Rand) (trace string)) (found int) {
	for ; time.Now().Before(r.deadline) && len(r.stop) == 0; *seed++ {
		if trace := play(rand.New(rand.NewPCG(*seed, 0))); trace != "" {
			found++
			fmt.Printf("\n=== seed %d\n%s", *seed, trace)
		}
	}
	fmt.Printf("\n%d requests, %d sequences with a difference, %d ended because the assignments differed\n",
		r.requests, found, r.unstable)
	return found
}

// step adds a request and its results to a trace. It reports whether the results differ, which ends the sequence. If
// they differ only after their first semicolon, it clears the trace, so that nothing is reported.
func (r *runner) step(trace *string, name, got, want string) (end bool) {
	r.requests++
	*trace += fmt.Sprintf("%-42s %s\n", name, want)
	if got == want {
		return false
	}
	*trace += fmt.Sprintf("  %-40s %s\n", "but Gregor:", got)
	if same, _, _ := strings.Cut(got, ";"); strings.HasPrefix(want, same+";") && !*all {
		r.unstable++
		*trace = ""
	}
	return true
}

// playConsumerGroup runs one random sequence of requests. It returns the requests up to the first difference, or "".
func (r *runner) playConsumerGroup(rng *rand.Rand) (trace string) {
	gregor, apache := newGroupClients(r.gregor), newGroupClients(r.kafka)
	classic, static := rng.IntN(8), rng.IntN(8) // a bit for each member except member 3
	for i := range 10 + rng.IntN(40) {
		member := rng.IntN(4)
		name, request := chooseGroupRequest(rng, classic>>member&1 == 1)
		if i == 0 || member == 3 { // this member uses the consumer protocol, and never leaves
			member = 3
			name, request = "heartbeat", func(c *groupClients, m *groupMember) string { return c.beat(m, 0, nil, true) }
		}
		got, want := request(gregor, gregor.member(member, static)), request(apache, apache.member(member, static))
		if r.step(&trace, fmt.Sprint(member, " ", name), got, want) {
			return trace
		}
	}
	if *verbose {
		fmt.Println(trace)
	}
	return ""
}

type groupRequest = func(*groupClients, *groupMember) string

func chooseGroupRequest(rng *rand.Rand, classic bool) (name string, request groupRequest) {
	topic, owned := []string{[]string{"a", "a", "a", "b"}[rng.IntN(4)]}, rng.IntN(4) > 0
	if classic {
		switch rng.IntN(10) {
		case 0, 1, 2, 3:
			return fmt.Sprintf("JoinGroup %v owned=%v", topic, owned), func(c *groupClients, m *groupMember) string { return c.join(m, topic, owned) }
		case 4, 5, 6:
			return "SyncGroup", (*groupClients).sync
		case 7, 8:
			return "Heartbeat", (*groupClients).heartbeat
		}
		return "LeaveGroup", (*groupClients).leave
	}
	switch rng.IntN(14) {
	case 0, 1:
		return fmt.Sprintf("join %v", topic), func(c *groupClients, m *groupMember) string { return c.beat(m, -m.epoch, topic, true) }
	case 2:
		return fmt.Sprintf("subscribe %v", topic), func(c *groupClients, m *groupMember) string { return c.beat(m, 0, topic, owned) }
	case 3:
		change := rng.Int32N(4) - 2
		return fmt.Sprintf("heartbeat epoch%+d", change), func(c *groupClients, m *groupMember) string { return c.beat(m, change, nil, owned) }
	case 4:
		return "leave", func(c *groupClients, m *groupMember) string { return c.beat(m, -1-m.epoch, nil, false) }
	case 5:
		return "leave temporarily", func(c *groupClients, m *groupMember) string { return c.beat(m, -2-m.epoch, nil, false) }
	}
	return fmt.Sprintf("heartbeat owned=%v", owned), func(c *groupClients, m *groupMember) string { return c.beat(m, 0, nil, owned) }
}

// groupClients contains the members of a group in one system.
type groupClients struct {
	*system
	group   string
	members [4]groupMember
}

type groupMember struct {
	id       string
	instance *string
	epoch    int32
	owned    map[[16]byte][]int32 // assigned partitions by topic id, if the member uses the consumer protocol
	topics   map[string][]int32   // assigned partitions by topic name, if the member uses the classic protocol
}

func newGroupClients(s *system) *groupClients {
	return &groupClients{system: s, group: fmt.Sprint("g-", *seed)}
}

// member returns member i. static is a bitmask of the members that have an instance id.
func (c *groupClients) member(i, static int) *groupMember {
	m := &c.members[i]
	if static>>i&1 == 1 {
		m.instance = kmsg.StringPtr(fmt.Sprint("i", i))
	}
	if m.id == "" {
		m.id = fmt.Sprint("m", i)
	}
	return m
}

// beat sends ConsumerGroupHeartbeat with the member's epoch plus change. The request contains the member's partitions
// if owned is set.
func (c *groupClients) beat(m *groupMember, change int32, topics []string, owned bool) string {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = 1, c.group, m.id, m.instance, m.epoch+change
	if req.SubscribedTopicNames = topics; req.MemberEpoch == 0 && topics == nil {
		req.SubscribedTopicNames, owned = []string{"a"}, true // the client joins
	}
	if owned {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for id, partitions := range m.owned {
			if req.MemberEpoch != 0 {
				req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: id, Partitions: partitions})
			}
		}
	}
	if req.MemberEpoch == 0 {
		req.RebalanceTimeoutMillis = 600_000
	}
	resp := retry(c.system, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) int16 { return resp.ErrorCode })
	if resp.ErrorCode != 0 {
		return c.result(resp.ErrorCode, -1, "")
	}
	m.epoch = max(resp.MemberEpoch, 0)
	if resp.Assignment == nil {
		return c.result(0, resp.MemberEpoch, "the same partitions")
	}
	m.owned = map[[16]byte][]int32{}
	n := 0
	for _, t := range resp.Assignment.Topics {
		m.owned[t.TopicID] = t.Partitions
		n += len(t.Partitions)
	}
	return c.result(0, resp.MemberEpoch, fmt.Sprint(n, " partitions"))
}

func (c *groupClients) join(m *groupMember, topics []string, owned bool) string {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version, req.Group, req.InstanceID, req.ProtocolType = 9, c.group, m.instance, "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 45_000, 600_000
	if len(m.id) > 2 { // the id was assigned by the coordinator
		req.MemberID = m.id
	}
	s := kmsg.NewConsumerMemberMetadata()
	s.Version, s.Topics = 1, topics
	for topic, partitions := range m.topics {
		if owned {
			s.OwnedPartitions = append(s.OwnedPartitions, kmsg.ConsumerMemberMetadataOwnedPartition{Topic: topic, Partitions: partitions})
		}
	}
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: s.AppendTo(nil)}}
	resp := retry(c.system, req, func(resp *kmsg.JoinGroupResponse) int16 { return resp.ErrorCode })
	if resp.ErrorCode == 0 || resp.ErrorCode == kafka.MemberIDRequired.Code() {
		m.id, m.epoch = resp.MemberID, resp.Generation
	}
	return c.result(resp.ErrorCode, resp.Generation, fmt.Sprint(resp.LeaderID, len(resp.Members)))
}

func (c *groupClients) sync(m *groupMember) string {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Version, req.Group, req.InstanceID, req.MemberID, req.Generation = 5, c.group, m.instance, m.id, m.epoch
	req.ProtocolType, req.Protocol = kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
	resp := retry(c.system, req, func(resp *kmsg.SyncGroupResponse) int16 { return resp.ErrorCode })
	if resp.ErrorCode != 0 {
		return c.result(resp.ErrorCode, -1, "")
	}
	var a kmsg.ConsumerMemberAssignment
	_ = a.ReadFrom(resp.MemberAssignment)
	m.topics = map[string][]int32{}
	n := 0
	for _, t := range a.Topics {
		m.topics[t.Topic] = t.Partitions
		n += len(t.Partitions)
	}
	return c.result(0, -1, fmt.Sprintf("version %d, %d partitions", a.Version, n))
}

func (c *groupClients) heartbeat(m *groupMember) string {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Version, req.Group, req.InstanceID, req.MemberID, req.Generation = 4, c.group, m.instance, m.id, m.epoch
	return c.result(retry(c.system, req, func(resp *kmsg.HeartbeatResponse) int16 { return resp.ErrorCode }).ErrorCode, -1, "")
}

func (c *groupClients) leave(m *groupMember) string {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Version, req.Group = 5, c.group
	req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: m.id, InstanceID: m.instance}}
	resp := retry(c.system, req, func(resp *kmsg.LeaveGroupResponse) int16 { return resp.ErrorCode })
	return c.result(resp.Members[0].ErrorCode, -1, "")
}

// result describes a response and the state of the group. The part before the first semicolon must be the same in both
// systems.
func (c *groupClients) result(code int16, epoch int32, detail string) string {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Version, req.Groups = 1, []string{c.group}
	g := retry(c.system, req, func(resp *kmsg.ConsumerGroupDescribeResponse) int16 { return resp.Groups[0].ErrorCode }).Groups[0]
	var members []string
	for _, m := range g.Members {
		for i := range c.members {
			if c.members[i].id == m.MemberID {
				members = append(members, fmt.Sprintf("%d:%d/%d", i, m.MemberEpoch, m.MemberType))
			}
		}
	}
	slices.Sort(members)
	return fmt.Sprintf("%v, group %d/%d; epoch %d %s; %s %s", kafka.ErrorCode(code), g.AssignmentEpoch, g.Epoch, epoch, detail, g.State, strings.Join(members, " "))
}
