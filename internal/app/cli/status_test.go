package cli

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/server/porttest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/test/harness"
)

func TestStatusAndHealth(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	out := sh.must("", "status")
	for _, want := range []string{"status      healthy", "controller  0", "serving"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	if out := sh.must("", "health", "-b", b.Addr()); out != b.Addr()+" is healthy\n" {
		t.Error(out)
	}
	sh.set("GREGOR_LISTEN", strings.Replace(b.Addr(), "127.0.0.1", "0.0.0.0", 1))
	sh.must("", "health")
	b.Stop()
	if r := sh.run("", "health"); r.status != 1 || !strings.Contains(r.stderr, "connection refused") {
		t.Errorf("health of a stopped node: status %d, stderr %s", r.status, r.stderr)
	}
	if r := sh.run("", "status"); r.status != 3 || !strings.Contains(r.stderr, "connection refused") {
		t.Errorf("status of a stopped cluster: status %d, stderr %s", r.status, r.stderr)
	}
	if r := sh.run("", "status", "now"); r.status != 2 {
		t.Errorf("status with an invalid argument: status %d", r.status)
	}
}

// freeAddress returns an address on which nothing listens.
func freeAddress(*testing.T) string { return porttest.Address() }

func TestClusterWithoutAControllerShowsWhichBrokersAreDown(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	var nodes []*harness.Process
	first := freeAddress(t)
	for i := range 3 {
		args := []string{"start", "--data-dir", t.TempDir(), "--http", "off", "--listen", first}
		if i > 0 {
			args = append(args[:len(args)-1], freeAddress(t), "--join", first)
		}
		nodes = append(nodes, sh.process(args...))
		sh.within(20*time.Second, func(r result) bool { return strings.Count(r.stdout, "serving") == i+1 }, "cluster", "describe", "-b", first)
	}
	sh.set("GREGOR_BOOTSTRAP", first)
	sh.must("", "topic", "create", "orders", "-p", "3")
	sh.within(20*time.Second, func(r result) bool { return strings.Count(r.stdout, "follower") == 2 }, "cluster", "describe")

	kill(t, nodes[2])
	sh.within(20*time.Second, func(r result) bool {
		return r.status == 1 && strings.Contains(r.stdout, "Node 2 is down") &&
			strings.Contains(r.stdout, "one replica fewer")
	}, "status")
	sh.within(20*time.Second, func(r result) bool { return strings.Count(r.stdout, "orders") == 3 }, "partition", "list", "--under-replicated")

	kill(t, nodes[1])
	r := sh.within(20*time.Second, func(r result) bool { return strings.Contains(r.stdout, `"controller": -1`) }, "cluster", "describe", "-o", "json")
	var d admin.Cluster
	if err := json.Unmarshal([]byte(r.stdout), &d); err != nil {
		t.Fatal(err)
	}
	for _, b := range d.Brokers {
		if (b.State == admin.Serving) != (b.ID == 0) {
			t.Errorf("broker %d is %s", b.ID, b.State)
		}
	}
	if r := sh.run("", "status"); r.status != 1 || !strings.Contains(r.stdout, "no controller") {
		t.Errorf("status %d\n%s", r.status, r.stdout)
	}
}

func kill(t *testing.T, c *harness.Process) {
	t.Helper()
	if err := c.Signal(os.Kill); err != nil {
		t.Fatal(err)
	}
	<-c.Exited()
}

func TestPartitionsAreMovedAndTheirLeadersElected(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	cluster := gregortest.StartCluster(t, 3)
	sh.set("GREGOR_BOOTSTRAP", cluster.Addrs())
	sh.must("", "topic", "create", "orders", "-p", "1", "-r", "1")
	sh.must("", "produce", "orders", "a", "b")
	var from []admin.Partition
	if err := json.Unmarshal([]byte(sh.must("", "partition", "list", "orders", "-o", "json")), &from); err != nil {
		t.Fatal(err)
	}
	to := map[int32]string{0: "1,2", 1: "2,0", 2: "0,1"}[from[0].Leader]
	out := sh.must("", "partition", "move", "orders", "--to", to, "--wait")
	if !strings.Contains(out, to) {
		t.Error(out)
	}
	contains(t, sh.must("", "partition", "list", "orders"), "  "+to[:1]+"  "+to)
	if out := sh.must("", "consume", "orders", "-e"); out != "a\nb\n" {
		t.Errorf("consumed %q", out)
	}
}
