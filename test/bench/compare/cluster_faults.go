package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// metadataWait is the pause before each failover. franz-go requests metadata at most once every 5 s by default. Without
// the pause, the producer would have to wait for the rest of that interval before it could look up the new leader. Such
// a wait is rare in production.
const metadataWait = 2 * 5 * time.Second

// failover measures how long producers pause after a partition leader is killed with SIGKILL.
func (b builder) failover() workload {
	rounds := b.scaled(6)
	return workload{name: "cluster-kill-leader", columns: []string{"median_ms", "max_ms", "rounds", "errors", "acknowledged", "lost", "duplicates"},
		what: fmt.Sprintf("Sends SIGKILL to a node that leads two of %d partitions, %d times, rotating through "+
			"the nodes. A franz-go producer with default settings sends a record to each partition every %v. The "+
			"result is the longest time without an acknowledgement in any partition. errors counts the records for "+
			"which the producer got an error. lost counts the acknowledged records that are missing at the end.",
			suitePartitions, rounds, probeEvery),
		run: func(c *cluster, _ time.Duration) (figures, error) {
			p, err := c.startProbe(func() error { return c.createTopic(probed, suite) })
			if err != nil {
				return nil, err
			}
			defer p.client.Close()
			var pauses []float64
			time.Sleep(metadataWait)
			for round := range rounds {
				n := c.nodes[round%len(c.nodes)]
				p.reset()
				killed := time.Now()
				n.stop(syscall.SIGKILL)
				if err := p.waitForAcks(killed.Add(50*time.Millisecond), time.Minute); err != nil {
					return nil, err
				}
				time.Sleep(time.Second)
				pauses = append(pauses, milliseconds(p.pause()))
				if err := c.restart(n); err != nil {
					return nil, err
				}
				time.Sleep(metadataWait)
			}
			slices.Sort(pauses)
			return p.finish(figures{"median_ms": pauses[len(pauses)/2], "max_ms": pauses[len(pauses)-1], "rounds": float64(rounds)})
		}}
}

// restartInterval is the time between one node's recovery and the next restart. It is the same for all systems, so
// that their percentiles are comparable.
const restartInterval = 10 * time.Second

// rolling measures latencies during a rolling restart.
func (b builder) rolling() workload {
	return workload{name: "cluster-rolling-restart", columns: []string{"p50_ms", "p99_ms", "p999_ms", "longest_ms", "took_s", "errors", "acknowledged", "lost", "duplicates"},
		what: fmt.Sprintf("Gracefully restarts each node, %v after the previous node is back in sync, using the "+
			"same producer as cluster-kill-leader. Reports the acknowledgement latency, the longest time without "+
			"an acknowledgement in any of %d partitions, and the total time.", restartInterval, suitePartitions),
		run: func(c *cluster, _ time.Duration) (figures, error) {
			p, err := c.startProbe(func() error { return c.createTopic(probed, suite) })
			if err != nil {
				return nil, err
			}
			defer p.client.Close()
			time.Sleep(time.Second)
			p.reset()
			began := time.Now()
			for _, n := range c.nodes {
				n.stop(syscall.SIGTERM)
				if err := c.restart(n); err != nil {
					return nil, err
				}
				time.Sleep(restartInterval)
			}
			return p.finish(figures{"p50_ms": milliseconds(p.percentile(.5)), "p99_ms": milliseconds(p.percentile(.99)), "p999_ms": milliseconds(p.percentile(.999)),
				"longest_ms": milliseconds(p.pause()), "took_s": time.Since(began).Seconds()})
		}}
}

