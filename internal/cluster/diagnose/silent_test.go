package diagnose

import (
	"regexp"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestNothingIsGivenUpWithoutTheClustersWord(t *testing.T) {
	// silence does to the leader, node 1, what the monitor does to a node that it cannot reach.
	silence := func(s *Snapshot) *Snapshot {
		s.stop(1).Node(1).State = "unreachable"
		s.Partition("t", 0).Leader = Unknown
		return s
	}
	removed, erasing, electing := silence(racked("---", 1, 2).stop(2)), silence(racked("---", 1, 2)), healthy().voting(0, 1, 2)
	removed.Node(2).Unlisted = true
	erasing.Node(0).Health.Keys = &wire.KeyHealth{Erasures: 1}
	electing.Controller = Unknown
	unfounded := regexp.MustCompile(`--unclean|--discard-data|cluster recover|cluster remove( 1|")|(Node 1|Rack b) is down|neither read nor written`)
	for want, s := range map[string]*Snapshot{
		"Node 1 does not answer":      silence(racked("---", 1, 2)),
		"Node 2 is down":              silence(racked("---", 1, 2).stop(2)),
		"Rack b does not answer":      silence(racked("abb", 1, 2).stop(2)),
		"Node 2 was removed":          removed,
		"1 erasure is not done":       erasing,
		"has no controller":           electing,
		"The cluster does not answer": {Failure: "connection reset"},
	} {
		all := ""
		for _, p := range s.Problems() {
			all += text(&p) + "\n"
		}
		if !regexp.MustCompile(want).MatchString(all) || unfounded.MatchString(all) {
			t.Errorf("want %q, and not %q:\n%s", want, unfounded.FindString(all), all)
		}
	}
}
