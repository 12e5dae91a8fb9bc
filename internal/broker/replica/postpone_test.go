package replica

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// newPostponed returns a leader with two followers in sync, and two requests whose sync it has postponed.
func newPostponed(t *testing.T) (*fixture, *request) {
	s := newFixture(t, 1, []kafka.NodeID{1, 2, 3}, nil)
	s.apply(&metadata.PartitionChange{Topic: topicT, ISR: []kafka.NodeID{1, 2, 3}})
	last := s.produce(-1, 30_000, 1, 0)
	s.send(s.produce(-1, 30_000, 1, 0))
	s.send(last)
	s.expectDurable(0)
	return s, last
}

func (s *fixture) expectDurable(want int64) {
	s.t.Helper()
	s.world.Run(50 * time.Millisecond)
	if got := s.partition(0).Log().Durable(); got != want {
		s.t.Fatalf("the log is durable up to offset %d, want %d", got, want)
	}
}

// fetchAs fetches partition 0 for a follower that has nothing on its disk.
func (s *fixture) fetchAs(id kafka.NodeID, offset int64) {
	f := &FetchRequest{Follower: &Follower{ID: id, Epoch: 7}, SessionEpoch: FinalEpoch, ByTopicID: true, MaxBytes: 1 << 20}
	f.Partitions = []FetchPartition{{ID: topicT, Epoch: -1, Offset: offset, LastEpoch: -1, MaxBytes: 1 << 20}}
	s.manager.Fetch(f, func(r *FetchResponse) { r.Results[0].Release() })
}

func TestLeaderSyncsOnceAllFollowersWereSentTheRecords(t *testing.T) {
	s, r := newPostponed(t)
	s.fetchAs(2, 0)
	s.expectDurable(0)
	s.fetchAs(3, 0)
	for _, id := range []kafka.NodeID{2, 3} {
		s.partition(0).progress(id, 7, &wire.Progress{LeaderEpoch: s.partition(0).State().LeaderEpoch, Durable: 2})
	}
	s.expect(r, 0) // only the leader's disk lacks the records
	s.expectDurable(2)
	s.expect(r, 1, kafka.None)
}

func TestPostponedSyncStarts(t *testing.T) {
	for name, event := range map[string]func(*fixture){
		"when the followers leave the ISR": func(s *fixture) {
			s.apply(&metadata.PartitionChange{Topic: topicT, ISR: []kafka.NodeID{1}})
		},
		"when the leader steps down": func(s *fixture) {
			s.apply(&metadata.PartitionChange{Topic: topicT, Leader: new(kafka.NodeID(2))})
		},
		"when the followers turn out to have the records": func(s *fixture) {
			s.fetchAs(2, 2)
			s.fetchAs(3, 2)
		},
		"for a producer with acks=1": func(s *fixture) {
			s.send(s.produce(-1, 30_000, 1, 0), s.produce(1, 30_000, 1, 0))
		},
		"when much has been appended": func(s *fixture) {
			s.send(s.produce(-1, 30_000, maxPostponedBytes/10, 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := newPostponed(t)
			event(s)
			s.expectDurable(s.partition(0).Log().End())
		})
	}
}
