package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestLinkProblems(t *testing.T) {
	type topic = wire.LinkedTopic
	for i, c := range []struct {
		state      wire.LinkState
		silence    time.Duration
		topic      topic
		kind, want string
	}{
		{wire.Copying, 0, topic{State: wire.Copying, Lag: 9}, "", ""},
		{wire.Copying, time.Second, topic{State: wire.Copying, Reason: "refused"}, "", ""},
		{wire.Copying, time.Hour, topic{State: wire.Copying, Reason: "refused"}, "link_unreachable", "60 min: refused"},
		{wire.Promoted, time.Hour, topic{State: wire.Promoted, Lag: -1}, "", ""},
		{wire.Copying, 0, topic{State: wire.Failed, Reason: "cut", AtRisk: true}, "link_topic_failed", "resume old --topic t --discard"},
		{wire.Copying, 0, topic{State: wire.Unlinked, Reason: "taken"}, "link_topic_unlinked", "taken"},
		{wire.Copying, 0, topic{State: wire.Copying, Reason: "denied"}, "link_topic_held", "denied"},
		{wire.Copying, 0, topic{State: wire.Copying, Reason: wire.RefusedState}, "link_state_refused", "critical"},
		{wire.Copying, 0, topic{State: wire.Unlinked, Reason: wire.RefusedState}, "link_state_refused", "on the source"},
		{wire.Paused, 0, topic{State: wire.Paused, AtRisk: true}, "link_at_risk", "delete.retention.ms"},
		{wire.Copying, 0, topic{State: wire.Promoted, Lag: 2}, "link_source_written", "2 offsets"},
		{wire.Promoted, 0, topic{State: wire.Promoted, Reason: "created again"}, "link_source_written", "critical"},
		{wire.FailedOver, 0, topic{State: wire.Unlinked, Reason: "new"}, "link_source_written", "lost in the failover"},
	} {
		s := healthy()
		c.topic.Topic = "t"
		l := wire.LinkStatus{Name: "old", State: c.state, Topics: []topic{c.topic}}
		if c.silence > 0 {
			l.Error, l.FailingSince = "refused", s.Time.Add(-c.silence).UnixMilli()
		}
		s.Nodes[1].Health.Links = []wire.LinkStatus{l}
		if problems := s.Problems(); len(problems) == 1 && problems[0].Kind == c.kind {
			check(t, &problems[0], []string{c.want})
		} else if len(problems) > 0 || c.kind != "" {
			t.Errorf("case %d: want %q, got %v", i, c.kind, problems)
		}
	}
}

func TestFailoverLossesCoverOnlyTheNamedTopics(t *testing.T) {
	l := wire.LinkStatus{ContactAt: 1000, Topics: []wire.LinkedTopic{
		{Topic: "a", Lag: 7, Aborted: 2}, {Topic: "b", Lag: -1}, {Topic: "c", State: wire.Unlinked}, {Topic: "d", Lag: 100}}}
	got := strings.Join(FailoverLosses(l, []string{"a", "b", "c"}, time.UnixMilli(6000)), " ")
	for _, want := range []string{"5 s ago, the copy lacked 7 offsets", "missing from b", "no copy of c", "2 markers", "split"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}
