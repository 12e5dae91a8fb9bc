// Command compare measures Gregor and Apache Kafka on one machine with the same workloads, one system at a time, and
// writes tables with the results and the ratios between the systems. The test/bench/run script builds the load
// generators and starts this command.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/record"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/prewarm"
)

type config struct {
	cache, gregor, results, scratch string
	earlier                         string   // binary of an earlier version; "" to compare with Apache Kafka
	workloads, systems              []string // nil for all
	rounds                          int
	cluster                         int // number of nodes; 0 compares single nodes
	scale                           float64
	processes                       *processes
}

// figures contains the results of one run of a workload, by column.
type figures map[string]float64

func main() {
	var c config
	var only, systemsOnly string
	flag.StringVar(&c.cache, "cache", "test/bench/.cache",
		"`directory` containing the load generators and the Kafka jars")
	flag.StringVar(&c.gregor, "gregor", "bin/gregor", "measure this `binary`")
	flag.StringVar(&c.earlier, "earlier", "", "compare with this earlier Gregor `binary` instead of Apache Kafka")
	flag.StringVar(&c.results, "results", "test/bench/results", "write the tables to this `directory`")
	flag.StringVar(&only, "workloads", "", "run only the workloads in this comma-separated `list`")
	flag.StringVar(&systemsOnly, "systems", "", "measure only the systems in this semicolon-separated `list`")
	flag.IntVar(&c.rounds, "rounds", 2, "run each workload `n` times")
	flag.IntVar(&c.cluster, "cluster", 0, "compare clusters of `n` nodes; 0 compares single nodes")
	flag.Float64Var(&c.scale, "scale", 1, "multiply the size of each workload by this `factor`")
	flag.Parse()
	c.workloads, c.systems = names(only, ","), names(systemsOnly, ";")
	if err := run(c); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func names(text, separator string) []string {
	return slices.DeleteFunc(strings.Split(text, separator), func(name string) bool { return name == "" })
}

// base returns the name of the system that the other systems are compared with.
func (c config) base() string {
	if c.earlier != "" {
		return "earlier gregor"
	}
	return "kafka"
}

// wants reports whether the options select a system.
func (c config) wants(system string) bool {
	return len(c.systems) == 0 || slices.Contains(c.systems, system)
}

func run(c config) (err error) {
	if c.scratch, err = os.MkdirTemp("", "gregor-bench-"); err != nil {
		return err
	}
	defer os.RemoveAll(c.scratch)
	if err := createCertificate(c); err != nil {
		return err
	}
	c.processes = newProcesses()
	defer c.processes.stopAll()
	stopOnSignal(c)
	var report strings.Builder
	header(&report, c)
	name := filepath.Join(c.results, time.Now().UTC().Format("2006-01-02-1504")+"-"+commit()+c.suffix()+".md")
	save := func(text string) error { return os.WriteFile(name, []byte(text), 0o644) }
	if err := checkSelection(c); err != nil {
		return err
	}
	if c.cluster > 0 {
		text, failures := runCluster(c, report.String(), save)
		fmt.Print(text)
		return errors.Join(failures...)
	}
	all := systems(c)
	var systemNames []string
	for _, s := range all {
		systemNames = append(systemNames, s.name)
	}
	var failures []error
	for _, w := range workloads(c) {
		if len(c.workloads) > 0 && !slices.Contains(c.workloads, w.name) {
			continue
		}
		fmt.Fprintf(os.Stderr, "%s\n", w.name)
		results, err := measure(c, w, all)
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", w.name, err))
			fmt.Fprintln(os.Stderr, "  failed:", err)
			continue
		}
		table(&report, w.name, w.what, w.columns, systemNames, c, results)
		if err := save(report.String()); err != nil {
			return err
		}
	}
	fmt.Print(report.String())
	return errors.Join(failures...)
}

// checkSelection returns an error if a selected workload or system does not exist, or if the options cannot be combined.
func checkSelection(c config) error {
	known, knownSystems := map[string]bool{}, map[string]bool{}
	if c.cluster > 0 {
		for _, w := range clusterWorkloads(c) {
			known[w.name] = true
		}
		for _, k := range clusterKinds() {
			knownSystems[k.name] = true
		}
	} else {
		for _, w := range workloads(c) {
			known[w.name] = true
		}
		for _, s := range systems(c) {
			knownSystems[s.name] = true
		}
	}
	for _, name := range c.workloads {
		if !known[name] {
			return fmt.Errorf("unknown workload %q", name)
		}
	}
	for _, name := range c.systems {
		if !knownSystems[name] {
			return fmt.Errorf("unknown system %q: use one of %s", name,
				strings.Join(slices.Sorted(maps.Keys(knownSystems)), "; "))
		}
	}
	if c.cluster > 0 && c.earlier != "" {
		return errors.New("clusters cannot be compared with an earlier version: omit either -earlier (FROM in make " +
			"bench) or -cluster (CLUSTER)")
	}
	return nil
}

