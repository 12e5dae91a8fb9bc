package admin

import (
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestOnlyACopyWithoutLagStandsForItsSource(t *testing.T) {
	opened := &wire.Opening{SourceID: "before", ID: "now"}
	for name, c := range map[string]struct {
		topic wire.LinkedTopic
		want  bool
	}{
		"promoted":      {wire.LinkedTopic{State: wire.Promoted, Lag: -1, Opened: opened}, true},
		"no lag":        {wire.LinkedTopic{State: wire.FailedOver, Opened: opened}, true},
		"lag":           {wire.LinkedTopic{State: wire.FailedOver, Lag: 1, Opened: opened}, false},
		"unknown lag":   {wire.LinkedTopic{State: wire.FailedOver, Lag: -1, Opened: opened}, false},
		"not open":      {wire.LinkedTopic{State: wire.Copying}, false},
		"another topic": {wire.LinkedTopic{State: wire.Promoted, Opened: &wire.Opening{SourceID: "other", ID: "now"}}, false},
	} {
		if got := hasWholeCopy([]wire.LinkStatus{{Topics: []wire.LinkedTopic{c.topic}}}, "before", "now"); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
