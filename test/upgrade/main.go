// Command upgrade replaces the nodes of a running cluster one by one with a different version, while clients produce,
// consume and change topics. It fails if an acknowledged record is lost or duplicated, or if a client with default
// settings sees an error.
//
// "make upgrade" builds all versions and starts this command. It upgrades one cluster for each old version, all at the
// same time.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

const nodeCount = 3

func main() {
	from := flag.String("from", "", "comma-separated paths to the old binaries")
	to := flag.String("to", "bin/gregor", "path to the new binary")
	pause := flag.Duration("pause", 5*time.Second, "how long each mix of versions runs")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	var runs sync.WaitGroup
	var failed atomic.Bool
	for old := range strings.SplitSeq(*from, ",") {
		runs.Go(func() {
			if err := run(ctx, old, *to, *pause); err != nil {
				fmt.Fprintf(os.Stderr, "upgrade from %s: %v\n", filepath.Base(old), err)
				failed.Store(true)
			}
		})
	}
	if runs.Wait(); failed.Load() {
		os.Exit(1)
	}
}

func run(ctx context.Context, from, to string, pause time.Duration) (err error) {
	dir, err := os.MkdirTemp("", "gregor-upgrade-")
	if err != nil {
		return err
	}
	defer func() {
		if err == nil {
			err = os.RemoveAll(dir)
		} else {
			err = fmt.Errorf("%w\nthe logs are in %s", err, dir)
		}
	}()
	say := log.New(os.Stdout, filepath.Base(from)+": ", 0)
	c := &cluster{dir: dir}
	defer c.kill()
	for i := range nodeCount {
		c.nodes = append(c.nodes, &node{id: i, address: harness.Address(), data: filepath.Join(dir, "data-"+strconv.Itoa(i))})
	}
	for _, n := range c.nodes {
		if err := c.start(ctx, n, from); err != nil {
			return err
		}
	}
	load, err := startLoad(ctx, c.addresses())
	if err != nil {
		return err
	}
	// The client reports an error if its coordinator stops during the group's first join, which takes three seconds.
	consumes := harness.Until("the group consumes", func() bool { return load.consumed.Load() > 0 })
	if err := harness.Await(ctx, time.Minute, consumes); err != nil {
		return err
	}
	say.Printf("%d nodes on the old version; %s\n", nodeCount, load.progress())
	// Node 0 is the active controller at first. When it stops for its upgrade, a node running the old version takes
	// over. Node 0 restarts a second time at the end, when all nodes are running the new version.
	order := append(slices.Clone(c.nodes), c.nodes[0])
	for _, n := range order {
		time.Sleep(pause)
		if err := load.changeTopics(ctx); err != nil {
			return fmt.Errorf("change topics: %w", err)
		}
		began := time.Now()
		if err := c.stop(n); err != nil {
			return err
		}
		if err := c.start(ctx, n, to); err != nil {
			return err
		}
		if err := load.awaitInSync(ctx); err != nil {
			return err
		}
		say.Printf("node %d upgraded in %.1f s; %s\n", n.id, time.Since(began).Seconds(), load.progress())
	}
	time.Sleep(pause)
	if err := load.finish(ctx); err != nil {
		return err
	}
	say.Printf("upgraded: %s, none lost or duplicated, no client errors\n", load.progress())
	return nil
}

type cluster struct {
	dir   string
	nodes []*node
}

type node struct {
	id      int
	address string
	data    string
	process *harness.Process
}

func (c *cluster) addresses() (all []string) {
	for _, n := range c.nodes {
		all = append(all, n.address)
	}
	return all
}

// start starts a node and waits until it serves clients.
func (c *cluster) start(ctx context.Context, n *node, binary string) error {
	args := []string{"start", "--data-dir", n.data, "--listen", n.address, "--http", "off"}
	if n.id > 0 {
		args = append(args, "--join", c.nodes[0].address)
	}
	process, err := harness.Start(exec.Command(binary, args...), filepath.Join(c.dir, fmt.Sprintf("node-%d.log", n.id)))
	if err != nil {
		return err
	}
	n.process = process
	client, err := kgo.NewClient(kgo.SeedBrokers(n.address))
	if err != nil {
		return err
	}
	defer client.Close()
	return process.Await(ctx, harness.NoTimeout, harness.Until(fmt.Sprintf("node %d serves clients", n.id), func() bool {
		brokers, err := kadm.NewClient(client).ListBrokers(ctx)
		return err == nil && slices.ContainsFunc(brokers, func(b kadm.BrokerDetail) bool {
			return n.address == net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		})
	}))
}

func (c *cluster) stop(n *node) error {
	if !n.process.Running() {
		return fmt.Errorf("node %d exited on its own: %v", n.id, n.process.Command.ProcessState)
	}
	if err := n.process.Stop(30 * time.Second); err != nil {
		return fmt.Errorf("node %d did not stop cleanly: %w", n.id, err)
	}
	return nil
}

func (c *cluster) kill() {
	for _, n := range c.nodes {
		n.process.Kill()
	}
}

// sequenceOf returns the producer and the number in a record's value.
func sequenceOf(value []byte) (producer string, number int, err error) {
	producer, text, _ := strings.Cut(string(value), " ")
	number, err = strconv.Atoi(text)
	return producer, number, err
}
