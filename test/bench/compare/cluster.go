package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/harness"
)

// cluster is a running system with one or more nodes. Each node is a process on this machine.
type cluster struct {
	config
	dir     string
	nodes   []*node
	startup float64 // seconds from the start of the first process to the first acknowledged record
	warmed  float64 // seconds of warm-up since then
	warmFor string  // the workload of the last warm-up
	tls     bool    // librdkafka and the Java producer connect with TLS
	system  system
	client  *kgo.Client
	admin   *kadm.Client
	relays  []net.Listener // see inRacks

	topics        []string // in the order of their creation
	kept          int      // deleteTopics spares this many
	names         int      // counts the calls of newName
	input, output string   // the topics that the current workload reads and writes
	outputSpec    topicSpec
	written       float64 // roughly how many bytes output takes on the disk
	outputAge     float64 // for how many seconds a warm-up has written to it
}

// node is a node of a cluster. Running its command again restarts it with the same data directory.
type node struct {
	harness.Broker // its Process is nil while it is down

	id         int
	port       int
	partitions string // the directory that contains the partitions' directories
	command    func() *exec.Cmd
}

// firstTopic has one partition, and exists as long as its cluster.
const firstTopic = "first"

// start starts a node's process. Its output goes to a log file.
func (c *cluster) start(n *node) (err error) {
	n.Process, err = c.processes.start(harness.Start, n.command(), n.LogFile)
	return err
}

// stop sends a signal and waits until the process has exited.
func (n *node) stop(signal syscall.Signal) {
	if n.Process == nil {
		return
	}
	_ = n.Process.Signal(signal)
	_ = n.Process.Wait(5 * time.Minute) // Kafka needs minutes to close thousands of logs
	n.Process = nil
}

// startCluster starts a system with empty data directories and additional settings, and waits until it has acknowledged
// a record.
func startCluster(cfg config, s system, settings ...string) (_ *cluster, err error) {
	c := &cluster{config: cfg, system: s}
	defer func() {
		if err != nil {
			c.printLogs()
			c.discard()
		}
	}()
	if c.dir, err = os.MkdirTemp(cfg.scratch, "cluster-"); err != nil {
		return nil, err
	}
	for id := range cfg.nodes() {
		if err := checkPortFree(s.port + id); err != nil {
			return nil, err
		}
	}
	if c.nodes, err = s.makeNodes(cfg, c.dir, settings); err != nil {
		return nil, err
	}
	if cfg.inRacks() {
		if err := c.startRelays(); err != nil {
			return nil, err
		}
	}
	// The short intervals keep the client's backoff out of the measurements.
	c.client, err = kgo.NewClient(kgo.SeedBrokers(c.brokers().Addresses()...), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return pollEvery }))
	if err != nil {
		return nil, err
	}
	c.admin = kadm.NewClient(c.client)
	began := time.Now()
	if err := c.startAll(); err != nil {
		return nil, err
	}
	if err := c.createTopic(firstTopic, topicSpec{partitions: 1}); err != nil {
		return nil, err
	}
	c.startup = time.Since(began).Seconds()
	// deleteTopics relies on finding the partitions there.
	_, err = os.Stat(filepath.Join(c.nodes[0].partitions, firstTopic+"-0"))
	if err != nil {
		return nil, err
	}
	return c, nil
}

// checkPortFree returns an error if another program is listening on the port. Without this check, the benchmark could
// measure that program.
func checkPortFree(port int) error {
	l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		return fmt.Errorf("port %d is in use: stop the program that is listening on it", port)
	}
	return l.Close()
}

// startAll starts all nodes and waits until they have joined the cluster.
func (c *cluster) startAll() error {
	for _, n := range c.nodes {
		if err := c.start(n); err != nil {
			return err
		}
	}
	return c.retry("wait for all nodes", 5*time.Minute, func(ctx context.Context) error { return c.brokers().Joined(ctx) })
}

// addr returns the address of the first node that is running.
func (c *cluster) addr() string {
	return c.nodes[max(0, slices.IndexFunc(c.nodes, func(n *node) bool { return n.Process != nil }))].Address
}

func (c *cluster) brokers() (all harness.Brokers) {
	for _, n := range c.nodes {
		all = append(all, &n.Broker)
	}
	return all
}

func (c *cluster) bootstrap() string { return strings.Join(c.brokers().Addresses(), ",") }

