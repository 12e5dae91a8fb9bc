package group

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// join A: client A sends JoinGroup with its member id, if it has one. Options: v, group, instance, type, protocols,
// meta, topics (sends a consumer's subscription instead of meta), owned (partitions in the subscription, such as
// t/0,t/1), session, rebalance, client, id (a member id, or "none").
func (s *scenario) join(c command) {
	client := c.word(0)
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version = int16(c.number("v", 9))
	req.Group = c.text("group", "g")
	req.MemberID = s.idOf(c.text("id", client))
	req.InstanceID = c.optional("instance")
	req.ProtocolType = c.text("type", "consumer")
	req.SessionTimeoutMillis = int32(c.number("session", 10_000))
	req.RebalanceTimeoutMillis = int32(c.number("rebalance", 60_000))
	for _, name := range c.list("protocols", "range") {
		p := kmsg.NewJoinGroupRequestProtocol()
		p.Name, p.Metadata = name, []byte(c.text("meta", ""))
		if topics := c.list("topics", ""); topics != nil {
			subscription := kmsg.NewConsumerMemberMetadata()
			subscription.Topics = topics
			if _, ok := c.options["owned"]; ok {
				subscription.Version = 1
			}
			partitionsOf(c.list("owned", ""), func(topic string, number int32, _ int64) {
				subscription.OwnedPartitions = append(subscription.OwnedPartitions,
					kmsg.ConsumerMemberMetadataOwnedPartition{Topic: topic, Partitions: []int32{number}})
			})
			p.Metadata = subscription.AppendTo(nil)
		}
		req.Protocols = append(req.Protocols, p)
	}
	from := member.Client{ID: c.text("client", client), Host: "/1.2.3.4"}
	s.service.JoinGroup(from, req, func(resp *kmsg.JoinGroupResponse) {
		s.name(client, resp.MemberID)
		if resp.ErrorCode == 0 || resp.ErrorCode == kafka.MemberIDRequired.Code() {
			s.remember(client, resp.MemberID, resp.Generation)
		}
		text := fmt.Sprintf("%s joined: %s", client, code(resp.ErrorCode))
		if resp.MemberID != "" {
			text += " as " + resp.MemberID
		}
		if resp.ErrorCode == 0 {
			text += fmt.Sprintf(" generation %d %s %s leader %s", resp.Generation, show(resp.ProtocolType), show(resp.Protocol), resp.LeaderID)
		}
		if resp.SkipAssignment {
			text += " skip-assignment"
		}
		for _, m := range resp.Members {
			text += fmt.Sprintf(" [%s %s %q]", m.MemberID, show(m.InstanceID), m.ProtocolMetadata)
		}
		s.print("%s", text)
	})
}

// sync A: client A sends SyncGroup. assign=A:x,B:y supplies the assignment. With partitions=A:t/0,A:t/1, the
// assignments in the request and in the response use Kafka's consumer format. Options: v, group, gen, id, instance,
// type, protocol.
func (s *scenario) sync(c command) {
	client := c.word(0)
	req := kmsg.NewPtrSyncGroupRequest()
	req.Version = int16(c.number("v", 5))
	req.Group = c.text("group", "g")
	req.Generation = int32(c.number("gen", int(s.gens[client])))
	req.MemberID = s.idOf(c.text("id", client))
	req.InstanceID = c.optional("instance")
	req.ProtocolType, req.Protocol = kmsg.StringPtr(c.text("type", "consumer")), kmsg.StringPtr(c.text("protocol", "range"))
	if c.text("protocol", "") == "null" {
		req.Protocol = nil
	}
	for _, given := range c.list("assign", "") {
		member, what, _ := strings.Cut(given, ":")
		a := kmsg.NewSyncGroupRequestGroupAssignment()
		a.MemberID, a.MemberAssignment = s.idOf(member), []byte(what)
		req.GroupAssignment = append(req.GroupAssignment, a)
	}
	if _, ok := c.options["partitions"]; ok {
		s.syncPartitions(client, req, c.list("partitions", ""))
		return
	}
	s.service.SyncGroup(req, func(resp *kmsg.SyncGroupResponse) {
		text := fmt.Sprintf("%s synced: %s", client, code(resp.ErrorCode))
		if resp.ErrorCode == 0 {
			text += fmt.Sprintf(" %s %s %q", show(resp.ProtocolType), show(resp.Protocol), resp.MemberAssignment)
		}
		s.print("%s", text)
	})
}

