package diagnose

import (
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestLimitsAreReportedFromFourFifthsOn(t *testing.T) {
	s := healthy()
	for i := range s.Nodes {
		s.Nodes[i].Health.Limits = []wire.Limit{
			{Name: "acls", What: "ACLs", Used: 10, Max: 10, Cluster: true, Remedy: "Delete some."},
			{Name: "connections", What: "connections", Used: int64(78 + i), Max: 100},
			{Name: "connections/CLOSED"},
		}
	}
	problems := s.Problems()
	if len(problems) != 2 {
		t.Fatal(problems)
	}
	check(t, &problems[0], []string{"The cluster has reached its limit on ACLs", "Delete some."})
	check(t, &problems[1], []string{"Node 2 is at 80% of its limit on connections"})
}
