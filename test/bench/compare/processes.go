package main

import (
	"bytes"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/harness"
)

// processes tracks all running child processes: nodes and load generators. stopAll stops them.
type processes struct {
	mu      sync.Mutex
	running []*harness.Process // may include some that have exited
	stopped bool
}

var errStopped = errors.New("the benchmark was interrupted")

// loadTimeout is how long a load generator may run.
const loadTimeout = 10 * time.Minute

func newProcesses() *processes { return &processes{} }

// starter is harness.Start or harness.StartPiped.
type starter func(cmd *exec.Cmd, log string) (*harness.Process, error)

// start starts a command. After stopAll, it returns errStopped.
func (all *processes) start(start starter, cmd *exec.Cmd, log string) (*harness.Process, error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.stopped {
		return nil, errStopped
	}
	p, err := start(harness.Detached(cmd), log)
	if err != nil {
		return nil, err
	}
	all.running = slices.DeleteFunc(all.running, func(p *harness.Process) bool { return !p.Running() })
	all.running = append(all.running, p)
	return p, nil
}

// output runs a command and returns its output.
func (all *processes) output(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	p, err := all.start(harness.Start, cmd, "")
	if err != nil {
		return "", err
	}
	if err := p.Wait(loadTimeout); err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", filepath.Base(name), strings.Join(args, " "), err, lastLine(out.String()))
	}
	return out.String(), nil
}

// cpu returns the CPU time of the running processes, in seconds.
func (all *processes) cpu() (seconds float64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, p := range all.running {
		if p.Running() {
			seconds += cputime.Seconds(p.PID())
		}
	}
	return seconds
}

// stopAll kills all processes and waits for them to exit. No new processes can be started afterward.
func (all *processes) stopAll() {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.stopped = true
	for _, p := range all.running {
		p.Kill()
	}
}
