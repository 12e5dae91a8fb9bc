package streams_test

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/broker/group/streams"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// streamsScenario is a coordinator with one streams group, "g". It creates internal topics unless failure is set.
type streamsScenario struct {
	t             *testing.T
	world         *sim.World
	service       *group.Service
	log           *grouptest.Log
	topics        *grouptest.Topics
	config        group.Config
	settings      streams.Settings
	subtopologies []streams.Subtopology
	failure       string
	creations     int
}

func newStreamsScenario(t *testing.T) *streamsScenario {
	s := &streamsScenario{t: t, world: sim.New(1), subtopologies: []streams.Subtopology{
		{SubtopologyID: "0", SourceTopics: []string{"t"}, RepartitionSinkTopics: []string{"r"}},
		{SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "r"}},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: "c"}}},
	}}
	s.settings.SessionTimeout, s.settings.HeartbeatInterval = 45*time.Second, 5*time.Second
	s.log = &grouptest.Log{Epoch: 1, Later: func(f func()) { s.world.Schedule(time.Millisecond, f) }}
	s.topics = grouptest.NewTopics(map[string]int32{"t": 3, "u": 1})
	s.config = group.ConfigFrom(config.Layers{}, grouptest.Defaults{})
	s.config.Memory = memory.NewPool(8 << 20)
	s.config.Streams.Settings = func(string) streams.Settings { return s.settings }
	s.service = group.NewService(s.world, s.config, s.topics, slog.New(slog.DiscardHandler))
	s.failOver()
	return s
}

func (s *streamsScenario) failOver() {
	s.log.Depose()
	s.service.Elect(0, s.log.Epoch, s.log)
	s.world.Run(10 * time.Millisecond)
}

func (s *streamsScenario) MayCreate(string) bool { return true }

func (s *streamsScenario) Create(topics []kmsg.CreateTopicsRequestTopic, done func([]string)) {
	if s.creations++; s.failure != "" {
		done([]string{s.failure})
		return
	}
	for _, t := range topics {
		s.topics.Partitions[t.Topic] = t.NumPartitions
	}
	s.topics.Changes++
	done(nil)
}

// streamsClient is a member that does what its assignment says.
type streamsClient struct {
	id, process string
	instance    *string
	tags        []kmsg.StreamsGroupHeartbeatRequestClientTag
	epoch       int32
	tasks       streams.TaskSet
	ends        []kmsg.TaskOffset
}

// send sends a heartbeat, but does not give the response to the client.
func (s *streamsScenario) send(c *streamsClient) (resp *kmsg.StreamsGroupHeartbeatResponse) {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = 1, "g", c.id, c.epoch, c.instance
	if c.epoch == member.JoinEpoch {
		c.tasks, req.ProcessID, req.RebalanceTimeoutMillis = nil, kmsg.StringPtr(cmp.Or(c.process, c.id)), 60_000
		req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: s.subtopologies}
		req.UserEndpoint, req.ClientTags = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: c.id}, c.tags
	}
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks =
		c.tasks.List(streams.Active), c.tasks.List(streams.Standby), c.tasks.List(streams.Warmup)
	req.TaskEndOffsets = c.ends
	s.service.StreamsGroupHeartbeat(streams.Client{Creator: s}, req, func(r *kmsg.StreamsGroupHeartbeatResponse) { resp = r })
	s.world.Run(10 * time.Millisecond)
	return resp
}

func (s *streamsScenario) beat(c *streamsClient) *kmsg.StreamsGroupHeartbeatResponse {
	resp := s.send(c)
	if c.epoch = max(resp.MemberEpoch, 0); resp.ActiveTasks != nil || c.epoch == 0 {
		c.tasks = streams.TasksFrom(resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks)
	}
	return resp
}

func (s *streamsScenario) settle(clients ...*streamsClient) {
	for range 5 {
		for _, c := range clients {
			s.beat(c)
		}
	}
}

func (s *streamsScenario) group() (g kmsg.StreamsGroupDescribeResponseGroup) {
	s.service.StreamsGroupDescribe(&kmsg.StreamsGroupDescribeRequest{Groups: []string{"g"}},
		func(resp *kmsg.StreamsGroupDescribeResponse) { g = resp.Groups[0] })
	s.world.Run(10 * time.Millisecond)
	return g
}

func (s *streamsScenario) want(got any, want string) {
	s.t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		s.t.Fatalf("got %v, want %s", got, want)
	}
}

