package plugin

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
)

const (
	// stopTimeout is how long a process may take to exit when its task stops.
	stopTimeout = 5 * time.Second
	// maxProcesses limits the number of plugin processes per worker, so that a connector with a huge number of tasks
	// cannot bring down the node.
	maxProcesses = 500
	// maxLine is the maximum length of a logged line from the plugin's stderr. If the process fails, the resulting
	// error includes the last lastLines lines of stderr.
	maxLine, lastLines = 2000, 10
)

// environment lists the variables that are passed to plugins. Other variables may contain the node's secrets.
var environment = []string{"PATH", "HOME", "TMPDIR", "LANG", "TZ"}

// process is a running plugin. It answers one request at a time.
type process struct {
	name     string
	command  *exec.Cmd
	in       io.WriteCloser
	out      *bufio.Reader
	kill     func() // kills the process and its children; must be called before command.Wait
	ended    func() // allows the worker to start another process
	timeout  time.Duration
	position func(source map[string]any) map[string]any // nil if the plugin has no positions
	output   *output
	failure  error // why the process exited; nil while it runs
}

// start starts a plugin process. timeout is how long the process may take to answer each request.
func (p *program) start(logger *slog.Logger, secrets []string, timeout time.Duration) (_ *process, err error) {
	select {
	case p.processes <- struct{}{}:
	default:
		return nil, fmt.Errorf("this worker is already running %d plugin processes; use fewer tasks or more workers", maxProcesses)
	}
	defer func() {
		if err != nil {
			<-p.processes
		}
	}()
	c := exec.Command(p.path)
	c.Dir, c.Env, c.SysProcAttr, c.WaitDelay = string(filepath.Separator), []string{}, attributes(), time.Second
	for _, name := range environment {
		if value, ok := os.LookupEnv(name); ok {
			c.Env = append(c.Env, name+"="+value)
		}
	}
	started := &process{name: filepath.Base(p.path), command: c, timeout: timeout, output: &output{logger: logger, hide: newHider(secrets)}, ended: func() { <-p.processes }}
	c.Stderr = started.output
	in, err := c.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := c.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.Start(); err != nil {
		return nil, err
	}
	started.in, started.out = in, bufio.NewReader(out)
	started.kill = sync.OnceFunc(func() {
		_ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL)
		in.Close()
		out.Close() // a child that has left the process group may still use the pipe
	})
	return started, nil
}

// call sends a request, and returns the answer. It kills the process if the plugin does not answer in time, or within
// stopTimeout of the context being canceled. It returns a *connect.RetryError only if the plugin itself asks for a
// retry.
func (p *process) call(ctx context.Context, request *message, data []byte) (*message, []byte, error) {
	if p.failure != nil {
		return nil, nil, p.failure
	}
	var late atomic.Bool
	timeout := p.timeout
	overdue := time.AfterFunc(timeout, func() {
		late.Store(true)
		p.kill()
	})
	defer overdue.Stop()
	defer context.AfterFunc(ctx, func() { overdue.Reset(min(stopTimeout, timeout)) })()
	answer, data, err := p.exchange(request, data)
	for err == nil && answer.PositionOf != nil {
		reply := &message{}
		if p.position != nil {
			reply.Position = p.position(answer.PositionOf)
		}
		answer, data, err = p.exchange(reply, nil)
	}
	switch {
	case late.Load():
		return nil, nil, p.fail(fmt.Errorf("did not answer the request %q within %v", request.Request, timeout))
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.EPIPE):
		return nil, nil, p.fail(nil)
	case err != nil:
		return nil, nil, p.fail(err)
	case answer.Error == "":
		return answer, data, nil
	}
	err = errors.New(p.output.hide.Replace(answer.Error))
	if answer.Retry {
		err = &connect.RetryError{Err: err}
	}
	return nil, nil, err
}

func (p *process) exchange(m *message, data []byte) (*message, []byte, error) {
	if err := write(p.in, m, data); err != nil {
		return nil, nil, err
	}
	return read(p.out, maxHeader, maxData)
}

// fail kills the process, and returns an error that says why. If cause is nil, the error contains the exit status.
func (p *process) fail(cause error) error {
	p.kill()
	_ = p.command.Wait()
	p.ended()
	rest, _ := p.out.Peek(p.out.Buffered())
	if printed, _, _ := bytes.Cut(rest, []byte{0}); utf8.Valid(printed) { // stray output
		_, _ = p.output.Write(printed)
	}
	text := fmt.Sprintf("exited (%v)", p.command.ProcessState)
	if cause != nil {
		text = p.output.hide.Replace(cause.Error())
	}
	if last := p.output.end(); last != "" {
		text += "; its last output was:\n" + last
	}
	p.failure = fmt.Errorf("plugin %s %s", p.name, text)
	return p.failure
}

// Close stops the process, after giving the plugin time to close its files and connections.
func (p *process) Close() error {
	if p.failure != nil {
		return nil // the task has already failed with this error
	}
	p.timeout = stopTimeout
	_, _, err := p.call(context.Background(), &message{Request: stop}, nil)
	if p.failure == nil {
		_ = p.fail(nil)
	} else if p.command.ProcessState.Success() {
		return nil
	}
	return err
}

// output logs the lines that a plugin writes to its standard error, and keeps the last ones.
type output struct {
	logger *slog.Logger
	hide   *strings.Replacer
	line   []byte
	last   []string
}

func (o *output) Write(b []byte) (int, error) {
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

func (o *output) endLine() {
	line := strings.TrimRight(string(o.line), "\r\n")
	o.line = o.line[:0]
	if len(line) > maxLine { // drop the text: hide would not recognize a secret that is cut off
		line = "(a long line)"
	}
	line = o.hide.Replace(line)
	o.logger.Debug("plugin output", "line", line)
	o.last = append(o.last[max(0, len(o.last)+1-lastLines):], line)
}

// end returns the last lines. The process must have exited.
func (o *output) end() string {
	if len(o.line) > 0 {
		o.endLine()
	}
	return strings.Join(o.last, "\n")
}
