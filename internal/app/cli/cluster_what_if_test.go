package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestWhatIfMaintenanceAndRelease(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	cluster := gregortest.StartCluster(t, 3, gregortest.With("broker.rack", "1"))
	sh.set("GREGOR_BOOTSTRAP", cluster.Addrs())
	sh.within(time.Minute, func(r result) bool { return r.status == 0 }, "cluster", "what-if", "--lose", "0") // once all vote
	for _, step := range []struct {
		command string
		status  int
		output  string
	}{
		{"topic create t -p 3 -r 3 -c min.insync.replicas=2", 0, ""},
		{"cluster what-if --lose 0", 0, "too few nodes for 3 replicas"},
		{"cluster what-if --lose 0 --for-good", 1, "might never be replaced"},
		{"config set --broker-defaults auto.replica.rebalance.enable=false", 0, ""},
		{"cluster what-if --lose 0 --for-good", 1, `needs "gregor cluster drain 0", because auto.replica.rebalance.enable=false`},
		{"cluster what-if --lose 1", 2, "both a node and a rack"},
		{"cluster what-if --lose rack:1", 1, "the quorum would lose its majority, and 3 partitions would go offline"},
		{"cluster what-if --lose 7", 1, "no node or rack"},
		{"partition move t:0 --to 0,1 --wait", 0, ""},
		{"cluster what-if --lose node:1", 1, "1 partition would take no writes"},
		{"cluster maintenance 0", 0, "not safe to stop node 0"},
		{"cluster maintenance 0 --end", 0, "out of maintenance"},
		{"partition release --all --dry-run", 0, "user"},
		{"partition release t", 0, "released 1 partition"},
		{"partition release t", 0, "released 0 partitions"},
	} {
		r := sh.run("", strings.Fields(step.command)...)
		if r.status != step.status || !strings.Contains(r.stdout+r.stderr, step.output) {
			t.Errorf("%s: status %d\n%s%s", step.command, r.status, r.stdout, r.stderr)
		}
	}
}

func TestDrainFinishesWithoutItsCommandAndWithoutAutomaticMoves(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	cluster := gregortest.StartCluster(t, 2, gregortest.With("auto.replica.rebalance.enable", "false"))
	sh.set("GREGOR_BOOTSTRAP", cluster.Addrs())
	client := admin.New(lagClient(t, cluster.Brokers[0].Addr()), time.Minute)
	sh.must("", "topic", "create", "small", "-p", "6", "-r", "1")
	sh.must("", "topic", "create", "everywhere", "-p", "1", "-r", "2")
	if err := client.Placement.ControlPlacement(t.Context(), wire.PlacementCommand{Action: wire.DrainNodes, Nodes: []int32{1}, AtOnce: 1}); err != nil {
		t.Fatal(err)
	}
	sh.within(time.Minute, func(r result) bool {
		return strings.Contains(r.stderr, "cannot drain node 1: everywhere-0")
	}, "partition", "moves")
	sh.must("", "topic", "delete", "everywhere")
	layout, err := client.Placement.Layout(t.Context())
	if err != nil || slices.ContainsFunc(layout.Partitions, func(p placement.Partition) bool { return p.IsOn(1) }) {
		t.Errorf("layout: %+v, %v", layout, err)
	}
}