// heartbeat A: client A sends Heartbeat. Options: v, group, gen, id, instance.
func (s *scenario) heartbeat(c command) {
	client := c.word(0)
	req := kmsg.NewPtrHeartbeatRequest()
	req.Version = int16(c.number("v", 4))
	req.Group = c.text("group", "g")
	req.Generation = int32(c.number("gen", int(s.gens[client])))
	req.MemberID = s.idOf(c.text("id", client))
	req.InstanceID = c.optional("instance")
	s.service.Heartbeat(req, func(resp *kmsg.HeartbeatResponse) {
		s.print("%s: %s", client, code(resp.ErrorCode))
	})
}

// keep-alive A 3h: client A sends a heartbeat every ten minutes for three hours.
func (s *scenario) keepAlive(c command) {
	d, err := time.ParseDuration(c.word(1))
	if err != nil {
		s.t.Fatal(err)
	}
	for end := s.world.Now().Add(d); s.world.Now().Before(end); {
		before := len(s.output)
		s.heartbeat(c)
		s.world.Run(10 * time.Minute)
		if line := s.output[before:]; len(line) == 1 && strings.HasSuffix(line[0], ": NONE") {
			s.output = s.output[:before]
		}
	}
}

// leave A B: sends one LeaveGroup request for both clients. Options: v, group, instance (sent with each member id),
// instances=i,j (removes members by instance id alone).
func (s *scenario) leave(c command) {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Version = int16(c.number("v", 5))
	req.Group = c.text("group", "g")
	for _, client := range c.words {
		m := kmsg.NewLeaveGroupRequestMember()
		m.MemberID, m.InstanceID = s.idOf(client), c.optional("instance")
		req.Members = append(req.Members, m)
		if req.Version < 3 {
			req.MemberID, req.Members = m.MemberID, nil
		}
	}
	for _, instance := range c.list("instances", "") {
		m := kmsg.NewLeaveGroupRequestMember()
		m.InstanceID = &instance
		req.Members = append(req.Members, m)
	}
	s.service.LeaveGroup(req, func(resp *kmsg.LeaveGroupResponse) {
		text := "left: " + code(resp.ErrorCode)
		for _, m := range resp.Members {
			text += fmt.Sprintf(" [%s %s %s]", m.MemberID, show(m.InstanceID), code(m.ErrorCode))
		}
		s.print("%s", text)
	})
}

// partitionsOf parses arguments of the form topic/partition or topic/partition:offset, such as t/0:42. It skips all
// other arguments.
func partitionsOf(words []string, visit func(topic string, partition int32, offset int64)) {
	for _, word := range words {
		topic, rest, ok := strings.Cut(word, "/")
		if !ok {
			continue
		}
		number, at, _ := strings.Cut(rest, ":")
		p, _ := strconv.Atoi(number)
		o, _ := strconv.ParseInt(at, 10, 64)
		visit(topic, int32(p), o)
	}
}

// commit A t/0:42: client A commits offset 42. "commit - t/0:42" commits without being a member. Options: v,
// group, gen, id, instance, meta, long (sends metadata of this length instead), retention.
func (s *scenario) commit(c command) {
	client := c.word(0)
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version = int16(c.number("v", 9))
	req.Group = c.text("group", "g")
	req.Generation = int32(c.number("gen", int(s.gens[client])))
	if client == "-" {
		req.Generation = int32(c.number("gen", -1))
	}
	req.MemberID = s.idOf(c.text("id", client))
	req.InstanceID = c.optional("instance")
	req.RetentionTimeMillis = int64(c.number("retention", -1))
	partitionsOf(c.words, func(topic string, number int32, offset int64) {
		rt := kmsg.NewOffsetCommitRequestTopic()
		rt.Topic, rt.TopicID = topic, s.topics.IDOf(topic)
		rp := kmsg.NewOffsetCommitRequestTopicPartition()
		rp.Partition, rp.Offset, rp.LeaderEpoch, rp.Metadata = number, offset, 7, c.optional("meta")
		if long := c.number("long", 0); long > 0 {
			rp.Metadata = kmsg.StringPtr(strings.Repeat("ä", long))
		}
		rt.Partitions = append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
	})
	s.service.OffsetCommit(req, func(resp *kmsg.OffsetCommitResponse) {
		text := "committed:"
		for i, t := range resp.Topics {
			for _, p := range t.Partitions {
				text += fmt.Sprintf(" %s/%d %s", req.Topics[i].Topic, p.Partition, code(p.ErrorCode))
			}
		}
		s.print("%s", text)
	})
}

