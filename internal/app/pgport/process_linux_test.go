package pgport_test

import (
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/test/bench/cputime"
)

// No other test runs beside this one, so all children are its node's.
func TestProcessStartsWithTheFirstSessionAndAfterACrash(t *testing.T) {
	n := start(t, open())
	n.topic("small", `{"n": 1}`)
	children := func() []int { return cputime.Children(syscall.Getpid()) }
	if all := children(); len(all) != 0 {
		t.Fatalf("a node without sessions has the processes %v", all)
	}
	conn := n.connect("ann")
	n.must(syscall.Kill(children()[0], syscall.SIGKILL))
	n.awaitEnd(conn)
	n.admin.Until("GET /metrics", "gregor_postgres_process_crashes_total 1")
	n.want(n.connect("ann"), "SELECT n FROM small", "[1]")
}
