package main

import (
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/test/bench/cputime"
)

// workload is a measurement of a single broker.
type workload struct {
	name, what string
	columns    []string
	prepare    func(r *broker) error // called once before any call to run; nil if each run needs a new broker
	run        func(r *broker) (figures, error)
	skip       func(system string) bool // reports whether to skip the named system; nil to run on all systems
	killed     bool                     // run kills and restarts the broker, so its peak memory is unknown
	tls        bool                     // the broker has a second listener with TLS, which the load generators use
}

var rates = []string{"records_per_s", "mb_per_s", "cpu_s_per_gb", "p50_ms", "p99_ms", "p999_ms", "peak_mb"}

func workloads(c config) []workload {
	b := builder{c}
	var all []workload
	for _, size := range []int{100, 1024} {
		all = append(all, b.javaProduce(size, 1), b.rdkafkaProduce(size), b.franzProduce(size))
		all = append(all, b.javaConsume(size, 1), b.rdkafkaConsume(size), b.franzConsume(size))
	}
	all = append(all, b.javaProduce(100, 3), b.javaConsume(100, 3), b.javaLatency(), b.pacedLatency())
	for _, size := range []int{10, 1000, 10_000, 100_000} {
		all = append(all, b.javaProduce(size, 1))
	}
	all = append(all,
		b.wire("raw-produce-64k", "produce", 1.2e9, "-batch", "65536", "-conns", "2", "-inflight", "5"),
		b.wire("raw-produce-16k", "produce", 1.2e9, "-batch", "16384", "-conns", "2", "-inflight", "5"),
		b.wire("raw-produce-4k-x20", "produce", .8e9, "-batch", "4096", "-conns", "2", "-inflight", "20"),
		b.wire("raw-produce-1k", "produce", .2e9, "-batch", "1024", "-conns", "1", "-inflight", "5"),
		b.wire("raw-produce-1k-one-at-a-time", "produce", .05e9, "-batch", "1024", "-conns", "1", "-inflight", "1"),
		b.wire("raw-produce-16-connections", "produce", 1.5e9, "-batch", "16384", "-conns", "16", "-inflight", "5", "-partitions", "4"),
		b.wire("raw-produce-16-partitions", "produce", .2e9, "-batch", "1024", "-conns", "16", "-inflight", "2", "-partitions", "16"),
		b.wire("raw-produce-128-partitions", "produce", .3e9, "-batch", "1024", "-conns", "128", "-inflight", "2", "-partitions", "128"),
		b.wire("raw-produce-512-partitions", "produce", .3e9, "-batch", "1024", "-conns", "512", "-inflight", "2", "-partitions", "512"),
		b.wire("raw-fetch-1m", "fetch", 0, "-conns", "1"),
		b.wire("raw-fetch-1m-4-connections", "fetch", 0, "-conns", "4"),
		b.withTLS(b.rdkafkaProduce(1024)), b.withTLS(b.rdkafkaConsume(1024)), b.acls("produce"), b.acls("fetch"),
		b.javaTransactions(), b.smallTransactions(), b.groupLeave(), b.cleaner(), b.trickle(),
		b.shareGroup("share-group", 300_000, false), b.shareGroup("share-group-confirmed", 40_000, true),
		b.idle(), b.connections(), b.partitions(), b.restart())
	return all
}

type builder struct{ config }

func (b builder) scaled(n float64) int { return max(int(n*b.scale), 1) }
func (b builder) tool(name string) string {
	return filepath.Join(b.cache, name)
}

// suitePartitions is the partition count of most topics, the same as in LinkedIn's published benchmark.
const suitePartitions = 6

// recordsFor returns how many records of the given size a workload uses: about 600 MB, but at most 3 million records,
// multiplied by the scale.
func (b builder) recordsFor(size int) int {
	return b.scaled(min(6e8/float64(size), 3e6))
}

var perfLine = regexp.MustCompile(`([0-9.]+) records/sec \(([0-9.]+) MB/sec\), [0-9.]+ ms avg latency, [0-9.]+ ms max latency, ([0-9]+) ms 50th, [0-9]+ ms 95th, ([0-9]+) ms 99th, ([0-9]+) ms 99.9th`)

