package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// rawWorkloads returns the workloads of the raw client, test/bench/wire.
func (b builder) rawWorkloads() []workload {
	return []workload{
		rawProduce("1k-16-partitions", shape{kib: 1, conns: 16, inFlight: 5, partitions: 16}),
		rawProduce("1k-128-partitions", shape{kib: 1, conns: 128, inFlight: 5, partitions: 128}),
		rawProduce("1k-one-at-a-time", shape{kib: 1, conns: 1, inFlight: 1, partitions: 1}),
		b.loneJSON(),
		rawProduce("16k-16-partitions", shape{kib: 16, conns: 16, inFlight: 5, partitions: 16}),
		rawProduce("64k-2-partitions", shape{kib: 64, conns: 2, inFlight: 5, partitions: 2}),
		rawProduce("64k", shape{kib: 64, conns: 2, inFlight: 5, partitions: 1}),
		rawProduce("16k", shape{kib: 16, conns: 2, inFlight: 5, partitions: 1}),
		rawProduce("4k-x20", shape{kib: 4, conns: 2, inFlight: 20, partitions: 1}),
		rawProduce("1k", shape{kib: 1, conns: 1, inFlight: 5, partitions: 1}),
		rawProduce("16-connections", shape{kib: 16, conns: 16, inFlight: 5, partitions: 4}),
		rawProduce("16-partitions", shape{kib: 1, conns: 16, inFlight: 2, partitions: 16}),
		rawProduce("128-partitions", shape{kib: 1, conns: 128, inFlight: 2, partitions: 128}),
		rawProduce("512-partitions", shape{kib: 1, conns: 512, inFlight: 2, partitions: 512}),
		rawCompressed("gzip"), rawCompressed("snappy"), rawCompressed("lz4"), rawCompressed("zstd"),
		b.rawFetch("raw-fetch-1m", 1), b.rawFetch("raw-fetch-1m-4-connections", 4),
	}
}

// shape describes the produce requests of the raw client.
type shape struct{ kib, conns, inFlight, partitions int }

func (s shape) String() string {
	return fmt.Sprintf("`wire -batch %d -conns %d -inflight %d -partitions %d`", s.kib<<10, s.conns, s.inFlight, s.partitions)
}

func (s shape) produce(c *cluster, d time.Duration) (figures, error) {
	return c.wire(c.output, d, "-batch", s.kib<<10, "-conns", s.conns, "-inflight", s.inFlight, "-partitions", s.partitions)
}

// wire runs the raw client, which measures the node's CPU time itself.
func (c *cluster) wire(topic string, d time.Duration, args ...any) (figures, error) {
	f, err := c.generate("wire", append([]any{"-addr", c.addr(), "-pid", c.nodes[0].Process.PID(), "-topic", topic, "-seconds", d.Seconds()}, args...)...)
	if err == nil {
		f["cpu_s_per_gb"], f["cpu_us_per_request"] = f["broker_cpu_s_per_gb"], f["broker_cpu_us_per_request"]
	}
	return f, err
}

func rawProduce(name string, s shape) workload {
	w := workload{name: "raw-produce-" + name, output: topicSpec{partitions: int32(s.partitions)}, run: s.produce, onlyOutput: true,
		columns: []string{"requests_per_s", "mb_per_s", "cpu_s_per_gb", "cpu_us_per_request", "p50_ms", "p99_ms", "p999_ms", "peak_mb"},
		title:   fmt.Sprintf("Batches of %d KiB, %d partitions", s.kib, s.partitions),
		what:    fmt.Sprintf("The raw client, which encodes its batches before the measurement: %v.", s)}
	w.newCode = s.partitions > 100 // Kafka then spends its time in code that few partitions hardly run
	if s.conns*s.inFlight == 1 {
		w.title = "One request at a time, p50"
		w.columns = []string{"p50_ms", "p99_ms", "p999_ms", "requests_per_s", "cpu_s_per_gb", "cpu_us_per_request", "peak_mb"}
	}
	w.stores = isRate(w.columns[0])
	return w
}

// loneJSON sends one request at a time, with a single event.
func (b builder) loneJSON() workload {
	w := rawProduce("1k-one-at-a-time", shape{kib: 1, conns: 1, inFlight: 1, partitions: 1})
	w.run = func(c *cluster, d time.Duration) (figures, error) {
		return c.wire(c.output, d, "-json", "-batch", 1024, "-record", 950, "-conns", 1, "-inflight", 1)
	}
	return b.withJSON().labelled(w)
}

