package diagnose

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// NodeLimit is a limit as one node reports it.
type NodeLimit struct {
	Node int32 `json:"node"`
	wire.Limit
}

// Amount formats a value in the limit's unit.
func (l NodeLimit) Amount(n int64) string {
	if l.Bytes {
		return bytesize.Format(n)
	}
	return Number(n)
}

// RankLimits sorts limits with the fullest first. Of a limit of the whole cluster, it keeps only the worst report.
func RankLimits(all []NodeLimit) []NodeLimit {
	share := func(l NodeLimit) float64 { return float64(l.Used) / float64(max(l.Max, 1)) }
	slices.SortStableFunc(all, func(a, b NodeLimit) int { return cmp.Or(cmp.Compare(share(b), share(a)), cmp.Compare(a.Name, b.Name)) })
	seen := map[string]bool{}
	return slices.DeleteFunc(all, func(l NodeLimit) bool {
		isRepeat := l.Cluster && seen[l.Name]
		seen[l.Name] = true
		return isRepeat
	})
}

func (s *Snapshot) nearLimits() (problems []*Problem) {
	var near []NodeLimit
	for _, n := range s.Nodes {
		for _, l := range n.Health.Limits {
			if l.IsNear() {
				near = append(near, NodeLimit{n.ID, l})
			}
		}
	}
	for _, l := range RankLimits(near) {
		problems = append(problems, s.nearLimit(l))
	}
	return problems
}

func (s *Snapshot) nearLimit(l NodeLimit) *Problem {
	subject, who := NodeSubject(l.Node), fmt.Sprintf("Node %d ", l.Node)
	if l.Cluster {
		subject, who = Subject{"cluster", ""}, "The cluster "
	}
	state := fmt.Sprintf("is at %d%% of", l.Percent())
	if l.Used >= l.Max {
		state = "has reached"
	}
	p := s.problem("limit_near/"+l.Name, Warning, subject, who, state+" its limit", " on "+l.What)
	p.Kind = "limit_near"
	p.Cause = fmt.Sprintf("It uses %s of %s. %s", l.Amount(l.Used), l.Amount(l.Max), l.Effect)
	p.remedy(Remedy{Text: l.Remedy, Label: "See the limits", Link: fmt.Sprint("/nodes/", l.Node)})
	return p
}