// frozen stops a follower with SIGSTOP and resumes it later.
func (b builder) frozen() workload {
	rest := time.Duration(b.scaled(20)) * time.Second
	n := b.scaled(100_000)
	return workload{name: "cluster-frozen-follower", columns: []string{"longest_ms", "p50_ms", "p99_ms", "before_mb", "peak_mb", "back_s", "errors", "acknowledged", "lost", "duplicates"},
		what: fmt.Sprintf("Sends SIGSTOP to a node that leads no partitions and is not the active controller, "+
			"using the same producer as cluster-kill-leader. Reports the longest time without an acknowledgement "+
			"in any of %d partitions. The node stays stopped for another %v, while a load generator produces %d "+
			"records of 1 KiB. before_mb and peak_mb are the memory usage of the other two nodes; back_s is the "+
			"time from SIGCONT until all replicas are in sync.", suitePartitions, rest, n),
		run: func(c *cluster, _ time.Duration) (figures, error) {
			active, err := c.controller()
			if err != nil {
				return nil, err
			}
			follower := c.nodes[(active.id+1)%len(c.nodes)]
			p, err := c.startProbe(func() error { return c.createTopicLedByOthers(probed, suitePartitions, follower) })
			if err != nil {
				return nil, err
			}
			defer p.client.Close()
			result := figures{"before_mb": c.memory(residentMB) - residentMB(follower.Process.PID())}
			p.reset()
			began := time.Now()
			_ = follower.Process.Signal(syscall.SIGSTOP)
			defer func() { _ = follower.Process.Signal(syscall.SIGCONT) }()
			// The node may have responded to some requests just before it stopped, so wait for later acknowledgements.
			if err := p.waitForAcks(began.Add(100*time.Millisecond), time.Minute); err != nil {
				return nil, err
			}
			until := time.Now().Add(rest)
			result["longest_ms"] = milliseconds(p.pause())
			if _, err := c.rdkafka("produce", probed, n, randomValues(1024)); err != nil {
				return nil, err
			}
			time.Sleep(time.Until(until))
			result["longest_ms"] = max(result["longest_ms"], milliseconds(p.pause()))
			result["p50_ms"], result["p99_ms"] = milliseconds(p.percentile(.5)), milliseconds(p.percentile(.99))
			result["peak_mb"] = c.memory(peakMB) - peakMB(follower.Process.PID())
			began = time.Now()
			_ = follower.Process.Signal(syscall.SIGCONT)
			if err := c.waitForLeaders(2*time.Minute, true, probed); err != nil {
				return nil, err
			}
			result["back_s"] = time.Since(began).Seconds()
			return p.finish(result)
		}}
}

// probed is the topic that the probe produces to.
const probed = "probed"

// startProbe creates the topic and starts the probe as soon as all replicas are in sync.
func (c *cluster) startProbe(create func() error) (*probe, error) {
	if err := create(); err != nil {
		return nil, err
	}
	if err := c.waitForLeaders(time.Minute, true, probed); err != nil {
		return nil, err
	}
	p, err := startProbe(c, probed, suitePartitions)
	if err != nil {
		return nil, err
	}
	time.Sleep(2 * time.Second)
	return p, nil
}

// finish stops the probe and adds the counts of lost and duplicate records to the result.
func (p *probe) finish(result figures) (figures, error) {
	failures, first := p.close()
	if first != nil {
		fmt.Fprintln(os.Stderr, "  first producer error:", first)
	}
	v, err := p.readBack()
	if err != nil {
		return nil, err
	}
	result["errors"], result["acknowledged"], result["lost"], result["duplicates"] = float64(failures), float64(v.acknowledged), float64(v.lost), float64(v.duplicates)
	return result, nil
}

// createTopicLedByOthers creates a topic with a replica on each node, such that the given follower is never the
// preferred leader.
func (c *cluster) createTopicLedByOthers(name string, partitions int, follower *node) error {
	var leaders []int32
	for _, n := range c.nodes {
		if n != follower {
			leaders = append(leaders, int32(n.id))
		}
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 30_000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
	for i := range partitions {
		first := i % len(leaders)
		replicas := append(slices.Concat(leaders[first:], leaders[:first]), int32(follower.id))
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: replicas})
	}
	two := "2"
	topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: "min.insync.replicas", Value: &two})
	req.Topics = append(req.Topics, topic)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	if code := resp.Topics[0].ErrorCode; code != 0 {
		return fmt.Errorf("create topic %s: error %d", name, code)
	}
	return nil
}

// restart restarts a stopped node, waits until all replicas are in sync, and elects the preferred leaders.
func (c *cluster) restart(n *node) error {
	if err := c.start(n); err != nil {
		return err
	}
	if err := c.waitForLeaders(2*time.Minute, true, probed); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	_, _ = c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil) // returns an error for partitions that already have their preferred leader
	if err := c.waitForPartitions("wait for preferred leaders", time.Minute, []string{probed}, func(p kadm.PartitionDetail) bool { return p.Leader == p.Replicas[0] }); err != nil {
		return err
	}
	time.Sleep(2 * time.Second)
	return nil
}
