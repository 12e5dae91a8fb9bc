package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

// Version 2 of cgroups charges the kernel's socket buffers to the memory limit. Version 1 counts them separately, and only once they
// have a limit of their own. To judge a node alike on both, the command adds them up itself.

const socketLimitFile, socketUsageFile = "memory.kmem.tcp.limit_in_bytes", "memory.kmem.tcp.usage_in_bytes"

// watchCharges notes the peak of the memory that the kernel cannot reclaim, until the node is closed. It does nothing unless the node
// has a cgroup of version 1.
func (n *node) watchCharges() {
	const neverReached = "1099511627776"
	if _, err := os.Stat(filepath.Join(n.cgroup, socketLimitFile)); err != nil || n.cgroup == "" {
		return
	}
	if os.WriteFile(filepath.Join(n.cgroup, socketLimitFile), []byte(neverReached), 0o644) != nil {
		return
	}
	go func() {
		for {
			sockets, hasSockets := readNumber(filepath.Join(n.cgroup, socketUsageFile), "")
			anonymous, hasAnonymous := readNumber(filepath.Join(n.cgroup, "memory.stat"), "rss ")
			if !hasSockets || !hasAnonymous {
				return // the cgroup has been removed
			}
			n.chargedMB.Store(max(n.chargedMB.Load(), (sockets+anonymous)>>20))
			time.Sleep(20 * time.Millisecond)
		}
	}()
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