// rawCompressed measures what it costs to read the records of compressed batches.
func rawCompressed(codec string) workload {
	const partitions = 2
	args := []any{"-codec", codec, "-batch", 64 << 10, "-record", 250, "-conns", partitions, "-partitions", partitions}
	return workload{name: "raw-produce-" + codec, output: topicSpec{partitions: partitions}, stores: true,
		columns: []string{"mb_per_s", "cpu_s_per_gb", "p50_ms", "p99_ms", "peak_mb"},
		title:   "JSON with " + codec,
		what: fmt.Sprintf("The raw client sends compressed JSON: `wire %s`. Bytes are counted before compression.",
			strings.TrimSpace(fmt.Sprintln(args...))),
		run: func(c *cluster, d time.Duration) (figures, error) { return c.wire(c.output, d, args...) }}
}

func (b builder) rawFetch(name string, conns int) workload {
	return workload{name: name, columns: []string{"mb_per_s", "cpu_s_per_gb", "p50_ms", "p99_ms", "peak_mb"},
		what: fmt.Sprintf("The raw client reads one partition from the page cache: `wire -mode fetch -conns %d`.", conns),
		prepare: func(c *cluster) error {
			c.input = c.newName("input")
			if err := c.createTopic(c.input, topicSpec{partitions: 1}); err != nil {
				return err
			}
			_, err := c.generate("rdload", "produce", c.addr(), c.input, b.scaled(6e5), randomValues(1024), "batch.size=65536")
			return err
		},
		run: func(c *cluster, d time.Duration) (figures, error) {
			return c.wire(c.input, d, "-mode", "fetch", "-conns", conns)
		}}
}

// smallRecords measures how many small records a node can both store and deliver.
func smallRecords() workload {
	s := shape{kib: 256, conns: 4, inFlight: 5, partitions: 4}
	return workload{name: "small-records", columns: throughputs, output: topicSpec{partitions: int32(s.partitions)},
		title: "Records of 100 bytes, written and read", onlyOutput: true, stores: true,
		what: fmt.Sprintf("%v writes records of 100 bytes, and a second raw client reads them. The figures are the reader's.", s),
		run: func(c *cluster, d time.Duration) (f figures, err error) {
			var writer errgroup.Group
			writer.Go(func() error {
				_, err := s.produce(c, d)
				return err
			})
			f, err = c.wire(c.output, d, "-mode", "follow", "-conns", s.conns, "-partitions", s.partitions)
			return f, errors.Join(err, writer.Wait())
		}}
}

// maxRetained limits the size of the topic in the retention workload.
const maxRetained = 6e9

// retention measures a load that lasts too long for the page cache to absorb it. In a turn of the other workloads, Kafka
// writes next to nothing to the disk.
func (b builder) retention() workload {
	s := shape{kib: 16, conns: 4, inFlight: 5, partitions: 4}
	retained := min(dirtyLimit()*min(b.scale, 1), maxRetained)
	segment := max(int(retained)/s.partitions/8, 1<<20)
	const turns = 3
	return workload{name: "retention", columns: []string{"mb_per_s", "disk_mb_per_s", "cpu_s_per_gb", "p50_ms", "p99_ms", "p999_ms", "peak_mb"},
		title: "Long run with retention, batches of 16 KiB", stores: true,
		what: fmt.Sprintf("%v on a topic that retains %.1f GB in segments of %d MB. The kernel lets %.1f GB be dirty. The "+
			"measurement starts once the topic is full, and lasts %v. disk_mb_per_s is what the disk wrote meanwhile.",
			s, retained/1e9, segment/1e6, dirtyLimit()/1e9, turns*b.turnLength()),
		output: topicSpec{int32(s.partitions), map[string]string{
			"retention.bytes": strconv.Itoa(int(retained) / s.partitions), "segment.bytes": strconv.Itoa(segment)}},
		warm: s.produce,
		run: func(c *cluster, d time.Duration) (figures, error) {
			for written := 0.0; written < retained; {
				f, err := s.produce(c, min(d, time.Second))
				if err != nil {
					return nil, err
				}
				written += f["mb_per_s"] * 1e6 * f["seconds"] * 1.2 // wire runs a fifth longer than it measures
			}
			before, _ := diskBytes(c.dir, sectorsWrittenField)
			began := time.Now()
			f, err := s.produce(c, turns*d)
			if after, known := diskBytes(c.dir, sectorsWrittenField); known && err == nil {
				f["disk_mb_per_s"] = (after - before) / 1e6 / time.Since(began).Seconds()
			}
			return f, err
		}}
}
