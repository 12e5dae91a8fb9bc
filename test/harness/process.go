// Package harness runs real processes for tests and benchmarks: Gregor's nodes, and the servers and clients around them.
//
// It has two layers. Process, Await, Broker and Brokers return errors, so suites that are programs can use them. Launch,
// Eventually, Node and Cluster build on those for tests: they end the test when a step fails, and kill their processes
// when it ends.
//
// A node is ready when it says so at /readyz. A cluster has settled when all its nodes say that no node, leader or
// replica is missing.
package harness

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/server/porttest"
)

// Port returns an unused port of the loopback interface. The port stays free while its server is down.
func Port() int { return porttest.Port() }

// Address is like Port, but returns HOST:PORT.
func Address() string { return porttest.Address() }

// ErrKilled means that a process did not exit in time, and that Stop or Wait killed it.
var ErrKilled = errors.New("killed")

// Process is one run of a command. It is safe for concurrent use. Running, Kill, Log and Tail accept a nil Process,
// which stands for a command that has not been started.
type Process struct {
	Command *exec.Cmd // read-only; its ProcessState is valid after the exit

	// Input and Output are the standard input and output of a process from StartPiped. Output stays readable after the exit.
	Input  io.WriteCloser
	Output *bufio.Reader

	log      string
	logStart int64 // earlier runs wrote the bytes before it
	exited   chan struct{}
	err      error // valid after exited is closed
}

// Start starts a command. Unless log is empty, the output that the command does not send elsewhere is appended to the
// file of that name.
//
// On Linux, the kernel kills the process when the thread that started it ends, so a suite that crashes leaves nothing
// running. Go ends a thread early only if a goroutine returns without undoing runtime.LockOSThread.
func Start(command *exec.Cmd, log string) (*Process, error) {
	p := &Process{Command: command, log: log, exited: make(chan struct{})}
	if log != "" {
		file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		p.logStart, err = file.Seek(0, io.SeekEnd)
		if err != nil {
			return nil, err
		}
		if command.Stdout == nil {
			command.Stdout = file
		}
		if command.Stderr == nil {
			command.Stderr = file
		}
	}
	dieWithParent(command)
	if err := command.Start(); err != nil {
		return nil, err
	}
	go func() {
		p.err = command.Wait()
		close(p.exited)
	}()
	return p, nil
}

// StartPiped is like Start, for a program that takes commands on its standard input and answers on its standard output.
func StartPiped(command *exec.Cmd, log string) (*Process, error) {
	input, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	// Not StdoutPipe, which drops the unread output when the process exits.
	output, childOutput, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer childOutput.Close()
	command.Stdout = childOutput
	p, err := Start(command, log)
	if err != nil {
		return nil, errors.Join(err, output.Close())
	}
	p.Input = input
	p.Output = bufio.NewReader(output) // the garbage collector closes the file
	return p, nil
}

// Detached gives a command its own process group, so that Ctrl-C reaches only the suite. It returns the command.
func Detached(command *exec.Cmd) *exec.Cmd {
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return command
}

func (p *Process) name() string { return filepath.Base(p.Command.Path) }

// PID returns the process id.
func (p *Process) PID() int { return p.Command.Process.Pid }

// Exited returns a channel that is closed when the process has exited.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Running reports whether the process has started and not yet exited.
func (p *Process) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Err blocks until the process has exited. It returns nil if the exit status is 0.
func (p *Process) Err() error {
	<-p.exited
	return p.err
}

// Wait is like Err, but kills the process after the timeout, and then returns ErrKilled.
func (p *Process) Wait(timeout time.Duration) error {
	select {
	case <-p.exited:
		return p.err
	case <-time.After(timeout):
		p.Kill()
		return fmt.Errorf("%s was still running after %v: %w", p.name(), timeout, ErrKilled)
	}
}

// Signal sends a signal. It fails if the process has exited.
func (p *Process) Signal(signal os.Signal) error { return p.Command.Process.Signal(signal) }

// Stop sends SIGTERM, and then calls Wait.
func (p *Process) Stop(timeout time.Duration) error {
	_ = p.Signal(syscall.SIGTERM) // if the process has exited, Wait says how
	return p.Wait(timeout)
}

// Kill sends SIGKILL if the process is running, and waits until it has exited.
func (p *Process) Kill() {
	if p.Running() {
		_ = p.Command.Process.Kill() // fails if the process has just exited
		<-p.exited
	}
}

// Log returns what has been written to the log since the process started.
func (p *Process) Log() string {
	if p == nil || p.log == "" {
		return ""
	}
	text, err := os.ReadFile(p.log)
	if err != nil {
		return "cannot read the log: " + err.Error()
	}
	return string(text[min(p.logStart, int64(len(text))):])
}

// Tail returns at most the last size bytes of Log.
func (p *Process) Tail(size int) string {
	text := p.Log()
	return text[max(0, len(text)-size):]
}

// Await is like the function Await, but also gives up when the process exits. Its error ends with the end of the log.
func (p *Process) Await(ctx context.Context, timeout time.Duration, try func() error) error {
	err := Await(ctx, timeout, func() error {
		if !p.Running() {
			return Permanent(fmt.Errorf("%s has exited (%v)", p.name(), p.Command.ProcessState))
		}
		return try()
	})
	if err != nil && p.log != "" {
		return fmt.Errorf("%w; the end of the log:\n%s", err, p.Tail(2000))
	}
	return err
}