// stopOnSignal stops all processes and removes their data when the benchmark is interrupted. The results of finished
// workloads are already saved.
func stopOnSignal(c config) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	go func() {
		s := <-signals
		fmt.Fprintf(os.Stderr, "bench: %v: stopping\n", s)
		c.processes.stopAll()
		_ = os.RemoveAll(c.scratch)
		os.Exit(130)
	}()
}

// suffix returns a suffix for the name of the results file.
func (c config) suffix() string {
	if c.cluster > 0 {
		return fmt.Sprintf("-cluster-%d", c.cluster)
	}
	return ""
}

func commit() string {
	out, err := exec.Command("git", "rev-parse", "--short", "HEAD").Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}

func header(w *strings.Builder, c config) {
	cpu := "unknown processor"
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(text)) {
			if name, value, ok := strings.Cut(line, ":"); ok && strings.HasPrefix(name, "model name") {
				cpu = strings.TrimSpace(value)
			}
		}
	}
	load, _ := os.ReadFile("/proc/loadavg")
	kernel, _ := exec.Command("uname", "-sr").Output()
	fmt.Fprintf(w, "# Benchmark, %s, commit %s\n\n", time.Now().UTC().Format("2006-01-02 15:04"), commit())
	fmt.Fprintf(w,
		"Machine: %d cores of %s, %s, %s. Initial load average: %s",
		runtime.NumCPU(), cpu, strings.TrimSpace(string(kernel)), runtime.Version(), load)
	fmt.Fprintf(w, "\nCommand: `make bench` with CLUSTER=%d ROUNDS=%d SCALE=%g WORKLOADS=%s SYSTEMS=%s. Clients and brokers share the cores.\n\n", c.cluster, c.rounds, c.scale, strings.Join(c.workloads, ","), strings.Join(c.systems, ";"))
	note := ""
	if c.earlier != "" {
		note = " The two versions took turns. The ratio is the mean over all turns, with its standard error."
	}
	fmt.Fprintf(w, "`×` is the ratio to %s. The figures are medians.%s\n`peak_mb` is the broker's peak memory "+
		"during the runs, excluding startup.\n`cpu_s_per_gb` is the broker's CPU time per 1e9 bytes of record "+
		"values, or of record batches for the raw client.\n", c.base(), note)
}

// turns is how many times each version runs a workload per round when two versions of Gregor are compared.
const turns = 4

// measure runs a workload on each system. The order is reversed every other round, so that no system benefits from
// always running first or last.
//
// Usually, only one system runs at a time. When two versions of Gregor are compared, both brokers are started and the
// workload alternates between them, unless each run of the workload needs a new broker. Alternating is necessary
// because the versions differ by only a few percent, and the machine's speed fluctuates by more than that within a
// minute.
func measure(c config, w workload, all []system) (map[string][]figures, error) {
	results := map[string][]figures{}
	selected := slices.DeleteFunc(slices.Clone(all), func(s system) bool { return !c.wants(s.name) || w.skip != nil && w.skip(s.name) })
	for range c.rounds {
		together := selected
		for len(together) > 0 {
			now := together[:1]
			if c.earlier != "" && w.prepare != nil {
				now = together
			}
			if err := measureTogether(c, w, now, results); err != nil {
				return nil, err
			}
			together = together[len(now):]
		}
		slices.Reverse(selected)
	}
	return results, nil
}

