// Package plugintest tests connectors with a real worker and a real broker, both inside the test's process.
//
//	func TestCounter(t *testing.T) {
//		w := plugintest.Start(t, gregortest.Start(t).Addr(), counterPlugin)
//		w.Create("count", connect.Config{"connector.class": "CounterSource", "topic": "numbers"})
//		first := w.Consume("numbers", 3)
//		w.Restart() // the source must resume from its stored position
//		next := w.Consume("numbers", 3)
//		…
//	}
//
// Keys and values are plain JSON, without embedded schemas, unless a connector's configuration sets other converters.
// If a task fails while a method is waiting, the method immediately fails the test with the task's error.
package plugintest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// timeout limits how long a method waits.
const timeout = time.Minute

// pause is the time between two checks while a method waits.
const pause = 20 * time.Millisecond

// Worker is a worker that runs connectors for one test. Call its methods from the test's goroutine.
type Worker struct {
	t       testing.TB
	broker  string
	plugins []*connect.Plugin
	client  *kgo.Client
	next    map[string]map[int32]kgo.Offset // by topic and partition: where Consume continues

	url  string
	stop func()
}

// Start starts a worker that can run the given plugins, and stops it when the test ends. broker is the address of a
// Kafka broker, usually from package gregortest.
func Start(t testing.TB, broker string, plugins ...*connect.Plugin) *Worker {
	t.Helper()
	w := &Worker{t: t, broker: broker, plugins: plugins, next: map[string]map[int32]kgo.Offset{}}
	w.client = w.newClient()
	t.Cleanup(w.client.Close)
	w.start()
	return w
}

func (w *Worker) start() {
	w.t.Helper()
	w.url, w.stop = workertest.StartWith(w.t, w.broker, func(o *worker.Options) {
		o.Plugins, o.Files, o.CommitInterval = w.plugins, "/", pause
		o.OffsetPartitions, o.StatusPartitions = 1, 1
		o.Defaults["key.converter.schemas.enable"], o.Defaults["value.converter.schemas.enable"] = "false", "false"
	})
}

// Restart replaces the worker with a new one. Sources resume from their stored positions, and sinks from their
// committed offsets.
func (w *Worker) Restart() {
	w.t.Helper()
	w.stop()
	w.start()
}

// URL returns the address of the worker's Kafka Connect REST API. Restart changes it.
func (w *Worker) URL() string { return w.url }

// Validate returns the errors in a configuration by option name. The map is empty if the configuration is valid.
func (w *Worker) Validate(config connect.Config) map[string]string {
	w.t.Helper()
	var response struct {
		Configs []struct {
			Value struct {
				Name   string
				Errors []string
			}
		}
	}
	named := connect.Config{"name": "test"}
	maps.Copy(named, config)
	w.call("PUT", "/connector-plugins/"+url.PathEscape(config["connector.class"])+"/config/validate", named, &response)
	problems := map[string]string{}
	for _, option := range response.Configs {
		if len(option.Value.Errors) > 0 {
			problems[option.Value.Name] = strings.Join(option.Value.Errors, "; ")
		}
	}
	return problems
}

// Create creates a connector, or replaces its configuration. It fails the test if the configuration is invalid.
func (w *Worker) Create(name string, config connect.Config) {
	w.t.Helper()
	w.call("PUT", "/connectors/"+url.PathEscape(name)+"/config", config, new(any))
}

// Produce writes records without keys to a topic, and creates the topic if necessary.
func (w *Worker) Produce(topic string, values ...string) {
	w.t.Helper()
	records := make([]*kgo.Record, len(values))
	for i, value := range values {
		records[i] = &kgo.Record{Topic: topic, Value: []byte(value)}
	}
	w.ProduceRecords(records...)
}

// ProduceRecords is like Produce, for records with keys, headers or timestamps.
func (w *Worker) ProduceRecords(records ...*kgo.Record) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), timeout)
	defer cancel()
	if err := w.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		w.t.Fatalf("produce: %v", err)
	}
}

// Consume waits for the next n committed records in a topic, and returns their values. Each call continues where the
// previous call for the topic stopped.
func (w *Worker) Consume(topic string, n int) []string {
	w.t.Helper()
	var values []string
	for _, r := range w.ConsumeRecords(topic, n) {
		values = append(values, string(r.Value))
	}
	return values
}

