package api_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// wantRefused checks what the node's health says that the test's client has sent.
func (p *peer) wantRefused(sent ...string) {
	p.t.Helper()
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Version = 4
	wire.SetTag(&req.UnknownTags, wire.HealthTag, true)
	var health wire.Health
	if !wire.Tag(&p.call(req).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.HealthTag, &health) {
		p.t.Fatal("the node did not report its health")
	}
	var clients []wire.OldClient
	for _, one := range sent {
		clients = append(clients, wire.OldClient{ID: "test", Host: "127.0.0.1", Sent: one})
	}
	if !slices.Equal(health.OldClients, clients) {
		p.t.Fatalf("got %v, want %v", health.OldClients, clients)
	}
}

func TestOldClientIsReportedUntilItUsesANewerVersion(t *testing.T) {
	b := gregortest.Start(t)
	neighbour := connect(t, b)
	id := neighbour.createTopic("t", 1)
	batch := batchOf(record.DefaultBatchOptions(), "a")
	neighbour.produce("t", 0, batch)

	old := connect(t, b)
	old.send(produceTo(2, "t", id, 0, batch))
	old.closed()
	neighbour.produce("t", 0, batch)
	again := connect(t, b)
	again.metadata(1, false, "t")
	neighbour.wantRefused("Produce version 2")

	again.produce("t", 0, batch)
	neighbour.wantRefused()
}

func TestNewOrBrokenClientIsNoOldClient(t *testing.T) {
	b := gregortest.Start(t)
	for _, version := range []int16{-1, 99} {
		p := connect(t, b)
		p.write(unknownVersion(wire.KeyFetch, version, 1))
		p.closed()
	}
	p := connect(t, b)
	p.write(unknownVersion(wire.KeyAPIVersions, 99, 1))
	p.frame()
	p.createTopic("t", 1)
	p.produce("t", 0, make([]byte, 100))
	p.wantRefused()
}

func TestOldClientFormatIsRefusedAndReported(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1)
	short := kmsg.MessageV0{MessageSize: 14}
	want(t, "format v0", p.produce("t", 0, short.AppendTo(nil)).ErrorCode, kafka.InvalidRecord)
	p.wantRefused("message format v0")
	long := kmsg.MessageV1{MessageSize: 122, Magic: 1, Value: make([]byte, 100)}
	want(t, "format v1", p.produce("t", 0, long.AppendTo(nil)).ErrorCode, kafka.InvalidRecord)
	p.wantRefused("message format v1")
}

func TestOldClientListsOffsets(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1)
	p.produce("t", 0, batchOf(record.DefaultBatchOptions(), "a", "b"))
	tomorrow := time.Now().Add(24 * time.Hour).UnixMilli()
	for _, c := range []struct {
		partition, count int32
		timestamp        int64
		offsets          []int64
		code             kafka.ErrorCode
	}{
		{timestamp: -2, count: 1, offsets: []int64{0}},
		{timestamp: -1, count: 1, offsets: []int64{2}},
		{timestamp: 0, count: 5, offsets: []int64{0}},
		{timestamp: tomorrow, count: 1, offsets: []int64{2}},
		{timestamp: -1, count: 0},
		{timestamp: -1, count: 1, partition: 1, code: kafka.UnknownTopicOrPartition},
	} {
		req := kmsg.NewPtrListOffsetsRequest()
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{
			{Partition: c.partition, Timestamp: c.timestamp, MaxNumOffsets: c.count}}}}
		got := p.call(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		if got.ErrorCode != c.code.Code() || !slices.Equal(got.OldStyleOffsets, c.offsets) {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestOldClientCommitsOffsets(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1)
	p.call(&kmsg.FindCoordinatorRequest{CoordinatorKey: "g"})
	commit := &kmsg.OffsetCommitRequest{Version: 1, Group: "g", Generation: -1}
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{
		{Offset: 7, Timestamp: -1, Metadata: kmsg.StringPtr("note")}}}}
	retry(t, func() kafka.ErrorCode {
		return kafka.ErrorCode(p.call(commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	})
	fetch := &kmsg.OffsetFetchRequest{Version: 5, Group: "g"}
	got := p.call(fetch).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
	if got.Offset != 7 || got.LeaderEpoch != -1 || *got.Metadata != "note" {
		t.Fatalf("%+v", got)
	}
}
