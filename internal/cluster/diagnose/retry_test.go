package diagnose

import (
	"testing"
	"time"
)

func TestRetryTopicMayWaitForItsBackOff(t *testing.T) {
	s := &Snapshot{LagLimit: 2 * time.Minute}
	for topic, isLate := range map[string]bool{"crm": true, "crm-retry": false, "crm-retry-600000": false} {
		g := &Group{Name: "crm", Positions: []Position{{Topic: topic, Committed: 1, Lag: 4, Waiting: 5 * time.Minute, Member: &Member{}}}}
		g.Members = []Member{{}}
		if p := s.Lag(g); (p != nil && p.Severity != Info) != isLate {
			t.Errorf("%s: got %+v", topic, p)
		}
	}
}
