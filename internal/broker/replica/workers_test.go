package replica

import (
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func onWorker() bool { return strings.Contains(string(debug.Stack()), "loop.(*worker).run") }

func TestWorkersRespondOnlyUnderLoad(t *testing.T) {
	for _, c := range []struct {
		name                 string
		producers, consumers int
		replicated, want     bool
	}{
		{name: "a lone request", producers: 1, consumers: 3},
		{name: "a lone request with a follower", producers: 1, consumers: 3, replicated: true},
		{name: "several requests", producers: 5, consumers: 3, want: true},
		{name: "several requests with a follower", producers: 5, consumers: 3, replicated: true, want: true},
		{name: "many consumers", producers: 1, consumers: manyResponses, want: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newFixture(t, 1, []kafka.NodeID{1, 2}, nil)
			if c.replicated {
				s.apply(&metadata.PartitionChange{Topic: topicT, Partition: 0, ISR: []kafka.NodeID{1, 2}})
			}
			responses := map[bool]int{}
			for range c.consumers {
				f, _ := s.fetch(0, time.Minute)
				f.done = func(*FetchResponse) { responses[onWorker()]++ }
			}
			for range c.producers {
				r := s.produce(-1, 30_000, 1, 0)
				r.Done = func() { responses[onWorker()]++ }
				s.send(r)
			}
			if c.replicated {
				s.send(s.produce(1, 30_000, 1, 0)) // makes the leader sync first, so that the follower completes the requests
				s.replicate(0, 2)
			}
			s.world.Run(time.Second)
			if responses[c.want] != c.producers+c.consumers || responses[!c.want] > 0 {
				t.Fatalf("workers built %d responses, and other goroutines %d", responses[true], responses[false])
			}
		})
	}
}
