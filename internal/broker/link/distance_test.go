package link_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const roundTrip = 100 * time.Millisecond

// distantSource answers after a round trip, and knows some requests only up to a version.
type distantSource struct {
	link.Source
	loop     loop.Loop
	versions map[kmsg.Key]int16
}

func (s distantSource) Call(to kafka.NodeID, request kmsg.Request, answered func(kmsg.Response, error)) {
	if version, isOld := s.versions[kmsg.Key(request.Key())]; isOld {
		request.SetVersion(min(version, request.GetVersion()))
	}
	s.loop.After(roundTrip, func() { s.Source.Call(to, request, answered) })
}

func newDistantPair(t *testing.T, versions map[kmsg.Key]int16) pair {
	p := newPair(t, 1)
	near := p.new.DialSource
	p.new.DialSource = func(process *nodetest.Process) link.Dial {
		dial, line := near(process), process.Loop("line")
		return func(spec wire.LinkSpec) link.Source { return distantSource{dial(spec), line, versions} }
	}
	p.new.restart(p.new.Hosts[0])
	return p
}

// promotionWithGroups returns how many round trips a promotion lasts on the simulated clock. Every tenth group reads the linked topic.
func promotionWithGroups(t *testing.T, groups int, versions map[kmsg.Key]int16) int {
	p := newDistantPair(t, versions)
	equal(t, "CreateTopics", p.old.CreateTopic(p.old.Hosts[0], "other", 1), kafka.None)
	p.old.produce("a=1", "b=1", "c=1")
	p.old.commit("g0", 0)
	for i := range groups {
		topic := kmsg.OffsetCommitRequestTopic{Topic: "other", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: int64(i % 3)}}}
		if i%10 == 0 {
			topic.Topic = "t"
		}
		p.old.Request(p.old.Hosts[0],
			&kmsg.OffsetCommitRequest{Version: 8, Group: fmt.Sprint("g", i), Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}})
	}
	p.must(wire.LinkCommand{Action: wire.CreateLink, Spec: wire.LinkSpec{Topics: []string{"t"}}})
	equal(t, "groups", p.status().Groups, groups/10)
	began := p.new.World.Now()
	for p.ask(wire.LinkCommand{Action: wire.PromoteLink, Ticket: 1}).Again && p.new.World.Now().Sub(began) < time.Minute {
		p.new.World.Run(roundTrip)
	}
	took := p.new.World.Now().Sub(began)
	equal(t, "state", p.status().State, wire.Promoted)
	for _, i := range []int{10, 20, groups - 10} {
		equal(t, "offset", p.new.committed(fmt.Sprint("g", i)).Offset, int64(i%3))
	}
	return int(took / roundTrip)
}

func TestGrowthOfPromotionWithGroups(t *testing.T) {
	for name, versions := range map[string]map[kmsg.Key]int16{"current": nil, "Kafka 2.8": {kmsg.OffsetFetch: 7, kmsg.FindCoordinator: 3}} {
		t.Run(name, func(t *testing.T) {
			few, many := promotionWithGroups(t, 100, versions), promotionWithGroups(t, 1000, versions)
			t.Logf("%d round trips with 100 groups, and %d with 1,000", few, many)
			if many > 2*few {
				t.Error("the round trips grow with the groups")
			}
		})
	}
}

func TestSourceWithOldMetadataIsReferredToMirror(t *testing.T) {
	p := newDistantPair(t, map[kmsg.Key]int16{kmsg.Metadata: 5})
	p.says(p.try(wire.LinkCommand{Action: wire.CreateLink}).Error, "mirror connector")
}
