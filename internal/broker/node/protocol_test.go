package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// setFeature raises or lowers a feature's level, and waits until all nodes know it.
func setFeature(c *nodetest.Cluster, name string, level int16, downgrade bool) kafka.ErrorCode {
	req := &kmsg.UpdateFeaturesRequest{TimeoutMillis: 5000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: name, MaxVersionLevel: level, AllowDowngrade: downgrade}}}
	code := c.Request(c.Controller(), req).(*kmsg.UpdateFeaturesResponse).ErrorCode
	c.AwaitAgreement()
	return kafka.ErrorCode(code)
}

func TestEligibleLeaderReplicasCanBeTurnedOff(t *testing.T) {
	for level, want := range []string{"finalized 0, ISR 1, ELR 0", "finalized 1, ISR 1, ELR 1"} {
		c := nodetest.NewCluster(t, 1)
		c.Config["min.insync.replicas"], c.Config["controller.quorum.voters.max"] = "2", "1"
		first := c.Create()
		second := c.Join(first)
		c.Await("the new node is serving", second.Serves)
		if code := c.CreateTopic(first, "t", 2); code != kafka.None {
			t.Fatal(code)
		}
		if code := setFeature(c, metadata.ELRFeature, 0, false); code != kafka.InvalidUpdateVersion {
			t.Errorf("an upgrade to level 0: %v", code)
		}
		if code := setFeature(c, metadata.ELRFeature, 0, true); code != kafka.None {
			t.Fatal(code)
		}
		if code := setFeature(c, metadata.ELRFeature, int16(level), false); code != kafka.None {
			t.Fatal(code)
		}
		second.Kill()
		c.Await("the ISR shrinks", func() bool { return len(first.Node().Image().Partition("t", 0).ISR) == 1 })
		versions := c.Request(first, &kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "a", ClientSoftwareVersion: "1"})
		finalized := int16(0)
		for _, f := range versions.(*kmsg.ApiVersionsResponse).FinalizedFeatures {
			if strings.HasPrefix(f.Name, "eligible.") {
				finalized += f.MaxVersionLevel
			}
		}
		p := first.Node().Image().Partition("t", 0)
		if got := fmt.Sprintf("finalized %d, ISR %d, ELR %d", finalized, len(p.ISR), len(p.ELR)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		first.Kill() // the last in-sync replica leads again at either level
		first.Start()
		c.Await("the partition has its leader", func() bool {
			return first.Serves() && first.Node().Image().Partition("t", 0).Leader == first.ID()
		})
	}
}

func TestDisabledGroupProtocolsAreUnsupported(t *testing.T) {
	// The requests are invalid, but Kafka checks the protocol first.
	errorsOf := func(c *nodetest.Cluster, protocol string) (codes []int16) {
		ask, groups := func(r kmsg.Request) kmsg.Response { return c.Request(c.Hosts[0], r) }, []string{"g"}
		switch protocol {
		case "group":
			return []int16{ask(&kmsg.ConsumerGroupHeartbeatRequest{}).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode,
				ask(&kmsg.ConsumerGroupDescribeRequest{Groups: groups}).(*kmsg.ConsumerGroupDescribeResponse).Groups[0].ErrorCode}
		case "streams":
			return []int16{ask(&kmsg.StreamsGroupHeartbeatRequest{}).(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode,
				ask(&kmsg.StreamsGroupDescribeRequest{Groups: groups}).(*kmsg.StreamsGroupDescribeResponse).Groups[0].ErrorCode}
		}
		offsets := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}}
		return []int16{ask(&kmsg.ShareGroupHeartbeatRequest{Version: 1}).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode,
			ask(&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: groups}).(*kmsg.ShareGroupDescribeResponse).Groups[0].ErrorCode,
			ask(&kmsg.ShareFetchRequest{Version: 1}).(*kmsg.ShareFetchResponse).ErrorCode,
			ask(&kmsg.ShareAcknowledgeRequest{Version: 1}).(*kmsg.ShareAcknowledgeResponse).ErrorCode,
			ask(offsets).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].ErrorCode,
			ask(&kmsg.AlterShareGroupOffsetsRequest{}).(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode,
			ask(&kmsg.DeleteShareGroupOffsetsRequest{}).(*kmsg.DeleteShareGroupOffsetsResponse).ErrorCode}
	}
	check := func(c *nodetest.Cluster, protocol string, disabled bool) {
		t.Helper()
		codes := errorsOf(c, protocol)
		if slices.ContainsFunc(codes, func(code int16) bool { return (code == kafka.UnsupportedVersion.Code()) != disabled }) {
			t.Errorf("%s, disabled=%v: got the errors %v", protocol, disabled, codes)
		}
	}
	c := nodetest.NewCluster(t, 1)
	c.Create()
	for _, protocol := range []string{"group", "share", "streams"} {
		check(c, protocol, false)
		if code := setFeature(c, protocol+".version", 0, true); code != kafka.None {
			t.Fatal(code)
		}
		check(c, protocol, true)
	}
	c = nodetest.NewCluster(t, 1)
	c.Config["group.coordinator.rebalance.protocols"] = "classic"
	c.Create()
	check(c, "group", true)
	check(c, "streams", true)
}

