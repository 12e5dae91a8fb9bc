package group

import (
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/sim"
)

// clock is a host that only provides the time.
type clock struct {
	host
	world *sim.World
}

func (c clock) Now() time.Time { return c.world.Now() }

// FuzzReplay replays arbitrary records, and sends requests to the resulting group.
func FuzzReplay(f *testing.F) {
	f.Add(groupKey("g"), []byte{})
	o := offsetRecord("g", kafka.TopicPartition{Topic: "t"}, offset{offset: 1, expires: -1})
	f.Add(o.Key, o.Value)
	m := newMachine(DefaultConfig(), fixedTopics(1), nil, clock{world: sim.New(1)})
	g := newClassicGroup(m, "g")
	g.protocol = "p"
	g.addMember(&member{id: "a", protocols: []protocol{{"p", []byte{0, 0}}}}, consumerProtocol)
	f.Add(groupKey("g"), g.groupRecord(nil).Value)
	consumers := newConsumerGroup(m, "g")
	c := newConsumerMember("a", consumers.subscriptionOf([]string{"t"}, "t.*"))
	c.classic = &classicMetadata{protocols: []protocol{{"range", []byte{0, 0}}}}
	owned := []ownedPartition{{assign.Partition{Number: 1}, 2}}
	for _, r := range []Record{
		consumers.epochRecord(2, 3), consumers.memberRecord(c), consumers.targetRecord(2, 3), consumers.memberTargetRecord("a", withoutEpochs(owned)),
		consumers.assignmentRecord("a", memberAssignment{epoch: 2, state: memberUnrevoked, revoking: owned}), consumers.regexRecord("t.*", []string{"t"}, 1, 2),
	} {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		world := sim.New(1)
		log := &memoryLog{epoch: 1, later: func(f func()) { world.Schedule(0, f) }}
		batch, err := codec{}.Encode([]Record{{Key: key, Value: value}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := log.Append(1, batch); err != nil {
			t.Fatal(err)
		}
		s := NewService(world, DefaultConfig(), fixedTopics(1), slog.New(slog.DiscardHandler))
		s.Elect(0, 1, log)
		world.Run(time.Millisecond)
		answers := 0
		req := kmsg.NewPtrJoinGroupRequest()
		req.Version, req.Group, req.ProtocolType, req.SessionTimeoutMillis = 3, "g", "consumer", 6000
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: "p"})
		s.JoinGroup(Client{}, req, func(*kmsg.JoinGroupResponse) { answers++ })
		s.DescribeGroups(&kmsg.DescribeGroupsRequest{Groups: []string{"g"}}, func(*kmsg.DescribeGroupsResponse) { answers++ })
		beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		beat.Version, beat.Group, beat.MemberID, beat.RebalanceTimeoutMillis = 1, "g", "a", 1000
		beat.SubscribedTopicNames, beat.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		s.ConsumerGroupHeartbeat(Client{}, beat, func(*kmsg.ConsumerGroupHeartbeatResponse) { answers++ })
		s.ConsumerGroupDescribe(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}}, func(*kmsg.ConsumerGroupDescribeResponse) { answers++ })
		s.OffsetFetch(&kmsg.OffsetFetchRequest{Version: 5, Group: "g"}, nil, func(*kmsg.OffsetFetchResponse) { answers++ })
		world.Run(time.Hour)
		s.Resign(0)
		world.Run(time.Second)
		if answers != 5 {
			t.Fatalf("%d of 5 requests were answered", answers)
		}
	})
}
