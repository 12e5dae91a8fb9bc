package replica_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// listOffsets sends a client's ListOffsets request.
func (c *cluster) listOffsets(b *broker, version int16, timestamp int64) (code kafka.ErrorCode, offset int64) {
	c.t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = version, -1
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = "orders"
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp, p.CurrentLeaderEpoch = timestamp, -1
	topic.Partitions = append(topic.Partitions, p)
	req.Topics = append(req.Topics, topic)
	answered := false
	c.client.Call(b.address(), 0, req, func(resp kmsg.Response, err error) {
		if err != nil {
			c.t.Fatal(err)
		}
		p := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		answered, code, offset = true, kafka.ErrorCode(p.ErrorCode), p.Offset
	})
	c.await("ListOffsets is answered", func() bool { return answered })
	return code, offset
}

func (b *broker) leads() bool {
	p := b.process.partition()
	return p != nil && p.CheckLeader(-1) == kafka.None
}

// A new leader does not know at first which of its records are committed. Its latest offset could be lower than one
// that a consumer has already seen (KIP-207).
func TestNewLeaderHidesUnknownOffsets(t *testing.T) {
	c := newCluster(t, 1, 3, nil)
	c.await("the leader is serving", func() bool { return c.leader().leads() })
	c.produce(-1)
	c.await("all replicas know that the record is committed", func() bool {
		for _, b := range c.brokers {
			if p := b.process.partition(); p == nil || p.HighWatermark() == 0 {
				return false
			}
		}
		return true
	})
	old := c.leader()
	committed, before := old.process.partition().HighWatermark(), c.world.Now().UnixMilli()
	c.world.Run(10 * time.Millisecond)
	sent := c.world.Now().UnixMilli()
	c.produce(-1)
	c.await("the followers have a record but do not know that it is committed", func() bool {
		for _, b := range c.brokers {
			if b != old && (b.process.partition().Log().End() == committed || b.process.partition().HighWatermark() > committed) {
				return false
			}
		}
		return true
	})
	end := old.process.partition().Log().End()
	old.stop(false)
	for _, a := range c.brokers {
		for _, b := range c.brokers {
			c.network.Cut(a.address().Host, b.address().Host, a != b)
		}
	}
	c.await("there is a new leader", func() bool {
		b := c.leader()
		return b != nil && b != old && b.leads()
	})
	leader := c.leader()
	for _, q := range []struct {
		version   int16
		timestamp int64
		code      kafka.ErrorCode
		offset    int64
	}{
		{11, replica.LatestTimestamp, kafka.OffsetNotAvailable, -1},
		{5, replica.LatestTimestamp, kafka.OffsetNotAvailable, -1},
		{4, replica.LatestTimestamp, kafka.LeaderNotAvailable, -1}, // OFFSET_NOT_AVAILABLE was added in v5
		{1, replica.LatestTimestamp, kafka.LeaderNotAvailable, -1},
		{11, replica.MaxTimestamp, kafka.OffsetNotAvailable, -1},
		{11, sent, kafka.OffsetNotAvailable, -1},
		{11, sent + 1e6, kafka.OffsetNotAvailable, -1},
		{11, 0, kafka.None, 0}, // the new leader knows that this record is committed
		{11, replica.EarliestTimestamp, kafka.None, 0},
		{11, replica.EarliestLocalTimestamp, kafka.None, 0},
	} {
		if code, offset := c.listOffsets(leader, q.version, q.timestamp); code != q.code || offset != q.offset {
			t.Errorf("v%d, timestamp %d: %v, offset %d; want %v, offset %d", q.version, q.timestamp, code, offset, q.code, q.offset)
		}
	}
	c.connectAll()
	c.await("the new leader knows the high watermark", func() bool { return leader.process.partition().HighWatermark() == end })
	if code, offset := c.listOffsets(leader, 11, replica.LatestTimestamp); code != kafka.None || offset != end {
		t.Errorf("latest: %v, offset %d; want %d", code, offset, end)
	}
	if code, offset := c.listOffsets(leader, 11, before+1); code != kafka.None || offset != committed {
		t.Errorf("by time: %v, offset %d; want %d", code, offset, committed)
	}
}
