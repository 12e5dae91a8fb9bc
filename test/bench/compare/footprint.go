package main

import (
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

func (b builder) idle() workload {
	return workload{name: "idle", columns: []string{"start_s", "idle_mb", "idle_cpu_percent"}, leading: 2, fresh: true,
		title: "A new node",
		what: "A new node with one topic and no clients. start_s is the time from the start of the process to the first " +
			"acknowledged record. It excludes the command that formats Kafka's data directory.",
		run: func(c *cluster, d time.Duration) (figures, error) {
			time.Sleep(d)
			before := c.cpu()
			time.Sleep(d)
			return figures{"start_s": c.startup, "idle_mb": c.memory(residentMB), "idle_cpu_percent": (c.cpu() - before) / d.Seconds() * 100}, nil
		}}
}

func (b builder) connections() workload {
	n := min(b.scaled(10_000), int(vfs.MaxOpenFiles()/3)) // a node gives clients less than half of its descriptors
	return workload{name: "idle-connections", columns: []string{"idle_mb", "kb_per_connection"}, fresh: true, skip: isVariant,
		what: fmt.Sprintf("A new node with %d connections that have sent no request.", n),
		run: func(c *cluster, d time.Duration) (figures, error) {
			before := c.memory(residentMB)
			conns := make([]net.Conn, 0, n)
			defer func() {
				for _, conn := range conns {
					_ = conn.Close()
				}
			}()
			for range n {
				conn, err := net.Dial("tcp", c.addr())
				if err != nil {
					return nil, fmt.Errorf("after %d connections: %w (you may have to raise the open file limit)",
						len(conns), err)
				}
				conns = append(conns, conn)
			}
			time.Sleep(d)
			if err := c.waitForProduce(firstTopic); err != nil {
				return nil, err
			}
			mb := c.memory(residentMB)
			return figures{"idle_mb": mb, "kb_per_connection": (mb - before) * 1024 / float64(n)}, nil
		}}
}

// partitions measures how fast a warm node creates partitions.
func (b builder) partitions() workload {
	topics := b.scaled(100)
	create := func(c *cluster, topics int) (figures, error) {
		began, before := time.Now(), c.cpu()
		_, err := c.createMany(topics)
		return figures{"create_s": time.Since(began).Seconds(), "cpu_s": c.cpu() - before}, err
	}
	return workload{name: "partitions", columns: []string{"create_s", "cpu_s"}, skip: isVariant, newCode: true,
		title: fmt.Sprintf("Create %d partitions", topics*100),
		what: fmt.Sprintf("Creates %d partitions, in topics of 100, one request at a time. create_s is the time until "+
			"each partition has acknowledged a record. The warm-up creates and deletes a tenth as many, again and again.", topics*100),
		warm: func(c *cluster, _ time.Duration) (figures, error) {
			f, err := create(c, max(topics/10, 1))
			if err != nil {
				return nil, err
			}
			return f, c.deleteTopics()
		},
		run: func(c *cluster, _ time.Duration) (figures, error) { return create(c, topics) }}
}

func (b builder) idlePartitions() workload {
	topics := b.scaled(100)
	return workload{name: "idle-partitions", columns: []string{"idle_mb", "kb_per_partition"}, fresh: true, skip: isVariant,
		what: fmt.Sprintf("A new node with %d partitions, each with one record.", topics*100),
		run: func(c *cluster, _ time.Duration) (figures, error) {
			before := c.memory(residentMB)
			_, err := c.createMany(topics)
			mb := c.memory(residentMB)
			return figures{"idle_mb": mb, "kb_per_partition": (mb - before) * 1024 / float64(topics*100)}, err
		}}
}

// restart measures how long a node with large logs takes to restart after being killed.
func (b builder) restart() workload {
	n, size := b.scaled(4e6), 1024
	return workload{name: "restart-after-kill", columns: []string{"restart_s"}, fresh: true, skip: isVariant,
		what: fmt.Sprintf("Kills (SIGKILL) and restarts a node with %.1f GB in 1,000 partitions. restart_s is "+
			"the time to the first acknowledged record.", float64(n*size)/1e9),
		run: func(c *cluster, _ time.Duration) (figures, error) {
			if err := c.createTopic("large", topicSpec{partitions: 1000}); err != nil {
				return nil, err
			}
			if _, err := c.rdkafka("produce", "large", n, randomValues(size), "linger.ms=50"); err != nil {
				return nil, err
			}
			c.nodes[0].stop(syscall.SIGKILL)
			began := time.Now()
			if err := c.startAll(); err != nil {
				return nil, err
			}
			err := c.waitForProduce(firstTopic)
			return figures{"restart_s": time.Since(began).Seconds()}, err
		}}
}
