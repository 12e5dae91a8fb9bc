package main

import (
	"fmt"
	"syscall"
	"time"
)

// clusterPartitions measures a cluster with thousands of partitions.
func (b builder) clusterPartitions() workload {
	topics := b.scaled(50)
	return workload{name: "cluster-partitions", columns: []string{"create_s", "idle_mb", "idle_cpu_percent", "start_s", "failover_s", "failover_controller_s"},
		what: fmt.Sprintf("%d partitions with 3 replicas each, in topics of 100. idle_mb and idle_cpu_percent are "+
			"totals across all nodes while idle. start_s is the time from starting all processes until each "+
			"partition has acknowledged a record. failover_s is the time from killing a node with SIGKILL until "+
			"each partition has acknowledged a record. failover_controller_s is the same for the active "+
			"controller.", topics*100),
		run: func(c *cluster, _ time.Duration) (figures, error) {
			began := time.Now()
			names, err := c.createMany(topics)
			if err != nil {
				return nil, err
			}
			if err := c.waitForLeaders(5*time.Minute, true, names...); err != nil {
				return nil, err
			}
			result := figures{"create_s": time.Since(began).Seconds()}
			time.Sleep(5 * time.Second)
			before := c.cpu()
			time.Sleep(10 * time.Second)
			result["idle_cpu_percent"], result["idle_mb"] = (c.cpu()-before)/10*100, c.memory(residentMB)
			if err := c.restartAll(result, names); err != nil {
				return nil, err
			}
			active, err := c.controller()
			if err != nil {
				return nil, err
			}
			if result["failover_s"], err = c.killAndRestart(c.nodes[(active.id+1)%len(c.nodes)], names); err != nil {
				return nil, err
			}
			if active, err = c.controller(); err != nil {
				return nil, err
			}
			result["failover_controller_s"], err = c.killAndRestart(active, names)
			return result, err
		}}
}

// restartAll stops all nodes gracefully and measures how long they take to start again.
func (c *cluster) restartAll(result figures, names []string) error {
	for _, n := range c.nodes {
		_ = n.Process.Signal(syscall.SIGTERM)
	}
	for _, n := range c.nodes {
		n.stop(syscall.SIGTERM)
	}
	began := time.Now()
	if err := c.startAll(); err != nil {
		return err
	}
	if err := c.waitForLeaders(5*time.Minute, false, names...); err != nil {
		return err
	}
	if err := c.waitForProduce(names...); err != nil {
		return err
	}
	result["start_s"] = time.Since(began).Seconds()
	return nil
}

// killAndRestart kills a node and returns how many seconds it takes until each partition has acknowledged a record.
// Then it restarts the node.
func (c *cluster) killAndRestart(n *node, names []string) (seconds float64, err error) {
	if err := c.waitForLeaders(5*time.Minute, true, names...); err != nil {
		return 0, err
	}
	time.Sleep(3 * time.Second)
	began := time.Now()
	n.stop(syscall.SIGKILL)
	if err := c.waitForLeaders(2*time.Minute, false, names...); err != nil {
		return 0, err
	}
	if err := c.waitForProduce(names...); err != nil {
		return 0, err
	}
	seconds = time.Since(began).Seconds()
	return seconds, c.start(n)
}
