//go:build integration

package mqtt_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mqtt"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

const (
	sourceClass = "io.confluent.connect.mqtt.MqttSourceConnector"
	sinkClass   = "io.confluent.connect.mqtt.MqttSinkConnector"
)

// numbers returns the numbers in [first, last) as strings.
func numbers(first, last int) []string {
	var list []string
	for n := first; n < last; n++ {
		list = append(list, strconv.Itoa(n))
	}
	return list
}

// expectAll reads a topic until it has seen all of the values.
func expectAll(t *testing.T, broker, topic string, values []string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	missing := map[string]bool{}
	for _, v := range values {
		missing[v] = true
	}
	limit, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for len(missing) > 0 {
		if limit.Err() != nil {
			t.Fatalf("%d of %d messages are missing", len(missing), len(values))
		}
		for _, r := range client.PollFetches(limit).Records() {
			delete(missing, string(r.Value))
		}
	}
}

// TestServerCrashes kills the server while a source is receiving messages and a sink is sending them.
func TestServerCrashes(t *testing.T) {
	server, broker := connecttest.StartMosquitto(t), gregortest.Start(t)
	url, _ := workertest.Start(t, broker.Addr(), mqtt.Plugins("1")...)
	address := fmt.Sprintf("tcp://127.0.0.1:%d", server.Port)
	connecttest.Create(t, url, "in", map[string]string{"connector.class": sourceClass, "mqtt.server.uri": address, "mqtt.topics": "sensors/#", "kafka.topic": "t"})
	connecttest.Create(t, url, "out", map[string]string{"connector.class": sinkClass, "mqtt.server.uri": address, "topics": "t", "mqtt.topic": "state/${key}", "mqtt.retained.enabled": "true"})
	connecttest.Eventually(t, func() bool { // the source has a subscription, and the sink has connected
		server.Publish("sensors/a", "first")
		return server.Retained("state/sensors/a", 1)["state/sensors/a"] == "first"
	}, "no message arrived")
	server.Publish("sensors/a", numbers(0, 5000)...)
	server.Save()
	server.Publish("sensors/b", numbers(0, 2000)...) // some of them are in flight when the server is killed
	server.Kill()
	server.Start()
	server.Publish("sensors/c", numbers(5000, 10000)...)
	server.Publish("sensors/c", "last")
	expectAll(t, broker.Addr(), "t", append(numbers(0, 10000), "last"))
	connecttest.Eventually(t, func() bool { return server.Retained("state/#", 3)["state/sensors/c"] != "" }, "the sink sent no messages after the crash")
}

// open starts a task. Options that are not in config get their default values.
func open(t *testing.T, class string, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, connect.Sink, error) {
	t.Helper()
	for _, p := range mqtt.Plugins("1") {
		if p.Class != class {
			continue
		}
		complete := connect.Config{"name": "m"}
		for _, o := range p.Options {
			complete[o.Name] = o.Default
		}
		for key, value := range config {
			complete[key] = value
		}
		if p.Sink != nil {
			sink, err := p.Sink(t.Context(), complete)
			return nil, sink, err
		}
		source, err := p.Source(t.Context(), complete, positions)
		return source, nil, err
	}
	t.Fatal("there is no such connector")
	return nil, nil, nil
}

// TestFewerTasks stops three tasks, and starts a single task with different topics. The new task has to receive the
// messages that the server has kept for the sessions of all three old tasks.
func TestFewerTasks(t *testing.T) {
	server := connecttest.StartMosquitto(t)
	positions := map[any]map[string]any{}
	start := func(tasks, task int, topics string) connect.Source {
		source, _, err := open(t, sourceClass, connect.Config{
			"mqtt.server.uri": fmt.Sprintf("tcp://127.0.0.1:%d", server.Port), "mqtt.topics": topics, "kafka.topic": "t", "tasks.max": strconv.Itoa(tasks), "gregor.task": strconv.Itoa(task),
		}, func(source map[string]any) map[string]any { return positions[source["client"]] })
		if err != nil {
			t.Fatal(err)
		}
		return source
	}
	// poll returns the values of the next records. If there are no messages, the first two calls for each task only change its subscriptions.
	poll := func(source connect.Source) (values []string) {
		records, err := source.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range records {
			if r.Source != nil {
				positions[r.Source["client"]] = r.Position
			} else {
				values = append(values, string(r.Value.([]byte)))
			}
		}
		if err := source.(connect.Committer).Commit(t.Context()); err != nil {
			t.Fatal(err)
		}
		return values
	}
	for task := range 3 {
		source := start(3, task, "sensors/#")
		poll(source)
		poll(source)
		source.Close()
	}
	server.Publish("sensors/1", numbers(0, 30)...)
	source := start(1, 0, "others/#")
	defer source.Close()
	seen := map[string]bool{}
	for len(seen) < 30 || positions["gregor-m-2"]["topics"] != "" {
		for _, value := range poll(source) {
			seen[value] = true
		}
	}
	server.Publish("sensors/1", "unwanted")
	server.Publish("others/1", "wanted")
	if got := poll(source); len(got) != 1 || got[0] != "wanted" {
		t.Errorf("got %q", got)
	}
	if len(positions) != 3 || positions["gregor-m-0"]["topics"] != "others/#" || positions["gregor-m-2"]["topics"] != "" {
		t.Errorf("got positions %v", positions)
	}
}

