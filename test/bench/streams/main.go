// Command streams compares the performance of the streams package with Java's Kafka Streams. Both run the same
// workloads on the same Gregor node, each in its own process, and take turns once they are warm. Without arguments, it
// runs all workloads and writes a report. "streams app …" runs the Go side of one workload, and "streams backlog" compares
// its disk stores with its memory stores.
package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/bench/targets"
)

const (
	partitions = 4
	keys       = 10_000
	rowSize    = 1024 // in the changelog that "restore" reads
	allLoads   = "stateless,count-memory,count-disk,count-cached,count-windows,at-least-once,join,rekey-join,restore"
)

var (
	gregor    = flag.String("gregor", "bin/gregor", "path of the gregor binary")
	java      = flag.String("java", "", "class path containing Bench and Kafka Streams")
	results   = flag.String("results", "test/bench/reports", "directory for the report")
	records   = flag.Int64("records", 2_000_000, "number of records per pass")
	restore   = flag.Int64("restore", 1<<30, "size of the changelog to restore, in bytes")
	backlog   = flag.Int64("backlog", 60_000, "number of records in the smaller backlog; the larger one has ten times as many")
	only      = flag.String("loads", allLoads, "comma-separated workloads to run")
	rounds    = flag.Int("rounds", 3, "number of measured passes of each side")
	minWarmUp = flag.Duration("min-warmup", 20*time.Second, "shortest time that the JVM runs a workload before it is measured")
	maxWarmUp = flag.Duration("max-warmup", 2*time.Minute, "time after which the JVM is measured even if it is not steady")
	profile   = flag.String("profile", "", "directory for CPU profiles of the Go side")
	broker    = flag.String("broker", "127.0.0.1:25092", "address of the node")
)

func main() {
	flag.Parse()
	var err error
	if args := flag.Args(); len(args) == 4 && args[0] == "app" {
		err = runApp(args[1], args[2], args[3])
	} else if slices.Equal(args, []string{"backlog"}) {
		err = compareBacklogs()
	} else {
		err = compare()
	}
	if err != nil {
		log.Fatal(err)
	}
}

// threads returns the number of tasks that each side runs at the same time.
func threads() int { return min(runtime.NumCPU(), partitions) }

func compare() error {
	loads := strings.Split(*only, ",")
	for _, load := range loads {
		if !slices.Contains(strings.Split(allLoads, ","), load) {
			return fmt.Errorf("unknown workload %q: use some of %s", load, allLoads)
		}
	}
	if *rounds < 1 || *records < keys || *restore < keys*rowSize {
		return fmt.Errorf("the run is too small: use at least -rounds 1 -records %d -restore %d", keys, keys*rowSize)
	}
	version, err := exec.Command(*gregor, "version").Output()
	if err != nil {
		return fmt.Errorf("run %s: %w; use make build", *gregor, err)
	}
	report := fmt.Sprintf("# The streams package and Kafka Streams, %s\n\nGregor %s, %d cores, %d threads on each side. "+
		"A pass has %d records of 90 bytes; in `restore`, it has %d records of %d bytes.\n"+
		"Both sides run exactly-once and commit every 100 ms, except in `at-least-once`.\n"+
		"[The README](../README.md#streams) describes the method.\n%s\n\n"+
		"| workload | Go, records/s | Java, records/s | Go ÷ Java | Go, CPU µs per record | Java, CPU µs per record | Go ÷ Java "+
		"| peak MB, Go and Java | JVM warm-up |\n|--|--|--|--|--|--|--|--|--|\n",
		time.Now().UTC().Format("2006-01-02 15:04"), strings.Fields(string(version))[1], runtime.NumCPU(), threads(),
		*records, *restore/rowSize, rowSize, targets.Legend(*rounds))
	var failed error
	for _, load := range loads {
		row, err := measure(load)
		if err != nil {
			failed = fmt.Errorf("%s: %w", load, err)
			break
		}
		fmt.Print(row)
		report += row
	}
	fmt.Printf("\n%s\n", report)
	return errors.Join(failed, targets.Save(*results, "streams", report))
}

// measure runs a workload on a new node, and returns its row of the report.
func measure(load string) (string, error) {
	n, err := startNode(load)
	if err != nil {
		return "", err
	}
	defer n.close()
	ours, err := startSide(n, "go")
	if err != nil {
		return "", err
	}
	defer ours.close()
	theirs, err := startSide(n, "java")
	if err != nil {
		return "", err
	}
	defer theirs.close()
	defer onInterrupt(func() {
		ours.process.Kill()
		theirs.process.Kill()
		n.close()
	})()

	warmUp, err := steady.Rule{Min: *minWarmUp, Max: *maxWarmUp, Span: 6 * time.Second}.Warm(func() (steady.Window, error) {
		p, err := theirs.pass()
		return p.Window, err
	})
	if err != nil {
		return "", err
	}
	if _, err := ours.pass(); err != nil { // fills the stores, and grows the heap
		return "", err
	}
	passes := map[*side][]pass{}
	for round := range *rounds {
		for _, s := range steady.Order([]*side{theirs, ours}, round) {
			p, err := s.pass()
			if err != nil {
				return "", err
			}
			passes[s] = append(passes[s], p)
		}
	}
	a, b := summarize(passes[ours]), summarize(passes[theirs])
	return fmt.Sprintf("| %s | %s | %s | %.2f | %s | %s | %.2f | %.0f and %.0f | %s |\n", load,
		targets.Rounds(a.rate), targets.Rounds(b.rate), a.rate.Median/b.rate.Median,
		targets.Rounds(a.cpu), targets.Rounds(b.cpu), a.cpu.Median/b.cpu.Median, a.peakMB, b.peakMB, targets.WarmUp(warmUp)), nil
}

// onInterrupt makes a signal call cleanUp and end the program, until the returned function is called.
func onInterrupt(cleanUp func()) (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		if s, ok := <-signals; ok {
			cleanUp()
			log.Fatal(s)
		}
	}()
	return func() {
		signal.Stop(signals)
		close(signals)
	}
}

// summary describes all measured passes of one side.
type summary struct {
	rate, cpu steady.Summary
	peakMB    float64
}

func summarize(passes []pass) summary {
	var rate, cpu []float64
	for _, p := range passes {
		rate, cpu = append(rate, p.Rate), append(cpu, p.cpu)
	}
	return summary{steady.Summarize(rate), steady.Summarize(cpu), passes[len(passes)-1].peakMB}
}
