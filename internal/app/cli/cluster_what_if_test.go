package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
)

func TestWhatIfMaintenanceAndRelease(t *testing.T) {
	if ranInOwnProcess(t) {
		return
	}
	cluster := gregortest.StartCluster(t, 3, gregortest.With("broker.rack", "1"))
	t.Setenv("GREGOR_BOOTSTRAP", cluster.Addrs())
	within(t, time.Minute, func(r result) bool { return r.status == 0 }, "cluster", "what-if", "--lose", "0") // once all vote
	for _, step := range []struct {
		command string
		status  int
		output  string
	}{
		{"topic create t -p 3 -r 3 -c min.insync.replicas=2", 0, ""},
		{"cluster what-if --lose 0", 0, "too few nodes for 3 replicas"},
		{"cluster what-if --lose 0 --for-good", 1, "might never be replaced"},
		{"config set --broker-defaults auto.replica.rebalance.enable=false", 0, ""},
		{"cluster what-if --lose 0 --for-good", 1, `needs "gregor cluster drain", because auto.replica.rebalance.enable=false`},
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
		r := run("", strings.Fields(step.command)...)
		if r.status != step.status || !strings.Contains(r.stdout+r.stderr, step.output) {
			t.Errorf("%s: status %d\n%s%s", step.command, r.status, r.stdout, r.stderr)
		}
	}
}
