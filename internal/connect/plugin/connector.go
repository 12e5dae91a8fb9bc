package plugin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

const (
	// maxRecords and maxSize limit the size of one request to a sink, so that the sink can respond before the request
	// times out.
	maxRecords, maxSize = 500, 1 << 20
	// pollPause is how long the worker waits before polling again after a source returned no records.
	pollPause = 100 * time.Millisecond
)

// connector is one of the connectors in a plugin's program. Its methods supply the function fields of a connect.Plugin.
type connector struct {
	*program
	class     string
	kind      string   // source or sink
	supports  []string // the optional requests that the connector implements
	passwords []string // the names of the options that contain passwords
}

func (c *connector) can(request string) bool { return slices.Contains(c.supports, request) }

// forWorker contains the prefixes of options that only concern the worker. These options are not sent to the plugin,
// because some of them contain passwords.
var forWorker = []string{"key.converter", "value.converter", "header.converter", "transforms", "predicates", "errors.", "topic.creation.", "producer.override.",
	"consumer.override.", "admin.override."}

// request returns a request with the options that concern the plugin.
func (c *connector) request(name string, config connect.Config) *message {
	m := &message{Request: name, Class: c.class, Type: c.kind, Config: map[string]string{}}
	for key, value := range config {
		if !slices.ContainsFunc(forWorker, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			m.Config[key] = value
		}
	}
	return m
}

// secrets returns the parts of a configuration that must not appear in logs.
func (c *connector) secrets(ctx context.Context, config connect.Config) []string {
	secrets := slices.Clone(secretsOf(ctx))
	for _, name := range c.passwords {
		secrets = append(secrets, config[name])
	}
	return secrets
}

func (c *connector) check(ctx context.Context, config connect.Config) (map[string]string, error) {
	answer, err := c.ask(ctx, c.request(validate, config), c.secrets(ctx, config))
	if err != nil {
		return nil, err
	}
	return answer.Errors, nil
}

func (c *connector) tasks(ctx context.Context, config connect.Config, most int) ([]connect.Config, error) {
	request := c.request(tasks, config)
	request.MaxTasks = most
	answer, err := c.ask(ctx, request, c.secrets(ctx, config))
	if err != nil {
		return nil, err
	}
	var configs []connect.Config
	for _, task := range answer.Tasks {
		configs = append(configs, task)
	}
	return configs, nil
}

// run is the plugin process that runs one task.
type run struct {
	*process
	connector *connector
	values    *convert.Values
}

func (c *connector) start(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (*run, error) {
	p, err := c.program.start(c.logger.With("connector", config["name"]), c.secrets(ctx, config), config.Milliseconds(timeoutOption))
	if err != nil {
		return nil, err
	}
	p.position = positions
	if _, _, err := p.call(ctx, c.request(start, config), nil); err != nil {
		p.Close()
		return nil, err
	}
	return &run{p, c, convert.NewValues()}, nil
}

// request sends a request that carries no data. It does nothing if the connector does not support the request.
func (r *run) request(ctx context.Context, name string) error {
	if !r.connector.can(name) {
		return nil
	}
	_, _, err := r.call(ctx, &message{Request: name}, nil)
	return err
}

type source struct{ *run }

func (c *connector) source(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	r, err := c.start(ctx, config, positions)
	return source{r}, err
}

// Poll implements connect.Source.
func (s source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	answer, data, err := s.call(ctx, &message{Request: poll}, nil)
	if err != nil {
		return nil, err
	}
	records, err := answer.records(s.values, data)
	if err != nil {
		return nil, s.fail(fmt.Errorf("sent invalid records: %w", err))
	}
	if len(records) == 0 {
		select {
		case <-ctx.Done():
		case <-time.After(pollPause):
		}
	}
	return records, nil
}

// Commit implements connect.Committer.
func (s source) Commit(ctx context.Context) error { return s.request(ctx, commit) }

// sink sends records to a sink plugin. One call to Put may take several requests. If the worker calls Put again with
// the same records because a request failed, Put resumes from that request.
type sink struct {
	*run
	next     int // the first record not yet delivered to the plugin
	rejected connect.Rejected
}

func (c *connector) sink(ctx context.Context, config connect.Config) (connect.Sink, error) {
	r, err := c.start(ctx, config, nil)
	return &sink{r, 0, connect.Rejected{}}, err
}

// Put implements connect.Sink.
func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	for s.next < len(records) {
		b := newBatch(put, s.values)
		var sent []int // indexes into records
		next := s.next
		for ; next < len(records) && len(sent) < maxRecords && b.size < maxSize; next++ {
			if err := b.add(&connect.SourceRecord{Record: *records[next]}); err != nil {
				s.rejected[next] = err
			} else {
				sent = append(sent, next)
			}
		}
		if len(sent) > 0 {
			answer, _, err := s.call(ctx, &b.message, b.data)
			if err != nil {
				return err
			}
			for i, reason := range answer.Rejected {
				if i < 0 || i >= len(sent) {
					return s.fail(fmt.Errorf("rejected record %d in a batch of size %d", i, len(sent)))
				}
				s.rejected[sent[i]] = errors.New(s.hide.Replace(reason))
			}
		}
		s.next = next
	}
	rejected := s.rejected
	s.next, s.rejected = 0, connect.Rejected{}
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

// Flush implements connect.Flusher.
func (s *sink) Flush(ctx context.Context) error { return s.request(ctx, flush) }
