package cli

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/cluster/placement"
)

func TestDrainAvoidsCordonedNodes(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	first := sh.start(gregortest.With("auto.replica.rebalance.enable", "false"))
	sh.must("", "topic", "create", "orders", "-p", "4")
	gregortest.Start(t, gregortest.With("join", first.Addr()), gregortest.With("cordoned.log.dirs", "*"))
	gregortest.Start(t, gregortest.With("join", first.Addr()))
	// Retry, because the responding node may not know yet that the new nodes are serving.
	for deadline, pause := time.Now().Add(time.Minute), pauses(); ; pause() {
		var moves []placement.Move
		r := sh.run("", "cluster", "drain", "0", "--dry-run", "-o", "json")
		if json.Unmarshal([]byte(r.stdout), &moves) == nil && len(moves) > 0 &&
			!slices.ContainsFunc(moves, func(m placement.Move) bool { return !slices.Equal(m.To, []int32{2}) }) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the plan does not move all replicas to node 2: %s%s", r.stdout, r.stderr)
		}
	}
}
