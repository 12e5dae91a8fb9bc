package worker

// The worker's side of running jobs in child processes. child.go has the other side.

import (
	"bufio"
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/gregorhq/gregor/internal/connect/child"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// MemorySetting is the node setting that supplies Children.MemoryBytes.
const MemorySetting = "connector.memory.bytes"

// Children makes a worker run connector code in child processes, where it cannot harm the worker's own process.
type Children struct {
	// Args are the arguments that make the running program call ServeChild.
	Args        []string
	MemoryBytes int64 // the limit for each process
	// A child creates its clients from these fields, instead of calling Options.Client. It leaves connecting to Dial,
	// so it never sees the keys with which the worker's process authenticates.
	Broker, ClientID string
	Dial             kit.Dial `json:"-"`
}

// The kinds of connections that a child opens.
const (
	homeKind     = 'h' // the worker sends its options and then the log level whenever it changes; the child sends its log
	dialKind     = 'd' // the child sends a broker's address, and gets a connection to it
	registryKind = 'r' // the child sends HTTP requests for the schema registry
)

// message travels on the connection of a job. After the job itself, the worker sends replies and perhaps Stop. The
// child sends one question at a time, and finally the outcome.
type message struct {
	Job      *job      `json:",omitempty"`
	Reply    *reply    `json:",omitempty"`
	Stop     bool      `json:",omitempty"`
	Question *question `json:",omitempty"`
	Outcome  *outcome  `json:",omitempty"`
	Error    string    `json:",omitempty"` // with Reply or Outcome

	Failure *host.Failure `json:",omitempty"` // the parts of an Outcome's Error
}

func (m message) err() error {
	if m.Error == "" {
		return nil
	}
	return &childError{m.Error, m.Failure}
}

// maxText limits the length of errors and log values.
const maxText = 64 << 10

// errorText returns the text in which an error travels.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	text := trace(err)
	if text == "" {
		return "an error without a message"
	}
	return text[:min(len(text), maxText)]
}

// doInChild runs a job in a child.
func (w *Worker) doInChild(ctx context.Context, j job, activity *Activity) (outcome, error) {
	var last message
	run := child.Job{Connector: j.Task.Connector, Talk: func(ctx context.Context, conn net.Conn) bool {
		var ended bool
		last, ended = w.talk(ctx, child.NewLines(conn), j, activity)
		return ended
	}}
	release := func() { w.options.kind(j.Config).release(ctx, w.offsets, []taskID{j.Task}) }
	if j.Kind == taskJob {
		run.Interrupted = func() {
			activity.Retries.Add(1)
			release() // the task may be paused before it runs again
			w.mu.Lock()
			defer w.mu.Unlock()
			w.report(j.Task.statusKey(), restarting, nil)
		}
	}
	if err := w.children.Run(ctx, run); err != nil {
		if j.Kind == taskJob && ctx.Err() == nil {
			release()
		}
		return outcome{}, err
	}
	return *last.Outcome, last.err()
}

// talk sends a job to a child and answers its questions. It returns the message with the outcome.
func (w *Worker) talk(ctx context.Context, l *child.Lines, j job, activity *Activity) (last message, ended bool) {
	if l.Send(message{Job: &j}) != nil {
		return last, false
	}
	defer context.AfterFunc(ctx, func() { _ = l.Send(message{Stop: true}) })()
	for {
		var m message
		if l.Receive(&m) != nil {
			return last, false
		}
		if m.Question == nil {
			return m, m.Outcome != nil
		}
		var r reply
		var err error
		if m.Question.Counts != nil {
			activity.add(m.Question.Counts)
		} else {
			r, err = w.reply(ctx, j, *m.Question)
		}
		if l.Send(message{Reply: &r, Error: errorText(err)}) != nil {
			return last, false
		}
	}
}

// parent serves the connections that children open for themselves rather than for a job.
type parent struct {
	options *Options
	logger  *slog.Logger
}

// accept serves a connection that a child has opened.
func (p *parent) accept(ctx context.Context, kind byte, conn *net.UnixConn) {
	switch kind {
	case homeKind:
		p.serveHome(ctx, child.NewLines(conn))
	case dialKind:
		p.serveDial(ctx, conn)
	case registryKind:
		// The registry parses the child's schemas on this goroutine, where no HTTP server would recover from a panic.
		if err := host.Guard(func() error { p.serveRegistry(ctx, conn); return nil }); err != nil {
			p.logger.Error("cannot answer a connector's request to the schema registry", "error", err)
		}
	}
}

// stateInterval is how often the worker sends a child its workerState.
const stateInterval = time.Second

func (p *parent) serveHome(ctx context.Context, l *child.Lines) {
	state := func() workerState { return workerState{int(p.lowestLevel(ctx)), time.Until(kit.Now())} }
	options := *p.options
	options.Registry.Transport = nil
	if l.Send(setup{options, state()}) != nil {
		return
	}
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(stateInterval):
			}
			_ = l.Send(state())
		}
	}()
	for {
		var entry logEntry
		if l.Receive(&entry) != nil {
			return
		}
		entry.log(ctx, p.logger)
	}
}

// lowestLevel returns the most verbose level that the worker logs.
func (p *parent) lowestLevel(ctx context.Context) slog.Level {
	for _, l := range levels {
		if p.logger.Enabled(ctx, l.level) {
			return l.level
		}
	}
	return levels[len(levels)-1].level
}

// serveDial connects a child to a broker.
func (p *parent) serveDial(ctx context.Context, conn *net.UnixConn) {
	var address string
	if child.NewLines(conn).Receive(&address) == nil {
		child.AnswerDial(ctx, conn, p.options.Children.Dial, address)
	}
}

func (p *parent) serveRegistry(ctx context.Context, conn net.Conn) {
	for in := bufio.NewReader(conn); ; {
		request, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		response, err := p.options.Registry.Transport.RoundTrip(request.WithContext(ctx))
		if err != nil {
			return
		}
		response.ProtoMajor, response.ProtoMinor, response.ContentLength, response.TransferEncoding = 1, 1, -1, []string{"chunked"}
		if response.Write(conn) != nil {
			return
		}
	}
}
