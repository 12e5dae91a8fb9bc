package diagnose

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestAProblemOfASilentNodeHasNotEnded(t *testing.T) {
	s := healthy()
	s.Nodes[1].State, s.Nodes[1].Unexamined = "fenced", true
	if !s.CouldMiss(Problem{Kind: "disk_full", Subject: NodeSubject(1)}) {
		t.Error("a full disk counts as resolved when its node stops")
	}
	if s.CouldMiss(Problem{Kind: "disk_full", Subject: NodeSubject(2)}) || s.Inconclusive() {
		t.Error("a stopped node casts doubt on the others")
	}
}

func TestTheAuthorityThatEndsFirstIsOneProblem(t *testing.T) {
	for days, want := range map[int]string{181: "", 179: "expires in 179 days", 3: "warning", -1: "critical"} {
		s := healthy()
		s.Time = s.Time.Truncate(time.Second)
		end := s.Time.Add(time.Duration(days) * 24 * time.Hour)
		s.Nodes[0].Health.Certificates = &wire.CertificateHealth{AuthorityExpiresMs: end.AddDate(10, 0, 0).UnixMilli()}
		s.Nodes[1].Health.Certificates = &wire.CertificateHealth{AuthorityExpiresMs: end.UnixMilli()}
		s.Nodes[2].CertificateExpires = end // an older node
		switch found := s.Problems(); {
		case want != "" && len(found) == 1:
			check(t, &found[0], []string{want, "gregor cluster rotate-authority"})
		case want != "" || len(found) > 0:
			t.Errorf("%d days: %v", days, found)
		}
	}
}

func TestArrivalsAreThoseOfTheTopicList(t *testing.T) {
	s := healthy()
	g := &s.Groups[0]
	g.Members = nil
	for i := range g.Positions {
		g.Positions[i].Waiting, g.Positions[i].Written = time.Hour, 23
		s.Topics[0].Partitions[i].Rate = 5
	}
	check(t, s.Lag(g), []string{"20 more arrive each second."})
}
