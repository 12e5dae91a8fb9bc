package diagnose

import (
	"strings"
	"testing"
)

func TestNoAdviceNeedsTheMissingController(t *testing.T) {
	s := healthy()
	s.Controller, s.Nodes[1].State, s.Nodes[2].State, s.Nodes[0].DiskFree = Unknown, "unreachable", "unreachable", 0
	s.Topics[0].Partitions[0] = Partition{Leader: Unknown, Replicas: []int32{0}}
	all := ""
	for _, p := range append(s.Problems(), s.Advice()...) {
		all += text(&p) + "\n"
	}
	for _, wrong := range []string{"cluster drain", "cluster spread", "partition elect", "partition move", "/config"} {
		if strings.Contains(all, wrong) {
			t.Errorf("%q needs a controller:\n%s", wrong, all)
		}
	}
	check(t, &s.Problems()[0], []string{"no controller", "gregor cluster recover --data-dir DIR"})
}

func TestQuorumProblems(t *testing.T) {
	for _, c := range []struct {
		node Node
		want []string
	}{
		{Node{State: "serving", AwaitsVote: true}, []string{"warning: Node 2 does not vote yet"}},
		{Node{State: "serving", VoteLags: true}, []string{"Node 2 is behind with the metadata log"}},
		{Node{State: "fenced", VoteLags: true, LoadsMetadata: true}, []string{"Node 2 is not in service yet"}},
		{Node{State: "fenced", Displaced: true}, []string{"Node 2 is down", "second cluster", "gregor start --node-id 2 --join a:1"}},
		{Node{State: "fenced", Outdated: true}, []string{"was recovered", "--node-id 2 --join a:1", "gregor cluster recover --rejoin"}},
	} {
		s := healthy()
		c.node.ID = 2
		s.Nodes[0].Address, s.Nodes[2] = "a:1", c.node
		problems := s.Problems()
		if len(problems) != 1 {
			t.Fatalf("%+v has the problems %v", c.node, problems)
		}
		check(t, &problems[0], c.want)
	}
}
