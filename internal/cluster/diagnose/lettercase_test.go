package diagnose

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestCaseCollisionRemediesKeepRecords(t *testing.T) {
	for want, partition := range map[string]Partition{
		"partition cancel":      {Replicas: []int32{0, 2}, InSync: []int32{0}, Adding: []int32{2}},
		"--to=1,0":              {Replicas: []int32{1, 2}, InSync: []int32{1}},
		"one replica less":      {Replicas: []int32{0, 1, 2}, InSync: []int32{0, 1}},
		"case-sensitive volume": {Replicas: []int32{2}, InSync: []int32{2}},
	} {
		s := healthy()
		s.Topics[0].Partitions[0] = partition
		s.Nodes[2].Health.Faults = []wire.ReplicaFault{{Topic: "payments", Kind: wire.Unopened, Reason: "taken", CaseCollision: true}}
		p := s.caseCollision(&s.Nodes[2])
		first := p.Remedies[0]
		if !strings.Contains(first.Text+first.Command, want) || strings.Contains(text(p), "delete") {
			t.Errorf("want %q first, and no deletion: %s", want, text(p))
		}
	}
}
