package worker

// SQL takes a topic's columns from its records, but a captured table may have no rows yet, and then not even a topic. Its source can
// still ask the database for the columns. It makes one record of them, which passes the source's transformations and converters, so
// that SQL finds the same columns as it will in the real records.

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/tabletopic"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// describeTimeout limits how long a database may take to describe a table. It is well below the timeout of the commands.
const describeTimeout = 5 * time.Second

func (a *api) putExample(r *http.Request) (answer, error) {
	var request wire.ExampleRequest
	if err := decodeBody(r, &request); err != nil {
		return answer{}, err
	}
	example, err := a.worker.exampleFor(r.Context(), request)
	if err != nil {
		return answer{}, err
	}
	return ok(example)
}

func (w *Worker) exampleFor(ctx context.Context, request wire.ExampleRequest) (wire.Example, error) {
	j := job{Kind: exampleJob, Topic: request.Topic, Captures: w.state.captures(request.Planned)}
	if len(j.Captures) == 0 {
		return wire.Example{}, nil
	}
	j.Task.Connector = j.Captures[0]["name"]
	result, err := w.do(ctx, j, nil)
	return result.Example, err
}

// captures returns the configurations of the sources that have a debezium.Describer, as they will be after some changes.
func (s *state) captures(planned wire.Planned) (configs []map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]map[string]string{}
	for name, c := range s.connectors {
		all[name] = c.config
	}
	maps.Copy(all, planned.Connectors)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if p := s.config.plugin(all[name]); p != nil && debezium.Describers[p.Class] != nil {
			configs = append(configs, all[name])
		}
	}
	return configs
}

// example asks each source that may write a topic. With creates, it also creates the topic, as that source would.
func (o *Options) example(ctx context.Context, captures []map[string]string, topic string, creates bool) (none wire.Example) {
	for _, raw := range captures {
		hasUsualTopics := raw["transforms"] == "" && raw[tabletopic.MapOption] == "" && !strings.Contains(raw["topic.prefix"], "${")
		if hasUsualTopics && !strings.HasPrefix(strings.ToLower(topic), strings.ToLower(raw["topic.prefix"])+".") {
			continue
		}
		example, err := o.exampleOf(ctx, raw, topic, creates)
		if err != nil {
			none.Problem = fmt.Sprintf("the source %s may write it, but cannot describe its tables: %v", raw["name"], err)
		} else if example.Topic != "" {
			return example
		}
	}
	return none
}

func (o *Options) exampleOf(ctx context.Context, raw map[string]string, topic string, creates bool) (example wire.Example, _ error) {
	ctx, config, plugin, err := o.resolve(ctx, raw)
	if err != nil {
		return example, err
	}
	ctx = withTopics(ctx, config, nil)
	described, err := describe(ctx, config, plugin, topic)
	if described == nil {
		return example, err
	}
	registry := o.Registry
	registry.Scratch = &convert.Scratch{}
	steps, err := pipeline.New(config, registry)
	if err != nil {
		return example, err
	}
	k, err := steps.ToKafka(&described.Record)
	if k == nil || !strings.EqualFold(k.Topic, topic) { // a transformation goes by the content of the rows
		return example, err
	}
	example = wire.Example{Topic: k.Topic, Key: k.Key, Value: k.Value}
	for _, h := range k.Headers {
		if h.Key == record.TypesHeader {
			example.Types = h.Value
		}
	}
	for format, text := range registry.Scratch.Schemas() {
		example.Schemas = append(example.Schemas, wire.ExampleSchema{Format: string(format), Text: text})
	}
	client, err := o.Client()
	if err != nil {
		return example, err
	}
	defer client.Close()
	c := compactor{config: config, client: client, pipeline: steps, host: host.Of(ctx), filter: filterOf(config),
		hasUniqueKey: func(string) bool { return described.IsKeyUnique }}
	table := debezium.NameOf(described.Value)
	if creates {
		example.IsCompacted, err = c.createForReader(ctx, table, &described.SourceRecord, k)
		return example, err
	}
	settings, _, err := c.settings(ctx, table, &described.SourceRecord, k)
	policy := settings.configs["cleanup.policy"]
	example.IsCompacted = policy != nil && strings.Contains(*policy, "compact")
	return example, err
}

// describe returns nil if no table of a source has the topic.
func describe(ctx context.Context, config connect.Config, plugin *connect.Plugin, topic string) (*debezium.Example, error) {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	return debezium.Describers[plugin.Class](ctx, config, func(tables []string) int {
		topics := make([]string, len(tables))
		for i, table := range tables {
			topics[i] = host.Of(ctx).Route(debezium.TopicOf(config, table))
		}
		if exact := slices.Index(topics, topic); exact >= 0 {
			return exact
		}
		return slices.IndexFunc(topics, func(other string) bool { return strings.EqualFold(other, topic) })
	})
}

// createForReader creates a table's topic before its first record.
func (c compactor) createForReader(
	ctx context.Context, table debezium.TableName, r *connect.SourceRecord, k *kgo.Record,
) (isCompacted bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	if err := c.createCompacted(ctx, table, r, k); err != nil {
		return false, err
	}
	if err := createTopic(ctx, c.client, k.Topic, topicSettings(c.config, k.Topic)); err != nil {
		return false, err
	}
	brokers := admin.New(c.client, brokerTimeout)
	compacts := func(one admin.Config) bool { return one.Value != nil && strings.Contains(*one.Value, "compact") }
	for pauses := backoff.New(20*time.Millisecond, time.Second); ; {
		policy, err := brokers.NamedConfigs(ctx, admin.TopicResource(k.Topic), []string{"cleanup.policy"})
		if err == nil || pauses.Wait(ctx) != nil {
			return slices.ContainsFunc(policy, compacts), err
		}
	}
}
