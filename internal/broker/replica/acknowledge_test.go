package replica

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestOnlyBatchesWithAcksAllStayOutOfTheFile(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, func(s *Settings) { s.Storage.AckAfterSync, s.Storage.Preallocate = true, true })
	for i, acks := range []int16{-1, -1, 1, -1, 0} { // the first batch reserves the space
		s.send(s.produce(acks, 1000, 1, 0))
		size, _ := s.disk.Size("/logs/t-0/00000000000000000000.log")
		if held := size < s.partition(0).Log().Size(); held != (i > 0 && acks == -1) {
			t.Errorf("batch %d with acks=%d: held is %v", i, acks, held)
		}
	}
}

func TestLoneRequestsAreAnsweredByTheirOwnGoroutine(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	c := s.manager.NewConnection()
	for i := range 10 {
		r := s.produce(-1, 1000, 1, 0)
		c.Produce(&r.Produce)
		if c.FlushAlone(); i < 9 {
			s.world.Run(time.Millisecond)
		}
		s.expect(r, 1, kafka.None)
		if log := s.partition(0).Log(); log.Durable() != log.End() {
			t.Fatalf("request %d was answered before its sync", i)
		}
	}
}

func TestFollowerGetsNewWatermarkWithoutRecords(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1, 2}, nil)
	s.send(s.produce(-1, 1000, 1, 0))
	got := int64(-1)
	f := &FetchRequest{Follower: &Follower{ID: 2, Epoch: 7}, SessionEpoch: FinalEpoch, ByTopicID: true, MinBytes: 1, MaxWait: time.Minute}
	f.Partitions = []FetchPartition{{ID: topicT, Epoch: -1, Offset: 1, LastEpoch: -1, Follows: true}}
	s.manager.Fetch(f, func(r *FetchResponse) { got = r.Results[0].HighWatermark })
	if s.world.Run(watermarkDelay / 2); got != -1 {
		t.Error("the response did not wait for records")
	}
	if s.world.Run(watermarkDelay); got != 1 {
		t.Errorf("the follower has the high watermark %d", got)
	}
}

func TestFollowerThatServesConsumersGetsNewWatermarkAtOnce(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1, 2}, nil)
	s.send(s.produce(-1, 1000, 1, 0))
	got := int64(-1)
	f := &FetchRequest{Follower: &Follower{ID: 2, Epoch: 7}, ServesConsumers: true, SessionEpoch: FinalEpoch, ByTopicID: true,
		MinBytes: 1, MaxWait: time.Minute}
	f.Partitions = []FetchPartition{{ID: topicT, Epoch: -1, Offset: 1, LastEpoch: -1, Follows: true}}
	s.manager.Fetch(f, func(r *FetchResponse) { got = r.Results[0].HighWatermark })
	if s.world.Run(watermarkDelay / 2); got != 1 {
		t.Errorf("the follower has the high watermark %d", got)
	}
}
