package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// repeats is how many times each request below contains the same topic, group or partition.
const repeats = 100_000

func TestRepeatedNamesAreAnsweredOnce(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 3)
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Version = 9
	configs := kmsg.NewPtrDescribeConfigsRequest()
	configs.Version = 4
	groups := kmsg.NewPtrDescribeGroupsRequest()
	groups.Version = 5
	producers := kmsg.NewPtrDescribeProducersRequest()
	producers.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "t"}}
	transactions := kmsg.NewPtrDescribeTransactionsRequest()
	for range repeats {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = kmsg.StringPtr("t")
		metadata.Topics = append(metadata.Topics, topic)
		resource := kmsg.NewDescribeConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, "t"
		configs.Resources = append(configs.Resources, resource)
		groups.Groups = append(groups.Groups, "g")
		producers.Topics[0].Partitions = append(producers.Topics[0].Partitions, 0)
		transactions.TransactionalIDs = append(transactions.TransactionalIDs, "x")
	}
	if n := len(p.call(metadata).(*kmsg.MetadataResponse).Topics); n != 1 {
		t.Errorf("Metadata returned %d topics", n)
	}
	if n := len(p.call(configs).(*kmsg.DescribeConfigsResponse).Resources); n != 1 {
		t.Errorf("DescribeConfigs returned %d resources", n)
	}
	if n := len(p.call(groups).(*kmsg.DescribeGroupsResponse).Groups); n != 1 {
		t.Errorf("DescribeGroups returned %d groups", n)
	}
	if n := len(p.call(producers).(*kmsg.DescribeProducersResponse).Topics[0].Partitions); n != 1 {
		t.Errorf("DescribeProducers returned %d partitions", n)
	}
	if n := len(p.call(transactions).(*kmsg.DescribeTransactionsResponse).TransactionStates); n != 1 {
		t.Errorf("DescribeTransactions returned %d transactional ids", n)
	}
}

// TestFetchReadsRepeatedPartitionOnce checks both a request that is answered immediately and one that waits for
// records.
func TestFetchReadsRepeatedPartitionOnce(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 1)
	p.produce("t", 0, batchOf(record.DefaultBatchOptions(), "a"))
	for offset := range int64(2) {
		fetch := fetchFrom(12, "t", kafka.TopicID{}, 0, offset)
		fetch.MinBytes, fetch.MaxWaitMillis = 1, 10
		for range repeats {
			fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, fetch.Topics[0].Partitions[0])
		}
		got := p.call(fetch).(*kmsg.FetchResponse)
		if len(got.Topics) != 1 || len(got.Topics[0].Partitions) != 1 {
			t.Errorf("the response from offset %d does not contain the partition exactly once", offset)
		}
	}
}

// TestLargeMetadataResponse checks that a large response is complete. API.build builds such responses one at a time.
func TestLargeMetadataResponse(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	const topics, partitions = 5, 200
	for i := range topics {
		p.createTopic(fmt.Sprint("t", i), partitions)
	}
	all := kmsg.NewPtrMetadataRequest()
	all.Version = 12
	got := p.call(all).(*kmsg.MetadataResponse)
	if len(got.Topics) != topics || len(got.Topics[topics-1].Partitions) != partitions {
		t.Errorf("%d topics", len(got.Topics))
	}
}

// The members' reservations add up to several times the pool, so the last can join only if the first have returned theirs.
func TestGroupWithLongSubscriptionsForms(t *testing.T) {
	const members = 80
	b := gregortest.Start(t, gregortest.With("memory.budget.bytes", "134217728"), gregortest.With("group.initial.rebalance.delay.ms", "0"))
	join := &kmsg.JoinGroupRequest{Version: 3, Group: "g", ProtocolType: "test", SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 70_000)}}}
	leader, id := connect(t, b), ""
	until(t, "the first member joins", func() bool {
		leader.call(&kmsg.FindCoordinatorRequest{CoordinatorKey: "g"})
		id = leader.call(join).(*kmsg.JoinGroupResponse).MemberID
		return id != ""
	})
	for range members - 1 {
		connect(t, b).send(join)
	}
	until(t, "all others wait for it", func() bool {
		described := leader.call(&kmsg.DescribeGroupsRequest{Groups: []string{"g"}}).(*kmsg.DescribeGroupsResponse)
		return len(described.Groups[0].Members) == members
	})
	join.MemberID = id
	if got := len(leader.call(join).(*kmsg.JoinGroupResponse).Members); got != members {
		t.Errorf("the generation has %d members", got)
	}
}

// A small request becomes 7 MB when the topic decompresses it, which is more than this node may hold at once.
func TestBatchesThatTheTopicExpandsAreCounted(t *testing.T) {
	const partitions = 8
	p := connect(t, gregortest.Start(t, gregortest.With("queued.max.request.bytes", "1500000")))
	p.createTopic("t", partitions, "compression.type", "uncompressed")
	options := record.DefaultBatchOptions()
	options.Codec = record.LZ4
	batch := batchOf(options, strings.Repeat("x", 900_000))
	request := produceTo(9, "t", kafka.TopicID{}, 0, batch)
	for number := int32(1); number < partitions; number++ {
		request.Topics[0].Partitions = append(request.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: number, Records: batch})
	}
	attempts := 0
	for ; len(request.Topics[0].Partitions) > 0; attempts++ {
		var again []kmsg.ProduceRequestTopicPartition
		for i, result := range p.call(request).(*kmsg.ProduceResponse).Topics[0].Partitions {
			if result.ErrorCode != 0 {
				want(t, "a batch without room", result.ErrorCode, kafka.RequestTimedOut)
				again = append(again, request.Topics[0].Partitions[i])
			} else if result.BaseOffset != 0 {
				t.Errorf("partition %d has its batch at offset %d", result.Partition, result.BaseOffset)
			}
		}
		if len(again) == len(request.Topics[0].Partitions) {
			t.Fatal("no batch was accepted")
		}
		request.Topics[0].Partitions = again
	}
	if attempts < 2 {
		t.Error("the node held all batches at once")
	}
}
