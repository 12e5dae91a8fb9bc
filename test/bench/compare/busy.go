package main

import (
	"fmt"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/test/bench/payload"
)

// busyPartitions are the partition counts of the basic load.
var busyPartitions = []int{40, 400, 1500, 4000}

// busyTime is long, because a journal or the page cache can hide an overload for minutes.
const busyTime = 5 * time.Minute

func busyName(partitions int) string { return fmt.Sprint(busy, "-", partitions) }

// busyLoad is a steady load on all partitions of a topic.
type busyLoad struct {
	partitions  int
	values      payload.Spec
	mbPerSecond float64
}

func (l busyLoad) sendTo(c *cluster, topic string, d time.Duration) (figures, error) {
	return c.generate("franz", "-mode", "paced", "-addr", c.addr(), "-topic", topic, "-partitions", l.partitions,
		"-size", l.values.Size, fmt.Sprint("-json=", l.values.JSON),
		"-rate", l.mbPerSecond*1e6/float64(l.values.Size), "-seconds", d.Seconds())
}

func (l busyLoad) run(c *cluster, d time.Duration) (figures, error) { return l.sendTo(c, c.input, d) }

func (b builder) busyWorkloads() (all []workload) {
	for _, partitions := range busyPartitions {
		all = append(all, b.busy("", busyLoad{partitions, randomValues(8000), 20}))
	}
	widest := all[len(all)-1]
	json := b.withJSON()
	all = append(all, json.busy("", busyLoad{4000, json.values(8000), 20}), json.busy("-small", busyLoad{4000, json.values(500), 5}))
	heavier := b.busy("-24mb", busyLoad{4000, randomValues(8000), 24})
	return append(all, b.busy("-small", busyLoad{4000, randomValues(500), 5}), afterRestart(widest), heavier, afterRestart(heavier))
}

func (b builder) busy(suffix string, l busyLoad) workload {
	length := time.Duration(b.scale * float64(busyTime))
	title := fmt.Sprintf("%d busy partitions, %g MB/s in records of %d bytes", l.partitions, l.mbPerSecond, l.values.Size)
	return b.labelled(workload{name: busyName(l.partitions) + suffix,
		title: fmt.Sprintf("%d busy partitions, %g MB/s for %.0f s", l.partitions, l.mbPerSecond, length.Seconds()),
		what: fmt.Sprintf("%s, for %v, on a new node. Eight franz-go producers pick partitions at random. A latency runs from the "+
			"moment at which a record is due until its acknowledgement. behind_s is how late the load ends.", title, length),
		columns: []string{"p99_ms", "p50_ms", "max_ms", "behind_s", "acked_mb_per_s", "bytes_per_byte", "requests_per_mb",
			"cpu_s_per_gb", volumePercent, idlePercent, "peak_mb"},
		fresh: true, long: true, largeVolumes: true, keepsData: true, skip: isVariant,
		prepare: func(c *cluster) error {
			c.input = c.newName("busy")
			return c.createTopic(c.input, topicSpec{partitions: int32(l.partitions)})
		},
		// Many small records warm a JVM up, and leave Gregor's journal as small as that of a new node.
		warm: busyLoad{l.partitions, randomValues(100), 1}.run, pace: "records_per_s",
		run: func(c *cluster, _ time.Duration) (figures, error) { return withDrain(l.run)(c, length) }})
}

// afterRestart returns a workload whose load begins as soon as the node is back from a clean stop.
func afterRestart(w workload) workload {
	w.name += "-restart"
	w.title += ", right after a restart"
	w.what += " The node stops cleanly and starts again right before the load, so a JVM is cold."
	w.warm = nil
	run := w.run
	w.run = func(c *cluster, d time.Duration) (figures, error) {
		c.nodes[0].stop(syscall.SIGTERM)
		if err := c.startAll(); err != nil {
			return nil, err
		}
		if err := c.waitForProduce(c.input); err != nil {
			return nil, err
		}
		return run(c, d)
	}
	return w
}
