package admin

import (
	"math"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// sentRate returns the rate that three nodes report for a producer, which sends ten records whenever node returns a node.
func sentRate(length time.Duration, node func(at time.Duration) int) ClientUse {
	start, topic, image := time.Unix(1e9, 0), kafka.TopicID{1}, metadata.Empty().Delta()
	image.Replay(1, &metadata.TopicRecord{Name: "t", ID: topic})
	var answers []useAnswer
	for n := range 3 {
		ledger, image := usage.NewLedger(), image.Image()
		meter := ledger.Open("", "c", "")
		for at := time.Duration(0); at < length; at += 10 * time.Millisecond {
			if node(at) == n {
				meter.Use(start.Add(at), usage.Use{Topic: topic, Access: usage.Writes}, 10, 1000)
			}
			if at%usage.TickInterval == time.Duration(n)*700*time.Millisecond {
				ledger.Tick(start.Add(at), image)
			}
		}
		now := start.Add(length)
		answers = append(answers, useAnswer{ledger.TopicUse(now, image, []kafka.TopicID{topic}, true), int32(n), now})
	}
	return sumUses(answers).Clients[0]
}

func TestRatesAreWithinATenthOfTheTruth(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		every, burst, stay time.Duration // it sends for burst in every period, and stays with a node for stay
	}{
		{10 * ms, 10 * ms, 10 * ms}, {10 * ms, 10 * ms, 7000 * ms}, {1000 * ms, 10 * ms, time.Hour}, {3000 * ms, 10 * ms, 3000 * ms},
		{5000 * ms, 300 * ms, 10 * ms}, {4100 * ms, 200 * ms, time.Hour}, {9000 * ms, 10 * ms, time.Hour}, {700 * ms, 10 * ms, 4000 * ms},
	} {
		want := 10 * float64(c.burst/(10*ms)) / c.every.Seconds()
		for length := 20 * time.Second; length < 70*time.Second; length += 1730 * ms {
			got := sentRate(length, func(at time.Duration) int {
				if at%c.every >= c.burst {
					return -1
				}
				return int(at / c.stay % 3)
			})
			if math.Abs(got.Records/want-1) > 0.1 || math.Abs(got.Bytes/want/100-1) > 0.1 {
				t.Errorf("%v after %v: %.1f records and %.0f bytes per second, want %.1f records", c, length, got.Records, got.Bytes, want)
			}
		}
	}
}

func TestTheRateOfAGoneClientFallsToZero(t *testing.T) {
	last := math.Inf(1)
	for _, gone := range []time.Duration{0, 10 * time.Second, 20 * time.Second, 31 * time.Second} {
		got := sentRate(time.Minute+gone, func(at time.Duration) int { return int(at / time.Minute * 3) })
		if got.Records >= last || got.Last.Unix() != 1e9+59 {
			t.Errorf("after %v: %+v", gone, got)
		}
		last = got.Records
	}
	if last != 0 {
		t.Errorf("the rate ends at %v", last)
	}
}

func TestATopicIsUnusedOnlyAsLongAsAllNodesAgree(t *testing.T) {
	says := func(id string, quietMs int64, joined bool) useAnswer {
		return useAnswer{TopicUseReport: wire.TopicUseReport{Topics: []wire.TopicUse{{Topic: "t", ID: id, QuietMs: quietMs, Joined: joined}}}}
	}
	for name, c := range map[string]struct {
		second useAnswer
		want   time.Duration
	}{
		"has seen a use":     {says("a", 2000, false), 2 * time.Second},
		"has joined":         {says("a", 2000, true), 9 * time.Second},
		"has another topic":  {says("b", 9000, false), 0},
		"lacks the topic":    {useAnswer{}, 0},
		"has failed to tell": {useAnswer{TopicUseReport: wire.TopicUseReport{Error: "it is down"}}, 0},
	} { // any order
		if got := sumUses([]useAnswer{says("a", 9000, false), c.second}).Topics["t"].Unused; got != c.want {
			t.Errorf("the second node %s: got %v, want %v", name, got, c.want)
		}
	}
}