// TestTasksHaveOneOwner lets members join, leave, crash and miss responses, while the coordinator fails over
// repeatedly.
func TestTasksHaveOneOwner(t *testing.T) {
	for seed := range uint64(40) {
		s, rng := newStreamsScenario(t), rand.New(rand.NewPCG(seed, 0))
		s.topics.Partitions["t"], s.settings.Standbys, s.settings.AssignmentInterval = 5, 1, 50*time.Millisecond
		clients := make([]*streamsClient, 6)
		for i := range clients {
			clients[i] = &streamsClient{id: fmt.Sprint(i), process: fmt.Sprint(i / 2)}
		}
		clients[0].instance = kmsg.StringPtr("static")
		for range 300 {
			switch c := clients[rng.IntN(len(clients))]; rng.IntN(20) {
			case 0:
				s.failOver()
			case 1:
				if c.epoch = member.LeaveEpoch; c.instance != nil {
					c.epoch = member.LeaveStaticEpoch
				}
				s.beat(c)
				c.id += "x"
			case 2:
				if c.epoch > 0 {
					s.send(c)
				}
			case 3:
				if c.instance == nil {
					c.epoch, c.tasks = 0, nil
				}
			default:
				if s.beat(c).ErrorCode == kafka.UnreleasedInstanceID.Code() { // it was fenced
					c.epoch = member.LeaveStaticEpoch
					s.beat(c)
				}
			}
			checkOwners(t, seed, clients)
		}
		clients[0].epoch = member.LeaveStaticEpoch
		for range 3 {
			s.settle(clients...)
		}
		if tasks := checkOwners(t, seed, clients); tasks != 15 || s.group().State != "Stable" {
			t.Fatalf("seed %d: the members have %d tasks: %+v", seed, tasks, s.group())
		}
	}
}

func checkOwners(t *testing.T, seed uint64, clients []*streamsClient) (tasks int) {
	owners := map[string]bool{}
	for _, c := range clients {
		for _, task := range c.tasks {
			keys := []string{fmt.Sprint(task.Task, " in process ", c.process)}
			if tasks++; task.Role() == streams.Active {
				keys = append(keys, fmt.Sprint(task.Task))
			}
			for _, key := range keys {
				if owners[key] {
					t.Fatalf("seed %d: two members have %s", seed, key)
				}
				owners[key] = true
			}
		}
	}
	return tasks
}

func TestFirstAssignmentWaitsForMoreMembers(t *testing.T) {
	s, a, b := newStreamsScenario(t), &streamsClient{id: "a"}, &streamsClient{id: "b"}
	s.settings.InitialRebalanceDelay = 3 * time.Second
	s.want(s.beat(a).Status, "initial rebalance delay")
	s.settle(a, b)
	s.want(fmt.Sprint(a.epoch, len(a.tasks)), "1 0")
	s.world.Run(3 * time.Second)
	s.beat(a)
	s.want(s.beat(b).PartitionsByUserEndpoint, "{{a 0 {map[]}} [{t [0 2] {map[]}} {r [1] {map[]}}]")
	s.want(fmt.Sprint(len(a.tasks), len(b.tasks), " ", s.group().State), "3 3 Stable")
}

func TestStandbyTakesOverWhenChosenSessionTimeoutExpires(t *testing.T) {
	s := newStreamsScenario(t)
	tags := []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: kafka.SessionTimeoutTag, Value: "1"},
		{Key: kafka.StandbysTag, Value: "1"}}
	a, b, c := &streamsClient{id: "a", tags: tags}, &streamsClient{id: "b"}, &streamsClient{id: "c"}
	s.topics.Partitions["r"], s.topics.Partitions["c"], s.subtopologies = 3, 3, s.subtopologies[1:]
	s.subtopologies[0].RepartitionSourceTopics[0].NumPartitions = 3
	s.settle(a, b, c)
	heir := b
	if !b.tasks.Has(a.tasks[0].Task, streams.Standby) {
		heir = c
	}
	s.failOver()
	s.world.Run(5 * time.Second) // less than group.min.session.timeout.ms
	s.want(len(s.group().Members), "3")
	s.world.Run(2 * time.Second)
	if s.beat(heir); !heir.tasks.Has(a.tasks[0].Task, streams.Active) {
		t.Errorf("the standby has %v, and the failed member had %v", heir.tasks, a.tasks)
	}
}

