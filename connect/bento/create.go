package bento

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/warpstreamlabs/bento/public/service"
)

// holderName is the name of a processor that exists only to create a component.
const holderName = "gregor"

// create creates an input or output together with the resources that it uses. An input starts reading immediately.
//
// Bento has no way to create a component on its own: it creates one only as part of another component's configuration.
// So this function makes Bento build a placeholder processor whose configuration contains the input or output. The
// stream with this processor never runs.
func create[C any](c *configuration, get func(*service.ParsedConfig, ...string) (C, error), log *logger) (created C, err error) {
	stream, err := c.stream(func(config *service.ParsedConfig) (err error) {
		created, err = get(config, "component")
		return err
	})
	if err != nil {
		return created, err
	}
	endpoints := endpoints{}
	stream.SetLeveledLogger(log)
	stream.SetHTTPMux(endpoints)
	build := stream.Build
	if c.side == output {
		build = stream.BuildStrict // does not write messages for which a processor has failed
	}
	if _, err := build(); err != nil {
		place := " <no label> path root.processor_resources." + holderName + ".component"
		return created, c.invalid(errors.New(strings.ReplaceAll(err.Error(), place, "")))
	}
	for path := range endpoints {
		return created, c.invalid(fmt.Errorf(
			"cannot serve %s without Bento's shared HTTP server: set an address for the component", path))
	}
	return created, nil
}

// stream returns a stream with a processor that calls construct when Bento creates it. It returns an error if the configuration is
// not valid.
func (c *configuration) stream(construct func(*service.ParsedConfig) error) (*service.StreamBuilder, error) {
	environment, field := service.NewEnvironment(), service.NewInputField("component")
	if c.side == output {
		field = service.NewOutputField("component")
	}
	err := environment.RegisterProcessor(holderName, service.NewConfigSpec().Field(field), func(config *service.ParsedConfig, _ *service.Resources) (service.Processor, error) {
		return holder{}, construct(config)
	})
	if err != nil {
		return nil, err
	}
	err = environment.RegisterProcessor(lastName, service.NewConfigSpec(), func(*service.ParsedConfig, *service.Resources) (service.Processor, error) {
		return last{}, nil
	})
	if err != nil {
		return nil, err
	}
	resources := maps.Clone(c.resources)
	if resources == nil {
		resources = map[string]any{}
	}
	processors, _ := resources["processor_resources"].([]any)
	resources["processor_resources"] = append(slices.Clone(processors), map[string]any{
		"label": holderName, holderName: map[string]any{"component": c.tree},
	})
	text, err := json.Marshal(resources) // this is also valid YAML
	if err != nil {
		return nil, c.invalid(err)
	}
	// Escape "${", or Bento would replace ${NAME} with the value of an environment variable.
	text = bytes.ReplaceAll(text, []byte("${"), []byte(`\u0024{`))
	stream := environment.NewStreamBuilder()
	if err := stream.AddResourcesYAML(string(text)); err != nil {
		return nil, c.invalid(explain(err))
	}
	return stream, nil
}

// explain removes line numbers from an error, because they refer to generated YAML, not to what the user wrote.
func explain(err error) error {
	var lints service.LintError
	if !errors.As(err, &lints) {
		return err
	}
	var texts []string
	for _, lint := range lints {
		texts = append(texts, lint.What)
	}
	return errors.New(strings.Join(texts, "; "))
}

// holder is a processor that is never used.
type holder struct{}

func (holder) Process(context.Context, *service.Message) (service.MessageBatch, error) {
	return nil, nil
}
func (holder) Close(context.Context) error { return nil }

// lastName is the name of the last processor of each output.
const lastName = "gregor_last"

// last is the final processor of each output. It records which messages the other processors have passed on, and drops
// the messages for which a processor has failed. Bento normally drops failed messages itself, but it writes them to the
// output if the configuration handles errors anywhere, for example with the catch method.
type last struct{}

// attempt is an attempt to write a message. It is stored in the message's context.
type attempt struct {
	passed bool  // whether the message has reached the last processor
	err    error // returned by a processor
}

type attemptKey struct{}

// Process implements service.Processor.
func (last) Process(_ context.Context, m *service.Message) (service.MessageBatch, error) {
	if a, ok := m.Context().Value(attemptKey{}).(*attempt); ok {
		a.passed = true
		if err := m.GetError(); err != nil {
			a.err = err
			return nil, nil
		}
	}
	return service.MessageBatch{m}, nil
}
func (last) Close(context.Context) error { return nil }

// endpoints contains the paths that components try to register with Bento's HTTP server, which this package does not
// run.
type endpoints map[string]bool

func (e endpoints) HandleFunc(path string, _ func(http.ResponseWriter, *http.Request)) {
	if path != "/stats" && path != "/metrics" {
		e[path] = true
	}
}

// logger writes Bento's log messages to standard error, which the node copies to its own log. The logger also keeps the
// last error, because components log their connection errors instead of returning them.
type logger struct{ last atomic.Pointer[string] }

func (l *logger) print(level, format string, values []any) string {
	text := strings.TrimSpace(fmt.Sprintf(format, values...))
	fmt.Fprintln(os.Stderr, level, text)
	return text
}

func (l *logger) Error(format string, values ...any) {
	text := l.print("error:", format, values)
	l.last.Store(&text)
}
func (l *logger) Warn(format string, values ...any) { l.print("warning:", format, values) }
func (l *logger) Info(format string, values ...any) { l.print("info:", format, values) }
func (l *logger) Debug(string, ...any)              {}

// takeError returns the last error since the previous call, or "".
func (l *logger) takeError() string {
	if text := l.last.Swap(nil); text != nil {
		return *text
	}
	return ""
}
