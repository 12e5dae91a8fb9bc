package share_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestShareMembersHoldDifferentRecords(t *testing.T) {
	q := newQueue(t, 1)
	a, b := q.worker("a"), q.worker("b")
	q.produce("----")
	q.produce("--")
	a.maxRecords = 3
	q.want(a.fetch(), "0-3×1") // a whole batch
	q.want(b.fetch(), "4-5×1")
	q.want(b.fetch(), "")
	q.want(b.ack(0, 0, accept), kafka.InvalidRecordState)
	q.want(b.ack(3, 4, accept), kafka.InvalidRecordState)
	q.want(b.ack(5, 6, accept), kafka.InvalidRequest)
	q.want(b.ack(4, 5, accept, accept, accept), kafka.InvalidRequest)
	q.want(b.ack(4, 5), kafka.InvalidRequest)
	q.want(b.ack(4, 5, 9), kafka.InvalidRequest)
	q.want(a.ack(0, 3, accept, release, reject, release), kafka.None)
	q.World.Run(time.Second) // for the dead letter
	q.want(q.progress(), "start 1 lag 4")
	q.want(b.fetch(), "1-1×2 3-3×2")
	q.want(b.ack(1, 1, accept), kafka.None)
	q.want(b.ack(3, 5, accept), kafka.None)
	q.want(q.progress(), "start 6 lag 0")
}

// The second acknowledgement arrives during the write for the first. Its own write then waits for another
// acknowledgement from the first member, which never comes.
func TestShareWriteDoesNotWaitForIdleMember(t *testing.T) {
	q := newQueue(t, 3)
	a, b := q.worker("a"), q.worker("b")
	q.produce("-")
	q.want(a.fetch(), "0-0×1")
	q.produce("-")
	q.want(b.fetch(), "1-1×1")
	began := q.World.Now()
	a.startAck(0, 0, accept)
	b.startAck(1, 1, accept)
	q.want(a.acked(), kafka.None)
	q.want(b.acked(), kafka.None)
	q.want(q.World.Now().Sub(began) < time.Second, true)
	q.want(q.progress(), "start 2 lag 0")
}

func TestShareFetchSendsOnlyNeededBatches(t *testing.T) {
	q := newQueue(t, 1)
	a := q.worker("a")
	for range 5 {
		q.produce("-")
	}
	q.want(a.fetch(), "0-4×1")
	q.want(a.ack(0, 4, release, accept, accept, accept, release), kafka.None)
	q.want(a.fetch(), "0-0×2 4-4×2")
	q.want(a.sent, 2)
}

func TestShareFetchWaitsForRecords(t *testing.T) {
	q := newQueue(t, 1)
	a, b := q.worker("a"), q.worker("b")
	began := q.World.Now()
	a.startFetch(time.Minute)
	q.produce("-")
	q.want(a.fetched(), "0-0×1")
	b.startFetch(time.Minute)
	a.disconnect() // releases the record
	q.want(b.fetched(), "0-0×2")
	b.minBytes = 150
	b.startFetch(time.Minute)
	q.produce("-")
	q.World.Run(time.Second)
	q.produce("--")
	q.want(b.fetched(), "1-3×1")
	q.want(q.World.Now().Sub(began) < 5*time.Second, true)
}

func TestShareLocksExpireUnlessRenewed(t *testing.T) {
	q := newQueue(t, 1)
	a, b := q.worker("a"), q.worker("b")
	q.produce("--")
	q.want(a.fetch(), "0-1×1")
	q.World.Run(20 * time.Second)
	q.want(a.ack(1, 1, renew), kafka.None)
	q.want(b.fetch(), "")
	q.World.Run(11 * time.Second)
	q.want(b.fetch(), "0-0×2")
	q.want(a.ack(0, 0, accept), kafka.InvalidRecordState)
	q.ConfigureGroup("share.renew.acknowledge.enable=false")
	q.want(a.ack(1, 1, renew), kafka.InvalidRecordState)
	q.want(a.ack(1, 1, accept), kafka.None)
}

