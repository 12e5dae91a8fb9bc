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
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/harness"
)

// cluster starts and stops the node processes. Except for the violation method, it is not safe for concurrent use.
type cluster struct {
	env    environment
	disks  disks // nil if the nodes use plain directories
	binary string
	dir    string
	nodes  []*node
	client *kgo.Client
	paths  *pathCounts  // nil unless the disks are volumes, which need an observable environment
	admin  *kadm.Client // uses client

	mu         sync.Mutex
	violations []violation
}

type node struct {
	id      int
	dataDir string
	process *harness.Process
	exited  chan struct{} // closed when the process has exited, and any violation has been recorded
	paused  bool
	// expected is true once the test expects the process to exit. The cluster's lock guards the value.
	expected *bool
}

func newCluster(env environment, d disks, binary, dir string, count int) *cluster {
	c := &cluster{env: env, disks: d, binary: binary, dir: dir}
	for id := range count {
		n := &node{id: id, dataDir: filepath.Join(dir, "data-"+strconv.Itoa(id))}
		if d != nil {
			n.dataDir = filepath.Join(d.dir(id), "data")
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
	s := nodeStart{binary: c.binary, log: c.logFile(n), settings: []string{
		"--set", "auto.create.topics.enable=false", "--set", "group.initial.rebalance.delay.ms=500",
		"--set", "offsets.topic.replication.factor=3",
	}}
	if join {
		s.join = slices.Delete(c.addresses(), n.id, n.id+1)
	}
	var metrics endpoint
	if c.paths != nil {
		metrics = c.env.(observable).metrics(n.id)
		s.http = metrics.address
	}
	process, err := c.env.startNode(n, s)
	if err != nil {
		return fmt.Errorf("start node %d: %w", n.id, err)
	}
	if c.paths != nil {
		go c.paths.watch(process, metrics)
	}
	exited, expected := make(chan struct{}), new(bool)
	n.process, n.exited, n.expected, n.paused = process, exited, expected, false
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

func (c *cluster) logFile(n *node) string {
	return filepath.Join(c.dir, "node-"+strconv.Itoa(n.id)+".log")
}

// expectExit allows a node's current process to exit without causing a violation.
func (c *cluster) expectExit(n *node) {
	c.mu.Lock()
	*n.expected = true
	c.mu.Unlock()
}

func (c *cluster) kill(n *node) {
	if n.process == nil {
		return
	}
	if n.process.Running() {
		c.expectExit(n)
	}
	n.process.Kill()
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
	if !n.process.Running() {
		return
	}
	c.expectExit(n)
	timeout := c.stopTimeout(n)
	if errors.Is(n.process.Stop(timeout), harness.ErrKilled) {
		c.violation("slow-stop", "node %d was still running %v after SIGTERM", n.id, timeout)
	}
}

func (c *cluster) pause(n *node) {
	if n.process.Running() {
		_ = n.process.Signal(syscall.SIGSTOP)
		n.paused = true
	}
}

func (c *cluster) resume(n *node) {
	if n.process.Running() && n.paused {
		_ = n.process.Signal(syscall.SIGCONT)
	}
	n.paused = false
}

// startAll starts or resumes all nodes that are not running.
func (c *cluster) startAll() error {
	for _, n := range c.nodes {
		c.resume(n)
		if !n.process.Running() {
			if err := c.start(n, true); err != nil {
				return err
			}
		}
	}
	return nil
}

// waitInSync waits until all nodes are running and all replicas are in sync. It asks every node, because any one of
// them may lack the latest metadata.
func (c *cluster) waitInSync(ctx context.Context) error {
	err := harness.AwaitEvery(ctx, 200*time.Millisecond, harness.NoTimeout, func() error { return c.checkInSync(ctx) })
	if err != nil {
		return fmt.Errorf("the cluster is not in sync: %w", err)
	}
	return nil
}

func (c *cluster) checkInSync(ctx context.Context) error {
	for _, n := range c.nodes {
		if err := c.checkMetadata(ctx, n); err != nil {
			return fmt.Errorf("node %d: %w", n.id, err)
		}
	}
	return nil
}

// checkMetadata checks the metadata that one node returns.
func (c *cluster) checkMetadata(ctx context.Context, n *node) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client.Broker(n.id))
	if err != nil {
		return err
	}
	if len(response.Brokers) != len(c.nodes) {
		return fmt.Errorf("%d of %d nodes are running", len(response.Brokers), len(c.nodes))
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if p.Leader < 0 || len(p.ISR) != len(p.Replicas) {
				return fmt.Errorf("partition %d of %s: leader %d, replicas %v, in sync %v, error %d",
					p.Partition, *t.Topic, p.Leader, p.Replicas, p.ISR, p.ErrorCode)
			}
		}
	}
	return nil
}