func TestStreamsMembersGetTheirGroupsIntervals(t *testing.T) {
	c := nodetest.NewCluster(t, 1)
	h := c.Create()
	c.CreateTopic(h, "t", 1)
	c.Request(h, kmsg.NewPtrFindCoordinatorRequest())
	c.ConfigureGroup("streams.task.offset.interval.ms=20000", "streams.acceptable.recovery.lag=7",
		"streams.num.warmup.replicas=3")
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis, req.ProcessID = 1, "g", "m", 1000, new("p")
	req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}}}
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	resp := c.Request(h, req).(*kmsg.StreamsGroupHeartbeatResponse)
	if got, want := fmt.Sprint(resp.ErrorCode, resp.TaskOffsetIntervalMillis, resp.AcceptableRecoveryLag), "0 20000 7"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestProducerStateExpiresAtItsOwnInterval(t *testing.T) {
	c := nodetest.NewCluster(t, 1)
	c.Config["producer.id.expiration.ms"], c.Config["producer.id.expiration.check.interval.ms"] = "10000", "500"
	h := c.Create()
	if code := c.CreateTopic(h, "t", 1); code != kafka.None {
		t.Fatal(code)
	}
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence = kafka.Producer{ID: 7}, 0
	b := record.NewBuilder(options)
	b.Add(c.World.Now().UnixMilli(), nil, nil)
	produce := produceOne(0)
	produce.Topics[0].Partitions[0].Records = b.Build()
	c.Try("Produce", "t", 0, produce, produceCode)
	describe := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	for _, step := range []struct {
		wait      time.Duration
		producers int
	}{{9 * time.Second, 1}, {2 * time.Second, 0}} {
		c.World.Run(step.wait)
		if got := c.Request(h, describe).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers; len(got) != step.producers {
			t.Errorf("got %d producers, want %d", len(got), step.producers)
		}
	}
}

func TestCompactionNeedsACleanerThread(t *testing.T) {
	c := nodetest.NewCluster(t, 1)
	c.Config["log.cleaner.threads"], c.Config["log.cleanup.policy"], c.Config["log.roll.ms"] = "0", "compact", "1000"
	c.Config["log.cleaner.max.compaction.lag.ms"] = "60000"
	h := c.Create()
	if code := c.CreateTopic(h, "t", 1); code != kafka.None {
		t.Fatal(code)
	}
	for range 4 {
		b := record.NewBuilder(record.DefaultBatchOptions())
		b.Add(c.World.Now().UnixMilli(), []byte("key"), make([]byte, 1000))
		produce := produceOne(0)
		produce.Topics[0].Partitions[0].Records = b.Build()
		c.Try("Produce", "t", 0, produce, produceCode)
		c.World.Run(20 * time.Second)
	}
	size := h.Node().Replicas.TopicNamed("t").Partition(0).Log().Size
	if size() < 4000 {
		t.Fatalf("the log was compacted to %d bytes", size())
	}
	problems := func() []wire.HostProblem {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.Version = 5
		wire.SetTag(&req.UnknownTags, wire.HealthTag, true)
		var health wire.Health
		wire.Tag(&c.Request(h, req).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.HealthTag, &health)
		return health.Problems
	}
	c.World.Run(10 * time.Minute)
	if found := problems(); len(found) != 1 || found[0].Kind != "compaction_behind" {
		t.Errorf("the problems are %+v", found)
	}
	if code := setBrokerConfig(c, h, "log.cleaner.threads", "1"); code != kafka.None {
		t.Fatal(code)
	}
	if c.World.Run(time.Minute); size() >= 4000 || problems() != nil {
		t.Errorf("the log has %d bytes, and the problems are %+v", size(), problems())
	}
}