// javaProduce measures the broker with Kafka's ProducerPerformance.
func (b builder) javaProduce(size, producers int) workload {
	name := fmt.Sprintf("java-produce-%d", size)
	if producers > 1 {
		name += fmt.Sprintf("-x%d", producers)
	}
	n := b.recordsFor(size)
	return workload{name: name, columns: rates,
		what: fmt.Sprintf("%d × ProducerPerformance, %d records of %d bytes each, default settings (acks=all, idempotent, 16 KiB batches, 5 in flight), %d partitions; after a warm-up.", producers, n, size, suitePartitions),
		prepare: func(r *broker) error {
			if err := createTopic(r.addr(), "suite", suitePartitions); err != nil {
				return err
			}
			_, err := b.perf(r, "suite", max(n/5, 1000), size, 1)
			return err
		},
		run: func(r *broker) (figures, error) {
			r.prewarm(float64(n*size*producers) * 1.1)
			return b.perf(r, "suite", n, size, producers)
		}}
}

// perf runs several ProducerPerformance processes at once, and passes options to each as extra arguments. It adds up
// their rates and takes the highest latencies.
func (b builder) perf(r *broker, topic string, n, size, producers int, options ...string) (figures, error) {
	before := cputime.Seconds(r.pid())
	outs, errs := make([]string, producers), make([]error, producers)
	var wg sync.WaitGroup
	for i := range producers {
		wg.Go(func() {
			var out string
			out, errs[i] = r.processes.output("java", append([]string{"-Xmx256m", "-cp", filepath.Join(b.cache, "jars", "*"), "org.apache.kafka.tools.ProducerPerformance",
				"--topic", topic, "--num-records", strconv.Itoa(n), "--record-size", strconv.Itoa(size), "--throughput", "-1",
				"--bootstrap-server", r.addr()}, options...)...)
			outs[i] = lastLine(out)
		})
	}
	wg.Wait()
	f := figures{"cpu_s_per_gb": (cputime.Seconds(r.pid()) - before) / (float64(n*size*producers) / 1e9)}
	for i, out := range outs {
		if errs[i] != nil {
			return nil, fmt.Errorf("ProducerPerformance: %w: %s", errs[i], out)
		}
		if err := f.perfFigures(out); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// perfFigures combines f with the figures in a line of ProducerPerformance output: it adds up rates, and keeps the
// highest latencies.
func (f figures) perfFigures(line string) error {
	m := perfLine.FindStringSubmatch(line)
	if m == nil {
		return fmt.Errorf("ProducerPerformance: unexpected output: %s", line)
	}
	for i, key := range []string{"records_per_s", "mb_per_s", "p50_ms", "p99_ms", "p999_ms"} {
		v, _ := strconv.ParseFloat(m[i+1], 64)
		if i == 1 {
			v *= 1.048576 // the tool's MB is 2^20 bytes
		}
		if i < 2 {
			f[key] += v
		} else {
			f[key] = max(f[key], v)
		}
	}
	return nil
}

// fill creates the "suite" topic and produces records to it, as input for a consumer or to warm up the broker.
func (b builder) fill(r *broker, n, size int) error {
	if err := createTopic(r.addr(), "suite", suitePartitions); err != nil {
		return err
	}
	r.prewarm(float64(n*size) * 1.2)
	// Turn off sticky partitioning. By default, librdkafka switches partitions at fixed intervals, so partition sizes
	// can differ by a factor of two. The number of fetches depends on the largest partition, so the consumers' results
	// would vary by chance.
	_, _, err := r.load(1, b.tool("rdload"), "produce", r.addr(), "suite", strconv.Itoa(n), strconv.Itoa(size),
		"linger.ms=100", "sticky.partitioning.linger.ms=0")
	return err
}

// javaConsume measures the broker with Kafka's ConsumerPerformance.
func (b builder) javaConsume(size, consumers int) workload {
	name := fmt.Sprintf("java-consume-%d", size)
	if consumers > 1 {
		name += fmt.Sprintf("-x%d", consumers)
	}
	n := b.recordsFor(size)
	return workload{name: name, columns: []string{"records_per_s", "mb_per_s", "cpu_s_per_gb", "peak_mb"},
		what: fmt.Sprintf("%d × ConsumerPerformance, each reading %d records of %d bytes from the page cache. "+
			"The rate excludes the time taken to join the group.", consumers, n, size),
		prepare: func(r *broker) error { return b.fill(r, n, size) },
		run: func(r *broker) (figures, error) {
			before := cputime.Seconds(r.pid())
			outs, errs := make([]string, consumers), make([]error, consumers)
			var wg sync.WaitGroup
			for i := range consumers {
				wg.Go(func() {
					var out string
					out, errs[i] = r.processes.output("java", "-Xmx512m", "-cp", filepath.Join(b.cache, "jars", "*"), "org.apache.kafka.tools.ConsumerPerformance",
						"--topic", "suite", "--num-records", strconv.Itoa(n), "--bootstrap-server", r.addr(), "--group", fmt.Sprint("perf", i), "--hide-header")
					outs[i] = lastLine(out)
				})
			}
			wg.Wait()
			f := figures{"cpu_s_per_gb": (cputime.Seconds(r.pid()) - before) / (float64(n*size*consumers) / 1e9)}
			for i, out := range outs {
				fields := strings.Split(out, ", ")
				if errs[i] != nil || len(fields) < 10 {
					return nil, fmt.Errorf("ConsumerPerformance: %v: %s", errs[i], out)
				}
				mb, _ := strconv.ParseFloat(fields[8], 64)
				records, _ := strconv.ParseFloat(fields[9], 64)
				f["mb_per_s"] += mb * 1.048576
				f["records_per_s"] += records
			}
			return f, nil
		}}
}

func (b builder) rdkafkaProduce(size int) workload {
	n := b.recordsFor(size)
	return workload{name: fmt.Sprintf("librdkafka-produce-%d", size), columns: rates,
		what:    fmt.Sprintf("librdkafka, %d records of %d bytes, linger.ms=5, acks=all, %d partitions. The latency is measured from produce() to the acknowledgement, and includes the time in the client's queue, which is always full.", n, size, suitePartitions),
		prepare: func(r *broker) error { return b.fill(r, n/5, size) },
		run: func(r *broker) (figures, error) {
			r.prewarm(float64(n*size) * 1.2)
			f, out, err := r.load(float64(n*size), b.tool("rdload"), append([]string{"produce", r.clientAddr(), "suite", strconv.Itoa(n), strconv.Itoa(size), "linger.ms=5"}, r.rdkafkaOptions()...)...)
			if err != nil {
				return nil, err
			}
			return f, f.jsonFigures(out)
		}}
}

func (b builder) rdkafkaConsume(size int) workload {
	n := b.recordsFor(size)
	return workload{name: fmt.Sprintf("librdkafka-consume-%d", size), columns: []string{"records_per_s", "mb_per_s", "cpu_s_per_gb", "peak_mb"},
		what:    fmt.Sprintf("librdkafka reading %d records of %d bytes from the page cache.", n, size),
		prepare: func(r *broker) error { return b.fill(r, n, size) },
		run: func(r *broker) (figures, error) {
			f, out, err := r.load(float64(n*size), b.tool("rdload"), append([]string{"consume", r.clientAddr(), "suite", strconv.Itoa(n)}, r.rdkafkaOptions()...)...)
			if err != nil {
				return nil, err
			}
			return f, f.jsonFigures(out)
		}}
}

func (b builder) franzProduce(size int) workload {
	n := b.recordsFor(size)
	return workload{name: fmt.Sprintf("franz-go-produce-%d", size), columns: []string{"records_per_s", "mb_per_s", "cpu_s_per_gb", "peak_mb"},
		what:    fmt.Sprintf("franz-go, %d records of %d bytes, default settings without compression, %d partitions.", n, size, suitePartitions),
		prepare: func(r *broker) error { return b.fill(r, n/5, size) },
		run: func(r *broker) (figures, error) {
			r.prewarm(float64(n*size) * 1.2)
			f, out, err := r.load(float64(n*size), b.tool("franz"), "-mode", "produce", "-addr", r.addr(), "-topic", "suite", "-count", strconv.Itoa(n), "-size", strconv.Itoa(size))
			if err != nil {
				return nil, err
			}
			return f, f.jsonFigures(out)
		}}
}

func (b builder) franzConsume(size int) workload {
	n := b.recordsFor(size)
	return workload{name: fmt.Sprintf("franz-go-consume-%d", size), columns: []string{"records_per_s", "mb_per_s", "cpu_s_per_gb", "peak_mb"},
		what:    fmt.Sprintf("franz-go reading %d records of %d bytes from the page cache.", n, size),
		prepare: func(r *broker) error { return b.fill(r, n, size) },
		run: func(r *broker) (figures, error) {
			f, out, err := r.load(float64(n*size), b.tool("franz"), "-mode", "consume", "-addr", r.addr(), "-topic", "suite", "-count", strconv.Itoa(n), "-size", strconv.Itoa(size))
			if err != nil {
				return nil, err
			}
			return f, f.jsonFigures(out)
		}}
}

var latencyLine = regexp.MustCompile(`Percentiles: 50th = ([0-9]+), 99th = ([0-9]+), 99.9th = ([0-9]+)`)

// javaLatency measures the broker with Kafka's EndToEndLatency.
func (b builder) javaLatency() workload {
	n := b.scaled(5000)
	return workload{name: "java-end-to-end", columns: []string{"p50_ms", "p99_ms", "p999_ms"},
		what:    fmt.Sprintf("EndToEndLatency, %d records of 100 bytes, one at a time, acks=all. The tool measures whole milliseconds.", n),
		prepare: func(r *broker) error { return createTopic(r.addr(), "latency", 1) },
		run: func(r *broker) (figures, error) {
			f, out, err := r.load(float64(n*100), "java", "-Xmx256m", "-cp", filepath.Join(b.cache, "jars", "*"), "org.apache.kafka.tools.EndToEndLatency",
				"--bootstrap-server", r.addr(), "--topic", "latency", "--num-records", strconv.Itoa(n), "--producer-acks", "all", "--record-size", "100")
			if err != nil {
				return nil, err
			}
			m := latencyLine.FindStringSubmatch(out)
			if m == nil {
				return nil, fmt.Errorf("EndToEndLatency: unexpected output: %s", lastLine(out))
			}
			for i, key := range []string{"p50_ms", "p99_ms", "p999_ms"} {
				f[key], _ = strconv.ParseFloat(m[i+1], 64)
			}
			return f, nil
		}}
}

// pacedLatency measures the end-to-end latency at a rate that all systems can easily sustain.
func (b builder) pacedLatency() workload {
	n := b.scaled(200_000)
	args := func(r *broker, n int) []string {
		return []string{"latency", r.addr(), "paced", strconv.Itoa(n), "100", "20000", "p:linger.ms=1"}
	}
	return workload{name: "end-to-end-20k", columns: []string{"p50_ms", "p99_ms", "p999_ms", "cpu_s_per_gb"},
		what: fmt.Sprintf("librdkafka, %d records of 100 bytes at 20,000 per second, linger.ms=1, acks=all. The latency of a record is the time from its scheduled send time until a consumer receives it.", n),
		prepare: func(r *broker) error {
			if err := createTopic(r.addr(), "paced", suitePartitions); err != nil {
				return err
			}
			// New files and cold code make every broker slow for the first few seconds.
			r.prewarm(5e8)
			for range 3 {
				if _, _, err := r.load(1, b.tool("rdload"), args(r, 60_000)...); err != nil {
					return err
				}
			}
			return nil
		},
		run: func(r *broker) (figures, error) {
			f, out, err := r.load(float64(n*100), b.tool("rdload"), args(r, n)...)
			if err != nil {
				return nil, err
			}
			return f, f.jsonFigures(out)
		}}
}

// wire measures the broker with the raw client, test/bench/wire. The warm argument is the expected write rate in bytes
// per second, which determines how much page cache to prewarm.
func (b builder) wire(name, mode string, warm float64, args ...string) workload {
	columns := []string{"records_per_s", "mb_per_s", "broker_cpu_s_per_gb", "broker_cpu_us_per_request", "p50_ms", "p99_ms", "p999_ms", "peak_mb"}
	if mode == "fetch" {
		columns = []string{"mb_per_s", "broker_cpu_s_per_gb", "p50_ms", "p99_ms", "peak_mb"}
	}
	generate := func(r *broker, more ...string) (figures, string, error) {
		return r.load(1, b.tool("wire"), slices.Concat([]string{"-addr", r.addr(), "-pid", strconv.Itoa(r.pid()), "-topic", "raw"}, more)...)
	}
	return workload{name: name, columns: columns, what: "Raw client, which encodes its requests before the measurement: `wire -mode " + mode + " " + strings.Join(args, " ") + "`.",
		prepare: func(r *broker) error {
			if mode == "fetch" {
				r.prewarm(1.5e9)
				if _, _, err := generate(r, "-batch", "65536", "-seconds", "1"); err != nil {
					return err
				}
			}
			_, _, err := generate(r, append([]string{"-mode", mode, "-seconds", "1"}, args...)...)
			return err
		},
		run: func(r *broker) (figures, error) {
			r.prewarm(warm * 4 * b.scale)
			f, out, err := generate(r, append([]string{"-mode", mode, "-seconds", strconv.FormatFloat(3*b.scale, 'f', 1, 64)}, args...)...)
			if err != nil {
				return nil, err
			}
			return f, f.jsonFigures(out)
		}}
}

func (b builder) idle() workload {
	return workload{name: "idle", columns: []string{"start_s", "idle_mb", "idle_cpu_percent"},
		what: "One topic, no clients. start_s is the time from process start to the first acknowledged record.",
		run: func(r *broker) (figures, error) {
			time.Sleep(3 * time.Second)
			before := cputime.Seconds(r.pid())
			time.Sleep(5 * time.Second)
			return figures{"idle_mb": residentMB(r.pid()), "idle_cpu_percent": (cputime.Seconds(r.pid()) - before) / 5 * 100}, nil
		}}
}

func (b builder) connections() workload {
	n := b.scaled(10_000)
	return workload{name: "idle-connections", columns: []string{"idle_mb", "kb_per_connection"},
		what: fmt.Sprintf("%d idle connections.", n),
		skip: func(system string) bool { return strings.Contains(system, ",") }, // only variants have a comma
		run: func(r *broker) (figures, error) {
			before := residentMB(r.pid())
			conns := make([]net.Conn, 0, n)
			defer func() {
				for _, c := range conns {
					_ = c.Close()
				}
			}()
			for range n {
				c, err := net.Dial("tcp", r.addr())
				if err != nil {
					return nil, fmt.Errorf("after %d connections: %w (you may have to raise the open file limit)",
						len(conns), err)
				}
				conns = append(conns, c)
			}
			time.Sleep(2 * time.Second)
			if err := r.firstProduce(); err != nil {
				return nil, err
			}
			mb := residentMB(r.pid())
			return figures{"idle_mb": mb, "kb_per_connection": (mb - before) * 1024 / float64(n)}, nil
		}}
}

func (b builder) partitions() workload {
	n := b.scaled(10_000)
	return workload{name: "partitions", columns: []string{"create_s", "idle_mb", "kb_per_partition"},
		what: fmt.Sprintf("%d partitions, in topics of 100.", n),
		skip: func(system string) bool { return strings.Contains(system, ",") }, // only variants have a comma
		run: func(r *broker) (figures, error) {
			before, began := residentMB(r.pid()), time.Now()
			for i := range (n + 99) / 100 {
				if err := createTopic(r.addr(), fmt.Sprintf("many-%d", i), 100); err != nil {
					return nil, err
				}
			}
			created := time.Since(began).Seconds()
			if err := r.firstProduce(); err != nil {
				return nil, err
			}
			mb := residentMB(r.pid())
			return figures{"create_s": created, "idle_mb": mb, "kb_per_partition": (mb - before) * 1024 / float64(n)}, nil
		}}
}

// restart measures how long a broker with large logs takes to restart after being killed.
func (b builder) restart() workload {
	n, size := b.scaled(4e6), 1024
	return workload{name: "restart-after-kill", columns: []string{"restart_s"}, killed: true,
		what: fmt.Sprintf("Kills (SIGKILL) and restarts a broker with %.1f GB in 1,000 partitions. restart_s is "+
			"the time to the first acknowledged record.", float64(n*size)/1e9),
		skip: func(system string) bool { return strings.Contains(system, ",") }, // only variants have a comma
		run: func(r *broker) (figures, error) {
			if err := createTopic(r.addr(), "large", 1000); err != nil {
				return nil, err
			}
			if _, _, err := r.load(1, b.tool("rdload"), "produce", r.addr(), "large", strconv.Itoa(n), strconv.Itoa(size), "linger.ms=50"); err != nil {
				return nil, err
			}
			r.kill()
			again, err := startAt(b.config, r.system, r.dir)
			if err != nil {
				return nil, err
			}
			r.process = again.process
			return figures{"restart_s": again.startup}, nil
		}}
}
