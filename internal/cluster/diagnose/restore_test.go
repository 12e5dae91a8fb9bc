package diagnose

import (
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestStalledRestoreFromTheTrashIsAProblem(t *testing.T) {
	s := healthy()
	s.Nodes[0].Health.StalledRestores = []wire.StalledRestore{{Entry: "e", Topic: "orders", WaitedMs: 180_000, Problem: "node 2 is down"}}
	problems := s.Problems()
	if len(problems) != 1 || problems[0].Kind != "trash_restore_stalled" {
		t.Fatalf("got %v", problems)
	}
	check(t, &problems[0], []string{"ode 2 is down", "gregor topic delete orders"})
}
