package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// beat A: client A sends ConsumerGroupHeartbeat with its member epoch. With epoch=0, it joins the group. Options: v,
// group, id, instance, rack, rebalance, topics, regex, assignor, owned. The owned option lists partitions, such as
// t/0,t/1. With owned=null, the request omits the owned partitions.
func (s *scenario) beat(c command) {
	client := c.word(0)
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group = int16(c.number("v", 1)), c.text("group", "g")
	req.MemberID = c.text("id", client)
	if id := s.idOf(req.MemberID); id != "" {
		req.MemberID = id
	}
	req.MemberEpoch = int32(c.number("epoch", int(s.gens[client])))
	req.InstanceID, req.RackID = c.optional("instance"), c.optional("rack")
	req.SubscribedTopicRegex, req.ServerAssignor = c.optional("regex"), c.optional("assignor")
	if _, ok := c.options["topics"]; ok {
		req.SubscribedTopicNames = append([]string{}, c.list("topics", "")...)
	}
	if req.MemberEpoch == 0 {
		req.RebalanceTimeoutMillis, req.Topics = 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	req.RebalanceTimeoutMillis = int32(c.number("rebalance", int(req.RebalanceTimeoutMillis)))
	if owned, ok := c.options["owned"]; ok && owned == "null" {
		req.Topics = nil
	} else if ok {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		partitionsOf(c.list("owned", ""), func(topic string, number int32, _ int64) {
			req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: s.topics.IDOf(topic), Partitions: []int32{number}})
		})
	}
	from := member.Client{ID: c.text("client", client), Host: "/1.2.3.4"}
	s.service.ConsumerGroupHeartbeat(from, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
		if resp.ErrorCode != 0 {
			s.print("%s: %s", client, code(resp.ErrorCode))
			return
		}
		s.remember(client, *resp.MemberID, resp.MemberEpoch)
		text := "null"
		if resp.Assignment != nil {
			var all []assign.Partition
			for _, t := range resp.Assignment.Topics {
				for _, n := range t.Partitions {
					all = append(all, assign.Partition{Topic: t.TopicID, Number: n})
				}
			}
			text = grouptest.ShowPartitions(all)
		}
		s.print("%s: epoch %d assignment %s", client, resp.MemberEpoch, text)
	})
}

// syncPartitions sends a SyncGroup request with assignments such as A:t/0, in the format of Kafka's consumers.
func (s *scenario) syncPartitions(client string, req *kmsg.SyncGroupRequest, assigned []string) {
	byMember := map[string]*kmsg.ConsumerMemberAssignment{}
	for _, word := range assigned {
		member, partition, _ := strings.Cut(word, ":")
		if byMember[member] == nil {
			byMember[member] = &kmsg.ConsumerMemberAssignment{}
		}
		partitionsOf([]string{partition}, func(topic string, number int32, _ int64) {
			byMember[member].Topics = append(byMember[member].Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: []int32{number}})
		})
	}
	for _, member := range slices.Sorted(maps.Keys(byMember)) {
		a := kmsg.NewSyncGroupRequestGroupAssignment()
		a.MemberID, a.MemberAssignment = s.idOf(member), byMember[member].AppendTo(nil)
		req.GroupAssignment = append(req.GroupAssignment, a)
	}
	s.service.SyncGroup(req, func(resp *kmsg.SyncGroupResponse) {
		if resp.ErrorCode != 0 {
			s.print("%s synced: %s", client, code(resp.ErrorCode))
			return
		}
		var a kmsg.ConsumerMemberAssignment
		if err := a.ReadFrom(resp.MemberAssignment); err != nil {
			s.t.Errorf("%q: %v", resp.MemberAssignment, err)
		}
		var all []assign.Partition
		for _, t := range a.Topics {
			for _, n := range t.Partitions {
				all = append(all, assign.Partition{Topic: s.topics.IDOf(t.Topic), Number: n})
			}
		}
		s.print("%s synced: %s %s %s version %d", client, show(resp.ProtocolType), show(resp.Protocol), grouptest.ShowPartitions(all), a.Version)
	})
}

