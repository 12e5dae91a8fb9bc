package diagnose

import (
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
