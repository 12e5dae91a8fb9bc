package plugin

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// pollWait limits how long a worker waits for a source that has no records.
const pollWait = time.Second

// Serve is the plugin's side of the protocol, for connectors written in Go. It answers a worker's requests until its
// input reaches EOF.
func Serve(in io.Reader, out io.Writer, connectors []*connect.Plugin) error {
	s := &server{in: bufio.NewReader(in), out: out, connectors: connectors, values: convert.NewValues(), questions: make(chan question)}
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	defer cancel()
	for {
		request, data, err := read(s.in, math.MaxUint32, math.MaxUint32)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		answer, err := s.answer(ctx, request, data)
		var retry *connect.RetryError
		if err != nil {
			answer = &batch{message: message{Error: cmp.Or(err.Error(), "unknown error"), Retry: errors.As(err, &retry)}}
		}
		if err := write(out, &answer.message, answer.data); err != nil {
			return err
		}
	}
}

// server is the state of a plugin's process, which runs at most one task.
type server struct {
	in         *bufio.Reader
	out        io.Writer
	connectors []*connect.Plugin
	values     *convert.Values
	source     connect.Source
	sink       connect.Sink
	questions  chan question
	polled     chan polled // receives the result of the Poll in progress; nil if no Poll is running
	cancel     func()      // cancels Poll
}

type question struct {
	source   map[string]any
	position chan map[string]any
}

type polled struct {
	records []connect.SourceRecord
	err     error
}

// answer returns the answer to a request.
func (s *server) answer(ctx context.Context, request *message, data []byte) (*batch, error) {
	answer := newBatch("", s.values)
	switch request.Request {
	case describe:
		answer.Protocol = protocol
		for _, c := range s.connectors {
			answer.Connectors = append(answer.Connectors, describeConnector(c))
		}
		return answer, nil
	case poll:
		return answer, s.poll(ctx, answer)
	case commit:
		if c, ok := s.source.(connect.Committer); ok {
			return answer, c.Commit(ctx)
		}
		return answer, nil
	case put:
		return answer, s.put(ctx, request, data, answer)
	case flush:
		if f, ok := s.sink.(connect.Flusher); ok {
			return answer, f.Flush(ctx)
		}
		return answer, nil
	case stop:
		return answer, s.stop()
	}
	i := slices.IndexFunc(s.connectors, func(c *connect.Plugin) bool { return c.Class == request.Class && kindOf(c) == request.Type })
	if i < 0 {
		return nil, fmt.Errorf("unknown request %q for the connector %q", request.Request, request.Class)
	}
	c := s.connectors[i]
	switch request.Request {
	case validate:
		return answer, check(ctx, c, request.Config, answer)
	case tasks:
		configs, err := c.Tasks(ctx, request.Config, request.MaxTasks)
		for _, config := range configs {
			answer.Tasks = append(answer.Tasks, config)
		}
		return answer, err
	case start:
		return answer, s.start(ctx, c, request.Config)
	}
	return nil, fmt.Errorf("unknown request %q", request.Request)
}

func describeConnector(c *connect.Plugin) description {
	d := description{Class: c.Class, Version: c.Version, Type: kindOf(c), Supports: []string{validate, commit, flush}}
	if c.Tasks != nil {
		d.Supports = append(d.Supports, tasks)
	}
	for _, o := range c.Options {
		d.Options = append(d.Options, option{Name: o.Name, Type: o.Type, Default: o.Default, Required: o.Required, Importance: o.Importance, DisplayName: o.DisplayName,
			Group: o.Group, Doc: o.Doc, Allowed: o.Allowed, File: o.File != nil})
	}
	return d
}

func kindOf(c *connect.Plugin) string {
	if c.Source != nil {
		return "source"
	}
	return "sink"
}

// check adds the errors in a configuration to the answer.
func check(ctx context.Context, c *connect.Plugin, config connect.Config, answer *batch) (err error) {
	answer.Errors = map[string]string{}
	for _, o := range c.Options {
		if value := config[o.Name]; o.Check != nil && value != "" {
			if err := o.Check(value); err != nil {
				answer.Errors[o.Name] = err.Error()
			}
		}
	}
	if len(answer.Errors) == 0 && c.Check != nil {
		answer.Errors, err = c.Check(ctx, config)
	}
	return err
}

func (s *server) start(ctx context.Context, c *connect.Plugin, config connect.Config) (err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		if c.Source != nil {
			s.source, err = c.Source(ctx, config, s.position)
		} else {
			s.sink, err = c.Sink(ctx, config)
		}
	}()
	wait(s, done, nil)
	if _, ok := s.sink.(connect.Keeper); ok && err == nil {
		err = errors.New("the sink implements connect.Keeper, which is not supported in a plugin")
	}
	return err
}

// position asks the worker for the stored position of a source partition. The worker receives the question only while
// it is waiting for the source to start or for Poll to return, so a source must not call position from Commit or Close:
// the call would block forever.
func (s *server) position(source map[string]any) map[string]any {
	q := question{source, make(chan map[string]any, 1)}
	s.questions <- q
	return <-q.position
}

// wait waits for a value from result. In the meantime, it passes the source's questions about positions to the worker.
// ok is false if the timeout comes first.
func wait[T any](s *server, result <-chan T, timeout <-chan time.Time) (value T, ok bool) {
	for {
		select {
		case value = <-result:
			return value, true
		case <-timeout:
			return value, false
		case q := <-s.questions:
			reply := &message{}
			if write(s.out, &message{PositionOf: q.source}, nil) == nil {
				if m, _, err := read(s.in, math.MaxUint32, math.MaxUint32); err == nil { // fails if the worker exited
					reply = m
				}
			}
			position, _ := convert.Integers(reply.Position).(map[string]any)
			q.position <- position
		}
	}
}

// poll adds the next records to the answer. If none arrive in time, a later request picks them up.
func (s *server) poll(ctx context.Context, answer *batch) error {
	if s.source == nil {
		return errors.New("the source has not started")
	}
	if s.polled == nil {
		result := make(chan polled, 1)
		s.polled = result
		go func() {
			records, err := s.source.Poll(ctx)
			result <- polled{records, err}
		}()
	}
	next, ok := wait(s, s.polled, time.After(pollWait))
	if !ok {
		return nil
	}
	s.polled = nil
	for i := range next.records {
		if err := answer.add(&next.records[i]); err != nil {
			return fmt.Errorf("record for topic %s: %w", next.records[i].Topic, err)
		}
	}
	return next.err
}

func (s *server) put(ctx context.Context, request *message, data []byte, answer *batch) error {
	if s.sink == nil {
		return errors.New("the sink has not started")
	}
	decoded, err := request.records(s.values, data)
	if err != nil {
		return err
	}
	records := make([]*connect.Record, len(decoded))
	for i := range decoded {
		records[i] = &decoded[i].Record
	}
	err = s.sink.Put(ctx, records)
	var rejected connect.Rejected
	if !errors.As(err, &rejected) {
		return err
	}
	answer.Rejected = map[int]string{}
	for i, reason := range rejected {
		answer.Rejected[i] = reason.Error()
	}
	return nil
}

func (s *server) stop() error {
	s.cancel()
	if s.polled != nil {
		wait(s, s.polled, nil)
	}
	if s.source != nil {
		return s.source.Close()
	}
	if s.sink != nil {
		return s.sink.Close()
	}
	return nil
}
