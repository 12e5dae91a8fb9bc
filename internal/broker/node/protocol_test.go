package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// setFeature raises or lowers a feature's level, and waits until all nodes know it.
func (c *cluster) setFeature(name string, level int16, downgrade bool) kafka.ErrorCode {
	req := &kmsg.UpdateFeaturesRequest{TimeoutMillis: 5000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: name, MaxVersionLevel: level, AllowDowngrade: downgrade}}}
	code := c.request(c.controller(), req).(*kmsg.UpdateFeaturesResponse).ErrorCode
	c.awaitAgreement()
	return kafka.ErrorCode(code)
}

func TestEligibleLeaderReplicasCanBeTurnedOff(t *testing.T) {
	for level, want := range []string{"finalized 0, ISR 1, ELR 0", "finalized 1, ISR 1, ELR 1"} {
		c := newCluster(t, 1)
		c.config["min.insync.replicas"], c.config["controller.quorum.voters.max"] = "2", "1"
		first := c.create()
		second := c.join(first)
		c.await("the new node is serving", second.serves)
		if code := c.createTopic(first, "t", 2); code != kafka.None {
			t.Fatal(code)
		}
		if code := c.setFeature(metadata.ELRFeature, 0, false); code != kafka.InvalidUpdateVersion {
			t.Errorf("an upgrade to level 0: %v", code)
		}
		if code := c.setFeature(metadata.ELRFeature, 0, true); code != kafka.None {
			t.Fatal(code)
		}
		if code := c.setFeature(metadata.ELRFeature, int16(level), false); code != kafka.None {
			t.Fatal(code)
		}
		second.kill()
		c.await("the ISR shrinks", func() bool { return len(first.node().Image().Partition("t", 0).ISR) == 1 })
		versions := c.request(first, &kmsg.ApiVersionsRequest{Version: 4, ClientSoftwareName: "a", ClientSoftwareVersion: "1"})
		finalized := int16(0)
		for _, f := range versions.(*kmsg.ApiVersionsResponse).FinalizedFeatures {
			if strings.HasPrefix(f.Name, "eligible.") {
				finalized += f.MaxVersionLevel
			}
		}
		p := first.node().Image().Partition("t", 0)
		if got := fmt.Sprintf("finalized %d, ISR %d, ELR %d", finalized, len(p.ISR), len(p.ELR)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		first.kill() // the last in-sync replica leads again at either level
		first.start()
		c.await("the partition has its leader", func() bool {
			return first.serves() && first.node().Image().Partition("t", 0).Leader == first.id()
		})
	}
}

func TestDisabledGroupProtocolsAreUnsupported(t *testing.T) {
	// The requests are invalid, but Kafka checks the protocol first.
	errorsOf := func(c *cluster, protocol string) (codes []int16) {
		ask, groups := func(r kmsg.Request) kmsg.Response { return c.request(c.hosts[0], r) }, []string{"g"}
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
	check := func(c *cluster, protocol string, disabled bool) {
		t.Helper()
		codes := errorsOf(c, protocol)
		if slices.ContainsFunc(codes, func(code int16) bool { return (code == kafka.UnsupportedVersion.Code()) != disabled }) {
			t.Errorf("%s, disabled=%v: got the errors %v", protocol, disabled, codes)
		}
	}
	c := newCluster(t, 1)
	c.create()
	for _, protocol := range []string{"group", "share", "streams"} {
		check(c, protocol, false)
		if code := c.setFeature(protocol+".version", 0, true); code != kafka.None {
			t.Fatal(code)
		}
		check(c, protocol, true)
	}
	c = newCluster(t, 1)
	c.config["group.coordinator.rebalance.protocols"] = "classic"
	c.create()
	check(c, "group", true)
	check(c, "streams", true)
}

func TestStreamsMembersGetTheirGroupsIntervals(t *testing.T) {
	q := newQueue(t, 1, "streams.task.offset.interval.ms=20000", "streams.acceptable.recovery.lag=7",
		"streams.num.warmup.replicas=3")
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis, req.ProcessID = 1, "g", "m", 1000, new("p")
	req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}}}
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	resp := q.ask(req).(*kmsg.StreamsGroupHeartbeatResponse)
	q.want(fmt.Sprint(resp.ErrorCode, resp.TaskOffsetIntervalMillis, resp.AcceptableRecoveryLag), "0 20000 7")
}

