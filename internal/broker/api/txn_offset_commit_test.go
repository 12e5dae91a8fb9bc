package api_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestTxnOffsetCommit(t *testing.T) {
	p := startTransactional(t)
	p.createTopic("t", 1)
	producer := p.initTransactional()
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorKeys = 4, []string{"g"}
	commit := func(version int16) kafka.ErrorCode {
		req := kmsg.NewPtrTxnOffsetCommitRequest()
		req.Version, req.TransactionalID, req.Group, req.ProducerID = version, "x", "g", producer.ProducerID
		req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 5}}}}
		for {
			switch code := kafka.ErrorCode(p.call(req).(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode); code {
			case kafka.NotCoordinator, kafka.CoordinatorLoadInProgress, kafka.CoordinatorNotAvailable:
				p.call(find) // creates the offsets topic
			default:
				return code
			}
		}
	}
	fetch := func() kmsg.OffsetFetchResponseTopicPartition {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Version, req.Group, req.RequireStable = 7, "g", true
		req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}
		return p.call(req).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
	}
	if code := commit(4); code != kafka.TransactionAbortable {
		t.Errorf("offsets outside of a transaction: %v", code)
	}
	if code := commit(3); code != kafka.InvalidTxnState {
		t.Errorf("offsets outside of a transaction, from an old client: %v", code)
	}
	if code := commit(5); code != kafka.None {
		t.Errorf("first offsets of a transaction: %v", code)
	}
	want(t, "fetch during the transaction", fetch().ErrorCode, kafka.UnstableOffsetCommit)
	end := kmsg.NewPtrEndTxnRequest()
	end.Version, end.TransactionalID, end.ProducerID, end.Commit = 5, "x", producer.ProducerID, true
	want(t, "end", p.call(end).(*kmsg.EndTxnResponse).ErrorCode, kafka.None)
	got := fetch()
	for got.ErrorCode == kafka.UnstableOffsetCommit.Code() { // until the marker is written
		got = fetch()
	}
	if got.ErrorCode != 0 || got.Offset != 5 {
		t.Errorf("fetch after the transaction: %+v", got)
	}
	if code := commit(5); code != kafka.InvalidProducerEpoch {
		t.Errorf("offsets after the end of the transaction: %v", code)
	}
}
