// Command compare measures Gregor and Apache Kafka on one machine with the same workloads, and writes a report with the
// results and the ratios between the systems. The test/bench/run script builds the load generators and starts this
// command. test/bench/README.md describes the method.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

type config struct {
	cache, gregor, reports, scratch string
	earlier, from                   string   // binary and commit of an earlier version; "" to compare with Apache Kafka
	workloads, systems              []string // nil for all
	rounds                          int
	cluster                         int      // number of nodes; 0 compares single nodes
	disk                            string   // localDisk or volumeDisk
	volumes                         []string // the directory of each node's volume, if it has one
	volumeFS                        string   // the volumes' file system
	scale, warmUp                   float64
	checkWarmUp                     bool
	processes                       *processes
	java                            *javaClient
}

func main() {
	var c config
	var only, systemsOnly, chart, page string
	flag.StringVar(&c.cache, "cache", "test/bench/.cache",
		"`directory` containing the load generators and the Kafka jars")
	flag.StringVar(&c.gregor, "gregor", "bin/gregor", "measure this `binary`")
	flag.StringVar(&c.earlier, "earlier", "", "compare with this earlier Gregor `binary` instead of Apache Kafka")
	flag.StringVar(&c.from, "from", "", "name the earlier version's `commit` in the report")
	flag.StringVar(&c.reports, "results", "test/bench/reports", "write the report to this `directory`")
	flag.StringVar(&only, "workloads", "", "run only the workloads in this comma-separated `list`")
	flag.StringVar(&systemsOnly, "systems", "", "measure only the systems in this semicolon-separated `list`")
	flag.IntVar(&c.rounds, "rounds", 3, "give each system `n` turns")
	flag.IntVar(&c.cluster, "cluster", 0, "compare clusters of `n` nodes; 0 compares single nodes")
	flag.StringVar(&c.disk, "disk", localDisk, "store the data on this `kind` of disk: local, or volume under test/harness/volume/mount")
	flag.Float64Var(&c.scale, "scale", 1, "multiply the length of each turn and the size of each workload by this `factor`")
	flag.Float64Var(&c.warmUp, "warmup", 1, "multiply the length of each warm-up by this `factor`")
	flag.BoolVar(&c.checkWarmUp, "warmup-check", false, "measure Kafka again after twice the warm-up")
	flag.StringVar(&chart, "chart", "", "draw the JSON reports that the arguments name into this SVG `file`, and measure nothing")
	flag.StringVar(&page, "page", "", "with -chart, also rewrite the tables in this Markdown `file`")
	flag.Parse()
	c.workloads, c.systems = names(only, ","), names(systemsOnly, ";")
	var err error
	if chart != "" {
		err = publish(chart, page, flag.Args())
	} else {
		err = run(c)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func names(text, separator string) []string {
	return slices.DeleteFunc(strings.Split(text, separator), func(name string) bool { return name == "" })
}

func (c config) nodes() int              { return max(c.cluster, 1) }
func (c config) tool(name string) string { return filepath.Join(c.cache, name) }

func run(c config) (err error) {
	if err := checkOptions(c); err != nil {
		return err
	}
	if c.onVolumes() {
		if c.volumes, err = findVolumes(c.nodes()); err != nil {
			return err
		}
		c.volumeFS = fileSystemOf(c.volumes[0])
	}
	if c.scratch, err = os.MkdirTemp("", "gregor-bench-"); err != nil {
		return err
	}
	defer os.RemoveAll(c.scratch)
	if err := errors.Join(checkDisk(c.scratch), createCertificates(c)); err != nil {
		return err
	}
	c.processes = newProcesses()
	c.java = &javaClient{config: c}
	defer c.processes.stopAll()
	stopOnSignal(c)
	r := newReport(c)
	if err := r.save(c.reports); err != nil {
		return err
	}
	progress("the report is %s.md", r.path(c.reports))
	selected := selectWorkloads(c)
	b := newBench(c, selected)
	var failures []error
	for i, w := range selected {
		progress("%s (%d of %d)", w.name, i+1, len(selected))
		row, err := b.measure(w)
		failures, r.Rows = append(failures, err), append(r.Rows, row)
		if err := r.save(c.reports); err != nil {
			return err
		}
	}
	fmt.Print(r.markdown())
	progress("wrote %s.md and .json", r.path(c.reports))
	return errors.Join(failures...)
}

var started = time.Now()

// progress prints a line with the time since the start.
func progress(format string, args ...any) {
	seconds := int(time.Since(started).Seconds())
	fmt.Fprintf(os.Stderr, "%2d:%02d %s\n", seconds/60, seconds%60, fmt.Sprintf(format, args...))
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