func TestProducerStateExpiresAtItsOwnInterval(t *testing.T) {
	c := newCluster(t, 1)
	c.config["producer.id.expiration.ms"], c.config["producer.id.expiration.check.interval.ms"] = "10000", "500"
	h := c.create()
	if code := c.createTopic(h, "t", 1); code != kafka.None {
		t.Fatal(code)
	}
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence = kafka.Producer{ID: 7}, 0
	b := record.NewBuilder(options)
	b.Add(c.world.Now().UnixMilli(), nil, nil)
	produce := produceOne(0)
	produce.Topics[0].Partitions[0].Records = b.Build()
	c.try("Produce", "t", 0, produce, produceCode)
	describe := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
	for _, step := range []struct {
		wait      time.Duration
		producers int
	}{{9 * time.Second, 1}, {2 * time.Second, 0}} {
		c.world.Run(step.wait)
		if got := c.request(h, describe).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers; len(got) != step.producers {
			t.Errorf("got %d producers, want %d", len(got), step.producers)
		}
	}
}

func TestCompactionNeedsACleanerThread(t *testing.T) {
	c := newCluster(t, 1)
	c.config["log.cleaner.threads"], c.config["log.cleanup.policy"], c.config["log.roll.ms"] = "0", "compact", "1000"
	h := c.create()
	if code := c.createTopic(h, "t", 1); code != kafka.None {
		t.Fatal(code)
	}
	for range 4 {
		b := record.NewBuilder(record.DefaultBatchOptions())
		b.Add(c.world.Now().UnixMilli(), []byte("key"), make([]byte, 1000))
		produce := produceOne(0)
		produce.Topics[0].Partitions[0].Records = b.Build()
		c.try("Produce", "t", 0, produce, produceCode)
		c.world.Run(20 * time.Second)
	}
	size := h.node().Replicas.TopicNamed("t").Partition(0).Log().Size
	if size() < 4000 {
		t.Fatalf("the log was compacted to %d bytes", size())
	}
	if code := c.setBrokerConfig(h, "log.cleaner.threads", "1"); code != kafka.None {
		t.Fatal(code)
	}
	if c.world.Run(time.Minute); size() >= 4000 {
		t.Error("the log was not compacted")
	}
}

// As in Kafka, the number of records depends on their first delivery, and not on the batches in the log.
func TestReleasedRecordsAreDeliveredInHalvesAndThenAlone(t *testing.T) {
	singles := slices.Repeat([]int64{1}, 50)
	want := slices.Concat([]int64{100, 100, 100, 50}, singles, []int64{50}, singles)
	for _, batches := range [][]int{{100}, {1, 30, 69}} {
		q := newQueue(t, 1)
		a := q.worker("a")
		for _, n := range batches {
			q.produce(strings.Repeat("-", n))
		}
		var got []int64
		for fetched := a.fetch(); fetched != ""; fetched = a.fetch() {
			var first, last, count int64
			if _, err := fmt.Sscanf(fetched, "%d-%d×%d", &first, &last, &count); err != nil {
				t.Fatal(fetched)
			}
			got = append(got, last-first+1)
			q.want(a.ack(first, last, release), kafka.None)
		}
		q.want(got, want)
	}
}

func TestSharePartitionWithoutRecordsHasNoOffset(t *testing.T) {
	q := newQueue(t, 1, "share.auto.offset.reset=latest")
	a := q.worker("a")
	q.want(a.fetch(), "")
	q.want(q.progress(), "start -1 lag -1")
	a.disconnect()
	q.produce("--") // the group has started, so it must get these records even from a new leader
	q.want(q.progress(), "start 0 lag 2")
	q.want(a.fetch(), "0-1×1")

	q = newQueue(t, 1)
	q.ask(&kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t",
		Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 0}}}}})
	q.want(q.progress(), "start 0 lag 0")
}
