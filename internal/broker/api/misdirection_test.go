package api

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

type manualClock struct{ now time.Time }

func (c *manualClock) Now() time.Time { return c.now }

func TestOnlyLastingRefusalsProveMisdirection(t *testing.T) {
	type answer struct {
		key  kmsg.Key
		code kafka.ErrorCode
	}
	refused := answer{kmsg.Produce, kafka.NotLeaderOrFollower}
	for name, c := range map[string]struct {
		round  []answer
		every  time.Duration
		rounds int
		want   bool
	}{
		"a producer":             {[]answer{refused, {kmsg.Metadata, kafka.None}}, time.Second, 11, true},
		"a group member":         {[]answer{{kmsg.JoinGroup, kafka.NotCoordinator}, {kmsg.FindCoordinator, kafka.None}}, time.Second, 11, true},
		"a change of leader":     {[]answer{refused}, 10 * time.Millisecond, 900, false},
		"leaders that come back": {[]answer{refused, {kmsg.Produce, kafka.None}}, time.Second, 100, false},
		"few refusals":           {[]answer{refused}, 20 * time.Second, 4, false},
		"rare refusals":          {[]answer{refused}, time.Minute, 100, false},
		"another error":          {[]answer{{kmsg.Produce, kafka.NotEnoughReplicas}}, time.Second, 100, false},
	} {
		clock := new(manualClock)
		m := misdirection{clock: clock}
		for range c.rounds {
			for _, a := range c.round {
				m.answered(a.key.Int16(), a.code)
			}
			clock.now = clock.now.Add(c.every)
		}
		if got := m.proven.Load(); got != c.want {
			t.Errorf("%s: misdirected is %t, want %t", name, got, c.want)
		}
	}
}
