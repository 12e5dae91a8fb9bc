package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// System calls for Node.Delay and Node.Hang.
const (
	Syncs  = "fsync,fdatasync,syncfs"
	Writes = "pwrite64,pwritev"
)

// Hang makes some of the node's system calls wait until the returned function is called. It needs strace.
func (n *Node) Hang(calls string) (end func()) {
	n.Cluster.Helper()
	return n.Delay(calls, time.Hour)
}

// Delay makes each of some of the node's system calls wait before it begins, until the returned function is called.
func (n *Node) Delay(calls string, delay time.Duration) (end func()) {
	c, pid := n.Cluster, strconv.Itoa(n.Process.Command.Process.Pid)
	c.Helper()
	inject := fmt.Sprintf("inject=%s:delay_enter=%dms", calls, delay.Milliseconds())
	tracer := Launch(c.T, exec.Command("strace", "-f", "-qq", "-o", os.DevNull, "-p", pid, "-e", "trace="+calls, "-e", inject))
	c.Eventually("strace has attached to all threads", func() bool {
		if !tracer.Running() {
			c.Fatalf("strace has exited: %s", tracer.Log())
		}
		return isTraced(pid)
	})
	return func() {
		c.Helper()
		c.Check(tracer.Signal(syscall.SIGKILL)) // the kernel lets the node go on
		c.Eventually("strace has exited", func() bool { return !tracer.Running() })
	}
}

func isTraced(pid string) bool {
	threads, _ := filepath.Glob("/proc/" + pid + "/task/*/status")
	for _, thread := range threads {
		if status, _ := os.ReadFile(thread); strings.Contains(string(status), "TracerPid:\t0\n") {
			return false
		}
	}
	return len(threads) > 0
}