func TestOverlappingFiltersGiveEachMessageOnce(t *testing.T) {
	server := connecttest.StartMosquitto(t)
	for filters, want := range map[string]string{
		"c/#,c/+/t":           "[c c/a/t c/a/u c/b/t c/b/u]",
		"c/+/t,c/a/+":         "[c/a/t c/a/u c/b/t]",
		"c/a/t,c/b/u,c/+/t,c": "[c c/a/t c/b/t c/b/u]",
	} {
		source, _, err := open(t, sourceClass, connect.Config{
			"mqtt.server.uri": fmt.Sprintf("tcp://127.0.0.1:%d", server.Port), "mqtt.topics": filters + ",end", "kafka.topic": "t",
			"mqtt.clean.session.enabled": "true",
		}, func(map[string]any) map[string]any { return nil })
		if err != nil {
			t.Fatal(err)
		}
		var topics []string
		poll := func() {
			records, err := source.Poll(t.Context())
			if err = errors.Join(err, source.(connect.Committer).Commit(t.Context())); err != nil {
				t.Fatal(err)
			}
			for _, r := range records {
				if r.Topic != "" {
					topics = append(topics, r.Key.(string))
				}
			}
		}
		poll() // stores the subscriptions
		poll() // sends them
		for _, topic := range []string{"c", "c/a/t", "c/a/u", "c/b/t", "c/b/u", "end"} {
			server.Publish(topic, "message")
		}
		for len(topics) == 0 || topics[len(topics)-1] != "end" {
			poll()
		}
		source.Close()
		if got := fmt.Sprint(topics[:len(topics)-1]); got != want {
			t.Errorf("%s: got %s, want %s", filters, got, want)
		}
	}
}

// TestQualitiesOfService sends messages from a sink to a source.
func TestQualitiesOfService(t *testing.T) {
	server := connecttest.StartMosquitto(t)
	for _, qos := range []string{"0", "1", "2"} {
		config := connect.Config{
			"mqtt.server.uri": fmt.Sprintf("tcp://127.0.0.1:%d", server.Port), "mqtt.qos": qos, "mqtt.topics": "t/" + qos, "kafka.topic": "t", "mqtt.topic": "${topic}/" + qos, "mqtt.clean.session.enabled": "true",
		}
		source, _, err := open(t, sourceClass, config, func(map[string]any) map[string]any { return nil })
		if err != nil {
			t.Fatal(err)
		}
		_, sink, err := open(t, sinkClass, config, nil)
		if err != nil {
			t.Fatal(err)
		}
		var records []*connect.Record
		for _, n := range numbers(0, 3000) {
			records = append(records, &connect.Record{Topic: "t", Value: n})
		}
		written := make(chan error, 1)
		for next, sent := 0, false; next < len(records); {
			polled, err := source.Poll(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range polled {
				if r.Source != nil { // a record with only a position, sent before the source subscribes
					continue
				}
				if got := string(r.Value.([]byte)); got != strconv.Itoa(next) || r.Key != "t/"+qos {
					t.Fatalf("qos=%s: got %s, want %d", qos, got, next)
				}
				next++
			}
			if err := source.(connect.Committer).Commit(t.Context()); err != nil {
				t.Fatal(err)
			}
			if len(polled) == 0 && !sent { // the subscription exists now
				sent = true
				go func() { written <- sink.Put(t.Context(), records) }()
			}
		}
		if err := <-written; err != nil {
			t.Errorf("qos=%s: %v", qos, err)
		}
		source.Close()
		sink.Close()
	}
}

// TestSecureServer uses a server with TLS and authentication.
func TestSecureServer(t *testing.T) {
	server := connecttest.StartSecureMosquitto(t)
	config := connect.Config{
		"mqtt.server.uri": fmt.Sprintf("ssl://127.0.0.1:%d", server.Port), "mqtt.ssl.trust.store.path": server.Authority, "mqtt.username": "gregor", "mqtt.password": "secret",
		"mqtt.topic": "${key}", "mqtt.retained.enabled": "true",
	}
	_, sink, err := open(t, sinkClass, config, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	err = sink.Put(t.Context(), []*connect.Record{
		{Topic: "t", Key: "open/a", Value: "1"}, {Topic: "t", Key: "open/+", Value: "2"}, {Topic: "t", Key: "open/b", Value: map[string]any{"n": int64(3)}}, {Topic: "t", Value: "4"},
	})
	if rejected, ok := err.(connect.Rejected); !ok || len(rejected) != 2 || rejected[1] == nil || rejected[3] == nil {
		t.Errorf("got %v", err)
	}
	if got := server.Retained("open/#", 2); got["open/a"] != "1" || got["open/b"] != `{"n":3}` {
		t.Errorf("the server has %v", got)
	}
	if err := sink.Put(t.Context(), []*connect.Record{{Topic: "t", Key: "open/a"}}); err != nil || server.Retained("open/#", 1)["open/a"] != "" {
		t.Errorf("a record without a value did not remove the retained message: %v", err)
	}

	// Configuration mistakes must stop the task: they must not cause a retry or a rejected record.
	for name, attempt := range map[string]func() error{
		"topic that the user may not write": func() error { return sink.Put(t.Context(), []*connect.Record{{Topic: "t", Key: "closed", Value: "1"}}) },
		"wrong password": func() error {
			wrong := connect.Config{"mqtt.password": "wrong"}
			for key, value := range config {
				if key != "mqtt.password" {
					wrong[key] = value
				}
			}
			_, _, err := open(t, sinkClass, wrong, nil)
			return err
		},
	} {
		err := attempt()
		var retry *connect.RetryError
		var rejected connect.Rejected
		if err == nil || errors.As(err, &retry) || errors.As(err, &rejected) {
			t.Errorf("%s: got %T: %[2]v", name, err)
		}
	}
}