func TestShareRecordLimits(t *testing.T) {
	q := newQueue(t, 1, "share.partition.max.record.locks=100")
	a := q.worker("a")
	q.produce(strings.Repeat("-", 150))
	q.produce("-")
	a.strict, a.maxRecords = true, 3
	q.want(a.fetch(), "0-2×1")
	a.maxRecords = 500
	q.want(a.fetch(), "3-99×1")
	q.want(a.ack(1, 99, accept), kafka.None)
	q.want(a.fetch(), "")
	q.want(a.ack(0, 0, release), kafka.None)
	q.want(a.fetch(), "0-0×2")
	q.want(a.ack(0, 0, accept), kafka.None)
	q.want(a.fetch(), "100-150×1")
}

func TestFailingRecordsAreIsolatedAndBecomeDeadLetters(t *testing.T) {
	q := newQueue(t, 3, "errors.deadletterqueue.topic.name=dlq.t", "errors.deadletterqueue.copy.record.enable=true",
		"share.redelivery.delay.ms=0")
	a := q.worker("a")
	q.produce("abcdefgh")
	for _, want := range []string{"0-7×1", "0-7×2", "0-7×3"} {
		q.want(a.fetch(), want)
		q.want(a.ack(0, 7, release), kafka.None)
	}
	q.want(a.fetch(), "0-3×4")
	q.want(a.ack(0, 3, release, release, reject, accept), kafka.None)
	q.want(a.fetch(), "0-0×5")
	q.want(a.ack(0, 0, release), kafka.None)
	q.World.Run(5 * time.Second)
	q.want(q.deadLetters(), "2×4 c Offset rejected, 0×5 a Offset delivery")
	q.want(q.progress(), "start 1 lag 5")
}

func TestDeadLettersFitIntoSegments(t *testing.T) {
	q := newQueue(t, 1, "errors.deadletterqueue.topic.name=dlq.t")
	q.Config["log.segment.bytes"] = "2000"
	q.Hosts[0].Kill()
	q.Hosts[0].Start()
	q.AwaitAgreement()
	q.World.Run(time.Second)
	a := q.worker("a")
	q.produce(strings.Repeat("-", 50))
	q.want(a.fetch(), "0-49×1")
	q.want(a.ack(0, 49, reject), kafka.None)
	q.World.Run(10 * time.Second)
	q.want(q.Hosts[0].Node().Replicas.TopicNamed("dlq.t").Partition(0).HighWatermark(), 50)
}

func TestMisconfiguredDeadLetterTopicDoesNotStopGroup(t *testing.T) {
	q := newQueue(t, 1, "errors.deadletterqueue.topic.name=plain")
	a := q.worker("a")
	q.produce("-")
	q.want(a.fetch(), "0-0×1")
	q.want(a.ack(0, 0, reject), kafka.None)
	q.want(q.progress(), "start 0 lag 1")
	q.World.Run(10 * time.Second)
	q.want(q.progress(), "start 1 lag 0")
	q.want(q.ownLetters(), "0×1  Offset rejected")
}

func TestRefusedDeadLettersDoNotStopGroup(t *testing.T) {
	q := newQueue(t, 1, "errors.deadletterqueue.topic.name=dlq.t")
	q.want(q.CreateTopic(q.Hosts[0], "dlq.t", 1, "errors.deadletterqueue.group.enable=true", "cleanup.policy=compact"), kafka.None)
	a := q.worker("a")
	q.produce("-") // a compacted topic refuses records without a key
	q.want(a.fetch(), "0-0×1")
	q.want(a.ack(0, 0, reject), kafka.None)
	q.World.Run(10 * time.Second)
	q.want(q.progress(), "start 1 lag 0")
	q.want(q.deadLetters(), "")
	q.want(q.ownLetters(), "0×1  Offset rejected")
}

func TestRedeliveryDelayDoubles(t *testing.T) {
	q := newQueue(t, 1, "share.redelivery.delay.ms=2000", "share.redelivery.delay.max.ms=6000")
	a := q.worker("a")
	q.produce("-")
	q.want(a.fetch(), "0-0×1")
	for _, want := range []time.Duration{2 * time.Second, 4 * time.Second, 6 * time.Second} {
		released := q.World.Now()
		q.want(a.ack(0, 0, release), kafka.None)
		a.startFetch(time.Minute)
		q.want(a.fetched()[:3], "0-0")
		q.want(q.World.Now().Sub(released).Truncate(100*time.Millisecond), want)
	}
}