// ConsumeRecords is like Consume, but returns whole records.
func (w *Worker) ConsumeRecords(topic string, n int) []*kgo.Record {
	w.t.Helper()
	w.await("topic "+topic, func() bool { return w.findPartitions(topic) })
	consumer := w.newClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: maps.Clone(w.next[topic])}))
	defer consumer.Close()
	var records []*kgo.Record
	w.await(fmt.Sprintf("%d records in topic %s", n, topic), func() bool {
		if len(records) < n {
			ctx, cancel := context.WithTimeout(w.t.Context(), pause)
			defer cancel()
			records = append(records, consumer.PollRecords(ctx, n-len(records)).Records()...)
		}
		return len(records) >= n
	})
	for _, r := range records {
		w.next[topic][r.Partition] = kgo.NewOffset().At(r.Offset + 1)
	}
	return records
}

// findPartitions adds a topic's new partitions to w.next. It reports whether the topic exists.
func (w *Worker) findPartitions(topic string) bool {
	topics, _ := kadm.NewClient(w.client).ListTopics(w.t.Context(), topic)
	if w.next[topic] == nil {
		w.next[topic] = map[int32]kgo.Offset{}
	}
	for partition := range topics[topic].Partitions {
		if _, known := w.next[topic][partition]; !known {
			w.next[topic][partition] = kgo.NewOffset().AtStart()
		}
	}
	return len(w.next[topic]) > 0
}

// AwaitSink waits until the named sink has committed the offsets of all records that are now in a topic. The last
// record of each partition must not be part of a transaction.
func (w *Worker) AwaitSink(name, topic string) {
	w.t.Helper()
	cluster := kadm.NewClient(w.client)
	ends, err := cluster.ListEndOffsets(w.t.Context(), topic)
	if err = cmp.Or(err, ends.Error()); err != nil {
		w.t.Fatalf("find the end of topic %s: %v", topic, err)
	}
	w.await(fmt.Sprintf("sink %s to reach the end of topic %s", name, topic), func() bool {
		committed, _ := cluster.FetchOffsets(w.t.Context(), "connect-"+name)
		for partition, end := range ends[topic] {
			if committed[topic][partition].At < end.Offset {
				return false
			}
		}
		return true
	})
}

// AwaitFailure waits until the named connector or one of its tasks has failed, and returns the error message.
func (w *Worker) AwaitFailure(name string) string {
	w.t.Helper()
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(pause) {
		if reason, failed := w.failures()[name]; failed {
			return reason
		}
	}
	w.t.Fatalf("connector %s did not fail within %v", name, timeout)
	return ""
}

// await waits until done returns true. It fails the test if a connector fails first.
func (w *Worker) await(what string, done func() bool) {
	w.t.Helper()
	for deadline := time.Now().Add(timeout); !done(); time.Sleep(pause) {
		for name, reason := range w.failures() {
			w.t.Fatalf("connector %s failed while the test was waiting for %s: %s", name, what, reason)
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("timed out after %v waiting for %s", timeout, what)
		}
	}
}

// failures returns an error message for each connector that has failed or has a failed task.
func (w *Worker) failures() map[string]string {
	w.t.Helper()
	type status struct{ State, Trace string }
	var connectors map[string]struct {
		Status struct {
			Connector status
			Tasks     []status
		}
	}
	w.call("GET", "/connectors?expand=status", nil, &connectors)
	reasons := map[string]string{}
	for name, c := range connectors {
		for _, s := range append(c.Status.Tasks, c.Status.Connector) {
			if s.State == "FAILED" {
				reasons[name] = s.Trace
			}
		}
	}
	return reasons
}

func (w *Worker) newClient(options ...kgo.Opt) *kgo.Client {
	w.t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(w.broker), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(pause))...)
	if err != nil {
		w.t.Fatal(err)
	}
	return client
}

// call sends a request to the REST API, and decodes the response.
func (w *Worker) call(method, path string, body, response any) {
	w.t.Helper()
	if err := workertest.Call(method, w.url+path, body, response); err != nil {
		w.t.Fatal(err)
	}
}
