package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/bench/cputime"
)

// cluster is a running cluster of one system. Each node is a process on this machine.
type cluster struct {
	name      string
	dir       string
	processes *processes
	nodes     []*node
	startup   float64     // seconds from the start of the first process to the first acknowledged record
	client    *kgo.Client // with a manual partitioner
	admin     *kadm.Client
}

// node is a node of a cluster. Running its command again restarts it with the same data directory.
type node struct {
	id      int
	port    int
	dir     string
	command func() *exec.Cmd
	process *process // nil while it is down
}

// clusterKind is a system that the benchmark can run as a cluster.
type clusterKind struct {
	name string
	port int // port of the first node; the other nodes use consecutive ports
	make func(c config, dir string, port, nodes int) ([]*node, error)
}

func clusterKinds() []clusterKind {
	return []clusterKind{
		{"gregor", 25092, gregorCluster()},
		{"kafka", 26092, kafkaCluster},
		{"gregor, ack.durability=memory", 27092, gregorCluster("--set", "log.ack.durability=memory")},
	}
}

func gregorCluster(extra ...string) func(config, string, int, int) ([]*node, error) {
	return func(c config, dir string, port, nodes int) (all []*node, err error) {
		for id := range nodes {
			n := &node{id: id, port: port + id, dir: filepath.Join(dir, "node-"+strconv.Itoa(id))}
			args := append([]string{"start", "--data-dir", n.dir, "--node-id", strconv.Itoa(id), "--listen", n.addr(), "--http", "off", "--log-level", "warn",
				"--set", "min.insync.replicas=2"}, extra...)
			if id > 0 {
				args = append(args, "--join", all[0].addr())
			}
			n.command = func() *exec.Cmd { return exec.Command(c.gregor, args...) }
			all = append(all, n)
		}
		return all, nil
	}
}

// kafkaCluster creates KRaft nodes that act as both broker and controller, with the default configuration and 1 GB
// heaps.
func kafkaCluster(c config, dir string, port, nodes int) (all []*node, err error) {
	var voters []string
	for id := range nodes {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", id, port+100+id))
	}
	for id := range nodes {
		n := &node{id: id, port: port + id, dir: filepath.Join(dir, "node-"+strconv.Itoa(id))}
		properties, err := kafkaFormat(c, n.dir, []string{
			"process.roles=broker,controller", "node.id=" + strconv.Itoa(id),
			"controller.quorum.voters=" + strings.Join(voters, ","),
			fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://127.0.0.1:%d", n.addr(), port+100+id),
			"advertised.listeners=PLAINTEXT://" + n.addr(),
			"controller.listener.names=CONTROLLER", "log.dirs=" + filepath.Join(n.dir, "data"), "min.insync.replicas=2",
		})
		if err != nil {
			return nil, err
		}
		n.command = func() *exec.Cmd { return kafkaServer(c, properties) }
		all = append(all, n)
	}
	return all, nil
}

func (n *node) addr() string { return "127.0.0.1:" + strconv.Itoa(n.port) }

// start starts a node's process. Its output goes to a log file.
func (c *cluster) start(n *node) error {
	log, err := os.OpenFile(n.log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := n.command()
	cmd.Stdout, cmd.Stderr = log, log
	n.process, err = c.processes.start(cmd)
	return err
}

func (n *node) log() string { return n.dir + ".log" }

// stop sends a signal and waits until the process has exited.
func (n *node) stop(signal syscall.Signal) {
	if n.process == nil {
		return
	}
	n.process.stop(signal, 5*time.Minute) // Kafka needs minutes to close thousands of logs
	n.process = nil
}

// startCluster starts a cluster with empty data directories.
func startCluster(cfg config, kind clusterKind) (c *cluster, err error) {
	c = &cluster{name: kind.name, processes: cfg.processes}
	defer func() {
		if err != nil {
			c.printLogs()
			c.discard()
		}
	}()
	if c.dir, err = os.MkdirTemp(cfg.scratch, "cluster-"); err != nil {
		return c, err
	}
	for id := range cfg.cluster {
		if err := checkPortFree(kind.port + id); err != nil {
			return c, err
		}
	}
	if c.nodes, err = kind.make(cfg, c.dir, kind.port, cfg.cluster); err != nil {
		return c, err
	}
	// The short intervals keep the client's backoff out of the measurements.
	c.client, err = kgo.NewClient(kgo.SeedBrokers(c.addrs()...), kgo.MetadataMinAge(10*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RetryBackoffFn(func(int) time.Duration { return pollEvery }))
	if err != nil {
		return c, err
	}
	c.admin = kadm.NewClient(c.client)
	began := time.Now()
	if err = c.startAll(); err != nil {
		return c, err
	}
	if err = c.createTopic("first", 1); err != nil {
		return c, err
	}
	if err = c.waitForProduce("first"); err != nil {
		return c, err
	}
	c.startup = time.Since(began).Seconds()
	return c, nil
}

// startAll starts all nodes and waits until they have joined the cluster.
func (c *cluster) startAll() error {
	for _, n := range c.nodes {
		if err := c.start(n); err != nil {
			return err
		}
	}
	return c.retry("wait for all nodes", 5*time.Minute, func(ctx context.Context) error {
		for _, n := range c.nodes {
			if n.process.ended() {
				return fmt.Errorf("node %d exited: %v", n.id, n.process.err)
			}
		}
		brokers, err := c.admin.ListBrokers(ctx)
		if err == nil && len(brokers) < len(c.nodes) {
			err = fmt.Errorf("%d of %d nodes have joined", len(brokers), len(c.nodes))
		}
		return err
	})
}

func (c *cluster) addrs() (addrs []string) {
	for _, n := range c.nodes {
		addrs = append(addrs, n.addr())
	}
	return addrs
}

func (c *cluster) bootstrap() string { return strings.Join(c.addrs(), ",") }

// retry calls try until it succeeds or the timeout has passed.
func (c *cluster) retry(what string, timeout time.Duration, try func(context.Context) error) error {
	deadline := time.Now().Add(timeout)
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		err := try(ctx)
		cancel()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: timed out after %v: %w", what, timeout, err)
		}
		time.Sleep(pollEvery)
	}
}

