package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/clientwarnings"
)

// cluster starts and stops the node processes. Except for the violation method, it is not safe for concurrent use.
type cluster struct {
	env    environment
	disks  disks // nil if the nodes use plain directories
	dir    string
	nodes  []*node
	client *kgo.Client
	paths  *pathCounts  // nil unless the disks are volumes, which need an observable environment
	admin  *kadm.Client // uses client

	mu         sync.Mutex
	violations []violation
}

// node is a broker, and what the faults have done to it.
type node struct {
	harness.Broker
	id     int
	exited chan struct{} // closed when the process has exited, and any violation has been recorded
	paused bool
	// expected is true once the test expects the process to exit. The cluster's lock guards the value.
	expected *bool
}

func newCluster(env environment, d disks, binary, dir string, count int) *cluster {
	c := &cluster{env: env, disks: d, dir: dir}
	for id := range count {
		n := &node{id: id, Broker: harness.Broker{Binary: binary, Detached: true}}
		n.Set("auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=500", "offsets.topic.replication.factor=3", clientwarnings.Setting)
		n.LogFile = filepath.Join(dir, "node-"+strconv.Itoa(id)+".log")
		n.Dir = filepath.Join(dir, "data-"+strconv.Itoa(id))
		if d != nil {
			n.Dir = filepath.Join(d.dir(id), "data")
		}
		c.nodes = append(c.nodes, n)
	}
	return c
}

func (c *cluster) addresses() (all []string) {
	for _, n := range c.nodes {
		all = append(all, c.env.address(n.id))
	}
	return all
}

func (c *cluster) violation(kind, format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.violations = append(c.violations, violation{kind, fmt.Sprintf(format, args...)})
}

func (c *cluster) takeViolations() []violation {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.violations
}

// create starts all nodes and creates the topics.
func (c *cluster) create(ctx context.Context, partitions int, bulk bool) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for i, n := range c.nodes {
		if err := c.start(n, i > 0); err != nil {
			return err
		}
	}
	if err := c.waitInSync(ctx); err != nil {
		return err
	}
	topics := map[string]int{topic: partitions, transactionTopic: transactionPartitions,
		copyTopic: transactionPartitions, queueTopic: queuePartitions, letterTopic: 1, timedTopic: timedPartitions}
	if bulk {
		topics[bulkTopic] = len(bursts)
	}
	for name, partitions := range topics {
		configs := map[string]*string{"min.insync.replicas": new("2")}
		switch name {
		case letterTopic:
			configs["errors.deadletterqueue.group.enable"] = new("true")
		case timedTopic:
			configs["timed.delivery.enable"] = new("true")
		}
		if _, err := c.admin.CreateTopic(ctx, int32(partitions), 3, configs, name); err != nil {
			return fmt.Errorf("create topic %s: %w", name, err)
		}
	}
	if err := configureQueues(ctx, c.client); err != nil {
		return fmt.Errorf("configure the share groups: %w", err)
	}
	return c.waitInSync(ctx)
}

// start starts a node. join is false only when the first node starts for the first time, because that start creates the
// cluster.
func (c *cluster) start(n *node, join bool) error {
	n.Address = c.env.address(n.id)
	var others []string
	if join {
		others = slices.Delete(c.addresses(), n.id, n.id+1)
	}
	var metrics endpoint
	if c.paths != nil {
		metrics = c.env.(observable).metrics(n.id)
		n.HTTP = metrics.address
	}
	if err := c.env.startNode(n, others); err != nil {
		return fmt.Errorf("start node %d: %w", n.id, err)
	}
	process := n.Process
	if c.paths != nil {
		go c.paths.watch(process, metrics)
	}
	exited, expected := make(chan struct{}), new(bool)
	n.exited, n.expected, n.paused = exited, expected, false
	go func() {
		err := process.Err()
		c.mu.Lock()
		ok := *expected
		c.mu.Unlock()
		if !ok {
			c.violation("node-exited", "node %d exited (%v); end of its log: %s", n.id, err, process.Tail(500))
		}
		close(exited)
	}()
	return nil
}

// expectExit allows a node's current process to exit without causing a violation.
func (c *cluster) expectExit(n *node) {
	c.mu.Lock()
	*n.expected = true
	c.mu.Unlock()
}

func (c *cluster) kill(n *node) {
	if n.Process == nil {
		return
	}
	if n.Running() {
		c.expectExit(n)
	}
	n.Process.Kill()
	<-n.exited
}

func (c *cluster) killAll() {
	for _, n := range c.nodes {
		c.kill(n)
	}
}

// stopTimeout returns how long a graceful stop may take. The node syncs all its files, which takes a long time on a
// slow disk.
func (c *cluster) stopTimeout(n *node) time.Duration {
	if c.disks != nil {
		if d := c.disks.device(n.id); d != nil && d.IsSlow() {
			return 3 * time.Minute
		}
	}
	return 30 * time.Second
}

// stop stops a node gracefully.
func (c *cluster) stop(n *node) {
	if !n.Running() {
		return
	}
	c.expectExit(n)
	timeout := c.stopTimeout(n)
	if errors.Is(n.Process.Stop(timeout), harness.ErrKilled) {
		c.violation("slow-stop", "node %d was still running %v after SIGTERM", n.id, timeout)
	}
}

func (c *cluster) pause(n *node) {
	if n.Running() {
		_ = n.Process.Signal(syscall.SIGSTOP)
		n.paused = true
	}
}

func (c *cluster) resume(n *node) {
	if n.Running() && n.paused {
		_ = n.Process.Signal(syscall.SIGCONT)
	}
	n.paused = false
}

// startAll starts or resumes all nodes that are not running.
func (c *cluster) startAll() error {
	for _, n := range c.nodes {
		c.resume(n)
		if !n.Running() {
			if err := c.start(n, true); err != nil {
				return err
			}
		}
	}
	return nil
}

// waitInSync waits until the cluster has settled.
func (c *cluster) waitInSync(ctx context.Context) error {
	var all harness.Brokers
	for _, n := range c.nodes {
		all = append(all, &n.Broker)
	}
	return all.Settle(ctx, c.env.clientOptions()...)
}
