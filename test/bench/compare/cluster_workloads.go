package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/test/bench/prewarm"
)

// clusterWorkload is a measurement of a cluster.
type clusterWorkload struct {
	name, what string
	columns    []string
	run        func(f *cluster) (figures, error)
	alone      func() (figures, error) // replaces run if the workload needs no cluster
	skip       func(system string) bool
}

func clusterWorkloads(c config) []clusterWorkload {
	b := builder{c}
	return []clusterWorkload{
		b.clusterJava(1024), b.clusterJava(100), b.clusterRdkafka(1024), b.clusterRdkafka(100), b.clusterFranz(1024), b.clusterFranz(100),
		b.clusterLatency(), b.failover(), b.groupKills(), b.rolling(), b.frozen(), b.clusterPartitions(), b.simulationSpeed(),
	}
}

// runCluster runs the selected workloads on a cluster of each system and returns the report. It calls save after each
// workload.
func runCluster(c config, head string, save func(string) error) (text string, failures []error) {
	kinds := clusterKinds()
	var names []string
	for _, k := range kinds {
		names = append(names, k.name)
	}
	var details strings.Builder
	all := map[string]map[string][]figures{}
	for _, w := range clusterWorkloads(c) {
		if len(c.workloads) > 0 && !slices.Contains(c.workloads, w.name) {
			continue
		}
		fmt.Fprintf(os.Stderr, "%s\n", w.name)
		results, err := measureCluster(c, w, kinds)
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", w.name, err))
		}
		all[w.name] = results
		table(&details, w.name, w.what, append(slices.Clone(w.columns), otherCores), names, c, results)
		text = head + goalsTable(all) + details.String()
		if err := save(text); err != nil {
			return text, append(failures, err)
		}
	}
	return text, failures
}

// measureCluster runs a workload on each system. If one system fails, measureCluster continues with the next.
func measureCluster(c config, w clusterWorkload, kinds []clusterKind) (map[string][]figures, error) {
	results := map[string][]figures{}
	var failures []error
	for round := range c.rounds {
		order := slices.Clone(kinds)
		if round%2 == 1 {
			slices.Reverse(order)
		}
		for _, k := range order {
			if !c.wants(k.name) || w.skip != nil && w.skip(k.name) {
				continue
			}
			result, err := w.measure(c, k)
			if err != nil {
				failures = append(failures, fmt.Errorf("%s: %w", k.name, err))
				fmt.Fprintf(os.Stderr, "  %-32s failed: %v\n", k.name, err)
				continue
			}
			results[k.name] = append(results[k.name], result)
			fmt.Fprintf(os.Stderr, "  %-32s %s\n", k.name, brief(append(slices.Clone(w.columns), otherCores), result))
		}
	}
	return results, errors.Join(failures...)
}

// measure runs a workload on a new cluster.
func (w clusterWorkload) measure(cfg config, k clusterKind) (figures, error) {
	taken := measureOtherLoad()
	if w.alone != nil {
		result, err := w.alone()
		if err == nil {
			result[otherCores] = taken()
		}
		return result, err
	}
	c, err := startCluster(cfg, k)
	if err != nil {
		return nil, err
	}
	defer func() { c.discard() }()
	result, err := w.run(c)
	if err != nil {
		c.printLogs()
		return nil, err
	}
	if _, has := result["start_s"]; !has {
		result["start_s"] = c.startup
	}
	if _, has := result["peak_mb"]; !has {
		result["peak_mb"] = c.memory(peakMB)
	}
	c.discard()
	result[otherCores] = taken()
	return result, nil
}

var clusterRates = []string{"records_per_s", "mb_per_s", "cpu_s_per_gb", "p50_ms", "p99_ms", "peak_mb"}

// clusterRecords returns how many records of the given size a workload uses: about 250 MB, but at most 1.5 million
// records, multiplied by the benchmark's scale factor. Each node stores a replica of all these records.
func (b builder) clusterRecords(size int) int { return b.scaled(min(2.5e8/float64(size), 1.5e6)) }

