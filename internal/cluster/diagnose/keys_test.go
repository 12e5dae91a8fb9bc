package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestKeyProblems(t *testing.T) {
	s := healthy()
	for _, c := range []struct {
		health     wire.KeyHealth
		kind, want string
	}{
		{wire.KeyHealth{Erasures: 1, ErasingSince: s.Time.Add(-time.Minute).UnixMilli()}, "", ""},
		{wire.KeyHealth{Erasures: 2, ErasingSince: s.Time.Add(-time.Hour).UnixMilli(), Waiting: []string{"the bucket: denied"}}, "erasure_stuck", "denied"},
		{wire.KeyHealth{Indexing: []string{"t-0: behind", "t-1: damaged"}}, "key_index_not_ready", "t-1: damaged"},
	} {
		s.Nodes[1].Health.Keys = &c.health
		if problems := s.Problems(); len(problems) == 1 && problems[0].Kind == c.kind {
			check(t, &problems[0], []string{c.want})
		} else if len(problems) > 0 || c.kind != "" {
			t.Errorf("want %q, got %v", c.kind, problems)
		}
	}
}

func TestTopicThatCanLoseHistoryOrMissKeysIsAProblem(t *testing.T) {
	for _, c := range []struct{ policy, retention, own, want string }{
		{"delete", "-1", "", ""},
		{"delete", "1000", "retention.ms", ""},
		{"delete", "1000", "", "-c retention.ms=-1"},
		{"compact", "1000", "cleanup.policy", ""},
		{"compact", "-1", "retention.ms", "-c cleanup.policy=delete"},
		{"compact,delete", "-1", "cleanup.policy retention.ms", "-c cleanup.policy=delete"},
		{"compact,delete", "1000", "cleanup.policy retention.ms", ""},
	} {
		s := healthy()
		s.Topics[0].Config = map[string]string{"key.index.enable": "true", "cleanup.policy": c.policy, "retention.ms": c.retention}
		s.Topics[0].OwnConfigs = strings.Fields(c.own)
		problems := s.Problems()
		if len(problems) != min(len(c.want), 1) || c.want != "" && !strings.HasSuffix(problems[0].Remedies[0].Command, c.want) {
			t.Errorf("%+v: got %+v", c, problems)
		}
	}
	s := healthy()
	s.Nodes[1].Health.Keys = &wire.KeyHealth{Misplaced: []string{s.Topics[0].Name, "a topic that the user may not see"}}
	if problems := s.Problems(); len(problems) != 1 || problems[0].ID != "keys_misplaced/"+s.Topics[0].Name {
		t.Errorf("got %+v", problems)
	}
}