// txn-commit A t/0:42: client A commits offset 42 in a transaction. Options: v, group, gen, id, instance, meta,
// pid, epoch. By default, the transaction coordinator confirms the transaction. With confirm=ERROR, it answers with
// that error, and with confirm=later, it answers when the "confirm" command runs.
func (s *scenario) txnCommit(c command) {
	client := c.word(0)
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Version = int16(c.number("v", 5))
	req.TransactionalID, req.Group = "tx", c.text("group", "g")
	req.ProducerID, req.ProducerEpoch = int64(c.number("pid", 1)), int16(c.number("epoch", 0))
	req.Generation = int32(c.number("gen", int(s.gens[client])))
	if client == "-" {
		req.Generation = int32(c.number("gen", -1))
	}
	req.MemberID = s.idOf(c.text("id", client))
	req.InstanceID = c.optional("instance")
	partitionsOf(c.words, func(topic string, number int32, offset int64) {
		rt := kmsg.NewTxnOffsetCommitRequestTopic()
		rt.Topic, rt.TopicID = topic, s.topics.IDOf(topic)
		rp := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		rp.Partition, rp.Offset, rp.LeaderEpoch, rp.Metadata = number, offset, 7, c.optional("meta")
		rt.Partitions = append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
	})
	confirm := func(partition int32, done func(kafka.ErrorCode)) {
		s.print("asked about partition %d", partition)
		if answer := c.text("confirm", "NONE"); answer == "later" {
			s.confirms = append(s.confirms, done)
		} else {
			done(errorNamed(answer))
		}
	}
	s.service.TxnOffsetCommit(req, confirm, func(resp *kmsg.TxnOffsetCommitResponse) {
		text := "added:"
		for i, t := range resp.Topics {
			for _, p := range t.Partitions {
				text += fmt.Sprintf(" %s/%d %s", req.Topics[i].Topic, p.Partition, code(p.ErrorCode))
			}
		}
		s.print("%s", text)
	})
}

// confirm NONE: the transaction coordinator answers the oldest outstanding request, in this case with success.
func (s *scenario) confirm(c command) {
	done := s.confirms[0]
	s.confirms = s.confirms[1:]
	done(errorNamed(c.word(0)))
}

// marker commit: writes a marker that commits a transaction. "marker abort" aborts it. Options: pid, epoch, version,
// partition.
func (s *scenario) marker(c command) {
	producer := kafka.Producer{ID: int64(c.number("pid", 1)), Epoch: int16(c.number("epoch", 1))}
	marker := record.Marker{Commit: c.word(0) == "commit", CoordinatorEpoch: 3}
	s.service.WriteMarker(int32(c.number("partition", 0)), producer, marker, int8(c.number("version", 2)), func(code kafka.ErrorCode) {
		s.print("marker: %v", code)
	})
}

