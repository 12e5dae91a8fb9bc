package trash_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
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
