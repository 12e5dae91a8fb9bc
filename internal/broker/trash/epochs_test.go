package trash_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A Java consumer validates its position when it finds the topic again, and goes back to the end of its epoch if that is earlier.
func TestRunningConsumerSeesNoTruncation(t *testing.T) {
	c := newCluster(t)
	var epochs []int32 // of the records
	write := func() {
		c.write(0, "a")
		epochs = append(epochs, c.Leader("t", 0).Node().Image().Topic("t").Partitions[0].LeaderEpoch)
	}
	for range 2 { // the second round deletes a restored topic
		write()
		leader := c.Leader("t", 0)
		leader.Kill()
		write()
		c.restart(leader)
		c.delete("t", false)
		c.restore(c.newest().ID)
		for offset, epoch := range epochs {
			req := &kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "t",
				Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1, LeaderEpoch: epoch}}}}}
			var got kmsg.OffsetForLeaderEpochResponseTopicPartition
			c.Try("OffsetForLeaderEpoch", "t", 0, req, func(resp kmsg.Response) int16 {
				got = resp.(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
				return got.ErrorCode
			})
			if got.LeaderEpoch < 0 || got.EndOffset != int64(len(epochs)) {
				t.Errorf("the epoch %d of offset %d gets %+v, want the end %d", epoch, offset, got, len(epochs))
			}
		}
	}
}

func TestEpochsOfARestoredNameKeepRising(t *testing.T) {
	c := newCluster(t)
	seen := int32(-1)
	write := func(topic string) {
		c.write(0, topic)
		epoch := c.Leader("t", 0).Node().Image().Topic("t").Partitions[0].LeaderEpoch
		if epoch <= seen {
			t.Errorf("the %s topic has the epoch %d after %d", topic, epoch, seen)
		}
		seen = epoch
	}
	write("first")
	c.delete("t", false)
	id := c.newest().ID
	c.restore(id)
	write("restored")
	c.delete("t", false)
	c.CreateTopic(c.Hosts[0], "t", 3)
	write("recreated")
	c.expect(c.command(wire.TrashCommand{Action: wire.RestoreTrash, ID: id, Replace: true}).Error, "")
	write("replacing")
	c.expect(c.read("t", 0), "[0:first 1:replacing]")
}

// librdkafka follows a redirection without asking for metadata, and would keep the partition count of the earlier topic.
func TestProducerHasToLookUpARestoredTopic(t *testing.T) {
	c := newCluster(t)
	isRedirected := func() bool {
		c.write(0, "a")
		follower := c.Hosts[0]
		if follower == c.Leader("t", 0) {
			follower = c.Hosts[1]
		}
		req := &kmsg.ProduceRequest{Version: 10, Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{Topic: "t",
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: c.batch(record.DefaultBatchOptions(), "b")}}}}}
		got := c.Request(follower, req).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		c.expect(got.ErrorCode == kafka.NotLeaderOrFollower.Code(), "true")
		return got.CurrentLeader.LeaderID >= 0
	}
	c.expect(isRedirected(), "true")
	c.delete("t", false)
	c.restore(c.newest().ID)
	c.expect(isRedirected(), "false")
}