// fetch t/0 t/1: prints committed offsets. "fetch all" prints all committed offsets of the group. Options: v, groups
// (v8 and later accept several), stable=0 (does not require stable offsets).
func (s *scenario) fetch(c command) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version = int16(c.number("v", 9))
	req.RequireStable = c.number("stable", 1) == 1
	for _, group := range c.list("groups", "g") {
		rg := kmsg.NewOffsetFetchRequestGroup()
		rg.Group, req.Group = group, group
		partitionsOf(c.words, func(topic string, number int32, _ int64) {
			rt := kmsg.NewOffsetFetchRequestGroupTopic()
			rt.Topic, rt.TopicID, rt.Partitions = topic, s.topics.IDOf(topic), []int32{number}
			rg.Topics = append(rg.Topics, rt)
			old := kmsg.NewOffsetFetchRequestTopic()
			old.Topic, old.Partitions = topic, []int32{number}
			req.Topics = append(req.Topics, old)
		})
		req.Groups = append(req.Groups, rg)
	}
	s.service.OffsetFetch(req, nil, func(resp *kmsg.OffsetFetchResponse) { s.fetched(req, resp) })
}

func (s *scenario) fetched(req *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
	showOffset := func(topic string, number int32, offset int64, epoch int32, metadata *string, e int16) string {
		return fmt.Sprintf(" %s/%d=%d epoch %d %q %s", topic, number, offset, epoch, show(metadata), code(e))
	}
	if req.Version < 8 {
		text := "fetched: " + code(resp.ErrorCode)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				text += showOffset(t.Topic, p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode)
			}
		}
		s.print("%s", text)
	}
	for _, g := range resp.Groups {
		text := fmt.Sprintf("fetched %s: %s", g.Group, code(g.ErrorCode))
		for _, t := range g.Topics {
			name := t.Topic
			if req.Version >= 10 {
				name = grouptest.NameIn(t.TopicID)
			}
			for _, p := range t.Partitions {
				text += showOffset(name, p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode)
			}
		}
		s.print("%s", text)
	}
}

// offset-delete t/0: sends OffsetDelete. Option: group.
func (s *scenario) offsetDelete(c command) {
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = c.text("group", "g")
	partitionsOf(c.words, func(topic string, number int32, _ int64) {
		rt := kmsg.NewOffsetDeleteRequestTopic()
		rp := kmsg.NewOffsetDeleteRequestTopicPartition()
		rt.Topic, rp.Partition = topic, number
		rt.Partitions = append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
	})
	s.service.OffsetDelete(req, func(resp *kmsg.OffsetDeleteResponse) {
		text := "offsets deleted: " + code(resp.ErrorCode)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				text += fmt.Sprintf(" %s/%d %s", t.Topic, p.Partition, code(p.ErrorCode))
			}
		}
		s.print("%s", text)
	})
}

// delete g h: sends DeleteGroups.
func (s *scenario) delete(c command) {
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Version, req.Groups = 2, c.words
	s.service.DeleteGroups(req, func(resp *kmsg.DeleteGroupsResponse) {
		for _, g := range resp.Groups {
			s.print("deleted %s: %s", g.Group, code(g.ErrorCode))
		}
	})
}

// describe g h: sends DescribeGroups. Option: v.
func (s *scenario) describe(c command) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Version, req.Groups = int16(c.number("v", 6)), c.words
	s.service.DescribeGroups(req, func(resp *kmsg.DescribeGroupsResponse) {
		for _, g := range resp.Groups {
			text := fmt.Sprintf("%s: %s %s type %q protocol %q", g.Group, code(g.ErrorCode), g.State, g.ProtocolType, g.Protocol)
			for _, m := range g.Members {
				text += fmt.Sprintf(" [%s %s %s%s %q %q]", m.MemberID, show(m.InstanceID), m.ClientID, m.ClientHost,
					m.ProtocolMetadata, m.MemberAssignment)
			}
			s.print("%s", text)
		}
	})
}

// list: sends ListGroups. Options: states, types.
func (s *scenario) list(c command) {
	req := kmsg.NewPtrListGroupsRequest()
	req.Version, req.StatesFilter, req.TypesFilter = 5, c.list("states", ""), c.list("types", "")
	s.service.ListGroups(req, func(resp *kmsg.ListGroupsResponse) {
		text := "listed: " + code(resp.ErrorCode)
		for _, g := range resp.Groups {
			text += fmt.Sprintf(" [%s %q %s %s]", g.Group, g.ProtocolType, g.GroupState, g.GroupType)
		}
		s.print("%s", text)
	})
}
