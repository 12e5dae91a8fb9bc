package api_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// startTransactional starts a broker and connects a client. It also asks for the coordinator of transactional id "x",
// because this request creates the topic that coordinators need.
func startTransactional(t *testing.T) *peer {
	p := connect(t, gregortest.Start(t, gregortest.With("transaction.state.log.num.partitions", "2")))
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorType, find.CoordinatorKeys = 4, 1, []string{"x"}
	if got := p.call(find).(*kmsg.FindCoordinatorResponse).Coordinators[0]; got.ErrorCode != 0 || got.Port == 0 {
		t.Fatalf("coordinator: %+v", got)
	}
	return p
}

// initTransactional sends InitProducerId for "x", and retries while the coordinator is loading its log. It returns the
// final response.
func (p *peer) initTransactional() *kmsg.InitProducerIDResponse {
	p.t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, kmsg.StringPtr("x"), 60_000
	for {
		resp := p.call(req).(*kmsg.InitProducerIDResponse)
		if resp.ErrorCode != kafka.CoordinatorLoadInProgress.Code() { // the connection deadline bounds the retries
			return resp
		}
	}
}

func TestTransactionalProducer(t *testing.T) {
	p := startTransactional(t)
	p.createTopic("t", 1)
	producer := p.initTransactional()
	if producer.ErrorCode != 0 || producer.ProducerEpoch != 0 {
		t.Fatalf("init: %+v", producer)
	}

	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.Version, add.TransactionalID, add.ProducerID = 3, "x", producer.ProducerID
	add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}
	want(t, "add partitions", p.call(add).(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode, kafka.None)
	offsets := kmsg.NewPtrAddOffsetsToTxnRequest()
	offsets.Version, offsets.TransactionalID, offsets.ProducerID, offsets.Group = 3, "x", producer.ProducerID, "g"
	want(t, "add offsets", p.call(offsets).(*kmsg.AddOffsetsToTxnResponse).ErrorCode, kafka.None)

	describe := kmsg.NewPtrDescribeTransactionsRequest()
	describe.TransactionalIDs = []string{"x"}
	got := p.call(describe).(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
	if got.State != "Ongoing" || len(got.Topics) != 2 || got.Topics[0].Topic != kafka.GroupMetadataTopic || got.Topics[1].Topic != "t" {
		t.Errorf("describe: %+v", got)
	}
	list := kmsg.NewPtrListTransactionsRequest()
	list.Version = 2
	if all := p.call(list).(*kmsg.ListTransactionsResponse); len(all.TransactionStates) != 1 || all.TransactionStates[0].TransactionalID != "x" {
		t.Errorf("list: %+v", all)
	}

	end := kmsg.NewPtrEndTxnRequest()
	end.Version, end.TransactionalID, end.ProducerID, end.Commit = 5, "x", producer.ProducerID, true
	if got := p.call(end).(*kmsg.EndTxnResponse); got.ErrorCode != 0 || got.ProducerID != producer.ProducerID || got.ProducerEpoch != 1 {
		t.Errorf("end: %+v", got)
	}
}

// TestTransactionStateTopic checks the configs of __transaction_state. The topic's partition count must not change,
// because the count determines the coordinator of each transactional id.
func TestTransactionStateTopic(t *testing.T) {
	p := startTransactional(t)
	describe := kmsg.NewPtrDescribeConfigsRequest()
	describe.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: kafka.TransactionStateTopic}}
	describe.Version = 1
	configs := map[string]string{}
	for _, c := range p.call(describe).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		configs[c.Name] = *c.Value
	}
	for key, value := range map[string]string{"cleanup.policy": "compact", "compression.type": "uncompressed",
		"min.insync.replicas": "2", "unclean.leader.election.enable": "false", "segment.bytes": "104857600"} {
		if configs[key] != value {
			t.Errorf("%s is %q, want %q", key, configs[key], value)
		}
	}
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: kafka.TransactionStateTopic, Count: 3}}
	want(t, "more partitions", p.call(grow).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode, kafka.InvalidPartitions)
}

func TestRepeatedPartitionGetsOneMarker(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1)
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Version = 1
	req.Markers = []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: 1, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0, 0, 0}}}}}
	got := p.call(req).(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions
	if len(got) != 1 || got[0].ErrorCode != 0 {
		t.Errorf("got results %+v, want one without an error", got)
	}
}

// TestTransactionsWithClient commits and aborts transactions with franz-go. A read_committed consumer must read only
// the committed records.
func TestTransactionsWithClient(t *testing.T) {
	b := gregortest.Start(t)
	client := func(options ...kgo.Opt) *kgo.Client {
		c, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.Addr()), kgo.AllowAutoTopicCreation())...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	producer := client(kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"))
	want := ""
	for i, commit := range []kgo.TransactionEndTry{true, false, true, true, false} {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		for j := range 3 {
			value := fmt.Sprint(i, ".", j, " ")
			if err := producer.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if commit {
				want += value
			}
		}
		if err := producer.EndTransaction(ctx, commit); err != nil {
			t.Fatal(err)
		}
	}
	consumer := client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	got := ""
	for len(got) < len(want) {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%v after %q", err, got)
		}
		fetches.EachRecord(func(r *kgo.Record) { got += string(r.Value) })
	}
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
