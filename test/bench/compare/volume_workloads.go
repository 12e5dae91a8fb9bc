package main

import (
	"fmt"
	"slices"
	"time"
)

// volumeWorkloads returns the workloads of DISK=volume. In those named volume-*, Java producers send
// records of 1 KiB as fast as they can.
func (b builder) volumeWorkloads() []workload {
	json := b.withJSON()
	all := []workload{b.onVolume(1, suitePartitions), json.onVolume(1, suitePartitions), b.onVolume(8, 48), json.onVolume(8, 48)}
	if b.cluster > 0 {
		all = append(all, b.withTLS(json.onVolume(1, suitePartitions))) // after the others, because it ends their clusters
		all = inCluster(all)
		if b.cluster > lateFollower {
			all = append(all, b.catchUp())
		}
		return all
	}
	all = append(all, b.volumeLZ4(), withLargeBatches(b.onVolume(1, suitePartitions, largeBatches)), b.onVolume(1, 1),
		b.volumeRetention(), b.onVolume(8, 480), b.volumeSustained())
	return slices.Concat(all, b.tuningWorkloads(), b.busyWorkloads())
}

const (
	volumeRecordSize = 1024
	// volumeTurns makes a turn last 20 s. In a shorter one, the final sync weighs too much on a system that has not synced before.
	volumeTurns = 10
	// fsyncTurns is enough for Kafka with fsync, which puts off no writes.
	fsyncTurns = 3
	// sustainedBytes is three times as much as the largest journal holds.
	sustainedBytes = 3 << 30

	segmentBytes, retainedBytes = 32 << 20, 64 << 20 // for each partition
)

var expiring = topicSpec{suitePartitions, map[string]string{"segment.bytes": fmt.Sprint(segmentBytes), "retention.bytes": fmt.Sprint(retainedBytes)}}

func counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func (b builder) onVolume(producers, partitions int, settings ...any) workload {
	produce := func(c *cluster, d time.Duration) (figures, error) {
		words := c.javaProducer(c.output, producers, d.Seconds(), b.values(volumeRecordSize))
		if c.fsyncsOutput() {
			// Kafka would need a quarter of a minute for the default queue. This one still fills each batch.
			words = append(words, "buffer.memory=2097152")
		}
		return b.java.run(append(words, settings...)...)
	}
	title := counted(producers, "Java producer") + ", " + counted(partitions, "partition")
	return b.labelled(workload{name: fmt.Sprintf("volume-%dx%d", producers, partitions), title: title, java: true, onlyOutput: true, stores: true,
		what: fmt.Sprintf("%s of a new topic, records of %d bytes, default settings, for %v (Kafka with fsync: %v).",
			title, volumeRecordSize, volumeTurns*b.turnLength(), fsyncTurns*b.turnLength()),
		columns: []string{"mb_per_s", "acked_mb_per_s", "drain_s", "bytes_per_byte", "requests_per_mb", "cpu_s_per_gb",
			volumePercent, idlePercent, "peak_mb"},
		output: topicSpec{partitions: int32(partitions)},
		warm:   produce,
		run: withDrain(func(c *cluster, d time.Duration) (figures, error) {
			if c.fsyncsOutput() {
				return produce(c, fsyncTurns*d)
			}
			return produce(c, volumeTurns*d)
		})})
}

// volumeLZ4 measures records that a broker cannot shrink much further.
func (b builder) volumeLZ4() workload {
	w := b.withJSON().onVolume(1, suitePartitions, "compression.type=lz4")
	w.what = "The same as " + w.name + ", with compression.type=lz4. Bytes are counted before compression."
	w.name, w.title = "volume-1x6-lz4", w.title+" with LZ4"
	return w
}

// send sends about the given number of bytes, times the scale.
func (b builder) send(c *cluster, topic string, bytes float64) (figures, error) {
	return b.java.run("send", c.bootstrap(), topic, 1, b.scaled(bytes/volumeRecordSize), b.values(volumeRecordSize))
}

// volumeRetention measures a topic in its steady state. All turns share it, because filling it takes longer than a turn.
func (b builder) volumeRetention() workload {
	w := b.onVolume(1, suitePartitions)
	w.name, w.title = w.name+"-retention", w.title+", retention at work"
	w.what = fmt.Sprintf("The same as volume-1x6, on a full topic that retains %d MiB for each partition, in segments of %d MiB.", retainedBytes>>20, segmentBytes>>20)
	w.output, w.onlyOutput, w.oldCode, w.skip = topicSpec{}, false, true, isVariant
	w.prepare = func(c *cluster) error {
		c.input = c.newName("full")
		if err := c.createTopic(c.input, expiring); err != nil {
			return err
		}
		if err := b.java.start(); err != nil {
			return err
		}
		_, err := b.send(c, c.input, suitePartitions*(retainedBytes+segmentBytes))
		return err
	}
	w.warm = func(c *cluster, d time.Duration) (figures, error) {
		return b.java.run("produce", c.bootstrap(), c.input, 1, d.Seconds(), b.values(volumeRecordSize))
	}
	produce := w.warm
	w.run = withDrain(func(c *cluster, d time.Duration) (figures, error) { return produce(c, volumeTurns*d) })
	return w
}

// volumeSustained measures a load that neither the page cache nor Gregor's journal can absorb.
func (b builder) volumeSustained() workload {
	w := b.onVolume(1, suitePartitions)
	gib := sustainedBytes * b.scale / (1 << 30)
	w.name, w.title = "volume-sustained", fmt.Sprintf("%s, %.3g GiB without a pause", w.title, gib)
	w.what = fmt.Sprintf("The same as volume-1x6, until the producer has sent %.3g GiB, with the retention of volume-1x6-retention. "+
		"Each system gets one run for every %d rounds.", gib, roundsPerLongTurn)
	w.output, w.long, w.oldCode, w.skip = expiring, true, true, isVariant
	w.run = withDrain(func(c *cluster, _ time.Duration) (figures, error) { return b.send(c, c.output, sustainedBytes) })
	return w
}
