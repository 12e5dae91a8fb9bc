package node_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// TestCommittedTransactionSurvivesItsCoordinator kills the coordinator after it has told the client that the
// transaction is committed. At that point, some markers may not have been written yet. The next coordinator has to
// write them, and read_committed consumers must see all records.
func TestCommittedTransactionSurvivesItsCoordinator(t *testing.T) {
	for seed := range uint64(8) {
		c := nodetest.NewCluster(t, seed)
		c.Config["transaction.state.log.num.partitions"] = "1"
		first := c.Create()
		c.Join(first)
		c.Join(first)
		c.Await("all nodes are serving", func() bool { return c.Hosts[1].Serves() && c.Hosts[2].Serves() })
		c.AwaitAgreement()
		c.AwaitVoters(0, 1, 2)
		if code := c.CreateTopic(first, "t", 3); code != kafka.None {
			t.Fatal(code)
		}
		p := &nodetest.TransactionalProducer{Cluster: c}
		p.Init()
		for partition := range int32(3) {
			p.Produce(partition)
		}
		coordinator := p.Commit()
		c.World.Run(time.Duration(seed) * 500 * time.Microsecond)
		coordinator.Kill()
		for partition := range int32(3) {
			// The partition has one record and its marker. The marker may be written twice.
			c.Await("the record is visible", func() bool { return committedEnd(c, partition) >= 2 })
			replica := c.Leader("t", partition).Node().Replicas.TopicNamed("t").Partition(partition)
			records, aborted, err := replica.Read(0, 1<<20, 2, true, true)
			if err != nil || records.Size == 0 || len(aborted) > 0 {
				t.Fatalf("seed %d: partition %d has %d bytes, and the aborted transactions %v: %v", seed, partition, records.Size, aborted, err)
			}
			records.Release()
		}
	}
}

// A WriteTxnMarkers response carries the results of many transactions. If one partition delayed the response for too
// long, the coordinator would time out and resend all markers.
func TestWriteTxnMarkersRespondsBeforeCoordinatorTimesOut(t *testing.T) {
	c := nodetest.NewCluster(t, 1)
	first := c.Create()
	c.Join(first)
	c.Join(first)
	c.Await("all nodes are serving", func() bool { return c.Hosts[1].Serves() && c.Hosts[2].Serves() })
	c.AwaitAgreement()
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorKey = 1, "g"
	c.Request(first, find)
	c.Await("__consumer_offsets has a leader", func() bool { return c.Leader(kafka.GroupMetadataTopic, 0) != nil })
	c.World.Run(5 * time.Second)
	leader := c.Leader(kafka.GroupMetadataTopic, 0)
	leader.Isolate(true) // the marker cannot be committed

	req := kmsg.NewPtrWriteTxnMarkersRequest()
	marker := kmsg.NewWriteTxnMarkersRequestMarker()
	marker.ProducerID, marker.CoordinatorEpoch = 1, 1
	marker.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: kafka.GroupMetadataTopic, Partitions: []int32{0}}}
	req.Markers = append(req.Markers, marker)
	var response kmsg.Response
	leader.Node().API.Call(req, func(resp kmsg.Response, _ error) { response = resp })
	c.World.Run(peer.Timeout(peer.Markers, req) - time.Second)
	if response == nil {
		t.Fatal("no response within the coordinator's timeout")
	}
	if code := response.(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode; code != kafka.RequestTimedOut.Code() {
		t.Errorf("got %v, want REQUEST_TIMED_OUT", kafka.ErrorCode(code))
	}
}

// committedEnd returns the offset up to which read_committed consumers can read a partition of topic t. It returns -1
// if the partition has no leader.
func committedEnd(c *nodetest.Cluster, partition int32) int64 {
	leader := c.Leader("t", partition)
	if leader == nil {
		return -1
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID, req.IsolationLevel = 4, -1, 1
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = partition, -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, ok := c.Request(leader, req).(*kmsg.ListOffsetsResponse)
	if !ok {
		return -1
	}
	return resp.Topics[0].Partitions[0].Offset
}
