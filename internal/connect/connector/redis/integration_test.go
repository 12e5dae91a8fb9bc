//go:build integration

package redis_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/redis"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// open starts the sink with the given options and defaults for the rest.
func open(t *testing.T, server *connecttest.Redis, options map[string]string) connect.Sink {
	t.Helper()
	plugin, config := redis.Plugin("1"), connect.Config{"redis.uri": fmt.Sprintf("redis://127.0.0.1:%d", server.Port)}
	for _, o := range plugin.Options {
		if config[o.Name] == "" {
			config[o.Name] = o.Default
		}
	}
	for key, value := range options {
		config[key] = value
	}
	sink, err := plugin.Sink(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sink.Close() })
	return sink
}

// TestCommands writes a record with each command, and reads it back with the server's command-line client.
func TestCommands(t *testing.T) {
	server := connecttest.StartRedis(t)
	object := map[string]any{"a": int64(1), "b": map[string]any{"c": "d"}}
	for _, test := range []struct {
		command string
		value   any
		query   string
		want    string
	}{
		{"SET", object, "GET t:k", `{"a":1,"b":{"c":"d"}}`},
		{"SET", nil, "EXISTS t:k", "0"},
		{"HSET", object, "HMGET t:k a b", "1\n" + `{"c":"d"}`},
		{"HSET", map[string]any{"a": nil, "b": "x"}, "HGETALL t:k", "b\nx"},
		{"HSET", nil, "EXISTS t:k", "0"},
		{"XADD", object, "XLEN t", "1"},
		{"LPUSH", "x", "LRANGE t 0 -1", "x"},
		{"RPUSH", "y", "LRANGE t 0 -1", "x\ny"},
		{"SADD", "x", "SMEMBERS t", "x"},
		{"ZADD", 2.5, "ZSCORE t k", "2.5"},
		{"PUBLISH", "x", "PING", "PONG"},
	} {
		if test.command == "LPUSH" || test.command == "SADD" || test.command == "ZADD" {
			server.Query("DEL", "t")
		}
		if err := open(t, server, map[string]string{"redis.command": test.command}).Put(t.Context(), []*connect.Record{{Topic: "t", Key: "k", Value: test.value}}); err != nil {
			t.Errorf("%s: %v", test.command, err)
		}
		if got := server.Query(strings.Fields(test.query)...); got != test.want {
			t.Errorf("%s %v: got %q, want %q", test.command, test.value, got, test.want)
		}
	}
}

// TestRefusedRecords uses HSET on a Redis key that holds a string, and with a record value that is not an object.
func TestRefusedRecords(t *testing.T) {
	server := connecttest.StartRedis(t)
	server.Query("SET", "t:bad", "x")
	err := open(t, server, map[string]string{"redis.command": "HSET"}).Put(t.Context(), []*connect.Record{
		{Topic: "t", Key: "good", Value: map[string]any{"a": "1"}}, {Topic: "t", Key: "bad", Value: map[string]any{"a": "1"}}, {Topic: "t", Key: "text", Value: "1"},
	})
	rejected, ok := err.(connect.Rejected)
	if !ok || len(rejected) != 2 || rejected[1] == nil || rejected[2] == nil || server.Query("HGET", "t:good", "a") != "1" {
		t.Errorf("got %v", err)
	}
}

// TestMissingPermissionStopsTask checks that Put fails if the user lacks write permission. If Put rejected the records
// instead, they would be lost with errors.tolerance=all.
func TestMissingPermissionStopsTask(t *testing.T) {
	server := connecttest.StartRedis(t)
	server.Query("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+get")
	sink := open(t, server, map[string]string{"redis.uri": fmt.Sprintf("redis://reader:secret@127.0.0.1:%d", server.Port)})
	err := sink.Put(t.Context(), []*connect.Record{{Topic: "t", Key: "k", Value: "x"}})
	var retry *connect.RetryError
	if _, rejected := err.(connect.Rejected); err == nil || rejected || errors.As(err, &retry) {
		t.Errorf("got %T: %[1]v", err)
	}
}

// TestServerCrashes kills the server while records are being written.
func TestServerCrashes(t *testing.T) {
	const count = 20_000
	server, broker := connecttest.StartRedis(t), gregortest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	url, _ := workertest.Start(t, broker.Addr(), redis.Plugin("1"))
	write := func(from, to int) {
		var records []*kgo.Record
		for n := from; n < to; n++ {
			records = append(records, &kgo.Record{Topic: "t", Key: fmt.Append(nil, n%1000), Value: fmt.Append(nil, n)})
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	write(0, count/2)
	connecttest.Create(t, url, "r", map[string]string{
		"connector.class": "RedisSinkConnector", "topics": "t", "redis.uri": fmt.Sprintf("redis://127.0.0.1:%d", server.Port), "key.converter": "StringConverter", "value.converter": "StringConverter",
	})
	connecttest.Eventually(t, func() bool { return server.Query("DBSIZE") != "0" }, "no records arrived")
	server.Kill()
	write(count/2, count)
	server.Start()
	keys, want := []string{"MGET"}, []string{}
	for n := range 1000 {
		keys, want = append(keys, fmt.Sprint("t:", n)), append(want, fmt.Sprint(count-1000+n))
	}
	connecttest.Eventually(t, func() bool { return server.Query(keys...) == strings.Join(want, "\n") }, "values are stale")
}
