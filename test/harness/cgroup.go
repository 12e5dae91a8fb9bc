package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
)

// StartLimited starts a node with 1 GiB of memory, which is the Helm chart's default limit.
func StartLimited(t *testing.T, binary string, flags ...string) (*Cluster, *Node) {
	return StartWithMemory(t, 1<<30, binary, flags...)
}

// StartWithMemory is StartLimited with another limit.
func StartWithMemory(t *testing.T, bytes int64, binary string, flags ...string) (*Cluster, *Node) {
	binary, err := filepath.Abs(binary)
	if err != nil {
		t.Fatal(err)
	}
	cgroup, err := LimitMemory(bytes)
	if err != nil || cgroup == "" {
		t.Fatalf("cannot limit the node's memory (%v): run the test as root, with cgroups", err)
	}
	t.Cleanup(func() { Retry(t, func() error { return os.Remove(cgroup) }) })
	c := NewCluster(t, binary)
	n := c.Add()
	n.Wrapper = []string{"sh", "-c", fmt.Sprintf(`echo $$ >%s/cgroup.procs; exec "$@"`, cgroup), "sh"}
	return c, n.Start(flags...)
}

// cgroupCount gives the cgroups of one process different names.
var cgroupCount atomic.Int64

// LimitMemory creates a memory-limited cgroup under this process's cgroup and returns its path. It returns "" if
// cgroups are unavailable. The caller removes the directory.
func LimitMemory(bytes int64) (string, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", nil
	}
	for line := range strings.Lines(string(own)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		parent, file := "/sys/fs/cgroup", "memory.max"
		switch {
		case len(parts) < 3:
			continue
		case parts[1] == "memory":
			parent, file = "/sys/fs/cgroup/memory", "memory.limit_in_bytes"
		case parts[1] != "":
			continue
		}
		group := filepath.Join(parent, parts[2], fmt.Sprintf("gregor-test-%d-%d", os.Getpid(), cgroupCount.Add(1)))
		if os.Mkdir(group, 0o755) != nil {
			continue
		}
		if os.WriteFile(filepath.Join(group, file), []byte(strconv.FormatInt(bytes, 10)), 0o644) == nil {
			return group, nil
		}
		_ = os.Remove(group)
	}
	return "", nil
}
