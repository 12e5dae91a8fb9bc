package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// playShareGroup plays one sequence of requests for a share group (KIP-932) with two members, which read one partition.
// If Gregor and Kafka respond differently, it returns a trace of the requests up to that point; otherwise it returns
// "". It does not compare group epochs, because Gregor assigns partitions to a new member earlier than Kafka does.
func (r *runner) playShareGroup(rng *rand.Rand) (trace string) {
	name := fmt.Sprint("s-", *seed)
	if err := r.createTopics(map[string]int32{name: 1}); err != nil {
		return err.Error()
	}
	gregor, apache := newShareClients(r.gregor, name), newShareClients(r.kafka, name)
	defer gregor.close()
	defer apache.close()
	for range 20 + rng.IntN(40) {
		member := rng.IntN(2)
		name, request := chooseShareRequest(rng)
		got, want := request(gregor, &gregor.members[member]), request(apache, &apache.members[member])
		if r.step(&trace, fmt.Sprint(member, " ", name), got+";", want+";") {
			return trace
		}
	}
	if *verbose {
		fmt.Println(trace)
	}
	return ""
}

type shareRequest = func(*shareClients, *shareMember) string

func chooseShareRequest(rng *rand.Rand) (name string, request shareRequest) {
	n, count, kind := rng.Int64N(12), 1+rng.Int32N(5), 1+int8(rng.IntN(3))
	if rng.IntN(10) == 0 {
		kind = []int8{0, 4, 5, -1}[rng.IntN(4)]
	}
	switch choice := rng.IntN(24); choice {
	case 0, 1, 2:
		return fmt.Sprint("produce ", count), func(c *shareClients, _ *shareMember) string { return c.produce(count) }
	case 3, 4, 5, 6, 7, 8, 9:
		mode := int8(rng.IntN(2))
		if mode == 0 { // in this mode, a system may exceed the count to complete what it regards as a batch
			count = 1000
		}
		return fmt.Sprintf("fetch %d in mode %d", count, mode), func(c *shareClients, m *shareMember) string {
			return c.fetch(m, count, mode)
		}
	case 10, 11, 12, 13:
		return fmt.Sprint("acknowledge as ", kind), func(c *shareClients, m *shareMember) string {
			if len(m.acquired) == 0 {
				return "nothing"
			}
			first := m.acquired[0]
			m.acquired = m.acquired[1:]
			return c.acknowledge(m, m.session, first.FirstOffset, min(first.LastOffset, first.FirstOffset+n), kind)
		}
	case 14:
		return fmt.Sprintf("acknowledge %d as %d", n, kind), func(c *shareClients, m *shareMember) string {
			return c.acknowledge(m, m.session, n, n, kind)
		}
	case 15:
		epoch := []int32{-1, -1, 0, 99}[n%4]
		return fmt.Sprint("session epoch ", epoch), func(c *shareClients, m *shareMember) string {
			return c.acknowledge(m, epoch, 0, -1, 0)
		}
	case 16, 17:
		epoch := []int32{-1, -1, 0, 99}[n%4]
		return fmt.Sprint("heartbeat ", epoch), func(c *shareClients, m *shareMember) string { return c.beat(m, epoch) }
	case 19:
		return fmt.Sprint("offsets of a new group at ", n), func(c *shareClients, _ *shareMember) string {
			return c.manageOffsets(n)
		}
	case 18:
		return "alter offsets", func(c *shareClients, _ *shareMember) string { return c.alterOffsets() }
	}
	return "describe", func(c *shareClients, _ *shareMember) string { return c.describe() }
}

// shareClients contains the members of a share group in one system. The group and its topic have the same name.
type shareClients struct {
	*system
	group   string
	topic   [16]byte
	members [2]shareMember
	// stored is set once an acknowledgement has succeeded. Until then, Kafka reports no lag.
	stored bool
}

type shareMember struct {
	id       string
	session  int32 // the epoch for the next request
	acquired []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord
}

// newShareClients returns a group whose members have joined, and whose topic has some records.
func newShareClients(s *system, name string) *shareClients {
	c := &shareClients{system: s, group: name,
		members: [2]shareMember{{id: "AAAAAAAAAAAAAAAAAAAAAg"}, {id: "AAAAAAAAAAAAAAAAAAAAAw"}}}
	c.topic = s.topicID(name)
	s.setGroupConfig(name, "share.auto.offset.reset", "earliest")
	// By default, Gregor backs off and keeps dead letters. These configs select Kafka's behaviour; Kafka rejects the first.
	s.setGroupConfig(name, "share.redelivery.delay.ms", "0")
	s.setGroupConfig(name, "errors.deadletterqueue.topic.name", "")
	holdsWithin(10*time.Second, 20*time.Millisecond, func() bool {
		c.beat(&c.members[0], 0)
		return strings.Contains(c.describe(), "assigned")
	})
	c.beat(&c.members[1], 0)
	c.produce(3)
	return c
}

// close ends the sessions and deletes the topic.
func (c *shareClients) close() {
	for i := range c.members {
		c.acknowledge(&c.members[i], -1, 0, -1, 0)
	}
	_, _ = c.call(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 5000, TopicNames: []string{c.group}})
}

func (c *shareClients) beat(m *shareMember, epoch int32) string {
	req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: c.group, MemberID: m.id, MemberEpoch: epoch,
		SubscribedTopicNames: []string{c.group}}
	resp := retry(c.system, req, func(resp *kmsg.ShareGroupHeartbeatResponse) int16 { return resp.ErrorCode })
	return fmt.Sprint(kafka.ErrorCode(resp.ErrorCode), " ", min(resp.MemberEpoch, 1), resp.HeartbeatIntervalMillis)
}