func TestWaitingRecordsGetANewRedeliveryDelay(t *testing.T) {
	q := newQueue(t, 1, "share.redelivery.delay.ms=60000")
	a := q.worker("a")
	q.produce("-")
	q.want(a.fetch(), "0-0×1")
	released := q.World.Now()
	q.want(a.ack(0, 0, release), kafka.None)
	q.ConfigureGroup("share.redelivery.delay.ms=5000")
	a.startFetch(time.Minute)
	q.want(a.fetched(), "0-0×2")
	q.want(q.World.Now().Sub(released).Truncate(100*time.Millisecond), 5*time.Second)
	q.want(a.ack(0, 0, release), kafka.None)
	q.ConfigureGroup("share.redelivery.delay.ms=0")
	q.want(a.fetch(), "0-0×3")
}

func TestRecordsWithSameKeyAreDeliveredOneAtATime(t *testing.T) {
	q := newQueue(t, 1, "share.key.ordering.enable=true")
	a, b := q.worker("a"), q.worker("b")
	q.produce("xxy-")
	q.produce("-yxz")
	q.want(a.fetch(), "0-0×1 2-4×1 7-7×1")
	q.want(b.fetch(), "")
	q.want(a.ack(0, 0, release), kafka.None)
	q.want(a.ack(2, 2, accept), kafka.None)
	q.want(b.fetch(), "0-0×2 5-5×1")
	a.startFetch(time.Minute)
	q.want(b.ack(0, 0, reject), kafka.None)
	q.want(a.fetched(), "1-1×1")
	q.want(a.ack(1, 1, accept), kafka.None)
	q.want(b.fetch(), "6-6×1")
}

func TestShareGroupSkipsAbortedRecords(t *testing.T) {
	q := newQueue(t, 1, "share.isolation.level=read_committed")
	a, p := q.worker("a"), &nodetest.TransactionalProducer{Cluster: q.Cluster}
	p.Init()
	p.Produce(0)
	q.produce("-")
	q.want(a.fetch(), "") // the transaction is open
	p.Init()              // aborts it, with a marker at offset 2
	p.Produce(0)
	p.Commit()
	q.World.Run(time.Second)
	q.want(a.fetch(), "1-1×1 3-3×1")
	q.want(a.ack(1, 1, accept), kafka.None)
	q.want(a.ack(3, 3, accept), kafka.None)
	q.want(q.progress(), "start 5 lag 0")
}

func TestShareGroupStart(t *testing.T) {
	for reset, want := range map[string]string{"latest": "2-2×1", "by_duration:PT30S": "1-2×1",
		"earliest": "0-2×1"} { // any order
		q := newQueue(t, 1, "share.auto.offset.reset="+reset)
		q.produce("-")
		q.World.Run(time.Minute)
		q.produce("-")
		a := q.worker("a")
		a.minBytes = 1 << 20
		a.startFetch(2 * time.Second)
		q.World.Run(time.Second)
		q.produce("-")
		q.want(a.fetched(), want)
	}
}

func TestShareGroupSkipsDeletedRecords(t *testing.T) {
	q := newQueue(t, 1)
	a := q.worker("a")
	q.produce("--")
	q.want(a.fetch(), "0-1×1")
	q.produce("--")
	q.Request(q.Hosts[0], &kmsg.DeleteRecordsRequest{TimeoutMillis: 1000,
		Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "t",
			Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 3}}}}})
	q.want(a.fetch(), "3-3×1")
	q.want(a.ack(0, 1, accept, release), kafka.None)
	q.want(a.fetch(), "")
	q.want(q.progress(), "start 3 lag 1")
}

func TestDeletedRecordsThatWaitForRetryAreLogged(t *testing.T) {
	q := newQueue(t, 1, "share.redelivery.delay.ms=60000")
	var log strings.Builder
	q.Log = &log
	a := q.worker("a")
	q.produce("----")
	q.want(a.fetch(), "0-3×1")
	q.want(a.ack(0, 3, release, accept, release, release), kafka.None)
	q.Request(q.Hosts[0], &kmsg.DeleteRecordsRequest{TimeoutMillis: 1000,
		Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "t",
			Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 3}}}}})
	q.want(a.fetch(), "")
	q.want(a.fetch(), "")
	q.want(strings.Count(log.String(), "deleted before a share group"), 1)
	q.want(strings.Contains(log.String(), "from=0 to=2 records=2"), true)
}