// measureTogether starts the systems, runs the workload on each of them in turn, and adds the figures to results.
func measureTogether(c config, w workload, systems []system, results map[string][]figures) error {
	var brokers []*broker
	defer func() {
		for _, r := range brokers {
			r.discard()
		}
	}()
	for _, s := range systems {
		var settings []string
		if w.tls {
			settings = tlsSettings(c, s.port)
		}
		r, err := start(c, s, settings...)
		if err != nil {
			return err
		}
		brokers = append(brokers, r)
		r.tls = w.tls
		if w.prepare != nil {
			if err := w.prepare(r); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}
	count := 1
	if len(brokers) > 1 {
		count = turns
	}
	for range count {
		for _, r := range brokers {
			syscall.Sync() // otherwise the disk would still be writing the previous run's data
			r.resetPeak()
			f, err := w.run(r)
			if err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
			f["start_s"] = r.startup
			if !w.killed {
				f["peak_mb"] = peakMB(r.pid())
			}
			results[r.name] = append(results[r.name], f)
			fmt.Fprintf(os.Stderr, "  %-32s %s\n", r.name, brief(w.columns, f))
		}
		slices.Reverse(brokers)
	}
	return nil
}

func brief(columns []string, f figures) string {
	var parts []string
	for _, column := range columns {
		if v, ok := f[column]; ok {
			parts = append(parts, column+"="+number(v))
		}
	}
	return strings.Join(parts, " ")
}

func table(out *strings.Builder, name, what string, columns, systems []string, c config, results map[string][]figures) {
	baseSystem := c.base()
	fmt.Fprintf(out, "\n## %s\n\n%s\n\n", name, what)
	fmt.Fprintf(out, "| system | %s |\n|--|%s\n", strings.Join(columns, " | "), strings.Repeat("--|", len(columns)))
	for _, system := range systems {
		if len(results[system]) == 0 {
			continue
		}
		cells := make([]string, len(columns))
		for i, column := range columns {
			v, measured := median(results[system], column)
			base, _ := median(results[baseSystem], column)
			if !measured {
				cells[i] = "–"
				continue
			}
			cells[i] = number(v)
			if c.earlier != "" && c.rounds > 1 {
				if r, deviation := ratio(results[system], results[baseSystem], c.rounds, column); r > 0 && system != baseSystem {
					cells[i] += fmt.Sprintf(" (%.2f× ± %.2f)", r, deviation)
				}
				continue
			}
			if system != baseSystem && base > 0 && v > 0 && column != "rounds" && column != otherCores {
				cells[i] += fmt.Sprintf(" (%.2f×)", v/base)
			}
		}
		fmt.Fprintf(out, "| %s | %s |\n", system, strings.Join(cells, " | "))
	}
}

// median returns the median of a column over all runs. It returns false if no run has the column.
func median(all []figures, column string) (v float64, measured bool) {
	var values []float64
	for _, f := range all {
		if v, ok := f[column]; ok {
			values = append(values, v)
		}
	}
	if len(values) == 0 {
		return 0, false
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2, true
}

// ratio compares two systems that took turns. It returns the geometric mean of the ratios of all turns, and its
// standard error. Within a turn, both systems ran under the same conditions, so the ratios vary less than the raw
// figures. However, two processes running the same program can differ by a few percent, and processes are restarted
// only between rounds, so the standard error is computed from the per-round means. With fewer than two rounds, ratio
// returns 0 and an infinite error.
func ratio(a, b []figures, rounds int, column string) (mean, deviation float64) {
	var sum, squares, n float64
	perRound := max(len(a)/rounds, 1)
	for i := 0; i+perRound <= min(len(a), len(b)); i += perRound {
		var round float64
		for j := i; j < i+perRound; j++ {
			round += math.Log(a[j][column]/b[j][column]) / float64(perRound)
		}
		if !math.IsNaN(round) && !math.IsInf(round, 0) {
			sum, squares, n = sum+round, squares+round*round, n+1
		}
	}
	if n < 2 {
		return 0, math.Inf(1)
	}
	return math.Exp(sum / n), math.Sqrt(max(0, squares-sum*sum/n) / (n - 1) / n)
}

func number(v float64) string {
	switch {
	case v == 0:
		return "0"
	case math.Abs(v) >= 100:
		return strconv.FormatFloat(v, 'f', 0, 64)
	case math.Abs(v) >= 1:
		return strconv.FormatFloat(v, 'f', 2, 64)
	}
	return strconv.FormatFloat(v, 'f', 3, 64)
}

func statusMB(pid int, key string) float64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, key+":"); ok {
			kb, _ := strconv.ParseFloat(strings.Fields(rest)[0], 64)
			return kb / 1024
		}
	}
	return 0
}

func peakMB(pid int) float64     { return statusMB(pid, "VmHWM") }
func residentMB(pid int) float64 { return statusMB(pid, "VmRSS") }

// resetPeak resets the broker's peak memory to its current usage.
func (r *broker) resetPeak() {
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", r.pid()), []byte("5"), 0)
}

// prewarm warms up the given number of bytes of page cache. See package prewarm.
func (r *broker) prewarm(bytes float64) { prewarm.File(r.dir+".prewarm", bytes) }

// load runs a load generator and measures the broker's CPU time. bytes is the amount of data that the generator
// transfers.
func (r *broker) load(bytes float64, name string, args ...string) (figures, string, error) {
	before := cputime.Seconds(r.pid())
	out, err := r.processes.output(name, args...)
	if err != nil {
		return nil, "", err
	}
	return figures{"cpu_s_per_gb": (cputime.Seconds(r.pid()) - before) / (bytes / 1e9)}, out, nil
}

func lastLine(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return lines[len(lines)-1]
}

// jsonFigures parses the last line of a load generator's output as a JSON object, and copies its numbers into f.
func (f figures) jsonFigures(line string) error {
	var values map[string]any
	if err := json.Unmarshal([]byte(lastLine(line)), &values); err != nil {
		return fmt.Errorf("%w: %q", err, lastLine(line))
	}
	for key, value := range values {
		if v, ok := value.(float64); ok {
			f[key] = v
		}
	}
	return nil
}

func oneRecord() []byte {
	b := record.NewBuilder(record.DefaultBatchOptions())
	b.Add(time.Now().UnixMilli(), nil, []byte("first"))
	return b.Build()
}
