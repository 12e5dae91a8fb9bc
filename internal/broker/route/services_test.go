package route

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// slowNodes is a cluster whose node n answers after n seconds.
type slowNodes struct {
	Nodes
	roundTrip time.Duration
	loop      loop.Loop
	calls     Calls
}

func (c slowNodes) RoundTrip() time.Duration { return c.roundTrip }

func (c slowNodes) Send(to kafka.NodeID, request kmsg.Request, answered func(kmsg.Response, error)) {
	c.loop.After(time.Duration(to)*time.Second, func() {
		c.calls.Serve(request.(*wire.ServiceRequest), func(r kmsg.Response) { answered(r, nil) })
	})
}

// results returns each result that AskAll gives within a minute.
func results(q Question, roundTrip time.Duration) (all [][]Answer[int]) {
	world := sim.New(1)
	c := slowNodes{loop: world.Loop("nodes"), calls: Calls{}, roundTrip: roundTrip}
	Handle(c.calls, "double", func(n int, answer func(int, error)) { answer(2*n, nil) })
	q.Timeout = 3 * time.Second
	c.loop.Do(func() {
		AskAll(c.loop, c, q, func(answers []Answer[int]) { all = append(all, answers) })
	})
	world.Run(time.Minute)
	return all
}

func TestAskAllHasOneAnswerForEachNode(t *testing.T) {
	own := func(id kafka.NodeID) any { return id }
	last := func(id kafka.NodeID) bool { return id == 10 }
	for want, q := range map[string]Question{
		"[[]]":                        {},
		"[[{2 8 <nil>} {1 8 <nil>}]]": {To: []kafka.NodeID{2, 1}, Body: 4},
		"[[{1 2 <nil>} {5 0 it does not answer}]]":   {To: []kafka.NodeID{1, 5}, BodyFor: own},
		"[[{5 0 it does not answer} {10 20 <nil>}]]": {To: []kafka.NodeID{5, 10}, BodyFor: own, Extend: last},
	} {
		q.Call = "double"
		if got := fmt.Sprint(results(q, 0)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestCallOfALaterVersionIsUnsupported(t *testing.T) {
	err := results(Question{To: []kafka.NodeID{1}, Call: "later"}, 0)[0][0].Err
	if !errors.Is(err, kafka.UnsupportedVersion) {
		t.Errorf("got %v", err)
	}
}

func TestAskAllAllowsForDistance(t *testing.T) {
	answers := results(Question{To: []kafka.NodeID{4, 5}, Call: "double", Body: 1}, 300*time.Millisecond)[0]
	if answers[0].Err != nil || !errors.Is(answers[1].Err, ErrSilent) {
		t.Errorf("got %v", answers)
	}
}
