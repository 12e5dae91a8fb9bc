package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/gregorhq/gregor/test/harness"
)

// node is the node under attack, and the limits that its host sets.
type node struct {
	*harness.Broker
	home    string // holds the data directories and the log
	cgroup  string // path of the cgroup that limits the node's memory; "" if cgroups are unavailable
	mounted bool
	peak    int // peak resident memory in MB, across restarts
	charges charges
	site    *site // nil unless the attack is a cell of the matrix
}

func startNode(ctx context.Context, a attack) (*node, error) {
	home, err := os.MkdirTemp("", "abuse-*")
	if err != nil {
		return nil, err
	}
	n := &node{Broker: harness.NewBroker(*program, filepath.Join(home, "data")), home: home}
	n.LogFile = filepath.Join(home, "log")
	if a.secure {
		n.Flags = append(n.Flags, "--secure")
	}
	if a.twoDirs {
		n.Flags = append(n.Flags, "--extra-data-dir", filepath.Join(home, "extra"))
	}
	if a.jumps {
		err = n.ownClock()
	}
	if err == nil && a.isCell() {
		err = n.moveToSite(a.secure)
	}
	if err == nil && a.diskMB > 0 {
		err = n.mountDisk(a.diskMB)
	}
	if err == nil {
		err = n.limit(cmp.Or(a.startMB, a.memoryMB()), a.files)
	}
	if err == nil {
		err = n.Start(ctx)
	}
	if err == nil && a.startMB > 0 {
		err = n.changeLimit(ctx, a.memoryMB())
	}
	if err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

// limit limits the node's memory and, unless files is 0, its open files.
func (n *node) limit(memoryMB, files int) (err error) {
	n.cgroup, err = harness.LimitMemory(int64(memoryMB) << 20)
	if err == nil && n.cgroup == "" {
		fmt.Fprintln(os.Stderr, "abuse: cannot limit memory with a cgroup; only the peak is checked")
	}
	if err != nil {
		return err
	}
	n.watchCharges()
	script := `exec "$@"`
	if files > 0 {
		script = fmt.Sprintf("ulimit -n %d; ", files) + script
	}
	if n.cgroup != "" {
		script = fmt.Sprintf("echo $$ >%s/cgroup.procs; ", n.cgroup) + script
	}
	n.Wrapper = append(n.Wrapper, "sh", "-c", script, "sh")
	return nil
}

// settings returns the path of the admin's client settings file.
func (n *node) settings() string { return filepath.Join(n.Dir, "secrets", "admin.properties") }

// target returns the node as the clients in this process see it.
func (n *node) target(secure bool) (*target, error) {
	t := &target{address: n.Address, http: n.HTTP, settings: n.settings(), dialer: n.Dial}
	if secure {
		return t, t.loadCertificate()
	}
	return t, nil
}

// kill terminates the process without a clean shutdown.
func (n *node) kill() {
	n.peak = n.peakMB()
	n.Process.Kill()
}

func (n *node) signal(s syscall.Signal) { _ = n.Process.Signal(s) }

// peakMB returns the node's peak resident memory so far, in MB, across restarts.
func (n *node) peakMB() int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Process.PID()))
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
	text, _ := os.ReadFile(n.LogFile)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	for _, line := range lines[max(0, len(lines)-15):] {
		fmt.Fprintln(os.Stderr, "  node:", line[:min(len(line), 300)])
	}
}

func (n *node) close() {
	n.Process.Kill()
	if n.site != nil {
		n.site.close()
	}
	if n.cgroup != "" {
		_ = os.Remove(n.cgroup)
	}
	if n.mounted {
		_ = exec.Command("umount", n.Dir).Run()
	}
	_ = os.RemoveAll(n.home)
}

// mountDisk gives the node a small in-memory disk.
func (n *node) mountDisk(megabytes int) error {
	if err := os.Mkdir(n.Dir, 0o755); err != nil {
		return err
	}
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%dm", megabytes), "gregor-abuse", n.Dir).CombinedOutput(); err != nil {
		return fmt.Errorf("mount a small disk (requires root): %w: %s", err, out)
	}
	n.mounted = true
	return nil
}
