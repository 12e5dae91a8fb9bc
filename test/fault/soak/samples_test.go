//go:build integration

package soak

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/harness"
)

// samples holds the readings of each resource, by name.
type samples map[string][]float64

func (s samples) add(owner, resource string, value float64) {
	name := owner + ": " + resource
	s[name] = append(s[name], value)
}

func sampleQuarter(ctx context.Context, c *harness.Cluster) samples {
	s := samples{}
	ticks := time.Tick(*duration / 4 / samplesPerQuarter)
	for end := time.Now().Add(*duration / 4); time.Now().Before(end) && ctx.Err() == nil; {
		<-ticks
		var children []string
		var childrensHeap float64
		for id, n := range c.Nodes {
			owner, pid := fmt.Sprint("node ", id), strconv.Itoa(n.Process.PID())
			_, metrics := n.Get("/metrics")
			s.add(owner, "goroutines", number(c, metrics, `go_goroutines (\d+)`))
			s.add(owner, liveHeap, liveHeapOf(n))
			s.addProcess(c, owner, pid)
			if own := childrenOf(c, pid); len(own) > 0 {
				children = append(children, own...)
				childrensHeap += liveHeapOfChild(n)
			}
		}
		s.addConnectors(c, children)
		s.add(connectors, liveHeap, childrensHeap)
		s.add("application and clients", "goroutines", float64(runtime.NumGoroutine()))
		s.add("application and clients", liveHeap, ownLiveHeap())
		s.addProcess(c, "application and clients", "self")
	}
	return s
}

// liveHeap is what remains after a garbage collection. It shows a leak that the swings of a process's memory would hide.
const liveHeap = "live heap in MB"

// collections is how many garbage collections it takes to empty a sync.Pool.
const collections = 2

func liveHeapOf(n *harness.Node) float64 {
	var profile string
	for range collections {
		_, profile = n.Get("/debug/pprof/heap?gc=1&debug=1")
	}
	_, statistics, _ := strings.Cut(profile, "# runtime.MemStats")
	return number(n.Cluster, statistics, `HeapAlloc = (\d+)`) / 1e6
}

// liveHeapOfChild returns the figure from the last line of gctrace that a node has logged for its connectors' process, or 0.
func liveHeapOfChild(n *harness.Node) float64 {
	log := n.Process.Log()
	at := strings.LastIndex(log, `line="gc `)
	if at < 0 {
		return 0
	}
	line, _, _ := strings.Cut(log[at:], "\n")
	return number(n.Cluster, line, `->(\d+) MB,`)
}

func ownLiveHeap() float64 {
	for range collections {
		runtime.GC()
	}
	var statistics runtime.MemStats
	runtime.ReadMemStats(&statistics)
	return float64(statistics.HeapAlloc) / 1e6
}

func (s samples) addProcess(c *harness.Cluster, owner, pid string) {
	files, kB := usageOf(c, pid)
	s.add(owner, "open files", files)
	s.add(owner, "memory in MB", kB/1000)
}

// The connectors' process allows itself a fixed amount of garbage (see daemon.TuneWorkerHeap). A light load does not fill that
// before Go's periodic collection, so its heap holds two minutes of garbage, and follows the throughput. The soak therefore
// judges its memory in two parts. What is outside the heap must level off. The heap must stay within its allowance.
const (
	connectors       = "connectors"
	residentHeap     = "resident heap in MB"
	outsideHeap      = "memory outside the heap in MB"
	allowedGarbageMB = (88 << 20) / 1e6
)

func (s samples) addConnectors(c *harness.Cluster, pids []string) {
	var heaps, rests float64
	for _, pid := range pids {
		smaps, err := os.ReadFile("/proc/" + pid + "/smaps")
		if isGone(err) {
			continue
		}
		c.Check(err)
		heap, rest := splitMemory(string(smaps))
		heaps, rests = heaps+heap, rests+rest
	}
	files, _ := usageOf(c, pids...)
	s.add(connectors, "open files", files)
	s.add(connectors, residentHeap, heaps)
	s.add(connectors, outsideHeap, rests)
}

func isGone(err error) bool { return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) }

// usageOf returns the sums over some processes. It leaves out one that has just ended, as an idle child of a node does.
func usageOf(c *harness.Cluster, pids ...string) (files, kB float64) {
	for _, pid := range pids {
		open, filesErr := os.ReadDir("/proc/" + pid + "/fd")
		status, err := os.ReadFile("/proc/" + pid + "/status")
		isExiting := err == nil && !strings.Contains(string(status), "RssAnon")
		if isGone(err) || isExiting {
			continue
		}
		c.Check(errors.Join(filesErr, err))
		files += float64(len(open))
		kB += number(c, string(status), `RssAnon: (\d+)`)
	}
	return files, kB
}

func childrenOf(c *harness.Cluster, pid string) (children []string) {
	lists, err := filepath.Glob("/proc/" + pid + "/task/*/children")
	c.Check(err)
	for _, list := range lists {
		text, _ := os.ReadFile(list) // the thread may have ended
		children = append(children, strings.Fields(string(text))...)
	}
	return children
}

func number(c *harness.Cluster, text, expression string) float64 {
	value, err := strconv.ParseFloat(c.Find(text, expression+" "), 64)
	c.Check(err)
	return value
}

// slack is what any resource may gain, because a few more files or goroutines are a large share of a small number.
const slack = 5

// judge prints the median of each resource in each quarter, and fails if one has not levelled off.
func judge(t *testing.T, quarters [4]samples) {
	for _, name := range slices.Sorted(maps.Keys(quarters[0])) {
		var medians [4]float64
		for i, quarter := range quarters {
			medians[i] = steady.Summarize(quarter[name]).Median
		}
		t.Logf("%-42s %7.1f", name, medians)
		second, last := medians[1], medians[3]
		expected := second
		if name == connectors+": "+residentHeap {
			expected = steady.Summarize(quarters[1][connectors+": "+liveHeap]).Median + allowedGarbageMB
		}
		if limit := expected*(1+*growth/100) + slack; last == 0 || last > limit {
			t.Errorf("%s went from %.0f to %.0f, and must be above 0 and at most %.0f", name, second, last, limit)
		}
	}
}
