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

// within repeats a command until its result is as expected, because a cluster's responses can be slightly stale.
func within(t *testing.T, limit time.Duration, expected func(result) bool, args ...string) result {
	t.Helper()
	r := run("", args...)
	for deadline := time.Now().Add(limit); !expected(r); r = run("", args...) {
		if time.Now().After(deadline) {
			t.Fatalf("gregor %s: status %d\n%s%s", strings.Join(args, " "), r.status, r.stdout, r.stderr)
		}
		time.Sleep(50 * time.Millisecond)
	}
	return r
}

func TestStatusAndHealth(t *testing.T) {
	b := start(t)
	out := must(t, "", "status")
	for _, want := range []string{"status      healthy", "controller  0", "serving"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	if out := must(t, "", "health", "-b", b.Addr()); out != b.Addr()+" is healthy\n" {
		t.Error(out)
	}
	t.Setenv("GREGOR_LISTEN", strings.Replace(b.Addr(), "127.0.0.1", "0.0.0.0", 1))
	must(t, "", "health")
	b.Stop()
	if r := run("", "health"); r.status != 1 || !strings.Contains(r.stderr, "connection refused") {
		t.Errorf("health of a stopped node: status %d, stderr %s", r.status, r.stderr)
	}
	if r := run("", "status"); r.status != 3 || !strings.Contains(r.stderr, "connection refused") {
		t.Errorf("status of a stopped cluster: status %d, stderr %s", r.status, r.stderr)
	}
	if r := run("", "status", "now"); r.status != 2 {
		t.Errorf("status with an invalid argument: status %d", r.status)
	}
}

// freeAddress returns an address on which nothing listens.
func freeAddress(*testing.T) string { return porttest.Address() }

func TestClusterWithoutAControllerShowsWhichBrokersAreDown(t *testing.T) {
	if ranInOwnProcess(t) {
		return
	}
	var nodes []*harness.Process
	first := freeAddress(t)
	for i := range 3 {
		args := []string{"start", "--data-dir", t.TempDir(), "--http", "off", "--listen", first}
		if i > 0 {
			args = append(args[:len(args)-1], freeAddress(t), "--join", first)
		}
		nodes = append(nodes, process(t, args...))
		within(t, 20*time.Second, func(r result) bool { return strings.Count(r.stdout, "serving") == i+1 }, "cluster", "describe", "-b", first)
	}
	t.Setenv("GREGOR_BOOTSTRAP", first)
	must(t, "", "topic", "create", "orders", "-p", "3")
	within(t, 20*time.Second, func(r result) bool { return strings.Count(r.stdout, "follower") == 2 }, "cluster", "describe")

	kill(t, nodes[2])
	within(t, 20*time.Second, func(r result) bool {
		return r.status == 1 && strings.Contains(r.stdout, "Node 2 is down") &&
			strings.Contains(r.stdout, "one replica fewer")
	}, "status")
	within(t, 20*time.Second, func(r result) bool { return strings.Count(r.stdout, "orders") == 3 }, "partition", "list", "--under-replicated")

	kill(t, nodes[1])
	r := within(t, 20*time.Second, func(r result) bool { return strings.Contains(r.stdout, `"controller": -1`) }, "cluster", "describe", "-o", "json")
	var d admin.Cluster
	if err := json.Unmarshal([]byte(r.stdout), &d); err != nil {
		t.Fatal(err)
	}
	for _, b := range d.Brokers {
		if (b.State == admin.Serving) != (b.ID == 0) {
			t.Errorf("broker %d is %s", b.ID, b.State)
		}
	}
	if r := run("", "status"); r.status != 1 || !strings.Contains(r.stdout, "no controller") {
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
	if ranInOwnProcess(t) {
		return
	}
	cluster := gregortest.StartCluster(t, 3)
	t.Setenv("GREGOR_BOOTSTRAP", cluster.Addrs())
	must(t, "", "topic", "create", "orders", "-p", "1", "-r", "1")
	must(t, "", "produce", "orders", "a", "b")
	var from []admin.Partition
	if err := json.Unmarshal([]byte(must(t, "", "partition", "list", "orders", "-o", "json")), &from); err != nil {
		t.Fatal(err)
	}
	to := map[int32]string{0: "1,2", 1: "2,0", 2: "0,1"}[from[0].Leader]
	out := must(t, "", "partition", "move", "orders", "--to", to, "--wait")
	if !strings.Contains(out, to) {
		t.Error(out)
	}
	within(t, 10*time.Second, func(r result) bool { return strings.Contains(r.stdout, "  "+to[:1]+"  "+to) }, "partition", "list", "orders")
	if out := must(t, "", "consume", "orders", "-e"); out != "a\nb\n" {
		t.Errorf("consumed %q", out)
	}
}
