package api_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const unknownPartition = "This server does not host this topic-partition."

func TestMetadataReturnsAuthorizedOperationsForUnknownTopic(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	request := kmsg.NewPtrMetadataRequest()
	request.Version, request.IncludeTopicAuthorizedOperations = 9, true
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("unknown")}, {Topic: kmsg.StringPtr("not valid")}}
	for _, got := range p.call(request).(*kmsg.MetadataResponse).Topics {
		if got.AuthorizedOperations != 3576 {
			t.Errorf("got %+v", got)
		}
	}
}

func TestDescribeProducersExplainsUnknownPartition(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	request := kmsg.NewPtrDescribeProducersRequest()
	request.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "unknown", Partitions: []int32{0}}}
	got := p.call(request).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0]
	if got.ErrorMessage == nil || *got.ErrorMessage != unknownPartition {
		t.Errorf("got %+v", got)
	}
}

func TestDescribeQuorumForOtherTopicReturnsNoNodes(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Version = 2
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "other", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	response := p.call(request).(*kmsg.DescribeQuorumResponse)
	got := response.Topics[0].Partitions[0]
	if got.ErrorMessage == nil || *got.ErrorMessage != unknownPartition || len(response.Nodes) > 0 {
		t.Errorf("got %+v", response)
	}
}

func TestMetadataWithUnknownIDReturnsNoName(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	request := kmsg.NewPtrMetadataRequest()
	request.Version = 12
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("unknown"), TopicID: [16]byte{1}}}
	if got := p.call(request).(*kmsg.MetadataResponse).Topics[0]; got.Topic != nil || got.ErrorCode != kafka.UnknownTopicID.Code() {
		t.Errorf("got %+v", got)
	}
}

func TestDescribeProducersRefusesInvalidTopicName(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	request := kmsg.NewPtrDescribeProducersRequest()
	request.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "not valid", Partitions: []int32{0}}}
	got := p.call(request).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0]
	want(t, "an invalid name", got.ErrorCode, kafka.InvalidTopicException)
}

// A leader epoch of -1 means that the client does not know the epoch. Other negative values count as outdated epochs.
func TestOtherNegativeLeaderEpochsAreFenced(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1)
	for epoch, code := range map[int32]kafka.ErrorCode{-1: kafka.None, -2: kafka.FencedLeaderEpoch} {
		request := kmsg.NewPtrListOffsetsRequest()
		request.Version = 7
		request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{
			{CurrentLeaderEpoch: epoch, Timestamp: -1}}}}
		want(t, "ListOffsets", p.call(request).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode, code)
	}
}

func TestRaftVoterRequestsCheckClusterID(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	remove, add := kmsg.NewPtrRemoveRaftVoterRequest(), kmsg.NewPtrAddRaftVoterRequest()
	remove.ClusterID, add.ClusterID = kmsg.StringPtr("other"), kmsg.StringPtr("other")
	want(t, "RemoveRaftVoter", p.call(remove).(*kmsg.RemoveRaftVoterResponse).ErrorCode, kafka.InconsistentClusterID)
	want(t, "AddRaftVoter", p.call(add).(*kmsg.AddRaftVoterResponse).ErrorCode, kafka.InconsistentClusterID)
}

func TestDescribeClusterReturnsListenerEndpointType(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	request := kmsg.NewPtrDescribeClusterRequest()
	request.Version, request.EndpointType = 1, 9
	got := p.call(request).(*kmsg.DescribeClusterResponse)
	if want(t, "an unknown type", got.ErrorCode, kafka.UnsupportedEndpointType); got.EndpointType != 1 {
		t.Errorf("got %+v", got)
	}
}