func TestAcknowledgementsSurviveFailures(t *testing.T) {
	for _, victims := range [][]int{{0}, {1}, {2}, {0, 1, 2}} {
		q := newQueue(t, 3)
		a := q.worker("a")
		q.produce("-----")
		q.want(a.fetch(), "0-4×1")
		q.want(a.ack(0, 3, accept, release, accept, reject), kafka.None)
		for _, i := range victims {
			q.Hosts[i].Kill()
		}
		q.World.Run(10 * time.Second)
		for _, i := range victims {
			q.Hosts[i].Start()
		}
		q.AwaitAgreement()
		q.World.Run(10 * time.Second)
		a.disconnect()
		// The first delivery of offset 4 is counted only if its leader has survived.
		if got := a.fetch(); got != "1-1×2 4-4×1" && got != "1-1×2 4-4×2" {
			t.Errorf("after killing %v: fetched %q", victims, got)
		}
		q.want(a.heartbeat(a.memberEpoch).ErrorCode, 0)
	}
}

func TestDeposedLeaderCannotStoreAcknowledgements(t *testing.T) {
	q := newQueue(t, 3)
	a, b := q.worker("a"), q.worker("b")
	q.produce("-")
	q.want(a.fetch(), "0-0×1")
	old := q.Leader("t", 0)
	own := q.Address(old.Number).Host
	for _, h := range q.Hosts { // the client can still reach the old leader
		q.Network.Cut(own, q.Address(h.Number).Host, h != old)
		q.Network.Cut(q.Address(h.Number).Host, own, h != old)
	}
	q.World.Run(15 * time.Second)
	for _, h := range q.Hosts {
		if h != old && h.Node().Replicas.TopicNamed("t").Partition(0).State().Leading {
			b.conn = q.Client.Dial(q.Address(h.Number), b)
		}
	}
	q.want(b.fetch(), "0-0×1")
	q.want(a.ack(0, 0, accept), kafka.CoordinatorNotAvailable)
	q.Network.RestoreAll()
	q.AwaitAgreement()
	q.want(q.progress(), "start 0 lag 1")
}

func TestShareSessionEpochs(t *testing.T) {
	q := newQueue(t, 1)
	a := q.worker("a")
	q.produce("-")
	a.sessionEpoch = 1
	q.want(a.fetch(), kafka.ShareSessionNotFound)
	a.sessionEpoch = 0
	q.want(a.ack(0, 0, accept), kafka.InvalidShareSessionEpoch)
	a.sessionEpoch = 0
	q.want(a.fetch(), "0-0×1")
	a.sessionEpoch = 5
	q.want(a.fetch(), kafka.InvalidShareSessionEpoch)
	a.sessionEpoch = 0
	q.want(a.fetch(), "") // the new session keeps the lock
	a.sessionEpoch = -1
	q.want(a.fetch(), "")
	q.want(a.fetch(), "0-0×2")
}

