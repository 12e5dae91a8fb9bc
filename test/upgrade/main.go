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
		address, err := freeAddress()
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, &node{id: i, address: address, data: filepath.Join(dir, "data-"+strconv.Itoa(i))})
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

var lastPort atomic.Int32

// freeAddress returns a loopback address whose port is below the range that the kernel gives to outgoing connections,
// so that it stays free while its node is down.
func freeAddress() (address string, err error) {
	for range 1000 {
		var l net.Listener
		if l, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", 12000+(os.Getpid()*500+int(lastPort.Add(1)))%20000)); err == nil {
			return l.Addr().String(), l.Close()
		}
	}
	return "", err
}

type cluster struct {
	dir   string
	nodes []*node
}

type node struct {
	id      int
	address string
	data    string
	command *exec.Cmd
	ended   chan error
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
	log, err := os.OpenFile(filepath.Join(c.dir, fmt.Sprintf("node-%d.log", n.id)), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	n.command, n.ended = exec.Command(binary, args...), make(chan error, 1)
	n.command.Stdout, n.command.Stderr = log, log
	if err := n.command.Start(); err != nil {
		return err
	}
	go func() { n.ended <- n.command.Wait() }()
	client, err := kgo.NewClient(kgo.SeedBrokers(n.address))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		select {
		case <-n.ended:
			state := n.command.ProcessState
			n.command = nil // otherwise, kill would wait for n.ended again
			return fmt.Errorf("node %d exited before it served clients: %v", n.id, state)
		case <-ctx.Done():
			return fmt.Errorf("node %d is not serving clients: %w", n.id, ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
		brokers, err := kadm.NewClient(client).ListBrokers(ctx)
		if err == nil && slices.ContainsFunc(brokers, func(b kadm.BrokerDetail) bool {
			return n.address == net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		}) {
			return nil
		}
	}
}

func (c *cluster) stop(n *node) error {
	if err := n.command.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case err := <-n.ended:
		n.command = nil
		if err != nil {
			return fmt.Errorf("node %d did not stop cleanly: %w", n.id, err)
		}
		return nil
	case <-time.After(30 * time.Second):
		return fmt.Errorf("node %d is still running 30 s after SIGTERM", n.id)
	}
}

func (c *cluster) kill() {
	for _, n := range c.nodes {
		if n.command != nil {
			_ = n.command.Process.Kill()
			<-n.ended
		}
	}
}

// sequenceOf returns the producer and the number in a record's value.
func sequenceOf(value []byte) (producer string, number int, err error) {
	producer, text, _ := strings.Cut(string(value), " ")
	number, err = strconv.Atoi(text)
	return producer, number, err
}