// retry calls try until it succeeds, a node exits or the timeout has passed. The pauses grow with the time that has
// passed, so that they add at most a few percent to a measurement.
func (c *cluster) retry(what string, timeout time.Duration, try func(context.Context) error) error {
	pause := func(waited time.Duration) time.Duration { return min(time.Millisecond+waited/30, 5*pollEvery) }
	err := harness.AwaitPaced(context.Background(), pause, timeout, func() error {
		for _, n := range c.nodes {
			if n.Process != nil && !n.Process.Running() {
				return harness.Permanent(fmt.Errorf("node %d exited: %v", n.id, n.Process.Err()))
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		return try(ctx)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// pollEvery is the interval between the client's retries.
const pollEvery = 20 * time.Millisecond

var errNotReady = errors.New("not ready")

// waitForLeaders waits until all partitions of the topics have a running leader and, if allInSync is set, all their
// replicas are in sync.
func (c *cluster) waitForLeaders(timeout time.Duration, allInSync bool, topics ...string) error {
	return c.waitForPartitions("wait for leaders and replicas", timeout, topics, func(p kadm.PartitionDetail) bool {
		return p.Leader >= 0 && c.nodes[p.Leader].Process != nil && (!allInSync || len(p.ISR) == len(p.Replicas))
	})
}

// waitForPartitions waits until ok returns true for all partitions of the topics.
func (c *cluster) waitForPartitions(what string, timeout time.Duration, topics []string, ok func(kadm.PartitionDetail) bool) error {
	return c.retry(what, timeout, func(ctx context.Context) error {
		all, err := c.admin.ListTopics(ctx, topics...)
		if err != nil {
			return err
		}
		for _, t := range all {
			if t.Err != nil {
				return t.Err
			}
			for _, p := range t.Partitions {
				if !ok(p) {
					return fmt.Errorf("%s-%d: leader %d of %v, in sync %v: %w", t.Topic, p.Partition, p.Leader, p.Replicas, p.ISR, errNotReady)
				}
			}
		}
		return nil
	})
}

// controller returns the active controller.
func (c *cluster) controller() (leader *node, err error) {
	err = c.retry("find the active controller", time.Minute, func(ctx context.Context) error {
		req := kmsg.NewPtrDescribeQuorumRequest()
		topic := kmsg.NewDescribeQuorumRequestTopic()
		topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{{}}
		req.Topics = append(req.Topics, topic)
		resp, err := req.RequestWith(ctx, c.client)
		if err != nil {
			return err
		}
		if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
			return fmt.Errorf("DescribeQuorum returned error %d", resp.ErrorCode)
		}
		id := resp.Topics[0].Partitions[0].LeaderID
		if id < 0 || int(id) >= len(c.nodes) || c.nodes[id].Process == nil {
			return errNotReady
		}
		leader = c.nodes[id]
		return nil
	})
	return leader, err
}

func (c *cluster) cpu() (seconds float64) {
	for _, n := range c.nodes {
		if n.Process != nil {
			seconds += cputime.Seconds(n.Process.PID())
		}
	}
	return seconds
}

func (c *cluster) memory(of func(pid int) float64) (mb float64) {
	for _, n := range c.nodes {
		if n.Process != nil {
			mb += of(n.Process.PID())
		}
	}
	return mb
}

// resetPeak resets the nodes' peak memory to their current usage.
func (c *cluster) resetPeak() {
	for _, n := range c.nodes {
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.Process.PID()), []byte("5"), 0)
	}
}

// generate runs a load generator and returns its figures.
func (c *cluster) generate(tool string, args ...any) (figures, error) {
	words, err := c.words(args)
	if err != nil {
		return nil, err
	}
	out, err := c.processes.output(c.tool(tool), words...)
	if err != nil {
		return nil, err
	}
	return parseFigures(out)
}

// printLogs prints the end of each node's log.
func (c *cluster) printLogs() {
	for _, n := range c.nodes {
		text, _ := os.ReadFile(n.LogFile)
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		for _, line := range lines[max(0, len(lines)-5):] {
			fmt.Fprintf(os.Stderr, "  node %d: %s\n", n.id, line)
		}
	}
}

func (c *cluster) discard() {
	if c.client != nil {
		c.client.Close()
	}
	for _, n := range c.nodes {
		n.stop(syscall.SIGKILL)
		_ = os.RemoveAll(n.Dir)
	}
	for _, listener := range c.relays {
		_ = listener.Close()
	}
	if c.dir != "" {
		_ = os.RemoveAll(c.dir)
	}
}
