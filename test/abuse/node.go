package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

// node is the process under attack.
type node struct {
	address, http string
	dir           string
	program       string // the binary
	cgroup        string // path of the cgroup that limits the node's memory; "" if cgroups are unavailable
	files         int    // open file limit; 0 for the default
	secure        bool
	twoDirs       bool
	process       *harness.Process
	mounted       bool
	peak          int // peak resident memory in MB, across restarts
}

func startNode(a attack) (*node, error) {
	dir, err := os.MkdirTemp("", "abuse-*")
	if err != nil {
		return nil, err
	}
	n := &node{dir: dir, files: a.files, secure: a.secure, twoDirs: a.twoDirs, program: *program}
	n.address, n.http = harness.Address(), harness.Address()
	if a.jumps {
		n.program, err = buildJumpingClock(dir)
	}
	if err == nil && a.diskMB > 0 {
		err = n.mountDisk(a.diskMB)
	}
	if err == nil {
		n.cgroup, err = limitMemory(int64(*limitMB) << 20)
	}
	if err == nil {
		err = n.start()
	}
	if err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

// start runs the node, and waits until it serves clients.
func (n *node) start() error {
	script := `exec "$@"`
	if n.files > 0 {
		script = fmt.Sprintf("ulimit -n %d; ", n.files) + script
	}
	if n.cgroup != "" {
		script = fmt.Sprintf("echo $$ >%s/cgroup.procs; ", n.cgroup) + script
	}
	command := exec.Command("sh", "-c", script, "sh", n.program, "start", "--data-dir", filepath.Join(n.dir, "data"), "--listen", n.address, "--http", n.http)
	if n.secure {
		command.Args = append(command.Args, "--secure")
	}
	if n.twoDirs {
		command.Args = append(command.Args, "--extra-data-dir", filepath.Join(n.dir, "extra"))
	}
	process, err := harness.Start(command, filepath.Join(n.dir, "log"))
	if err != nil {
		return err
	}
	n.process = process
	return process.Await(context.Background(), 30*time.Second, func() error {
		if _, err := os.Stat(n.settings()); n.secure && err != nil {
			return err
		}
		return harness.Listening(n.address)()
	})
}

// settings returns the path of the admin's client settings file.
func (n *node) settings() string { return filepath.Join(n.dir, "data", "secrets", "admin.properties") }

// kill terminates the process without a clean shutdown.
func (n *node) kill() {
	n.peak = n.peakMB()
	n.process.Kill()
}

func (n *node) signal(s syscall.Signal) { _ = n.process.Signal(s) }

// peakMB returns the node's peak resident memory so far, in MB, across restarts.
func (n *node) peakMB() int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.process.PID()))
	for line := range strings.Lines(string(status)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "VmHWM:" {
			kb, _ := strconv.Atoi(f[1])
			n.peak = max(n.peak, kb>>10)
		}
	}
	return n.peak
}

// printLog prints the end of the node's log.
func (n *node) printLog() {
	text, _ := os.ReadFile(filepath.Join(n.dir, "log"))
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	for _, line := range lines[max(0, len(lines)-15):] {
		fmt.Fprintln(os.Stderr, "  node:", line[:min(len(line), 300)])
	}
}

func (n *node) close() {
	n.process.Kill()
	if n.cgroup != "" {
		_ = os.Remove(n.cgroup)
	}
	if n.mounted {
		_ = exec.Command("umount", filepath.Join(n.dir, "data")).Run()
	}
	_ = os.RemoveAll(n.dir)
}

// mountDisk gives the node a small in-memory disk.
func (n *node) mountDisk(megabytes int) error {
	data := filepath.Join(n.dir, "data")
	if err := os.Mkdir(data, 0o755); err != nil {
		return err
	}
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%dm", megabytes), "gregor-abuse", data).CombinedOutput(); err != nil {
		return fmt.Errorf("mount a small disk (requires root): %w: %s", err, out)
	}
	n.mounted = true
	return nil
}

// limitMemory creates a memory-limited cgroup under this process's cgroup and returns its path. It returns "" if
// cgroups are unavailable, in which case runAttack only compares the node's peak memory with the limit.
func limitMemory(bytes int64) (string, error) {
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
		group := filepath.Join(parent, parts[2], fmt.Sprintf("gregor-abuse-%d", os.Getpid()))
		if os.Mkdir(group, 0o755) != nil {
			continue
		}
		if os.WriteFile(filepath.Join(group, file), []byte(strconv.FormatInt(bytes, 10)), 0o644) == nil {
			return group, nil
		}
		_ = os.Remove(group)
	}
	fmt.Fprintln(os.Stderr, "abuse: cannot limit memory with a cgroup; only the peak is checked")
	return "", nil
}