// pollEvery is the interval between retries.
const pollEvery = 20 * time.Millisecond

// createTopic creates a topic with a replica on each node and min.insync.replicas=2.
func (c *cluster) createTopic(name string, partitions int32) error {
	two := "2"
	return c.retry("create topic "+name, time.Minute, func(ctx context.Context) error {
		response, err := c.admin.CreateTopic(ctx, partitions, int16(len(c.nodes)), map[string]*string{"min.insync.replicas": &two}, name)
		if err == nil || response.Err != nil && strings.Contains(response.Err.Error(), "ALREADY_EXISTS") {
			return nil
		}
		return err
	})
}

var errNotReady = errors.New("not ready")

// waitForLeaders waits until all partitions of the topics have a running leader and, if allInSync is set, all their
// replicas are in sync.
func (c *cluster) waitForLeaders(timeout time.Duration, allInSync bool, topics ...string) error {
	return c.waitForPartitions("wait for leaders and replicas", timeout, topics, func(p kadm.PartitionDetail) bool {
		return p.Leader >= 0 && c.nodes[p.Leader].process != nil && (!allInSync || len(p.ISR) == len(p.Replicas))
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

// waitForProduce waits until each partition of the topics has acknowledged a record.
func (c *cluster) waitForProduce(topics ...string) error {
	var all kadm.TopicDetails
	if err := c.retry("describe the topics", time.Minute, func(ctx context.Context) (err error) {
		all, err = c.admin.ListTopics(ctx, topics...)
		return err
	}); err != nil {
		return err
	}
	return c.retry("produce to each partition", 5*time.Minute, func(ctx context.Context) error {
		var records []*kgo.Record
		for _, t := range all {
			for n := range t.Partitions {
				records = append(records, &kgo.Record{Topic: t.Topic, Partition: n, Value: []byte("one")})
			}
		}
		return c.client.ProduceSync(ctx, records...).FirstErr()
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
		if id < 0 || int(id) >= len(c.nodes) || c.nodes[id].process == nil {
			return errNotReady
		}
		leader = c.nodes[id]
		return nil
	})
	return leader, err
}

func (c *cluster) cpu() (seconds float64) {
	for _, n := range c.nodes {
		if n.process != nil {
			seconds += cputime.Seconds(n.process.pid())
		}
	}
	return seconds
}

func (c *cluster) memory(of func(pid int) float64) (mb float64) {
	for _, n := range c.nodes {
		if n.process != nil {
			mb += of(n.process.pid())
		}
	}
	return mb
}

// load runs a load generator and measures the CPU time of all nodes. bytes is the amount of data that the generator
// transfers.
func (c *cluster) load(bytes float64, name string, args ...string) (figures, string, error) {
	before := c.cpu()
	out, err := c.processes.output(name, args...)
	if err != nil {
		return nil, "", err
	}
	return figures{"cpu_s_per_gb": (c.cpu() - before) / (bytes / 1e9)}, out, nil
}

// printLogs prints the end of each node's log.
func (c *cluster) printLogs() {
	for _, n := range c.nodes {
		text, _ := os.ReadFile(n.log())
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
	}
	if c.dir != "" {
		_ = os.RemoveAll(c.dir)
	}
}
