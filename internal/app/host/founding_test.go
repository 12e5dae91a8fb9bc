package host_test

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/server/porttest"
)

// startingNode is a node that may wait for others.
type startingNode struct {
	t    *testing.T
	done chan struct{} // closed when host.Start has returned
	host *host.Host
	err  error

	mu      sync.Mutex
	log     strings.Builder
	changed chan struct{}
}

// launch starts a node with the same settings for all, and does not wait for it.
func launch(t *testing.T, c host.Config, address string, join ...string) *startingNode {
	n := &startingNode{t: t, done: make(chan struct{}), changed: make(chan struct{}, 1)}
	c.Static = config.Static{"listeners": address, "join": strings.Join(join, ","), "broker.heartbeat.interval.ms": "100"}
	c.Dir, c.Create, c.Logger = t.TempDir(), true, slog.New(slog.NewTextHandler(n, nil))
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer close(n.done)
		n.host, n.err = host.Start(ctx, c)
	}()
	t.Cleanup(func() {
		cancel()
		if <-n.done; n.err == nil {
			_ = n.host.Close()
		}
	})
	return n
}

func (n *startingNode) Write(line []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	select {
	case n.changed <- struct{}{}:
	default:
	}
	return n.log.Write(line)
}

// waits fails the test unless the node logs the words before it has started.
func (n *startingNode) waits(words string) {
	n.t.Helper()
	for {
		n.mu.Lock()
		logged := strings.Contains(n.log.String(), words)
		n.mu.Unlock()
		if logged {
			return
		}
		select {
		case <-n.changed:
		case <-n.done:
			n.t.Fatalf("the node has not waited with %q (error: %v)", words, n.err)
		}
	}
}

func (n *startingNode) cluster() string {
	n.t.Helper()
	if <-n.done; n.err != nil {
		n.t.Fatal(n.err)
	}
	return n.host.Node.ClusterID()
}

func TestFirstNodeWaitsUntilAllOthersAreEmpty(t *testing.T) {
	t.Parallel()
	all := []string{porttest.Address(), porttest.Address(), porttest.Address()}
	second := launch(t, host.Config{}, all[1], all...)
	first := launch(t, host.Config{}, all[0], all...)
	first.waits("--cluster-size 1")
	first.waits(all[2] + ": dial")
	third := launch(t, host.Config{}, all[2], all...)
	if id := first.cluster(); second.cluster() != id || third.cluster() != id {
		t.Error("the nodes have formed several clusters")
	}
}

func TestFirstNodeJoinsARunningCluster(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	running := apptest.Start(t, host.Config{Dir: t.TempDir()})
	own := porttest.Address()
	first := launch(t, host.Config{ClusterSize: 1}, own, own, running.Addresses()[0].String(), silent.Addr().String())
	if first.cluster() != running.Node.ClusterID() {
		t.Error("the node has created a second cluster")
	}
}

func TestFirstNodeWaitsOnlyForTheIntendedNodes(t *testing.T) {
	t.Parallel()
	all := []string{porttest.Address(), porttest.Address(), porttest.Address()}
	c := host.Config{ClusterSize: 2}
	first, second := launch(t, c, all[0], all...), launch(t, c, all[1], all...)
	if first.cluster() != second.cluster() {
		t.Error("the nodes have formed two clusters")
	}
}

func TestNodesOfOtherClustersDoNotCount(t *testing.T) {
	t.Parallel()
	named := apptest.Start(t, host.Config{Dir: t.TempDir(), ClusterName: "a"}).Addresses()[0].String()
	unnamed := apptest.Start(t, host.Config{Dir: t.TempDir()}).Addresses()[0].String()
	empty := porttest.Address()
	launch(t, host.Config{ClusterName: "a"}, empty, porttest.Address(), empty)
	byOtherName := func(address string) string { return strings.Replace(address, "127.0.0.1", "localhost", 1) }
	founders := map[*startingNode]string{}
	for seed, reason := range map[string]string{
		named:                "the cluster named a instead of b",
		empty:                "the cluster named a instead of b",
		byOtherName(unnamed): "does not advertise this address",
	} {
		own := porttest.Address()
		founders[launch(t, host.Config{ClusterName: "b"}, own, own, seed)] = reason
		if seed != empty {
			launch(t, host.Config{ClusterName: "b"}, porttest.Address(), seed).waits(reason)
		}
	}
	for founder, reason := range founders {
		founder.waits(reason)
	}
}