func TestStreamsMemberCommitsWithOlderEpochOnlyForItsTasks(t *testing.T) {
	s, a, b := newStreamsScenario(t), &streamsClient{id: "a"}, &streamsClient{id: "b"}
	s.settle(a)
	first := a.epoch
	s.settle(a, b)
	g := s.service.Partition("g").Machine().Group("g")
	commit := func(c *streamsClient, owner *streamsClient, epoch int32) kafka.ErrorCode {
		partitions := []kmsg.OffsetCommitRequestTopicPartition{{Partition: owner.tasks[0].Partition}}
		return g.CheckCommit(member.Committer{MemberID: c.id, Generation: epoch, Transactional: true,
			Request: &kmsg.OffsetCommitRequest{Version: 9,
				Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: partitions}}}})
	}
	got := []kafka.ErrorCode{commit(a, a, first), commit(a, b, first), commit(b, b, first), commit(b, b, b.epoch)}
	if !slices.Equal(got, []kafka.ErrorCode{kafka.None, kafka.StaleMemberEpoch, kafka.StaleMemberEpoch, kafka.None}) {
		t.Error(got)
	}
}

func TestTopologyMustFitItsTopics(t *testing.T) {
	for want, edit := range map[string]func(*streamsScenario){ // any order
		"Source topics t are missing": func(s *streamsScenario) { delete(s.topics.Partitions, "t") },
		"expected 3, found 2":         func(s *streamsScenario) { s.topics.Partitions["c"] = 2 },
		"never used as a sink":        func(s *streamsScenario) { s.subtopologies[0].RepartitionSinkTopics = nil },
		"Two subtopologies":           func(s *streamsScenario) { s.subtopologies[1].SubtopologyID = "0" },
		"internal topics": func(s *streamsScenario) {
			s.subtopologies[0].SourceTopics[0] = kafka.GroupMetadataTopic
		},
		"the limit is 50000": func(s *streamsScenario) {
			s.subtopologies[1].RepartitionSourceTopics[0].NumPartitions = 1<<31 - 1
		},
		"at most 1000": func(s *streamsScenario) { s.subtopologies = make([]streams.Subtopology, 1001) },
		"no memory for more tasks": func(s *streamsScenario) {
			s.topics.Partitions["t"], s.topics.Partitions["r"], s.topics.Partitions["c"] = 25_000, 25_000, 25_000
		},
		"does not read": func(s *streamsScenario) {
			s.subtopologies[0].CopartitionGroups = []streams.CopartitionGroup{{SourceTopics: []int16{1}}}
		},
		"{t=3, u=1}": func(s *streamsScenario) {
			s.subtopologies[0].SourceTopics = []string{"t", "u"}
			s.subtopologies[0].CopartitionGroups = []streams.CopartitionGroup{{SourceTopics: []int16{0, 1}}}
		},
	} {
		s := newStreamsScenario(t)
		edit(s)
		resp := s.beat(&streamsClient{id: "a"})
		s.want(fmt.Sprint(resp.Status, member.Optional(resp.ErrorMessage)), want)
		s.want(s.creations, "0")
	}
}

func TestFailedTopicCreationIsReportedAndRetried(t *testing.T) {
	s, a := newStreamsScenario(t), &streamsClient{id: "a"}
	s.failure = "too few brokers"
	s.settle(a)
	s.want(s.beat(a).Status, "Internal topics are missing: c, r; Creation failed: too few brokers.")
	s.want(fmt.Sprint(s.creations, " ", s.group().State), "1 NotReady")
	s.failure = ""
	s.world.Run(10 * time.Second)
	s.settle(a)
	s.want(len(a.tasks), "6")
}

func TestOnlyEmptyGroupChangesItsTopology(t *testing.T) {
	s, a, b := newStreamsScenario(t), &streamsClient{id: "a"}, &streamsClient{id: "b"}
	s.settle(a)
	s.subtopologies = s.subtopologies[:1]
	s.want(kafka.ErrorCode(s.beat(b).ErrorCode), "INVALID_REQUEST")
	a.epoch = member.LeaveEpoch
	s.beat(a)
	s.beat(b)
	s.want(len(b.tasks), "3")
}

func TestExpiredStreamsGroupReleasesItsMemory(t *testing.T) {
	s := newStreamsScenario(t)
	s.settle(&streamsClient{id: "a"}, &streamsClient{id: "b"})
	s.world.Run(time.Hour)
	for range 2 {
		if used := s.config.Memory.Used(); used != 0 || s.group().ErrorCode != kafka.GroupIDNotFound.Code() {
			t.Fatalf("%d bytes are used by %+v", used, s.group())
		}
		s.failOver()
	}
}
