package replica

import (
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// If the leader's log start offset is inside a batch, the leader still sends the whole batch. If the follower's log
// ends at that offset, the first records of the batch overlap with the follower's log.
func TestFollowerStartsInsideBatch(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	s.send(s.produce(1, 1000, 9, 0))
	p := s.partition(0)
	options := record.DefaultBatchOptions()
	options.BaseOffset, options.LeaderEpoch = 7, 0
	b := record.NewBuilder(options)
	for range 6 {
		b.Add(1, nil, []byte("v"))
	}
	batch := b.Build()
	p.mu.Lock()
	tooEarly := p.appendFetched(p.Log(), batch, 8)
	err := p.appendFetched(p.Log(), batch, 9)
	p.mu.Unlock()
	if start, end := p.Log().LogStart(), p.Log().End(); err != nil || start != 9 || end != 13 {
		t.Errorf("the log covers offsets [%d, %d): %v", start, end, err)
	}
	if tooEarly == nil {
		t.Error("dropped records that the leader still has")
	}
}
