package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
)

// reclaimTurns is for how many turns a hypervisor may stall the disk after a gigabyte of memory was freed. Without a pause
// after the eviction, a system that syncs would measure those stalls instead of the consumer's effect.
const reclaimTurns = 7

// backlog measures a consumer that reads old records from the disk, and its effect on other clients.
func (b builder) backlog() workload {
	const size = 1024
	n, live := max(b.scaled(1e6), 10_000), b.pacedLatency(5000)
	both := withCPU(func(c *cluster, d time.Duration) (figures, error) {
		var latencies figures
		var traffic errgroup.Group
		traffic.Go(func() (err error) {
			latencies, err = live.run(c, d)
			return err
		})
		f, err := c.readFromDisk(n)
		if err := errors.Join(err, traffic.Wait()); err != nil {
			return nil, err
		}
		f["p50_ms"], f["p99_ms"] = latencies["p50_ms"], latencies["p99_ms"]
		return f, nil
	})
	afterEviction := func(pause time.Duration) load {
		return func(c *cluster, d time.Duration) (figures, error) {
			if err := c.evict(c.input); err != nil {
				return nil, err
			}
			time.Sleep(pause)
			return both(c, d)
		}
	}
	return workload{name: "backlog", title: "A backlog from the disk, beside live traffic", output: live.output, leading: 2,
		columns: []string{"mb_per_s", "p99_ms", "p50_ms", "disk_mb_per_s", "cpu_s_per_gb", "peak_mb"},
		what: fmt.Sprintf("librdkafka reads %d records of %d bytes, which were evicted from the page cache. "+
			"disk_mb_per_s is what the disk read. The latencies are those of %s, which runs at the same time.", n, size, live.name),
		prepare: func(c *cluster) error { return c.fill(n, size) },
		warm:    afterEviction(0),
		run:     afterEviction(reclaimTurns * b.turnLength())}
}

// readFromDisk reads the n records of c.input.
func (c *cluster) readFromDisk(n int) (figures, error) {
	before, _ := diskBytes(c.dir, sectorsReadField)
	f, err := c.rdkafka("consume", c.input, n)
	if err != nil {
		return nil, err
	}
	if after, known := diskBytes(c.dir, sectorsReadField); known {
		f["disk_mb_per_s"] = (after - before) / 1e6 / f["seconds"]
	}
	return f, nil
}

// evict removes a topic's segments from the page cache. Both systems name their files alike.
func (c *cluster) evict(topic string) error {
	segments, err := filepath.Glob(filepath.Join(c.nodes[0].partitions, topic+"-*", "*.log"))
	if err != nil || len(segments) == 0 {
		return errors.Join(err, fmt.Errorf("found no segments of topic %s", topic))
	}
	for _, name := range segments {
		if _, err := c.processes.output("dd", "of="+name, "oflag=nocache", "conv=notrunc,fdatasync", "count=0"); err != nil {
			return err
		}
	}
	return nil
}
