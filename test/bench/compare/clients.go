package main

import (
	"fmt"
	"time"
)

var (
	throughputs = []string{"records_per_s", "mb_per_s", "cpu_s_per_gb", "peak_mb"}
	rates       = []string{"records_per_s", "mb_per_s", "cpu_s_per_gb", "p50_ms", "p99_ms", "p999_ms", "peak_mb"}
	latencies   = []string{"p50_ms", "p99_ms", "p999_ms", "cpu_s_per_gb"}
)

// withCPU adds the nodes' CPU time to the figures of a load.
func withCPU(run load) load {
	return func(c *cluster, d time.Duration) (figures, error) {
		before := c.cpu()
		f, err := run(c, d)
		if err == nil {
			f["cpu_s_per_gb"] = (c.cpu() - before) / (f["mb_per_s"] * f["seconds"] / 1000)
		}
		return f, err
	}
}

// producing returns a workload in which a client produces as fast as it can.
func (b builder) producing(name, client, settings string, size, clients int, run load) workload {
	w := workload{name: fmt.Sprintf("%s-produce-%d", name, size), columns: rates, output: suite, run: withCPU(run),
		onlyOutput: true, stores: true,
		title: fmt.Sprintf("%s produces %d-byte records", client, size),
		what: fmt.Sprintf("%s produces records of %d bytes to %d partitions, with %s. Latencies include the time in "+
			"the client's queue.", client, size, suitePartitions, settings)}
	return b.labelled(w.times(clients))
}

// consuming returns a workload in which a client reads a topic again and again. pass reads n records once.
func (b builder) consuming(name, client string, size, clients int, pass func(c *cluster, n int) (figures, error)) workload {
	n := max(b.scaled(min(6e8/float64(size), 3e6)), 10_000)
	w := workload{name: fmt.Sprintf("%s-consume-%d", name, size), columns: throughputs,
		title: fmt.Sprintf("%s consumes %d-byte records", client, size),
		what: fmt.Sprintf("%s reads %d records of %d bytes in %d partitions from the page cache, with its default "+
			"settings and without a group. New consumers repeat that until the run is over.", client, n, size, suitePartitions),
		prepare: func(c *cluster) error { return c.fill(n, size) },
		run: withCPU(func(c *cluster, d time.Duration) (figures, error) {
			var records, mb, seconds float64
			for began := time.Now(); time.Since(began) < d; {
				f, err := pass(c, n)
				if err != nil {
					return nil, err
				}
				records, mb, seconds = records+f["records"], mb+f["mb_per_s"]*f["seconds"], seconds+f["seconds"]
			}
			return figures{"records_per_s": records / seconds, "mb_per_s": mb / seconds, "seconds": seconds}, nil
		})}
	return w.times(clients)
}

// times adds the number of clients to the name and the descriptions.
func (w workload) times(clients int) workload {
	if clients > 1 {
		w.name += fmt.Sprintf("-x%d", clients)
		w.title += fmt.Sprintf(" (%d clients)", clients)
		w.what += fmt.Sprintf(" %d clients do so at once.", clients)
	}
	return w
}

// fill creates the topic c.input with n records.
func (c *cluster) fill(n, size int) error {
	c.input = c.newName("input")
	if err := c.createTopic(c.input, suite); err != nil {
		return err
	}
	// Turn off sticky partitioning. By default, librdkafka switches partitions at fixed intervals, so partition sizes
	// can differ by a factor of two. The number of fetches depends on the largest partition, so the consumers' results
	// would vary by chance.
	_, err := c.generate("rdload", "produce", c.bootstrap(), c.input, n, randomValues(size),
		"linger.ms=100", "sticky.partitioning.linger.ms=0")
	return err
}

func (b builder) javaProduce(size, clients int, settings ...any) workload {
	w := b.producing("java", "The Java client", "its default settings (acks=all, idempotent, batches of 16 KiB)", size, clients,
		func(c *cluster, d time.Duration) (figures, error) {
			words := c.javaProducer(c.output, clients, d.Seconds(), b.values(size))
			return b.java.run(append(words, settings...)...)
		})
	w.java = true
	return w
}

const largeBatches = "batch.size=131072"

// withLargeBatches names and describes a workload whose Java producer has the setting largeBatches.
func withLargeBatches(w workload) workload {
	w.what = "The same as " + w.name + ", with " + largeBatches + "."
	w.name += "-large-batches"
	w.title += ", " + largeBatches
	return w
}

func (b builder) javaConsume(size, clients int) workload {
	w := b.consuming("java", "The Java client", size, clients, func(c *cluster, n int) (figures, error) {
		return b.java.run("consume", c.bootstrap(), c.input, clients, n)
	})
	w.java = true
	return w
}

func (b builder) rdkafkaProduce(size int) workload {
	return b.producing("librdkafka", "librdkafka", "its default settings (acks=all, batches of up to 1 MB)", size, 1,
		func(c *cluster, d time.Duration) (figures, error) {
			return c.rdkafka("produce", c.output, fmt.Sprint(d.Seconds(), "s"), b.values(size))
		})
}

func (b builder) rdkafkaConsume(size int) workload {
	return b.consuming("librdkafka", "librdkafka", size, 1, func(c *cluster, n int) (figures, error) {
		return c.rdkafka("consume", c.input, n)
	})
}

func (b builder) franzProduce(size int) workload {
	w := b.producing("franz-go", "franz-go", "a queue of 100,000 records and no compression", size, 1,
		func(c *cluster, d time.Duration) (figures, error) {
			return c.generate("franz", "-mode", "produce", "-addr", c.bootstrap(), "-topic", c.output, "-seconds", d.Seconds(), "-size", size)
		})
	w.columns = throughputs
	return w
}

func (b builder) franzConsume(size int) workload {
	return b.consuming("franz-go", "franz-go", size, 1, func(c *cluster, n int) (figures, error) {
		return c.generate("franz", "-mode", "consume", "-addr", c.bootstrap(), "-topic", c.input, "-count", n, "-size", size)
	})
}

func (b builder) javaLatency() workload {
	return workload{name: "java-end-to-end", columns: latencies, java: true, output: topicSpec{partitions: 1},
		title: "Java client, producer to consumer, p50",
		what:  "The Java client sends one record of 100 bytes at a time, with linger.ms=0 and acks=all, and waits until a consumer has it.",
		run: withCPU(func(c *cluster, d time.Duration) (figures, error) {
			return b.java.run("latency", c.bootstrap(), c.output, 1, d.Seconds(), randomValues(100))
		})}
}

// pacedLatency measures the end-to-end latency at a rate that all systems can easily sustain.
func (b builder) pacedLatency(rate int, settings ...any) workload {
	return workload{name: fmt.Sprintf("end-to-end-%dk", rate/1000), columns: latencies, output: suite, onlyOutput: true,
		title: fmt.Sprintf("Producer to consumer at %d records/s, p50", rate),
		what: fmt.Sprintf("librdkafka, %d records of 100 bytes per second, linger.ms=1, acks=all. The latency of a record "+
			"is the time from its scheduled send time until a consumer receives it.", rate),
		run: withCPU(func(c *cluster, d time.Duration) (figures, error) {
			args := []any{c.output, int(float64(rate) * d.Seconds()), randomValues(100), rate, "p:linger.ms=1"}
			return c.rdkafka("latency", append(args, settings...)...)
		})}
}
