// Package child starts and supervises the processes in which connector code runs.
//
// A Process is any such process, including a plugin. A Pool runs jobs in copies of the running program, finds out which
// job has crashed a copy, and restarts the other jobs. Serve is the other side: the main loop of such a copy.
package child

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Process is a running program that ends when this process does.
type Process struct {
	command *exec.Cmd
	killed  sync.Once
}

// Start starts a command in a process group of its own. What it writes to its standard error goes to output.
func Start(c *exec.Cmd, output *Output) (*Process, error) {
	c.SysProcAttr, c.WaitDelay, c.Stderr = attributes(), time.Second, output
	if err := c.Start(); err != nil {
		return nil, err
	}
	return &Process{command: c}, nil
}

// Kill kills the process and its children. It can be called at any time, even after End.
func (p *Process) Kill() {
	p.killed.Do(func() { _ = syscall.Kill(-p.command.Process.Pid, syscall.SIGKILL) })
}

// End kills the process if it is still running, waits for its output, and returns how it has exited.
func (p *Process) End() *os.ProcessState {
	p.Kill() // before Wait, after which another process may get the same id
	_ = p.command.Wait()
	return p.command.ProcessState
}

func programOnDisk() (string, error) {
	if path, err := os.Executable(); err == nil {
		return path, nil
	}
	return exec.LookPath(os.Args[0])
}

// maxLine is the maximum length of a line in an Output, which keeps the last lastLines lines.
const maxLine, lastLines = 2000, 10

// Output splits what a process prints into lines, and keeps the last ones.
type Output struct {
	// Each is called with every line, and returns the text to keep for it.
	Each func(line string) string

	line []byte
	last []string
}

func (o *Output) Write(b []byte) (int, error) {
	for piece := range bytes.Lines(b) {
		if len(o.line) <= maxLine {
			o.line = append(o.line, piece...)
		}
		if bytes.HasSuffix(piece, []byte("\n")) {
			o.endLine()
		}
	}
	return len(b), nil
}

func (o *Output) endLine() {
	line := strings.TrimRight(string(o.line), "\r\n")
	o.line = o.line[:0]
	if len(line) > maxLine { // drop the text: a secret that is cut off could not be recognized and hidden
		kind, _, _ := strings.Cut(line, ": ")
		if line = "(a long line)"; startsCrash(kind + ": ") {
			line = kind + ": " + line
		}
	}
	o.last = append(o.last[max(0, len(o.last)+1-lastLines):], o.Each(line))
}

// Last returns the last lines. The process must have exited.
func (o *Output) Last() string {
	if len(o.line) > 0 {
		o.endLine()
	}
	return strings.Join(o.last, "\n")
}
