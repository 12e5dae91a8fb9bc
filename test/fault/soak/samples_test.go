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
		// A child collects its garbage only every two minutes, so its memory follows its throughput.
		files, _ := usageOf(c, children...)
		s.add("connectors", "open files", files)
		s.add("connectors", liveHeap, childrensHeap)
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

// usageOf returns the sums over some processes. It leaves out one that has just ended, as an idle child of a node does.
func usageOf(c *harness.Cluster, pids ...string) (files, kB float64) {
	for _, pid := range pids {
		open, filesErr := os.ReadDir("/proc/" + pid + "/fd")
		status, err := os.ReadFile("/proc/" + pid + "/status")
		isGone := errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH)
		isExiting := err == nil && !strings.Contains(string(status), "RssAnon")
		if isGone || isExiting {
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
		t.Logf("%-40s %7.1f", name, medians)
		if second, last := medians[1], medians[3]; last == 0 || last > second*(1+*growth/100)+slack {
			t.Errorf("%s went from %.0f to %.0f", name, second, last)
		}
	}
}
