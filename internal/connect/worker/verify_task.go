package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/verify"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
)

// forVerifications returns what a verification or a repair needs of a source's task.
func (t *task) forVerifications(ctx context.Context, config connect.Config) *verify.Task {
	return &verify.Task{
		Config: config, Client: t.options.Client, OpenSink: t.openSink,
		ReportMismatch: t.reportMismatch, LastMismatch: t.lastMismatch, Resolve: t.resolve,
		Host: host.Of(ctx), Position: t.decodePosition,
		Partitions:     func(table, topicID string) int { return t.partitionsOf(config, table, topicID) },
		OtherWriters:   func(topic string) ([]string, error) { return t.askNames(askWriters, topic) },
		OtherSinks:     func(except string) ([]string, error) { return t.askNames(askTableSinks, except) },
		UncheckedSinks: func(table string) ([]string, error) { return t.askNames(askUpserts, table) },
		NewPipeline:    func() (verify.Pipeline, error) { return t.newDryPipeline(config) },
		CreateTopic: func(ctx context.Context, client *kgo.Client, name string, configs map[string]*string) error {
			return createTopic(ctx, client, name, newTopic{1, topicSettings(config, name).replication, configs})
		},
	}
}

func (t *task) askNames(kind, text string) ([]string, error) {
	r, err := t.ask(question{Kind: kind, Text: text})
	return r.Names, err
}

// sinkState is what a verification learns about a sink.
type sinkState struct {
	Config map[string]string // with unresolved placeholders
	Topics []string          // those that it has read
	Halted string            // see verify.Sink
}

// describeSink returns the state of a sink. The caller holds s.mu.
func (s *state) describeSink(name string) (*sinkState, error) {
	c := s.connectors[name]
	if c == nil || c.config == nil || !s.config.writesTables(c.config) {
		return nil, fmt.Errorf("the JDBC sink %s is gone", name)
	}
	sink := &sinkState{Config: c.config, Topics: slices.Clone(s.topics[name])}
	for i := range c.tasks {
		if s.statuses[taskID{name, i}.statusKey()].State == failed {
			sink.Halted = "has failed"
		}
	}
	if c.target != started {
		sink.Halted = "is paused or stopped"
	}
	return sink, nil
}

func (t *task) openSink(ctx context.Context, name string) (*verify.Sink, error) {
	r, err := t.ask(question{Kind: askSink, Text: name})
	if err != nil {
		return nil, err
	}
	ctx, config, plugin, err := t.options.resolve(ctx, r.Sink.Config)
	if err != nil {
		return nil, err
	}
	dry, err := t.newDryPipeline(config)
	if err != nil {
		return nil, err
	}
	sink, err := plugin.Sink(ctx, config)
	if err != nil {
		return nil, err
	}
	target, isTarget := sink.(debezium.Target)
	if !isTarget {
		return nil, errors.Join(errors.New("it cannot read its tables"), sink.Close())
	}
	reads := func(topic string) bool { return readsTopic(config, topic) }
	halted := func() (string, error) {
		r, err := t.ask(question{Kind: askSink, Text: name})
		if err != nil {
			return "", err
		}
		return r.Sink.Halted, nil
	}
	return &verify.Sink{
		Target: target, Pipeline: dry, Group: "connect-" + name, Reads: reads, Halted: halted,
		Topics: slices.Concat(config.List("topics"), r.Sink.Topics),
	}, nil
}

// dryPipeline implements verify.Pipeline. Its records count for no metric, and appear in no log.
type dryPipeline struct{ *pipeline.Pipeline }

func (t *task) newDryPipeline(config connect.Config) (verify.Pipeline, error) {
	p, err := pipeline.New(config, t.options.Registry)
	if err != nil {
		return nil, err
	}
	return dryPipeline{p}, nil
}

func (p dryPipeline) Write(r *connect.Record) (*kgo.Record, error) { return p.ToKafka(r) }
func (p dryPipeline) Read(r *kgo.Record) (*connect.Record, error)  { return p.FromKafka(r) }