func (c *shareClients) produce(count int32) string {
	b := record.NewBuilder(record.DefaultBatchOptions())
	for range count {
		b.Add(time.Now().UnixMilli(), nil, []byte("v"))
	}
	req := &kmsg.ProduceRequest{Version: 12, Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: c.group, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.Build()}}}}}
	p := retry(c.system, req, func(*kmsg.ProduceResponse) int16 { return 0 }).Topics[0].Partitions[0]
	return fmt.Sprint(kafka.ErrorCode(p.ErrorCode), " at ", p.BaseOffset)
}

// advance updates a member's session after a response.
func (m *shareMember) advance(epoch int32, code int16) {
	switch kafka.ErrorCode(code) {
	case kafka.ShareSessionNotFound:
		m.session = 0
	case kafka.InvalidShareSessionEpoch:
	default:
		m.session = epoch + 1
	}
}

func (c *shareClients) fetch(m *shareMember, count int32, mode int8) string {
	req := kmsg.NewPtrShareFetchRequest()
	req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = 2, &c.group, &m.id, m.session
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 150, 1, 1<<20, count, 1000
	req.ShareAcquireMode = mode
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: c.topic,
		Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}
	resp := retry(c.system, req, func(*kmsg.ShareFetchResponse) int16 { return 0 })
	m.advance(m.session, resp.ErrorCode)
	text := fmt.Sprint(kafka.ErrorCode(resp.ErrorCode), " lock ", resp.AcquisitionLockTimeoutMillis)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				text += fmt.Sprint(" ", kafka.ErrorCode(p.ErrorCode))
			}
			for _, a := range p.AcquiredRecords { // the systems divide the records into different ranges
				for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
					text += fmt.Sprintf(" %d#%d", offset, a.DeliveryCount)
					if last := len(m.acquired) - 1; last >= 0 && m.acquired[last].LastOffset == offset-1 {
						m.acquired[last].LastOffset = offset
					} else {
						m.acquired = append(m.acquired, kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{
							FirstOffset: offset, LastOffset: offset})
					}
				}
			}
		}
	}
	return text
}

// acknowledge acknowledges a range of offsets, or nothing if the range is empty.
func (c *shareClients) acknowledge(m *shareMember, epoch int32, first, last int64, kind int8) string {
	const renew = 4
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch, req.IsRenewAck =
		2, &c.group, &m.id, epoch, kind == renew
	if first <= last {
		req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: c.topic,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
				AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{
					FirstOffset: first, LastOffset: last, AcknowledgeTypes: []int8{kind}}}}}}}
	}
	resp := retry(c.system, req, func(*kmsg.ShareAcknowledgeResponse) int16 { return 0 })
	m.advance(epoch, resp.ErrorCode)
	text := fmt.Sprintf("%d-%d: %v", first, last, kafka.ErrorCode(resp.ErrorCode))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			text += fmt.Sprint(" ", kafka.ErrorCode(p.ErrorCode))
			c.stored = c.stored || p.ErrorCode == 0 && kind != renew
		}
	}
	if epoch == -1 {
		time.Sleep(100 * time.Millisecond) // the systems release the records after they have responded
	}
	return text
}

// alterOffsets sends the requests that change offsets, but only while the group has members. Otherwise, the results
// would depend on when a partition leader notices the change.
func (c *shareClients) alterOffsets() string {
	if strings.HasPrefix(c.describe(), "Empty") {
		return c.otherGroupAPIs(c.group + "-unknown")
	}
	alter := &kmsg.AlterShareGroupOffsetsRequest{GroupID: c.group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: c.group, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}}}}
	remove := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: c.group,
		Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: c.group}}}
	return fmt.Sprint(retry(c.system, alter,
		func(r *kmsg.AlterShareGroupOffsetsResponse) int16 { return r.ErrorCode }).ErrorCode,
		retry(c.system, remove, func(r *kmsg.DeleteShareGroupOffsetsResponse) int16 { return r.ErrorCode }).ErrorCode,
		" ", c.otherGroupAPIs(c.group))
}

// manageOffsets creates a group without members by setting an offset for it. It then deletes the offset twice, and
// finally deletes the group.
func (c *shareClients) manageOffsets(start int64) (text string) {
	group, names := c.group+"-idle", newState("", 0)
	describe := &kmsg.DescribeShareGroupOffsetsRequest{
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	remove := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: group,
		Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: c.group}}}
	for _, req := range []kmsg.Request{
		&kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: c.group, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: start}}}}},
		describe, remove, describe, remove, &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{group}},
	} {
		resp, err := c.call(req)
		if err != nil {
			return err.Error()
		}
		text += fmt.Sprint(names.fields(resp))
	}
	return text
}

func (c *shareClients) describe() string {
	req := &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{c.group}}
	code := func(resp *kmsg.ShareGroupDescribeResponse) int16 { return resp.Groups[0].ErrorCode }
	g := retry(c.system, req, code).Groups[0]
	text := fmt.Sprint(g.GroupState, " ", g.Assignor, " ", len(g.Members))
	if slices.ContainsFunc(g.Members, func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
		return len(m.Assignment.TopicPartitions) > 0
	}) {
		text += " assigned"
	}
	offsets := &kmsg.DescribeShareGroupOffsetsRequest{Version: 1,
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: c.group}}}
	for _, t := range retry(c.system, offsets,
		func(*kmsg.DescribeShareGroupOffsetsResponse) int16 { return 0 }).Groups[0].Topics {
		for _, p := range t.Partitions {
			// Kafka stores a new start offset only with the next acknowledgement, so the test does not compare start
			// offsets.
			if text += fmt.Sprint(", ", kafka.ErrorCode(p.ErrorCode)); c.stored {
				text += fmt.Sprint(" lag ", p.Lag)
			}
		}
	}
	return text
}