// withTopic creates the "suite" topic, produces n/5 records to warm up the cluster, and calls produce.
func (b builder) withTopic(c *cluster, n, size int, produce func() (figures, error)) (figures, error) {
	if err := c.createTopic("suite", suitePartitions); err != nil {
		return nil, err
	}
	if _, _, err := c.load(1, b.tool("rdload"), "produce", c.bootstrap(), "suite", strconv.Itoa(max(n/5, 1000)), strconv.Itoa(size), "linger.ms=5"); err != nil {
		return nil, err
	}
	prewarm.File(c.nodes[0].dir+".prewarm", float64(n*size*len(c.nodes))*1.1)
	return produce()
}

func (b builder) clusterJava(size int) clusterWorkload {
	n := b.clusterRecords(size)
	return clusterWorkload{name: fmt.Sprintf("cluster-java-produce-%d", size), columns: clusterRates,
		what: fmt.Sprintf("ProducerPerformance, %d records of %d bytes, default settings (acks=all, idempotent), "+
			"%d partitions. CPU and memory are totals across all nodes.", n, size, suitePartitions),
		run: func(c *cluster) (figures, error) {
			return b.withTopic(c, n, size, func() (figures, error) {
				result, out, err := c.load(float64(n*size), "java", "-Xmx256m", "-cp", filepath.Join(b.cache, "jars", "*"), "org.apache.kafka.tools.ProducerPerformance",
					"--topic", "suite", "--num-records", strconv.Itoa(n), "--record-size", strconv.Itoa(size), "--throughput", "-1", "--bootstrap-server", c.bootstrap())
				if err != nil {
					return nil, err
				}
				return result, result.perfFigures(lastLine(out))
			})
		}}
}

func (b builder) clusterRdkafka(size int) clusterWorkload {
	n := b.clusterRecords(size)
	return clusterWorkload{name: fmt.Sprintf("cluster-librdkafka-produce-%d", size), columns: clusterRates,
		what: fmt.Sprintf("librdkafka, %d records of %d bytes, linger.ms=5, acks=all, %d partitions.", n, size, suitePartitions),
		run: func(c *cluster) (figures, error) {
			return b.withTopic(c, n, size, func() (figures, error) {
				result, out, err := c.load(float64(n*size), b.tool("rdload"), "produce", c.bootstrap(), "suite", strconv.Itoa(n), strconv.Itoa(size), "linger.ms=5")
				if err != nil {
					return nil, err
				}
				return result, result.jsonFigures(out)
			})
		}}
}

func (b builder) clusterFranz(size int) clusterWorkload {
	n := b.clusterRecords(size)
	return clusterWorkload{name: fmt.Sprintf("cluster-franz-go-produce-%d", size), columns: []string{"records_per_s", "mb_per_s", "cpu_s_per_gb", "peak_mb"},
		what: fmt.Sprintf("franz-go, %d records of %d bytes, default settings without compression, %d partitions.", n, size, suitePartitions),
		run: func(c *cluster) (figures, error) {
			return b.withTopic(c, n, size, func() (figures, error) {
				result, out, err := c.load(float64(n*size), b.tool("franz"), "-mode", "produce", "-addr", c.bootstrap(), "-topic", "suite", "-count", strconv.Itoa(n), "-size", strconv.Itoa(size))
				if err != nil {
					return nil, err
				}
				return result, result.jsonFigures(out)
			})
		}}
}

func (b builder) clusterLatency() clusterWorkload {
	n := b.scaled(100_000)
	return clusterWorkload{name: "cluster-end-to-end-5k", columns: []string{"p50_ms", "p99_ms", "p999_ms", "cpu_s_per_gb"},
		what: fmt.Sprintf("librdkafka, %d records of 100 bytes at 5,000 per second, linger.ms=1, acks=all. The latency of a record is the time from its scheduled send time until a consumer receives it.", n),
		run: func(c *cluster) (figures, error) {
			if err := c.createTopic("paced", suitePartitions); err != nil {
				return nil, err
			}
			args := func(n int) []string {
				return []string{"latency", c.bootstrap(), "paced", strconv.Itoa(n), "100", "5000", "p:linger.ms=1"}
			}
			prewarm.File(c.nodes[0].dir+".prewarm", 5e8)
			if _, _, err := c.load(1, b.tool("rdload"), args(30_000)...); err != nil {
				return nil, err
			}
			result, out, err := c.load(float64(n*100), b.tool("rdload"), args(n)...)
			if err != nil {
				return nil, err
			}
			return result, result.jsonFigures(out)
		}}
}
