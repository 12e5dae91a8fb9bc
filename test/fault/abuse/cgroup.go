package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

// Version 2 of cgroups charges the kernel's socket buffers to the memory limit. Version 1 counts them separately, and only once they
// have a limit of their own. To judge a node alike on both, the command adds them up itself.

const socketLimitFile, socketUsageFile = "memory.kmem.tcp.limit_in_bytes", "memory.kmem.tcp.usage_in_bytes"

// charge is the memory of a cgroup that the kernel cannot reclaim, in bytes.
type charge struct{ heap, sockets int64 }

func (c charge) megabytes() int { return int((c.heap + c.sockets) >> 20) }

// charges holds the peaks of a cgroup's charge. It is safe for concurrent use.
type charges struct {
	mu          sync.Mutex
	peak        charge // with the highest sum
	mostSockets int64
}

func (c *charges) note(now charge) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.megabytes() > c.peak.megabytes() {
		c.peak = now
	}
	c.mostSockets = max(c.mostSockets, now.sockets)
}

func (c *charges) peakMB() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.peak.megabytes()
}

// includeSockets reports whether the kernel has ever charged a socket buffer to the cgroup.
func (c *charges) includeSockets() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mostSockets > 0
}

func (c *charges) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintf("%d MB of heap and %d MB of sockets at the peak; sockets alone reached %d MB",
		c.peak.heap>>20, c.peak.sockets>>20, c.mostSockets>>20)
}

// watchCharges notes the node's charge until the node is closed. It does nothing unless the node has a cgroup.
func (n *node) watchCharges() {
	if n.cgroup == "" {
		return
	}
	const neverReached = "1099511627776"
	_ = os.WriteFile(filepath.Join(n.cgroup, socketLimitFile), []byte(neverReached), 0o644) // version 2 has no such file
	go func() {
		for {
			now, exists := readCharge(n.cgroup)
			if !exists {
				return
			}
			n.charges.note(now)
			time.Sleep(20 * time.Millisecond)
		}
	}()
}

func readCharge(cgroup string) (c charge, exists bool) {
	stat := filepath.Join(cgroup, "memory.stat")
	sockets, isVersion1 := readNumber(filepath.Join(cgroup, socketUsageFile), "")
	heapField := "rss "
	if !isVersion1 {
		sockets, _ = readNumber(stat, "sock ")
		heapField = "anon "
	}
	heap, exists := readNumber(stat, heapField)
	return charge{heap: heap, sockets: sockets}, exists
}

// changeLimit sets the limit of the node's cgroup, and waits until the node has noticed.
func (n *node) changeLimit(ctx context.Context, megabytes int) error {
	file := filepath.Join(n.cgroup, "memory.max")
	if _, err := os.Stat(file); err != nil {
		file = filepath.Join(n.cgroup, "memory.limit_in_bytes")
	}
	if n.cgroup == "" {
		return errors.New("changing the memory limit needs a cgroup, and so root")
	}
	if err := os.WriteFile(file, []byte(strconv.Itoa(megabytes<<20)), 0o644); err != nil {
		return err
	}
	hasNoticed := harness.Until("the node has noticed its new memory limit", func() bool {
		log, _ := os.ReadFile(n.LogFile) // an error leaves no text
		return strings.Contains(string(log), "memory limit changed")
	})
	return harness.AwaitEvery(ctx, 100*time.Millisecond, 30*time.Second, hasNoticed)
}

// readNumber returns the number in the first line of a file that begins with a prefix.
func readNumber(path, prefix string) (int64, bool) {
	text, _ := os.ReadFile(path) // an error leaves no line
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			number, err := strconv.ParseInt(strings.TrimSpace(rest), 10, 64)
			return number, err == nil
		}
	}
	return 0, false
}