func TestShareGroupMembership(t *testing.T) {
	q := newQueue(t, 1)
	a := q.worker("a")
	q.want(kafka.ErrorCode(a.heartbeat(a.memberEpoch+1).ErrorCode), kafka.FencedMemberEpoch)
	b := q.worker("b")
	q.want(kafka.ErrorCode(q.ask(&kmsg.JoinGroupRequest{Group: "g", SessionTimeoutMillis: 10_000,
		ProtocolType: "consumer",
		Protocols:    []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}).(*kmsg.JoinGroupResponse).ErrorCode),
		kafka.InconsistentGroupProtocol)
	q.want(kafka.ErrorCode(q.ask(&kmsg.OffsetFetchRequest{Version: 7,
		Group: "g"}).(*kmsg.OffsetFetchResponse).ErrorCode), kafka.None) // no offsets, as in Kafka
	q.Request(q.Hosts[0], &kmsg.CreatePartitionsRequest{TimeoutMillis: 1000,
		Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 5}}})
	for range 12 { // b's session expires
		q.World.Run(5 * time.Second)
		q.want(a.heartbeat(a.memberEpoch).ErrorCode, 0)
	}
	q.want(kafka.ErrorCode(b.heartbeat(b.memberEpoch).ErrorCode), kafka.UnknownMemberID)
	g := q.ask(&kmsg.ShareGroupDescribeRequest{Version: 1,
		GroupIDs: []string{"g"}}).(*kmsg.ShareGroupDescribeResponse).Groups[0]
	q.want(len(g.Members), 1)
	q.want(g.Members[0].Assignment.TopicPartitions[0].Partitions, "[0 1 2 3 4]")
	listed := q.ask(&kmsg.ListGroupsRequest{Version: 5,
		TypesFilter: []string{"Share"}}).(*kmsg.ListGroupsResponse).Groups[0]
	q.want(listed.ProtocolType+" "+listed.GroupState, "share Stable")
}

func TestShareOffsetsCanBeResetAndDeleted(t *testing.T) {
	q := newQueue(t, 3)
	alter := func(offset int64) kafka.ErrorCode {
		req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g",
			Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
				{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}}}}
		return kafka.ErrorCode(q.ask(req).(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode)
	}
	deleteGroup := func() kafka.ErrorCode {
		req := &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}
		return kafka.ErrorCode(q.ask(req).(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode)
	}
	q.produce("----")
	q.want(alter(3), kafka.None) // creates the group
	a := q.worker("a")
	q.want(a.fetch(), "3-3×1")
	q.want(a.ack(3, 3, accept), kafka.None)
	q.want(alter(1), kafka.NonEmptyGroup)
	q.want(deleteGroup(), kafka.NonEmptyGroup)
	a.heartbeat(-1) // a leaves the group, but its share session keeps the old state in the leader's memory
	q.want(alter(1), kafka.None)
	b := q.worker("b")
	q.want(b.fetch(), kafka.NotLeaderOrFollower)
	q.want(b.fetch(), "1-3×1")
	b.disconnect()
	b.heartbeat(-1)
	deleted := q.ask(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g",
		Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"},
			{Topic: "other"}}}).(*kmsg.DeleteShareGroupOffsetsResponse)
	q.want([]int16{deleted.ErrorCode, deleted.Topics[0].ErrorCode, deleted.Topics[1].ErrorCode}, "[0 0 3]")
	q.want(q.progress(), kafka.None)
	q.want(alter(4), kafka.None)
	q.want(deleteGroup(), kafka.None)
	q.want(deleteGroup(), kafka.GroupIDNotFound)
	q.want(q.worker("c").fetch(), "0-3×1")
}

func TestShareStateTopicIsPruned(t *testing.T) {
	q := newQueue(t, 1)
	a := q.worker("a")
	for offset := range int64(20) {
		q.produce("--")
		a.fetch()
		q.want(a.ack(2*offset+1, 2*offset+1, accept), kafka.None)
	}
	a.disconnect()
	q.World.Run(11 * time.Minute)
	records := int64(0)
	for number := range int32(3) {
		log := q.Hosts[0].Node().Replicas.TopicNamed(kafka.ShareGroupStateTopic).Partition(number).Log()
		records += log.End() - log.LogStart()
	}
	q.want(records, 3) // one snapshot for each partition of t
	q.Hosts[0].Kill()
	q.Hosts[0].Start()
	q.AwaitAgreement()
	q.World.Run(time.Second)
	a.maxRecords = 2
	q.want(a.fetch(), "0-0×2 2-2×2")
}

// As in Kafka, the number of records depends on their first delivery, and not on the batches in the log.
func TestReleasedRecordsAreDeliveredInHalvesAndThenAlone(t *testing.T) {
	singles := slices.Repeat([]int64{1}, 50)
	want := slices.Concat([]int64{100, 100, 100, 50}, singles, []int64{50}, singles)
	for _, batches := range [][]int{{100}, {1, 30, 69}} {
		q := newQueue(t, 1, "share.redelivery.delay.ms=0")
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