// describe-consumer g: sends ConsumerGroupDescribe.
func (s *scenario) describeConsumer(c command) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Version, req.Groups = 1, c.words
	show := func(a kmsg.Assignment) string {
		var all []assign.Partition
		for _, t := range a.TopicPartitions {
			for _, n := range t.Partitions {
				all = append(all, assign.Partition{Topic: t.TopicID, Number: n})
			}
		}
		return grouptest.ShowPartitions(all)
	}
	s.service.ConsumerGroupDescribe(req, func(resp *kmsg.ConsumerGroupDescribeResponse) {
		for _, g := range resp.Groups {
			if g.ErrorCode != 0 {
				s.print("%s: %s", g.Group, code(g.ErrorCode))
				continue
			}
			s.print("%s: %s epoch %d assignment epoch %d assignor %s", g.Group, g.State, g.Epoch, g.AssignmentEpoch, g.AssignorName)
			for _, m := range g.Members {
				s.print("  %s epoch %d topics %v regex %q assigned %s target %s type %d", m.MemberID, m.MemberEpoch,
					m.SubscribedTopics, *m.SubscribedTopicRegex, show(m.Assignment), show(m.TargetAssignment), m.MemberType)
			}
		}
	})
}

// showConsumerRecord formats a consumer group record.
func (s *scenario) showConsumerRecord(key, value []byte) string {
	r := &kbin.Reader{Src: key[2:]}
	group, name := r.String(), ""
	if len(r.Src) > 0 {
		name = " " + r.String()
	}
	kind := map[int16]string{3: "epoch", 4: "topics", 5: "member", 6: "target epoch", 7: "target", 8: "assignment", 16: "regex"}[member.KeyKind(key)]
	text := kind + " " + group + name
	if value == nil {
		return text + " deleted"
	}
	r = &kbin.Reader{Src: value[2:]}
	switch kind {
	case "epoch":
		return fmt.Sprintf("%s = %d", text, r.Int32())
	case "target epoch":
		epoch, at := member.ReadTarget(r)
		if at == 0 {
			return fmt.Sprintf("%s = %d at 0", text, epoch)
		}
		return fmt.Sprintf("%s = %d", text, epoch)
	case "regex":
		return fmt.Sprintf("%s = %v", text, member.ReadStrings(r))
	case "member":
		return text + " = " + showMember(r)
	case "target":
		return text + " = " + grouptest.ShowPartitions(member.ReadPartitions(r))
	}
	states := []string{"stable", "unrevoked", "unreleased"}
	text = fmt.Sprintf("%s = epoch %d after %d %s%s", text, r.Int32(), r.Int32(), states[r.Int8()], showOwned(r))
	if revoking := showOwned(r); revoking != "" {
		text += " revoking" + revoking
	}
	return text
}

func showMember(r *kbin.Reader) string {
	instance, rack := r.CompactNullableString(), r.CompactNullableString()
	text := fmt.Sprintf("%s%s topics %v", r.CompactString(), r.CompactString(), member.ReadStrings(r))
	regex, _, assignor := r.CompactNullableString(), r.Int32(), r.CompactNullableString()
	for _, field := range []*string{regex, instance, rack, assignor} {
		if member.Optional(field) != "" {
			text += " " + *field
		}
	}
	if r.Src, _ = member.ReadTags(r); r.Int8() == 1 {
		_, _, protocol := r.Int32(), r.CompactArrayLen(), r.CompactString()
		text += " classic " + protocol
	}
	return text
}

func showOwned(r *kbin.Reader) (text string) {
	for range r.CompactArrayLen() {
		partitions := member.ReadTopic(r, nil)
		field, _ := member.ReadTags(r)
		epochs := member.ReadArray(&kbin.Reader{Src: field}, (*kbin.Reader).Int32)
		for i, p := range partitions {
			text += fmt.Sprintf(" %s/%d@%d", grouptest.NameIn(p.Topic), p.Number, epochs[i])
		}
	}
	return text
}
