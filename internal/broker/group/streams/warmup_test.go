package streams_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/affinity"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/broker/group/streams"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const statefulSubtopology = "1"

func warmingClient(id string) *streamsClient {
	return &streamsClient{id: id, process: id, tags: []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: kafka.WarmupsTag}}}
}

// catchUp makes the client report that all its copies are ready.
func (c *streamsClient) catchUp() {
	c.ends = []kmsg.TaskOffset{}
	for _, t := range c.tasks {
		if t.Role() != streams.Active {
			c.ends = append(c.ends, kmsg.TaskOffset{SubtopologyID: t.Subtopology, Partition: t.Partition})
		}
	}
}

func (c *streamsClient) counts() (active, warmups int) {
	for _, t := range c.tasks {
		switch t.Role() {
		case streams.Active:
			active++
		case streams.Warmup:
			warmups++
		}
	}
	return active, warmups
}

func TestWarmUpEnds(t *testing.T) {
	for name, end := range map[string]func(s *streamsScenario, owner, heir *streamsClient){ // any order
		"the copy catches up": func(s *streamsScenario, owner, heir *streamsClient) {
			heir.catchUp()
			s.want(s.beat(heir).Status, "may get more")
			s.settle(owner, heir)
		},
		"the owner leaves": func(s *streamsScenario, owner, _ *streamsClient) {
			owner.epoch = member.LeaveEpoch
			s.beat(owner)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, owner, heir := newStreamsScenario(t), &streamsClient{id: "a"}, warmingClient("b")
			s.settle(owner)
			s.settle(owner, heir)
			s.failOver()
			s.settle(owner, heir)
			s.want(fmt.Sprint(heir.counts()), "1 2")
			s.want(fmt.Sprint(owner.counts()), "5 0")
			s.want(len(s.beat(owner).Status), "0")
			s.want(s.beat(heir).Status, "may get more")
			end(s, owner, heir)
			s.want(s.beat(heir).Status, "has all its tasks")
			if active, warmups := heir.counts(); active < 3 || warmups > 0 {
				t.Errorf("the new member has %v", heir.tasks)
			}
		})
	}
}

func TestTaskThatIsStillRestoringMovesAtOnce(t *testing.T) {
	s, owner, heir := newStreamsScenario(t), warmingClient("a"), warmingClient("b")
	for n := range int32(3) {
		owner.ends = append(owner.ends, kmsg.TaskOffset{SubtopologyID: statefulSubtopology, Partition: n, Offset: 100})
	}
	s.settle(owner)
	s.settle(owner, heir)
	s.want(fmt.Sprint(heir.counts()), "3 0")
}

// Copies catch up at any time, and the coordinator fails over. No task moves without its state, and all end up balanced.
func TestScalingOutMovesOnlyWarmTasks(t *testing.T) {
	for seed := range uint64(60) {
		s, rng := newStreamsScenario(t), rand.New(rand.NewPCG(seed, 0))
		partitions, old, added := 1+rng.IntN(50), 1+rng.IntN(3), 1+rng.IntN(3)
		if seed == 0 {
			partitions, old, added = 500, 25, 25
		}
		s.topics.Partitions["t"], s.settings.Standbys = int32(partitions), rng.IntN(2)
		var clients []*streamsClient
		for i := range old + added {
			clients = append(clients, warmingClient(fmt.Sprint(i)))
		}
		s.settle(clients[0])
		for _, n := range []int{old, old + added} {
			s.warmUpAll(seed, rng, clients[:n])
			for _, c := range clients[:n] {
				if active, _ := c.counts(); active < 2*partitions/n || active > (2*partitions+n-1)/n {
					t.Fatalf("seed %d: one of %d members has %d of %d tasks", seed, n, active, 2*partitions)
				}
			}
		}
	}
}

func (s *streamsScenario) warmUpAll(seed uint64, rng *rand.Rand, clients []*streamsClient) {
	for range 100 {
		if rng.IntN(8) == 0 {
			s.failOver()
		}
		isWarming := false
		for _, c := range clients {
			if rng.IntN(2) == 0 {
				c.catchUp()
			}
			before := c.tasks
			s.beat(c)
			for _, t := range c.tasks {
				arrives := t.Role() == streams.Active && t.Subtopology == statefulSubtopology && !before.Has(t.Task, streams.Active)
				if arrives && !slices.ContainsFunc(c.ends, func(o kmsg.TaskOffset) bool { return o.Partition == t.Partition }) {
					s.t.Fatalf("seed %d: task %v has moved to member %s without its state", seed, t.Task, c.id)
				}
			}
			_, warmups := c.counts()
			if warmups > 3*affinity.MaxWarmups { // finished ones stay until their owners let go
				s.t.Fatalf("seed %d: member %s has %d warm-ups", seed, c.id, warmups)
			}
			isWarming = isWarming || warmups > 0
		}
		checkOwners(s.t, seed, clients)
		if !isWarming && s.group().State == "Stable" {
			return
		}
	}
	s.t.Fatalf("seed %d: the warm-ups do not end", seed)
}
