package group

import (
	"bytes"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// FuzzReplay replays arbitrary records, and sends requests to the resulting group.
func FuzzReplay(f *testing.F) {
	f.Add(member.Key(2, "g"), []byte{})
	o := offsetRecord("g", kafka.TopicPartition{Topic: "t"}, offset{offset: 1, expires: -1})
	f.Add(o.Key, o.Value)
	s := newScenario(f) // writes every type of record that classic groups and consumer groups have
	for _, line := range []string{"config delay=0ms", "join A v=3 topics=t", "sync A", "beat B epoch=0 topics=t regex=t.*",
		"run 2s", "beat B", "beat C epoch=0 topics=t", "run 2s", "beat B owned=null"} {
		s.do(line)
	}
	kinds := map[int16]bool{}
	for _, batch := range s.log.Batches {
		_ = codec{}.Decode(0, batch, func(_ int64, r member.Record) {
			f.Add(bytes.Clone(r.Key), bytes.Clone(r.Value))
			kinds[member.KeyKind(r.Key)] = true
		})
	}
	if len(kinds) != 7 {
		f.Fatalf("the seeds have the record types %v, want seven", kinds)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		world := sim.New(1)
		log := &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(0, f) }}
		batch, err := codec{}.Encode([]member.Record{{Key: key, Value: value}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := log.Append(1, batch); err != nil {
			t.Fatal(err)
		}
		s := NewService(world, defaultConfig(), grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
		s.Elect(0, 1, log)
		world.Run(time.Millisecond)
		answers := 0
		req := kmsg.NewPtrJoinGroupRequest()
		req.Version, req.Group, req.ProtocolType, req.SessionTimeoutMillis = 3, "g", "consumer", 6000
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: "p"})
		s.JoinGroup(member.Client{}, req, func(*kmsg.JoinGroupResponse) { answers++ })
		s.DescribeGroups(&kmsg.DescribeGroupsRequest{Groups: []string{"g"}}, func(*kmsg.DescribeGroupsResponse) { answers++ })
		beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		beat.Version, beat.Group, beat.MemberID, beat.RebalanceTimeoutMillis = 1, "g", "a", 1000
		beat.SubscribedTopicNames, beat.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		s.ConsumerGroupHeartbeat(member.Client{}, beat, func(*kmsg.ConsumerGroupHeartbeatResponse) { answers++ })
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
