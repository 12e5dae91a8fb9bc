package main

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

// pathMetric counts the bytes that a node has made durable, by the way in which it wrote them.
const pathMetric = "gregor_flush_path_bytes_total"

// writePaths are the values of pathMetric's label. A run on volumes must take each of them.
var writePaths = []string{"journal", "overlapped", "burst", "segments"}

// pathCounts adds up pathMetric over all nodes and their restarts. It misses a process's last second.
type pathCounts struct {
	mu    sync.Mutex
	bytes map[string]float64
}

func newPathCounts() *pathCounts { return &pathCounts{bytes: map[string]float64{}} }

// watch reads a process's metrics until it exits.
func (p *pathCounts) watch(process *harness.Process, e endpoint) {
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: e.dial}}
	defer client.CloseIdleConnections()
	last := map[string]float64{}
	for {
		select {
		case <-process.Exited():
			return
		case <-time.After(time.Second):
		}
		response, err := client.Get("http://" + e.address + "/metrics")
		if err != nil {
			continue // the node is starting, paused or gone
		}
		counts := parsePaths(response.Body)
		_ = response.Body.Close()
		if process.Running() { // otherwise its successor may have answered
			p.add(last, counts)
		}
	}
}

func parsePaths(metrics io.Reader) map[string]float64 {
	counts := map[string]float64{}
	for lines := bufio.NewScanner(metrics); lines.Scan(); {
		var path string
		var bytes float64
		if _, err := fmt.Sscanf(lines.Text(), pathMetric+"{path=%q} %g", &path, &bytes); err == nil {
			counts[path] = bytes
		}
	}
	return counts
}

// add adds what a process has counted since last, and updates last.
func (p *pathCounts) add(last, counts map[string]float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for path, bytes := range counts {
		if bytes > last[path] {
			p.bytes[path] += bytes - last[path]
			last[path] = bytes
		}
	}
}

// check returns a violation for each path that no node has taken.
func (p *pathCounts) check() (found []violation) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, path := range writePaths {
		if p.bytes[path] == 0 {
			found = append(found, violation{"unused-path", fmt.Sprintf("%s{path=%q} stayed zero on all nodes, so the run has not tested that path", pathMetric, path)})
		}
	}
	return found
}

func (p *pathCounts) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var parts []string
	for _, path := range writePaths {
		parts = append(parts, fmt.Sprintf("%s %.1f MB", path, p.bytes[path]/1e6))
	}
	return strings.Join(parts, ", ")
}
