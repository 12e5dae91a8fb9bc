package streams_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/broker/group/streams"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// goClient returns a member of package streams. Released ones do not tell their number of stores.
func goClient(id, topology, stores string) *streamsClient {
	c := &streamsClient{id: id, tags: []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: kafka.TopologyTag, Value: topology}}}
	if stores != "" {
		c.tags = append(c.tags, kmsg.StreamsGroupHeartbeatRequestClientTag{Key: kafka.StoresTag, Value: stores})
	}
	return c
}

func (s *streamsScenario) joins(c *streamsClient, input string, changelogs ...string) bool {
	s.subtopologies = []streams.Subtopology{{SubtopologyID: "0", SourceTopics: []string{input}}}
	for _, topic := range changelogs {
		s.subtopologies[0].StateChangelogTopics = append(s.subtopologies[0].StateChangelogTopics, kmsg.TopicInfo{Topic: topic})
	}
	return s.beat(c).ErrorCode == 0
}

func TestOnlyGoMembersMayAddChangelogs(t *testing.T) {
	s := newStreamsScenario(t)
	old := goClient("old", "1", "")
	s.want(s.joins(old, "t", "c"), "true")
	s.settle(old)
	s.want(s.joins(&streamsClient{id: "java"}, "t", "c", "d"), "false")
	s.want(s.joins(goClient("released", "2", ""), "t", "c", "d"), "false")
	s.want(s.joins(goClient("renamed", "2", "1"), "t", "d"), "false")
	s.want(s.joins(goClient("other input", "2", "2"), "u", "c", "d"), "false")
	s.want(s.joins(goClient("new", "2", "2"), "t", "c", "d"), "true")
	if s.beat(old); len(old.tasks) == 0 {
		t.Error("a changelog that the coordinator does not know yet has stopped all tasks")
	}
	s.want(s.joins(&streamsClient{id: "java"}, "t", "c"), "true")
	s.want(s.joins(goClient("beside java", "2", "2"), "t", "c", "d"), "false")
}

func TestOldVersionGainsNoTasksWhileTheNewOneRuns(t *testing.T) {
	s := newStreamsScenario(t)
	s.topics.Partitions["c"], s.topics.Partitions["d"] = 3, 3
	old, next, restarted := goClient("old", "1", ""), goClient("new", "2", "2"), goClient("restarted", "1", "")
	leave := func(c *streamsClient) {
		c.epoch = member.LeaveEpoch
		s.beat(c)
	}
	s.want(s.joins(old, "t", "c"), "true")
	s.want(s.joins(next, "t", "c", "d"), "true")
	s.settle(old, next)
	leave(old)
	s.failOver()
	s.want(len(s.group().Topology.Subtopologies[0].StateChangelogTopics), "2")
	s.want(s.joins(restarted, "t", "c"), "true")
	s.settle(next, restarted)
	s.want(len(next.tasks), "3")

	leave(next)
	s.settle(restarted)
	s.want(len(restarted.tasks), "3")
	s.want(len(s.group().Topology.Subtopologies[0].StateChangelogTopics), "1")
}
