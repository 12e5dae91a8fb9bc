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
	"github.com/gregorhq/gregor/internal/connect/child"
)

const (
	// stopTimeout is how long a process may take to exit when its task stops.
	stopTimeout = 5 * time.Second
	// maxProcesses limits the number of plugin processes per worker, so that a connector with a huge number of tasks
	// cannot bring down the node.
	maxProcesses = 500
)

// environment lists the variables that are passed to plugins. Other variables may contain the node's secrets.
var environment = []string{"PATH", "HOME", "TMPDIR", "LANG", "TZ"}

// process is a running plugin. It answers one request at a time.
type process struct {
	name     string
	running  *child.Process
	state    *os.ProcessState // nil while it runs
	in       io.WriteCloser
	out      *bufio.Reader
	kill     func() // kills the process and its children
	ended    func() // allows the worker to start another process
	timeout  time.Duration
	position func(source map[string]any) map[string]any // nil if the plugin has no positions
	output   *child.Output
	hide     *strings.Replacer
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
	c.Dir, c.Env = string(filepath.Separator), []string{}
	for _, name := range environment {
		if value, ok := os.LookupEnv(name); ok {
			c.Env = append(c.Env, name+"="+value)
		}
	}
	started := &process{name: filepath.Base(p.path), timeout: timeout, hide: newHider(secrets), ended: func() { <-p.processes }}
	started.output = &child.Output{Each: func(line string) string {
		line = started.hide.Replace(line)
		logger.Debug("plugin output", "line", line)
		return line
	}}
	in, err := c.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := c.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if started.running, err = child.Start(c, started.output); err != nil {
		return nil, err
	}
	started.in, started.out = in, bufio.NewReader(out)
	started.kill = sync.OnceFunc(func() {
		started.running.Kill()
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
	err = errors.New(p.hide.Replace(answer.Error))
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
	p.state = p.running.End()
	p.ended()
	rest, _ := p.out.Peek(p.out.Buffered())
	if printed, _, _ := bytes.Cut(rest, []byte{0}); utf8.Valid(printed) { // stray output
		_, _ = p.output.Write(printed)
	}
	text := fmt.Sprintf("exited (%v)", p.state)
	if cause != nil {
		text = p.hide.Replace(cause.Error())
	}
	if last := p.output.Last(); last != "" {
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
	} else if p.state.Success() {
		return nil
	}
	return err
}
