package main

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/test/bench/cputime"
)

// processes tracks all running child processes: nodes and load generators. stopAll stops them.
type processes struct {
	mu      sync.Mutex
	running map[*process]bool
	stopped bool
}

// process is a child process.
type process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process exits
	err  error         // why the process failed, or nil; valid after done is closed
}

var errStopped = errors.New("the benchmark was interrupted")

// loadTimeout is how long a load generator may run.
const loadTimeout = 10 * time.Minute

func newProcesses() *processes { return &processes{running: map[*process]bool{}} }

// start starts a command. After stopAll, it returns errStopped.
func (all *processes) start(cmd *exec.Cmd) (*process, error) {
	cmd.SysProcAttr = childAttributes()
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.stopped {
		return nil, errStopped
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &process{cmd: cmd, done: make(chan struct{})}
	all.running[p] = true
	go func() {
		p.err = cmd.Wait()
		all.mu.Lock()
		delete(all.running, p)
		all.mu.Unlock()
		close(p.done)
	}()
	return p, nil
}

// output runs a command and returns its output.
func (all *processes) output(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	p, err := all.start(cmd)
	if err != nil {
		return "", err
	}
	select {
	case <-p.done:
	case <-time.After(loadTimeout):
		p.stop(syscall.SIGKILL, 0)
		p.err = fmt.Errorf("timed out after %v", loadTimeout)
	}
	if p.err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", filepath.Base(name), strings.Join(args, " "), p.err, lastLine(out.String()))
	}
	return out.String(), nil
}

// cpu returns the CPU time of the running processes, in seconds.
func (all *processes) cpu() (seconds float64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for p := range all.running {
		seconds += cputime.Seconds(p.pid())
	}
	return seconds
}

// stopAll kills all processes and waits for them to exit. No new processes can be started afterward.
func (all *processes) stopAll() {
	all.mu.Lock()
	all.stopped = true
	var running []*process
	for p := range all.running {
		running = append(running, p)
	}
	all.mu.Unlock()
	for _, p := range running {
		p.stop(syscall.SIGKILL, 0)
	}
}

func (p *process) pid() int { return p.cmd.Process.Pid }

func (p *process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// signal sends a signal to the process.
func (p *process) signal(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

// stop sends a signal to the process and waits for it to exit, killing it if the timeout expires.
func (p *process) stop(s syscall.Signal, timeout time.Duration) {
	p.signal(s)
	if s != syscall.SIGKILL {
		select {
		case <-p.done:
		case <-time.After(timeout):
			p.signal(syscall.SIGKILL)
		}
	}
	<-p.done
}
